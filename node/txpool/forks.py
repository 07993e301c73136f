"""The rules of a chain that changes its fork at a time after its first block."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress

from evmesh.node.evm.spec import Spec
from evmesh.node.execution.intrinsic import intrinsic_gas
from evmesh.node.primitives.frozen import frozen
from evmesh.node.types.invalid import InvalidTransaction, TransactionReason
from evmesh.node.types.transactions import Transaction


@frozen
class TimedForks:
    """``specs``: all rules from the first block on. ``now``: returns those of a block that would be made now."""

    specs: tuple[Spec, ...]
    now: Callable[[], Spec]

    def suits_another(self, tx: Transaction, refusal: InvalidTransaction) -> bool:
        """Whether the transaction has too little gas now, but enough under another fork. A peer may be at that fork."""
        if refusal.reason is TransactionReason.INTRINSIC_GAS_TOO_LOW:
            with suppress(InvalidTransaction):  # its signature is invalid
                return any(tx.gas_limit >= intrinsic_gas(tx, spec)[0] for spec in self.specs)
        return False
