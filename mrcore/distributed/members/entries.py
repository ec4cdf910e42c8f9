"""What the ring holds at a place: for some keys, who has them. An entry ends by itself when nobody renews it.

Everything here is a hint. A stale one costs whoever follows it a try. So entries need no owner and no removal that
everybody hears of: who has something says so again from time to time.
"""

from __future__ import annotations

from typing import Annotated

import msgspec

from mrcore.cluster.crdt.or_map import ORMap
from mrcore.cluster.crdt.or_set import ORSet
from mrcore.errors import ProtocolError

Holders = ORMap[ORSet]
"""For each key a set of tuples, each of which names a holder."""

ENTRY_BYTES_MAX = 48 << 10
"""A larger one could be told nobody. One of 64 outputs, each on three workers, has some 12 KB."""

_EMPTY: Holders = ORMap(ORSet())
_Time = Annotated[int, msgspec.Meta(ge=0, lt=1 << 62)]
_Form = tuple[_Time, bytes]
_decoder = msgspec.msgpack.Decoder(_Form)


def encode_entry(holders: Holders, until_s: int) -> bytes:
    """Returns a value for the ring.

    Args:
        until_s: it counts until then, in seconds since 1970.
    """
    return msgspec.msgpack.encode((until_s, holders.encode()))


def decode_entry(data: bytes) -> tuple[Holders, int]:
    """Returns what :func:`encode_entry` was given.

    Raises:
        ProtocolError: it has made nothing like that.
    """
    until_s, state = _parts(data)
    return _EMPTY.decode(state), until_s


def join_entries(one: bytes, other: bytes) -> bytes:
    """Returns what both know; see :data:`mrcore.cluster.chord.values.Join`. Errors are those of decode_entry."""
    holders, until_s = decode_entry(one)
    if one != other:
        more, its_s = decode_entry(other)
        holders.join(more)
        until_s = max(until_s, its_s)
    joined = encode_entry(holders, until_s)
    if len(joined) > ENTRY_BYTES_MAX:
        raise ProtocolError(f"an entry of {len(joined):,} bytes: at most {ENTRY_BYTES_MAX:,} fit into a message")
    return joined


def is_over(data: bytes, now_s: float) -> bool:
    """Whether an entry does not count any more."""
    return _parts(data)[0] < now_s


def _parts(data: bytes) -> _Form:
    try:
        return _decoder.decode(data)
    except msgspec.MsgspecError as error:
        raise ProtocolError(f"invalid ring entry: {error}") from None
