"""The transaction pool. Only TxPool changes it. Imports execution and below; no async, no clock.

    add          check_static (execution/validity) -> sender's nonce and balance -> account_queue -> evict if full
    on_new_head  drop included and invalid transactions, add those of reverted blocks again
    fitting_now  left_out: which refused or evicted transactions are worth fetching again
    candidates   ordering: highest effective tip first, each sender in nonce order -> build_block

A transaction is *executable* (geth: pending) when no nonce is missing between the sender's account and it, and the
balance covers its cost together with the costs of the sender's earlier transactions. Any other one is *queued*.
"""
