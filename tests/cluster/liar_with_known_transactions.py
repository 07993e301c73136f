"""A validator that lies with transactions that its peers know: NODE_TOML.

The file ``lie.json`` next to NODE_TOML has the transactions that it proposes (``raw``), and whether the header gets
their root (``root``). Without that file it is honest.
"""

import json
import sys
from dataclasses import replace
from pathlib import Path

from evmesh.network.faults import liar, liar_node
from evmesh.node.consensus.bft.messages import Proposal
from evmesh.node.consensus.pos.messages import SignedBlock
from evmesh.node.execution.block import transactions_root
from evmesh.node.types.transactions import decode

LIE_FILE = "lie.json"


def propose_others(engine, effect):
    path = Path(sys.argv[1]).with_name(LIE_FILE)
    if not isinstance(effect.draft, Proposal | SignedBlock) or not path.exists():
        return [effect]
    lie = json.loads(path.read_text())
    block = replace(effect.draft.block, transactions=tuple(decode(bytes.fromhex(raw)) for raw in lie["raw"]))
    if lie["root"]:
        block = replace(block, header=replace(block.header, transactions_root=transactions_root(block)))
    return [replace(effect, draft=engine._with_block(effect.draft, block))]


if __name__ == "__main__":
    liar.LIES["known-transactions"] = propose_others
    sys.exit(liar_node.run(Path(sys.argv[1]), "known-transactions"))
