"""Accountable Tendermint, the rules R0..R10 of README.md beside this file.

core           the engine: one height after the other, restart
exchange       sends peers the messages that they lack
round_machine  the rules of one height
head_start     large blocks are proposed and executed before their height starts
messages       proposals, votes, certificates, evidence and their encoding
vote_keeper    counts votes; evidence: which two messages prove a fault
signatures     checks who signed

Imports consensus/{engine,validators,proposal_fields}, types and below.
"""
