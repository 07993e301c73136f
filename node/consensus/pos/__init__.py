"""Simplified Gasper: slots and epochs, LMD-GHOST over a block tree, Casper FFG finality, slashing.

core           the engine: slots, validator duties, block import, head and finality
exchange       statuses, requests and answers; blocks that wait for their parent
range_sync     requests of a node that is far behind
block_tree     the unfinalized blocks with their states, and the fork choice over them
statement_pool recent votes and signed headers, and the evidence that they contain
fork_choice    the fork choice store: LMD-GHOST on abstract values
state          the consensus state after a block, and the state transition
justification  Casper FFG: which checkpoints become justified and finalized
committees     the proposer and the attesters of each slot
rules          the constants of a chain; slots on the wall clock
checkpoints    epochs, checkpoints, the pair (justified, finalized)
messages       blocks, attestations, evidence, statuses and requests, with their encoding
codec, seals   decoding and signature checks; the data that is stored with a block
protection     slashing protection: which messages a key may still sign
signing_delay  delays signing after the consensus log was lost
triage         cheap checks of messages; inspection: the state in JSON types
"""
