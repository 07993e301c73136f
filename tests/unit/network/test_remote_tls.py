"""Which certificates of another chain's node evmesh trusts."""

import ipaddress
import ssl
from datetime import UTC, datetime

import certifi
import pytest
from aiohttp import web
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from evmesh.network.fork_source import Source
from evmesh.network.remote.endpoint import Endpoint, RemoteFailed


@pytest.fixture
def certificate(tmp_path):
    """A file with a key and a self-signed certificate for 127.0.0.1."""
    key, name = ec.generate_private_key(ec.SECP256R1()), x509.Name.from_rfc4514_string("CN=test")
    builder = x509.CertificateBuilder(
        name, name, key.public_key(), 1, datetime(2020, 1, 1, tzinfo=UTC), datetime(2120, 1, 1, tzinfo=UTC)
    )
    address = x509.SubjectAlternativeName([x509.IPAddress(ipaddress.ip_address("127.0.0.1"))])
    signed, pem = builder.add_extension(address, False).sign(key, hashes.SHA256()), serialization.Encoding.PEM
    secret = key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    path = tmp_path / "server.pem"
    path.write_bytes(signed.public_bytes(pem) + secret)
    return path


@pytest.fixture
async def endpoint(certificate):
    async def answer(request):
        return web.json_response({"jsonrpc": "2.0", "id": 0, "result": "0x7"})

    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate)
    application = web.Application()
    application.router.add_post("/sEcReTkEy123", answer)
    runner = web.AppRunner(application)
    await runner.setup()
    await web.TCPSite(runner, "127.0.0.1", 0, ssl_context=context).start()
    url = f"https://127.0.0.1:{runner.addresses[0][1]}/sEcReTkEy123"
    made = Endpoint(url, Source((url,), retries=1))
    yield made
    await made.close()
    await runner.cleanup()


async def test_a_python_without_root_certificates_uses_those_of_certifi(endpoint, certificate, monkeypatch):
    for variable in ("SSL_CERT_FILE", "SSL_CERT_DIR"):
        monkeypatch.setenv(variable, str(certificate.with_name("missing")))
    monkeypatch.setattr(certifi, "where", lambda: str(certificate))
    assert await endpoint.ask([("eth_chainId", [])]) == ["0x7"]


async def test_an_unknown_certificate_is_refused_at_once_with_the_reason(endpoint):
    with pytest.raises(RemoteFailed, match=r"certificate is not trusted \(self.signed.*SSL_CERT_FILE") as refused:
        await endpoint.ask([("eth_chainId", [])])
    assert "times" not in str(refused.value)
    assert "sEcReT" not in str(refused.value)
