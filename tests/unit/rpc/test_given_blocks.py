"""Some methods execute a block that the client gives. Nobody has checked its header."""

from dataclasses import replace

import orjson
import pytest

from evmesh.node.evm.opcodes import Opcode
from evmesh.node.primitives.hexadecimal import from_data, to_data
from evmesh.node.primitives.json_rpc import INTERNAL_ERROR
from evmesh.node.primitives.scalars import U64_MAX, U256_MAX
from evmesh.node.types.blocks import decode_block
from tests.unit.evm.program import operation, program

NUMBERS = [
    "number",
    "timestamp",
    "difficulty",
    "gas_limit",
    "gas_used",
    "base_fee_per_gas",
    "blob_gas_used",
    "excess_blob_gas",
]
READS = (Opcode.NUMBER, Opcode.TIMESTAMP, Opcode.PREVRANDAO, Opcode.GASLIMIT, Opcode.BASEFEE, Opcode.BLOBBASEFEE)
READS_THE_HEADER = program(
    *(program(opcode, Opcode.PUSH0, Opcode.MSTORE) for opcode in READS),
    program(operation(Opcode.NOT, 0), Opcode.NUMBER, Opcode.ADD, Opcode.BLOCKHASH),
)
CALLS = {
    "debug_traceBlock": [],
    "evmesh_replayBlock": [],
    "evmesh_computeAccessList": [],
    "evmesh_newPayloadCall": [],
    "evmesh_traceInBlock": ["0x1"],
}


@pytest.mark.parametrize("field", NUMBERS)
async def test_no_number_in_the_header_hangs_or_breaks_a_method(devnet, field):
    for _ in range(2):
        await devnet.send(devnet.signed(to=None, data=READS_THE_HEADER))
    await devnet.mine()
    block = decode_block(from_data(await devnet.ask("debug_getRawBlock", "latest")))
    traces = await devnet.ask("debug_traceBlock", to_data(block.encode()))
    assert [trace["result"]["failed"] for trace in traces] == [False, False]
    for value in (0, 1, 2**32, 2**63, U64_MAX, U256_MAX):
        raw = to_data(replace(block, header=replace(block.header, **{field: value})).encode())
        for name, more in CALLS.items():
            request = {"jsonrpc": "2.0", "id": 1, "method": name, "params": [raw, *more]}
            response = orjson.loads(await devnet.dispatcher.call(orjson.dumps(request)))
            assert "result" in response or response["error"]["code"] != INTERNAL_ERROR, (name, value)
