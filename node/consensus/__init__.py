"""Consensus: three engines as pure state machines, and the driver that connects them to network, disk and clock.

    switch ──> driver ──Input──> engine.handle ──[Effect]──> driver ──> chain, switch, signer, timers
                 ^                                             │
                 └───────── results return as Inputs ──────────┘

engine.py        the protocol between engine and driver: inputs and effects
validators       the validator set: weights, quorums, the proposer of a round
proposal_fields  header fields that consensus prescribes (timestamp, prev_randao, roots)
proposer_settings  header fields that the proposer chooses
journal, signer  the log of signed messages, and the keys, which sign only what the log allows
sending          messages and stored blocks for peers
block_jobs       executes and builds blocks for the driver
bft/             accountable Tendermint
pos/             simplified Gasper
instant.py       one node without votes, which makes a block whenever there are transactions

Only driver.py and block_jobs.py are async. They and sending.py use chain, pool and switch; engines do not know them.
"""
