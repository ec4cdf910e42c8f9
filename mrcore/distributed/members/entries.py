"""The values stored in the ring. An entry maps keys to their holders, and expires unless it is renewed.

Entries are only hints: a stale one costs its reader one failed request. They therefore need no owner and no reliable
deletion. Each holder simply republishes its keys periodically.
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
"""The largest entry that fits in a message. An entry of 64 outputs, each on three workers, is about 12 KB."""

_EMPTY: Holders = ORMap(ORSet())
_Time = Annotated[int, msgspec.Meta(ge=0, lt=1 << 62)]
_Form = tuple[_Time, bytes]
_decoder = msgspec.msgpack.Decoder(_Form)


def encode_entry(holders: Holders, until_s: int) -> bytes:
    """Encodes an entry for storage in the ring.

    Args:
        until_s: the expiry time in Unix seconds.
    """
    return msgspec.msgpack.encode((until_s, holders.encode()))


def decode_entry(data: bytes) -> tuple[Holders, int]:
    """Decodes an entry, and returns its holders and its expiry time.

    Raises:
        ProtocolError: the data is not a valid entry.
    """
    until_s, state = _parts(data)
    return _EMPTY.decode(state), until_s


def join_entries(entry: bytes, other_entry: bytes) -> bytes:
    """Merges two encoded entries, keeping the later expiry. Implements :data:`mrcore.cluster.chord.values.Join`.

    Raises:
        ProtocolError: an entry is invalid, or the result is too large.
    """
    holders, until_s = decode_entry(entry)
    if entry != other_entry:
        other_holders, other_until_s = decode_entry(other_entry)
        holders.join(other_holders)
        until_s = max(until_s, other_until_s)
    joined = encode_entry(holders, until_s)
    if len(joined) > ENTRY_BYTES_MAX:
        raise ProtocolError(f"a ring entry has {len(joined):,} bytes: at most {ENTRY_BYTES_MAX:,} fit into a message")
    return joined


def is_entry_expired(data: bytes, now_s: float) -> bool:
    """Returns whether an encoded entry has expired."""
    return _parts(data)[0] < now_s


def _parts(data: bytes) -> _Form:
    """Splits an encoded entry into its expiry time and its still encoded holders."""
    try:
        return _decoder.decode(data)
    except msgspec.MsgspecError as error:
        raise ProtocolError(f"invalid ring entry: {error}") from None
