"""The seal of a block, which is stored with it: consensus body, proposer's signature, and consensus state."""

from __future__ import annotations

from collections.abc import Sequence

from evmesh.node.consensus.engine import MalformedMessage
from evmesh.node.consensus.pos.messages import SignedBlock, decode_body
from evmesh.node.consensus.pos.state import ChainState, decode_state, genesis_state
from evmesh.node.consensus.signatures import SIGNATURE_BYTES
from evmesh.node.primitives import rlp
from evmesh.node.primitives.scalars import Hash32
from evmesh.node.types.blocks import Block, Header


def encode_seal(signed: SignedBlock, state: ChainState) -> bytes:
    """Encode the seal of a block. With the state in it, a node can start from this block without older ones."""
    return rlp.encode([signed.body.encode(), signed.signature, state.encode()])


def state_after(anchor: Header, blocks: Sequence[tuple[Block, bytes]], genesis_hash: Hash32) -> ChainState:
    """The consensus state after the finalized block, the first of ``blocks``; the genesis block has no seal.

    Raises MalformedMessage, or IndexError where there are no blocks.
    """
    return genesis_state(anchor.hash) if anchor.hash == genesis_hash else decode_seal(*blocks[0])[1]


def decode_seal(block: Block, seal: bytes) -> tuple[SignedBlock, ChainState]:
    """Decode a seal. Raises MalformedMessage."""
    try:
        body, signature, state = rlp.as_list(rlp.decode(rlp.limited(seal)), "seal", 3)
        signed = SignedBlock(
            block, decode_body(rlp.as_bytes(body, "body")), rlp.as_bytes(signature, "signature", SIGNATURE_BYTES)
        )
        if block.header.parent_beacon_block_root != signed.body.root:
            raise MalformedMessage("seal: the header commits to another body")
        return signed, decode_state(rlp.as_bytes(state, "state"))
    except rlp.RLPError as error:
        raise MalformedMessage(str(error)) from error
