"""Only an error of the call itself is stored as a result. A stored error of the server would never go away."""

import pytest

from evmesh.network.remote.call_errors import call_error


@pytest.mark.parametrize(
    ("code", "message"),
    [
        (-32000, "invalid opcode: INVALID"),
        (-32000, "err: insufficient funds for gas * price + value: address 0x12 have 0 want 1 (supplied gas 21000)"),
        (-32603, "EVM error InvalidJump"),
        (-32003, "Out of gas: gas required exceeds allowance: 30000000"),
    ],
)
def test_a_failed_call_keeps_its_code_and_message(code, message):
    failed = call_error("eth_call", code, message, None)
    assert (failed.code, failed.message) == (code, message)


@pytest.mark.parametrize(
    ("method", "code", "message", "data"),
    [
        ("eth_call", -32000, "missing trie node 12ab (path ) state 0x12 is not available", None),
        ("eth_call", -32000, "header not found", None),
        ("eth_call", -32000, "execution aborted (timeout = 5s)", None),
        ("eth_call", -32603, "internal error", None),
        ("eth_call", 3, "execution reverted", {"not": "hex"}),
        ("eth_call", None, "out of gas", None),
        ("eth_getBalance", -32000, "insufficient funds in your plan", None),
    ],
)
def test_trouble_with_the_server_is_no_result(method, code, message, data):
    assert call_error(method, code, message, data) is None


def test_a_revert_needs_no_error_code():
    assert call_error("eth_call", None, "execution reverted", "0x12").output == b"\x12"
