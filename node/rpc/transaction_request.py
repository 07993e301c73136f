"""Parses the transaction object of methods that send, sign or fill in a transaction: a call, and its blobs."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import replace
from functools import partial
from typing import Annotated, Any, TypeAlias

from evmesh.node.crypto.blob_proofs import BLOB_BYTES
from evmesh.node.crypto.kzg import versioned_hash
from evmesh.node.execution.calls import CallRequest
from evmesh.node.primitives.frozen import frozen
from evmesh.node.rpc.call_parameters import call_request
from evmesh.node.rpc.parameters import ParameterError, data, fields, items, named
from evmesh.node.types.blobs import BLOBS_MAX, PROOF_BYTES, PROOFS_MAX, InvalidSidecar, Sidecar, encode_wrapped
from evmesh.node.types.transactions import Transaction


@frozen
class TransactionRequest:
    """A transaction that a client asks for, with its blobs if it has sent any. Their proofs are not checked yet."""

    call: CallRequest
    sidecar: Sidecar | None = None

    def encoded(self, tx: Transaction) -> bytes:
        """Encode ``tx`` together with this request's blobs, for eth_sendRawTransaction."""
        return tx.encode() if self.sidecar is None else encode_wrapped(tx.encode(), self.sidecar)


def transaction_request(value: object, read_call: Callable[[object], CallRequest] = call_request) -> TransactionRequest:
    """Parse the object. Raises ParameterError, or RpcError if two fields of the call contradict each other."""
    call, given = read_call(value), fields(value, "transaction")
    commitments = _strings(given, "commitments", BLOBS_MAX, PROOF_BYTES)
    if not commitments:
        if given.get("blobs") and not call.blob_versioned_hashes:
            # computing them needs the whole trusted setup (crypto/blob_proofs.py)
            raise ParameterError("blobs: send their commitments and proofs, too; this node cannot compute them")
        return TransactionRequest(call)
    blobs = _strings(given, "blobs", BLOBS_MAX, BLOB_BYTES)
    # anvil takes cell proofs (version 1) in "cellProofs", geth in "proofs"; their number shows the version
    proofs = _strings(given, "cellProofs" if given.get("cellProofs") else "proofs", PROOFS_MAX, PROOF_BYTES)
    sidecar = Sidecar(int(len(proofs) > len(commitments)), blobs, commitments, proofs)
    hashes = call.blob_versioned_hashes or tuple(map(versioned_hash, commitments))
    try:
        sidecar.check_hashes(hashes)
    except InvalidSidecar as error:
        raise ParameterError(str(error)) from None
    return TransactionRequest(replace(call, blob_versioned_hashes=hashes), sidecar)


def _strings(given: Mapping[str, Any], name: str, count_max: int, size: int) -> tuple[bytes, ...]:
    listed = [] if given.get(name) is None else items(given[name], name, count_max)
    return tuple(named(partial(data, size=size), item, name) for item in listed)


TransactionArgument: TypeAlias = Annotated[TransactionRequest, transaction_request]
