"""Converts the result of prestateTracer in diff mode to OpenEthereum's ``stateDiff``.

"="   unchanged        {"*": {from, to}}   changed
{"+": value}   of a new account        {"-": value}   of a deleted one
"""

from __future__ import annotations

from typing import Final

from evmesh.node.rpc import encoding
from evmesh.node.rpc.methods import Json

_ZERO: Final = encoding.word(0)


def state_diff(changes: Json) -> Json:
    """The changed accounts by address. A deleted account only has the slots that the transaction accessed."""
    pre, post = changes["pre"], changes["post"]
    found: Json = {}
    for address in sorted({*pre, *post}):
        if address not in post:
            found[address] = _whole("-", pre[address])
        elif address not in pre:
            found[address] = _whole("+", post[address])
        else:
            found[address] = _changed(pre[address], post[address])
    return found


def _fields(account: Json) -> Json:
    return {
        "balance": account.get("balance", "0x0"),
        "code": account.get("code", "0x"),
        "nonce": hex(account.get("nonce", 0)),
    }


def _whole(sign: str, account: Json) -> Json:
    storage = {slot: {sign: value} for slot, value in sorted(account.get("storage", {}).items()) if value != _ZERO}
    return {name: {sign: value} for name, value in _fields(account).items()} | {"storage": storage}


def _changed(before: Json, after: Json) -> Json:
    # ``after`` only has changed fields, and omits empty code and slots that are 0
    old, new = _fields(before), _fields(before | ({"code": "0x"} if "codeHash" in after else {}) | after)
    old_slots, new_slots = before.get("storage", {}), after.get("storage", {})
    slots = sorted({*old_slots, *new_slots})
    storage = {slot: _change(old_slots.get(slot, _ZERO), new_slots.get(slot, _ZERO)) for slot in slots}
    return {name: _change(old[name], new[name]) for name in old} | {"storage": storage}


def _change(old: str, new: str) -> Json | str:
    return "=" if old == new else {"*": {"from": old, "to": new}}
