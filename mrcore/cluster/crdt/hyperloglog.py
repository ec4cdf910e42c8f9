"""An estimate of how many distinct elements replicas have seen, which has at most 16 KiB when it is sent.

It is the sketch of ``mrcore distinct`` (:mod:`mrcore.engine.text.sketch`), whose kernel has the formulas and their
sources (``csrc/aggregates/mr_hyperloglog.h``). There a task feeds whole texts to registers in native memory and sends
them once; here one element at a time is added, and a delta has the one register that has changed. Registers are the
same if the hashes are XXH3 with seed 0, so either can go on with what the other one has counted. A register keeps the
largest rank that it has seen, which makes it a lattice; sketches that add, such as count-min, are none.
"""

from __future__ import annotations

import math
from typing import Annotated, Self

import msgspec

from mrcore.cluster.crdt.lattice import Lattice

_ALPHA = 0.7213475204444817  # 1 / (2 ln 2)


class _Form(msgspec.Struct, array_like=True, frozen=True, tag="hyperloglog"):
    """Either all registers, or those that are not 0 with their numbers: whatever is smaller."""

    precision: int
    registers: bytes
    few: list[tuple[Annotated[int, msgspec.Meta(ge=0)], Annotated[int, msgspec.Meta(ge=1)]]]


class HyperLogLog(Lattice):
    """A sketch of a set that only grows. Of precision 14 it takes up to 1 MB of memory.

    Args:
        precision: from 4 to 18: there are ``2**precision`` registers. 14 has a standard error of 0.81 %.
        registers: to go on with, as :attr:`registers` has them.

    Raises:
        ValueError: the precision is out of range, or no sketch of this precision has these registers.
    """

    __slots__ = ("_precision", "_ranks")

    def __init__(self, precision: int = 14, registers: bytes = b"") -> None:
        if not 4 <= precision <= 18 or len(registers) not in (0, 1 << precision):
            raise ValueError(f"a sketch of precision {precision} with {len(registers)} registers")
        self._precision = precision
        self._ranks = {number: rank for number, rank in enumerate(registers) if rank}  # of registers that are not 0
        self._check()

    def add(self, hash64: int) -> Self:
        """Adds an element; returns the delta.

        Args:
            hash64: 64 bits of a good hash of the element, the same on all replicas, such as
                ``xxhash.xxh3_64_intdigest(element)``.

        Raises:
            ValueError: it has more than 64 bits.
        """
        if hash64 >> 64:
            raise ValueError(f"a hash of more than 64 bits: {hash64}")
        tosses = (hash64 << self._precision | 1 << (self._precision - 1)) & ((1 << 64) - 1)
        delta = type(self)(self._precision)
        delta._ranks[hash64 >> (64 - self._precision)] = 65 - tosses.bit_length()
        self.join(delta)
        return delta

    def join(self, other: Self, /) -> bool:
        """Takes over what ``other`` has seen.

        Raises:
            ValueError: it has another precision.
        """
        if other._precision != self._precision:
            raise ValueError(f"sketches of precision {self._precision} and {other._precision}")
        for number, rank in other._ranks.items():
            if rank > self._ranks.get(number, 0):
                self._ranks[number] = rank
        return True

    @property
    def registers(self) -> bytes:
        """One byte a register, as :class:`mrcore.kernels.aggregates.hyperloglog.HyperLogLog` merges them."""
        registers = bytearray(1 << self._precision)
        for number, rank in self._ranks.items():
            registers[number] = rank
        return bytes(registers)

    def value(self) -> float:
        """Returns the estimated number of distinct elements."""
        if not self._ranks:
            return 0.0
        tosses = 64 - self._precision
        size = 1 << self._precision
        counts = [0] * (tosses + 2)
        for rank in self._ranks.values():
            counts[rank] += 1
        total = size * _tau(1 - counts[-1] / size) if counts[-1] else 0.0
        for rank in range(tosses, 0, -1):
            total = (total + counts[rank]) / 2
        total += size * _sigma(1 - len(self._ranks) / size)
        return _ALPHA * size * size / total if total else math.inf

    def encode(self) -> bytes:
        """Returns the state as bytes."""
        is_full = len(self._ranks) > 1 << (self._precision - 2)
        few = [] if is_full else sorted(self._ranks.items())
        return msgspec.msgpack.encode(_Form(self._precision, self.registers if is_full else b"", few))

    def _read(self, data: bytes) -> Self:
        form = msgspec.msgpack.decode(data, type=_Form)
        if form.precision != self._precision:
            raise ValueError(f"its precision is {form.precision}, not {self._precision}")
        state = type(self)(form.precision, form.registers)
        state._ranks.update(form.few)
        state._check()
        return state

    def _check(self) -> None:
        number = max(self._ranks, default=0)
        rank = max(self._ranks.values(), default=0)
        if number >> self._precision or rank > 65 - self._precision:
            raise ValueError(f"a register is out of range for precision {self._precision}")


def _sigma(empty: float) -> float:
    """Corrects for registers that are 0; their share is below 1."""
    weight = 1.0
    total = empty
    before = -1.0
    while total != before:
        empty *= empty
        before = total
        total = total + empty * weight
        weight = weight * 2
    return total


def _tau(unfilled: float) -> float:
    """Corrects for registers that are full."""
    if unfilled in (0, 1):
        return 0.0
    weight = 1.0
    total = 1 - unfilled
    before = -1.0
    while total != before:
        unfilled = math.sqrt(unfilled)
        before = total
        weight = weight / 2
        total -= (1 - unfilled) ** 2 * weight
    return total / 3
