"""What provisioning for containers writes: folders for compose, and objects that Kubernetes' own schemas accept."""

import json
import shutil
import subprocess
from dataclasses import replace

import pytest

from evmesh.network import containers
from evmesh.network.containers import provision_compose, provision_kubernetes
from evmesh.network.failures import BadInput
from evmesh.network.fork_source import Source
from evmesh.network.manifest import Manifest
from evmesh.network.remote import pinning
from evmesh.node.config import load_config
from evmesh.node.primitives.hexadecimal import to_data
from tests.builders import make_genesis

yaml = pytest.importorskip("yaml", reason="PyYAML and kubernetes-validate are not installed")
kubernetes_validate = pytest.importorskip("kubernetes_validate", reason="kubernetes-validate is not installed")

VERSIONS = ("1.25", "1.33")
KEY = "sEcReTkEy123"


def small(nodes=2):
    return Manifest().with_values({"nodes": nodes}, "test")


def objects(folder):
    return [
        one for file in sorted(folder.glob("*.yaml")) for one in yaml.safe_load_all(file.read_text()) if "spec" in one
    ]


def test_compose_gives_each_container_a_folder(tmp_path):
    network = provision_compose(small(), tmp_path / "c")
    config = load_config(tmp_path / "c" / "n1" / "node.toml")
    assert (config.rpc.host, config.rpc.port, config.p2p.listen) == ("0.0.0.0", 8545, "0.0.0.0:30303")
    assert config.p2p.bootnodes[0].endswith("@n0:30303")
    assert config.p2p.advertise == "n1:30303"
    assert "n1" in config.rpc.allowed_hosts
    assert (tmp_path / "c" / "n1" / "genesis.json").is_file()
    assert provision_compose(small(), tmp_path / "c").nodes == network.nodes, "a second run changes nothing"


@pytest.mark.parametrize("version", VERSIONS)
def test_the_manifests_are_valid_objects(tmp_path, version):
    provision_kubernetes(small(), tmp_path / "k")
    found = objects(tmp_path / "k")
    assert sorted(one["kind"] for one in found) == ["PodDisruptionBudget", "Service", "Service", "StatefulSet"]
    for one in found:
        kubernetes_validate.validate(one, version, strict=True)
        broken = {**one, "spec": {**one["spec"], "replica": 4}}
        with pytest.raises(kubernetes_validate.ValidationError):
            kubernetes_validate.validate(broken, version, strict=True)


def test_pods_are_dialled_by_the_names_that_the_headless_service_gives(tmp_path):
    provision_kubernetes(small(3), tmp_path / "k", namespace="dev")
    config = load_config(tmp_path / "k" / "n1" / "node.toml")
    assert [text.partition("@")[2] for text in config.p2p.bootnodes] == [
        "evmesh-0.evmesh:30303",
        "evmesh-2.evmesh:30303",
    ]
    assert config.p2p.advertise == "evmesh-1.evmesh:30303"
    assert "evmesh-rpc.dev.svc.cluster.local" in config.rpc.allowed_hosts
    (services,) = [one for one in objects(tmp_path / "k") if one["spec"].get("clusterIP") == "None"]
    (pods,) = [one for one in objects(tmp_path / "k") if one["kind"] == "StatefulSet"]
    assert pods["spec"]["serviceName"] == services["metadata"]["name"] == containers.SERVICE
    assert services["spec"]["selector"] == pods["spec"]["selector"]["matchLabels"]
    assert services["spec"]["publishNotReadyAddresses"] is True


def test_the_kustomization_names_every_file_of_every_node(tmp_path):
    folder = tmp_path / "k"
    provision_kubernetes(small(), folder, image="registry:5000/team/evmesh:1.2@sha256:" + "a" * 64, namespace="dev")
    found = yaml.safe_load((folder / "kustomization.yaml").read_text())
    assert found["images"] == [
        {"name": "evmesh", "newName": "registry:5000/team/evmesh", "newTag": "1.2", "digest": "sha256:" + "a" * 64}
    ]
    assert (found["namespace"], found["replicas"]) == ("dev", [{"name": "evmesh", "count": 2}])
    listed = dict(line.split("=") for line in found["secretGenerator"][0]["files"])
    assert set(listed) == {f"{n}.{file}" for n in ("n0", "n1") for file in ("node.key", "node.toml", "validator.key")}
    assert all((folder / path).is_file() for path in listed.values())


def test_a_second_time_keeps_keys_and_takes_the_new_image(tmp_path):
    folder = tmp_path / "k"
    first = provision_kubernetes(small(), folder, image="evmesh:1")
    key = (folder / "n0" / "node.key").read_text()
    assert provision_kubernetes(small(), folder, image="evmesh:2") == first
    assert (folder / "n0" / "node.key").read_text() == key
    assert yaml.safe_load((folder / "kustomization.yaml").read_text())["images"][0]["newTag"] == "2"


def test_nodes_answer_under_the_names_of_a_new_namespace(tmp_path):
    provision_kubernetes(small(), tmp_path, namespace="dev")
    config = tmp_path / "n1" / "node.toml"
    config.write_text(config.read_text().replace('"evmesh-rpc",', '"evmesh-rpc", "rpc.example.org",'))
    provision_kubernetes(small(), tmp_path, namespace="staging")
    assert {"evmesh-rpc.staging", "rpc.example.org"} <= set(load_config(config).rpc.allowed_hosts)


@pytest.mark.parametrize("provision", [provision_compose, provision_kubernetes])
def test_a_second_time_says_that_the_settings_stay(tmp_path, provision):
    said = []
    provision(small(2), tmp_path, report=said.append)
    assert not said
    provision(small(3), tmp_path, report=said.append)
    assert "settings stay" in said[0]


@pytest.mark.parametrize("image", ["", ":tag", "a b", "host/"])
def test_what_is_no_image_is_refused(tmp_path, image):
    with pytest.raises(BadInput, match="name of an image"):
        provision_kubernetes(small(), tmp_path / "k", image=image)
    assert not (tmp_path / "k").exists()


def test_a_genesis_that_no_object_can_hold_is_refused(tmp_path, monkeypatch):
    monkeypatch.setattr(containers, "OBJECT_BYTES_MAX", 1000)
    with pytest.raises(BadInput, match="Kubernetes stores at most 1000"):
        provision_kubernetes(small(), tmp_path / "k")


def test_kubectl_builds_the_folder(tmp_path):
    if not shutil.which("kubectl"):
        pytest.skip("no kubectl here")
    folder = tmp_path / "k"
    provision_kubernetes(small(3), folder, image="registry.example/evmesh:7", namespace="dev")
    done = subprocess.run(["kubectl", "kustomize", str(folder)], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    built = {(one["kind"], one["metadata"]["name"]): one for one in yaml.safe_load_all(done.stdout)}
    assert {one["metadata"]["namespace"] for one in built.values()} == {"dev"}
    pods = built["StatefulSet", "evmesh"]["spec"]
    spec = pods["template"]["spec"]
    assert pods["replicas"] == 3
    assert {one["image"] for one in spec["initContainers"] + spec["containers"]} == {"registry.example/evmesh:7"}
    (nodes,) = [one["secret"]["secretName"] for one in spec["volumes"] if "secret" in one]
    assert len(built["Secret", nodes]["data"]) == 9
    (genesis,) = [one["configMap"]["name"] for one in spec["volumes"] if "configMap" in one]
    assert json.loads(built["ConfigMap", genesis]["data"]["genesis.json"])["config"]["chainId"] == 31337
    for one in built.values():
        kubernetes_validate.validate(one, VERSIONS[-1], strict=True)


@pytest.fixture
def other_chain(monkeypatch):
    """A network on a block of another chain, which nobody asks here."""
    header = make_genesis(number="0x9").block().header

    def pin(manifest, folder, accounts, report):
        folder.mkdir(exist_ok=True)
        source = Source(
            manifest.fork_url, chain_id=7, number=9, block_hash=to_data(header.hash), state_root="0x" + "11" * 32
        )
        source.write(folder)
        return pinning.PinnedBlock(source, header, dict.fromkeys(accounts, 0), has_factory=False)

    monkeypatch.setattr(pinning, "pin", pin)
    return Manifest().with_values({"nodes": 2, "fork_url": f"https://chain.example/{KEY}"}, "test")


def test_only_one_process_has_the_url_of_another_chain(tmp_path, other_chain):
    provision_compose(other_chain, tmp_path / "c")
    with_key = [path for path in (tmp_path / "c").rglob("*") if path.is_file() and KEY in path.read_text("latin-1")]
    assert with_key == [tmp_path / "c" / "remote" / "source.json"]
    assert with_key[0].stat().st_mode & 0o777 == 0o600
    doors = [tmp_path / "c" / place / "door.json" for place in ("remote", "n0", "n1")]
    assert {json.loads(door.read_text())["address"] for door in doors} == {"remote:8547"}
    assert {door.stat().st_mode & 0o777 for door in doors} == {0o600}
    assert load_config(tmp_path / "c" / "n1" / "node.toml").node.remote == str(tmp_path / "c" / "n1")

    provision_compose(replace(other_chain, fork_url=("https://chain.example/other",)), tmp_path / "c")
    assert Source.read(tmp_path / "c" / "remote").urls == ("https://chain.example/other",)


@pytest.mark.parametrize("version", VERSIONS)
def test_another_chains_state_has_a_pod_of_its_own(tmp_path, other_chain, version):
    folder = tmp_path / "k"
    provision_kubernetes(other_chain, folder)
    found = yaml.safe_load((folder / "kustomization.yaml").read_text())
    assert "remote.yaml" in found["resources"]
    nodes, remote = found["secretGenerator"]
    assert {"n0.door.json=n0/door.json", "n1.door.json=n1/door.json"} < set(nodes["files"])
    assert remote == {"name": "evmesh-remote", "files": ["remote/door.json", "remote/source.json"]}
    service, pod = yaml.safe_load_all((folder / "remote.yaml").read_text())
    for one in (service, pod):
        kubernetes_validate.validate(one, version, strict=True)
    where = f"{service['metadata']['name']}:{service['spec']['ports'][0]['port']}"
    assert json.loads((folder / "n0" / "door.json").read_text())["address"] == where
    assert KEY not in "".join(path.read_text() for path in folder.glob("*.*"))


@pytest.mark.parametrize("settings", [{"fork_url": "http://127.0.0.1:1/x"}, {"fork_cache": "folder"}])
def test_a_container_must_reach_the_other_chain(tmp_path, settings):
    with pytest.raises(BadInput, match="container"):
        provision_compose(Manifest().with_values(settings, "test"), tmp_path)
