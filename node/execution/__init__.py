"""The pure state transition: (block, view, spec) -> result. No I/O, no async, no clock.

fees, intrinsic, validity          what a transaction costs, and whether it is valid
transaction                        CheckedTransaction -> evm/call_stack over state/journal -> TransactionResult
header, system_calls               header checks; system calls, withdrawals and execution requests
block_run                          executes the transactions of one block, for two callers:
    block.apply_block              a received block: execute it, compare the results with its header, commit
    builder.build_block            a new block: execute candidates, fill in the header from the results
rehearsal                          which facts of another chain's state some transactions need
calls                              eth_call, eth_estimateGas, eth_createAccessList: execution without commit
geth_words                         error messages as geth writes them, because client libraries match them

Imports primitives, crypto, trie, types, evm, state. The rules of a fork arrive as a ``Spec`` value.
"""
