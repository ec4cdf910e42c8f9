"""A last-writer-wins register: the write with the largest timestamp is kept, and the others are lost.

Timestamps come from a :class:`mrcore.cluster.HybridClock`. Before joining another replica's delta, pass its timestamp
to that clock. If the clock rejects it as too far ahead, do not join the delta: it would override every write until that
time.
"""

from __future__ import annotations

from typing import Any, Self

import msgspec

from mrcore.cluster.crdt.lattice import (
    NUMBER_MAX,
    Lattice,
    Natural,
    Replica,
    Value,
    check_value,
    encode_value,
    read_value,
)


class _Write(msgspec.Struct, array_like=True, frozen=True, tag="lww-register"):
    stamp: Natural
    replica: Replica
    value: Any

    def rank(self) -> tuple[int, Replica, bytes]:
        """Returns the sort key of the write. Ties are broken by replica, then value, so that all replicas agree."""
        return self.stamp, self.replica, encode_value(self.value)


class LWWRegister(Lattice):
    """A register that holds the value with the largest timestamp (last writer wins).

    Example:
        >>> from mrcore.cluster import LWWRegister, Replica
        >>> here = LWWRegister()
        >>> delta = here.write(Replica(1, "ann"), "red", stamp=20)
        >>> here.join(LWWRegister().write(Replica(1, "bob"), "blue", stamp=10))
        True
        >>> here.value(), here.stamp
        ('red', 20)
    """

    __slots__ = ("_write",)

    def __init__(self) -> None:
        self._write: _Write | None = None

    @property
    def stamp(self) -> int:
        """The timestamp of the current value, or 0 if nothing was written."""
        return 0 if self._write is None else self._write.stamp

    def write(self, replica: Replica, value: Value, stamp: int) -> Self:
        """Writes a value; returns the delta.

        Args:
            replica: the writing replica.
            value: a string, bytes, a signed 64-bit integer, or a tuple of these.
            stamp: the timestamp. It is raised above :attr:`stamp` if necessary, so a replica always overwrites a write
                that it has seen, even if its clock is behind.

        Raises:
            ValueError: the register cannot hold the value, or the stamp is out of range.
        """
        effective_stamp = max(stamp, self.stamp + 1)
        if stamp < 0 or effective_stamp > NUMBER_MAX:
            raise ValueError(f"timestamp out of range: {effective_stamp}")
        delta = type(self)()
        delta._write = _Write(effective_stamp, replica, check_value(value))
        self._write = delta._write
        return delta

    def join(self, other: Self, /) -> bool:
        """Adopts the write of ``other`` if it is later than this register's."""
        if other._write and (not self._write or other._write.rank() > self._write.rank()):
            self._write = other._write
        return True

    def value(self) -> Value | None:
        """Returns the value; None if there was no write."""
        return None if self._write is None else self._write.value

    def encode(self) -> bytes:
        """Returns the state as bytes."""
        return msgspec.msgpack.encode(self._write)

    def _parse_state(self, data: bytes) -> Self:
        state = type(self)()
        write = msgspec.msgpack.decode(data, type=_Write | None)
        if write:
            state._write = _Write(write.stamp, write.replica, read_value(write.value))
        return state
