"""A register in which the write with the largest stamp stays (last writer wins). The others are lost.

Stamps are of a :class:`mrcore.cluster.HybridClock`. Before a delta of somebody else is joined, that clock is to receive
its stamp, and a delta that it finds too far ahead is not to be joined: it would win against all writes until then.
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
        """Equal stamps are decided by the replica, and then by the value, lest replicas keep different ones."""
        return self.stamp, self.replica, encode_value(self.value)


class LWWRegister(Lattice):
    """One value."""

    __slots__ = ("_write",)

    def __init__(self) -> None:
        self._write: _Write | None = None

    @property
    def stamp(self) -> int:
        """That of the write that stays; 0 if there was none."""
        return 0 if self._write is None else self._write.stamp

    def write(self, replica: Replica, value: Value, stamp: int) -> Self:
        """Writes a value; returns the delta.

        Args:
            replica: who writes.
            value: any that a set can hold.
            stamp: the time. If it is not larger than :attr:`stamp`, the next larger one is taken: who has seen a
                write replaces it, even with a clock that is behind.

        Raises:
            ValueError: the register cannot hold the value, or the stamp is out of range.
        """
        later = max(stamp, self.stamp + 1)
        if stamp < 0 or later > NUMBER_MAX:
            raise ValueError(f"timestamp out of range: {later}")
        delta = type(self)()
        delta._write = _Write(later, replica, check_value(value))
        self._write = delta._write
        return delta

    def join(self, other: Self, /) -> bool:
        """Takes over the write of ``other`` if it is the later one."""
        if other._write and (not self._write or other._write.rank() > self._write.rank()):
            self._write = other._write
        return True

    def value(self) -> Value | None:
        """Returns the value; None if there was no write."""
        return None if self._write is None else self._write.value

    def encode(self) -> bytes:
        """Returns the state as bytes."""
        return msgspec.msgpack.encode(self._write)

    def _read(self, data: bytes) -> Self:
        state = type(self)()
        write = msgspec.msgpack.decode(data, type=_Write | None)
        if write:
            state._write = _Write(write.stamp, write.replica, read_value(write.value))
        return state
