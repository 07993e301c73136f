"""Fetches another chain's state in one process for a network (``evmesh up --fork-url``).

call_errors decides whether a call has failed, or the server
endpoint    requests to one URL: batches, retries, rate limit       (messages contain no secrets)
answers     decodes responses, and checks proofs if there are some (pure)
fetching    requests each fact once, and stores it
pinning     makes a genesis file from the pinned block, for ``up``
process     the process itself
reader      reads state for the simulator, without that process
"""
