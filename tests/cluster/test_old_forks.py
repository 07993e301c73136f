"""Commands say what to do if a contract needs an instruction that the network's fork does not have."""

from contextlib import closing


def test_the_demo_names_the_instruction_that_paris_lacks(shell):
    code, _, err = shell.run("demo", "--once", "--nodes", "1", "--hardfork", "paris", "--port", "0", "--p2p-port", "0")
    assert (code, "this network's fork has no PUSH0" in err) == (1, True), err


def test_only_an_instruction_of_a_later_fork_gets_the_hint(shell):
    with closing(shell.up("--dev", "--nodes", "1", "--hardfork", "shanghai", block_time=None)) as network:
        network.json("deploy", "DemoToken", "5")
        assert "this network's fork has no MCOPY" in network.run("call", "DemoToken.name")[2]
        for code in ("0xfe", "0xef"):
            network.clients[0].call("anvil_setCode", "0x" + "12" * 20, code)
            err = network.run("send", "--to", "0x" + "12" * 20, "--data", "0x00")[2]
            assert ("invalid opcode" in err, "--hardfork" in err) == (True, False), err
