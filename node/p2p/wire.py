"""The encoding of messages: msgpack with strict checks.

A frame is an array of messages, and a message is ``[kind, field, …]``. A frame has many small messages, or a single
large one, whose payload is then the rest of the frame. So the decoder never makes nested objects from more than
BATCH_BYTES_LIMIT bytes. (An empty list needs one byte in a frame, and 64 in memory.)

Each field has a type and a limit. Unknown kinds, extra fields, ext types and further bytes are rejected.
"""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from functools import lru_cache
from typing import Any, Final, NewType

import msgpack

from evmesh.node.p2p.identity import NODE_ID_BYTES, NodeId
from evmesh.node.p2p.session import PLAINTEXT_BYTES_MAX
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.scalars import U63_MAX
from evmesh.node.runtime.addresses import split_address

PAYLOAD_BYTES_MAX: Final = 12 * 1024 * 1024
"""Enough for a block of 8 MiB (EIP-7934) with its certificate."""
BATCH_BYTES: Final = 64 * 1024
"""The size up to which the sender puts messages into a frame."""
BATCH_BYTES_LIMIT: Final = 2 * BATCH_BYTES
"""A longer frame must be exactly one message with a payload."""
BATCH_MESSAGES_MAX: Final = 4096
HELLO_BYTES_MAX: Final = 8 * 1024
HELLO_KEYS_MAX: Final = 32
TEXT_BYTES_MAX: Final = 256
NAME_LENGTH_MAX: Final = 64
IDS_MAX: Final = 512
NEIGHBOURS_MAX: Final = 256
MESSAGE_ID_BYTES: Final = 20

MessageId = NewType("MessageId", bytes)
"""The first 20 bytes of SHA-256 of topic and payload."""

HelloValue = int | str | bytes | bool | None


class MalformedMessage(Exception):
    """The bytes are not a valid message. ``reason`` says why."""

    @property
    def reason(self) -> str:
        """What is wrong, for logs and for the peer."""
        return str(self)


@frozen
class Hello:
    """The first message of each side: its identity, and its chain."""

    fields: dict[str, HelloValue]


@frozen
class Ready:
    """Accepts the peer's hello. The session begins."""


@frozen
class Goodbye:
    """Ends the session, with a reason."""

    reason: str


@frozen
class Ping:
    """Asks for a Pong with the same number."""

    number: int


@frozen
class Pong:
    """The answer to a Ping."""

    number: int


@frozen
class Neighbours:
    """The nodes to which the sender is connected, with their listen addresses (empty if not proven)."""

    peers: tuple[tuple[NodeId, str], ...]


@frozen
class Direct:
    """A message only for the receiver, which does not forward it."""

    topic: str
    payload: bytes


@frozen
class Push:
    """A gossip message. The receiver forwards it if it accepts it."""

    topic: str
    payload: bytes


@frozen
class Announce:
    """The ids of gossip messages that the sender has."""

    topic: str
    ids: tuple[MessageId, ...]


@frozen
class Fetch:
    """Requests gossip messages by id."""

    ids: tuple[MessageId, ...]


@frozen
class Request:
    """A request to the server ``name``. The answer has the same number."""

    number: int
    name: str
    payload: bytes


@frozen
class Response:
    """The answer to a request."""

    number: int
    payload: bytes


@frozen
class Refusal:
    """Refuses a request, with a reason."""

    number: int
    reason: str


Message = (
    Hello | Ready | Goodbye | Ping | Pong | Neighbours | Direct | Push | Announce | Fetch | Request | Response | Refusal
)


def message_id(topic: str, payload: bytes) -> MessageId:
    """The id of a gossip message, which depends only on its content."""
    digest = _after_topic(topic).copy()
    digest.update(payload)
    return MessageId(digest.digest()[:MESSAGE_ID_BYTES])


@lru_cache(maxsize=64)
def _after_topic(topic: str) -> Any:
    """OpenSSL copies the state of a hash faster than it sets up a new one."""
    return hashlib.sha256(topic.encode() + b"\x00")


# --- encoding -----------------------------------------------------------------------------------


def encode(message: Message) -> bytes:
    """Encode a message. The caller must respect the limits; assertions check them."""
    fields = [
        clip(message.reason) if name == "reason" else getattr(message, name)  # type: ignore[union-attr]
        for name in message.__match_args__
    ]
    # A packer keeps the memory of its largest message, so each message has its own. The default buffer of 256 KB would
    # make the C library map and unmap pages each time.
    encoded: bytes = msgpack.Packer(buf_size=256).pack([_NUMBERS[type(message)], *fields])
    assert len(encoded) <= BATCH_BYTES or isinstance(message, Direct | Push | Request | Response), "message too big"
    assert len(encoded) < PLAINTEXT_BYTES_MAX, "payload too big"
    return encoded


def clip(text: str) -> str:
    """Cut ``text`` to TEXT_BYTES_MAX bytes of UTF-8."""
    return text.encode()[:TEXT_BYTES_MAX].decode(errors="ignore")


def frame_of(encoded: Sequence[bytes]) -> bytes:
    """Join encoded messages to a frame, of at most BATCH_BYTES or with a single message."""
    count = len(encoded)
    assert 0 < count <= BATCH_MESSAGES_MAX, "empty or overfull frame"
    head = bytes((0x90 | count,)) if count < 16 else b"\xdc" + count.to_bytes(2, "big")
    return b"".join((head, *encoded))


# --- decoding -----------------------------------------------------------------------------------


def decode_frame(frame: bytes) -> list[Message]:
    """Decode the messages of a frame. Raises MalformedMessage for invalid bytes, and nothing else."""
    items = _unpack_large(frame) if len(frame) > BATCH_BYTES_LIMIT else _unpack(frame)
    if type(items) is not list or not items:
        raise MalformedMessage("a frame is a non-empty array of messages")
    return [_message(item) for item in items]


def _unpack(data: bytes) -> Any:
    try:
        return msgpack.unpackb(
            data,
            raw=False,
            strict_map_key=True,
            max_str_len=TEXT_BYTES_MAX,
            max_bin_len=BATCH_BYTES_LIMIT,
            max_array_len=BATCH_MESSAGES_MAX,
            max_map_len=HELLO_KEYS_MAX,
            max_ext_len=0,
        )
    except (ValueError, msgpack.UnpackException) as error:
        raise MalformedMessage(f"not msgpack within its limits: {clip(str(error))}") from error


_BIN32: Final = 0xC6
_BIN32_HEAD_BYTES: Final = 5
_LARGE_HEAD_BYTES_MAX: Final = 512


def _unpack_large(frame: bytes) -> list[list[object]]:
    """Decode a frame with one large message. Only decodes the fields before its payload."""
    head = msgpack.Unpacker(
        raw=False,
        strict_map_key=True,
        max_str_len=TEXT_BYTES_MAX,
        max_bin_len=TEXT_BYTES_MAX,
        max_array_len=8,
        max_map_len=8,
        max_ext_len=0,
        max_buffer_size=_LARGE_HEAD_BYTES_MAX,
    )
    head.feed(frame[:_LARGE_HEAD_BYTES_MAX])
    try:
        count = head.read_array_header()
        length = head.read_array_header()
        fields: list[object] = [head.unpack() for _ in range(length - 1)]
        start = head.tell()
    except (ValueError, msgpack.UnpackException) as error:
        raise MalformedMessage(f"large frame: {clip(str(error))}") from error
    rest = start + _BIN32_HEAD_BYTES
    if count != 1 or frame[start] != _BIN32 or int.from_bytes(frame[start + 1 : rest], "big") != len(frame) - rest:
        raise MalformedMessage("a large frame holds one message whose payload is the rest of the frame")
    fields.append(frame[rest:])
    return [fields]


def _message(item: Any) -> Message:
    if type(item) is not list or not item or type(item[0]) is not int:
        raise MalformedMessage("a message is an array that starts with its kind")
    if not 0 <= item[0] < len(_KINDS):
        raise MalformedMessage(f"unknown message kind {item[0]}")
    kind = _KINDS[item[0]]
    if len(item) != len(kind):
        raise MalformedMessage(f"message kind {item[0]} has {len(item) - 1} fields, not {len(kind) - 1}")
    if len(kind) == 3:  # most messages: without a loop
        fields: tuple[object, ...] = kind[1](item[1]), kind[2](item[2])
    else:
        fields = tuple([read(value) for read, value in zip(kind[1:], item[1:], strict=True)])
    message: Message = kind[0](*fields)
    return message


def _number(value: Any) -> int:
    if type(value) is not int or not 0 <= value <= U63_MAX:
        raise MalformedMessage("a number is an integer from 0 to 2^63 - 1")
    return value


def _name(value: Any) -> str:
    if type(value) is not str or not 0 < len(value) <= NAME_LENGTH_MAX or not (value.isascii() and value.isprintable()):
        raise MalformedMessage(f"a name is 1 to {NAME_LENGTH_MAX} printable ASCII characters")
    return value


def _text(value: Any) -> str:
    if type(value) is not str:
        raise MalformedMessage("a reason is a string")
    return "".join(character if character.isprintable() else "?" for character in value)


def _payload(value: Any) -> bytes:
    if type(value) is not bytes or len(value) > PAYLOAD_BYTES_MAX:
        raise MalformedMessage(f"a payload is at most {PAYLOAD_BYTES_MAX} bytes")
    return value


def _ids(value: Any) -> tuple[MessageId, ...]:
    if type(value) is not list or not 0 < len(value) <= IDS_MAX:
        raise MalformedMessage(f"a list of message ids has 1 to {IDS_MAX} entries")
    if set(map(type, value)) != {bytes} or set(map(len, value)) != {MESSAGE_ID_BYTES}:
        raise MalformedMessage(f"a message id has {MESSAGE_ID_BYTES} bytes")
    return tuple(value)


def _hello(value: Any) -> dict[str, HelloValue]:
    if type(value) is not dict:
        raise MalformedMessage("a hello is a map")
    for key, entry in value.items():
        _name(key)
        if type(entry) is int:
            _number(entry)
        elif type(entry) is str:
            _text(entry)
        elif type(entry) is bytes:
            if len(entry) > TEXT_BYTES_MAX:
                raise MalformedMessage("a hello's value is too long")
        elif entry is not None and type(entry) is not bool:
            raise MalformedMessage("a hello holds integers, strings, bytes, booleans or nil")
    return value


def _neighbours(value: Any) -> tuple[tuple[NodeId, str], ...]:
    if type(value) is not list or len(value) > NEIGHBOURS_MAX:
        raise MalformedMessage(f"a list of neighbours has at most {NEIGHBOURS_MAX} entries")
    return tuple(_neighbour(entry) for entry in value)


def _neighbour(entry: Any) -> tuple[NodeId, str]:
    if type(entry) is not list or len(entry) != 2:
        raise MalformedMessage("a neighbour is a pair of id and address")
    node_id, address = entry
    if type(node_id) is not bytes or len(node_id) != NODE_ID_BYTES:
        raise MalformedMessage(f"a node id has {NODE_ID_BYTES} bytes")
    if address != "":
        check_address(address)
    return NodeId(node_id), address


def check_address(value: Any) -> str:
    """Check a ``host:port`` from a peer. Raises MalformedMessage."""
    if type(value) is not str or len(value) > TEXT_BYTES_MAX or not (value.isascii() and value.isprintable()):
        raise MalformedMessage("an address is a short ASCII string")
    try:
        split_address(value)
    except ValueError as error:
        raise MalformedMessage(str(error)) from error
    return value


_KINDS: Final[tuple[tuple[Any, ...], ...]] = (
    (Hello, _hello),
    (Ready,),
    (Goodbye, _text),
    (Ping, _number),
    (Pong, _number),
    (Neighbours, _neighbours),
    (Direct, _name, _payload),
    (Push, _name, _payload),
    (Announce, _name, _ids),
    (Fetch, _ids),
    (Request, _number, _name, _payload),
    (Response, _number, _payload),
    (Refusal, _number, _text),
)
"""The messages by their numbers, with a function that checks each field."""
_NUMBERS: Final = {kind: number for number, (kind, *_) in enumerate(_KINDS)}
