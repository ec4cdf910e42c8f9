"""A replicated estimate of the number of distinct elements, which takes at most 16 KiB when encoded.

This is the sketch that ``mrcore distinct`` uses (:mod:`mrcore.engine.text.sketch`); the formulas and their sources are
in its kernel (``csrc/aggregates/mr_hyperloglog.h``). There, a task feeds whole texts into native registers and sends
them once. Here, elements are added one at a time, and a delta holds the single affected register. With XXH3 hashes and
seed 0 the registers are identical, so either implementation can continue from the other's state. Each register keeps
the maximum rank seen, which makes the sketch a lattice, unlike additive sketches such as count-min.
"""

from __future__ import annotations

import math
from typing import Annotated, Self

import msgspec

from mrcore.cluster.crdt.lattice import Lattice

_ALPHA = 0.7213475204444817  # 1 / (2 ln 2)


class _Form(msgspec.Struct, array_like=True, frozen=True, tag="hyperloglog"):
    """The wire format: all registers, or (index, rank) pairs of the non-zero registers, whichever is smaller."""

    precision: int
    registers: bytes
    few: list[tuple[Annotated[int, msgspec.Meta(ge=0)], Annotated[int, msgspec.Meta(ge=1)]]]


class HyperLogLog(Lattice):
    """A sketch that estimates the size of a grow-only set. At precision 14 it takes up to 1 MB of memory.

    Args:
        precision: from 4 to 18, giving ``2**precision`` registers. 14 has a standard error of 0.81 %.
        registers: the initial registers, in the format of :attr:`registers`.

    Raises:
        ValueError: the precision is out of range, or the registers are invalid for this precision.

    Example:
        >>> import xxhash
        >>> from mrcore.cluster import HyperLogLog
        >>> sketch = HyperLogLog()
        >>> for word in (b"to", b"be", b"or", b"not", b"to", b"be"):
        ...     delta = sketch.add(xxhash.xxh3_64_intdigest(word))
        >>> round(sketch.value())
        4
    """

    __slots__ = ("_precision", "_ranks")

    def __init__(self, precision: int = 14, registers: bytes = b"") -> None:
        if not 4 <= precision <= 18 or len(registers) not in (0, 1 << precision):
            raise ValueError(
                f"invalid sketch of precision {precision} with {len(registers)} registers: expected a precision from "
                "4 to 18, and 0 or 2**precision registers"
            )
        self._precision = precision
        self._ranks = {index: rank for index, rank in enumerate(registers) if rank}  # non-zero registers only
        self._check()

    def add(self, hash64: int) -> Self:
        """Adds an element; returns the delta.

        Args:
            hash64: 64 bits of a good hash of the element, the same on all replicas, such as
                ``xxhash.xxh3_64_intdigest(element)``.

        Raises:
            ValueError: the hash has more than 64 bits.
        """
        if hash64 >> 64:
            raise ValueError(f"the hash is negative or has more than 64 bits: {hash64}")
        # The top bits select the register. The rank is the position of the first 1 in the remaining bits.
        remaining_bits = (hash64 << self._precision | 1 << (self._precision - 1)) & ((1 << 64) - 1)
        delta = type(self)(self._precision)
        delta._ranks[hash64 >> (64 - self._precision)] = 65 - remaining_bits.bit_length()
        self.join(delta)
        return delta

    def join(self, other: Self, /) -> bool:
        """Merges ``other`` into this sketch.

        Raises:
            ValueError: the precisions differ.
        """
        if other._precision != self._precision:
            raise ValueError(f"cannot merge sketches of precision {self._precision} and {other._precision}")
        for index, rank in other._ranks.items():
            if rank > self._ranks.get(index, 0):
                self._ranks[index] = rank
        return True

    @property
    def registers(self) -> bytes:
        """One byte per register, as :class:`mrcore.kernels.aggregates.hyperloglog.HyperLogLog` merges them."""
        registers = bytearray(1 << self._precision)
        for index, rank in self._ranks.items():
            registers[index] = rank
        return bytes(registers)

    def value(self) -> float:
        """Returns the estimated number of distinct elements."""
        if not self._ranks:
            return 0.0
        rank_bits = 64 - self._precision
        size = 1 << self._precision
        counts = [0] * (rank_bits + 2)
        for rank in self._ranks.values():
            counts[rank] += 1
        total = size * _tau(1 - counts[-1] / size) if counts[-1] else 0.0
        for rank in range(rank_bits, 0, -1):
            total = (total + counts[rank]) / 2
        total += size * _sigma(1 - len(self._ranks) / size)
        return _ALPHA * size * size / total if total else math.inf

    def encode(self) -> bytes:
        """Returns the state as bytes."""
        is_dense = len(self._ranks) > 1 << (self._precision - 2)
        sparse = [] if is_dense else sorted(self._ranks.items())
        return msgspec.msgpack.encode(_Form(self._precision, self.registers if is_dense else b"", sparse))

    def _parse_state(self, data: bytes) -> Self:
        form = msgspec.msgpack.decode(data, type=_Form)
        if form.precision != self._precision:
            raise ValueError(f"the sketch's precision is {form.precision}, not {self._precision}")
        state = type(self)(form.precision, form.registers)
        state._ranks.update(form.few)
        state._check()
        return state

    def _check(self) -> None:
        """Raises ValueError if a register's index or rank is out of range for the precision."""
        max_index = max(self._ranks, default=0)
        max_rank = max(self._ranks.values(), default=0)
        if max_index >> self._precision or max_rank > 65 - self._precision:
            raise ValueError(f"a register is out of range for precision {self._precision}")


def _sigma(empty: float) -> float:
    """Returns the estimator's correction for zero registers, given their fraction ``empty`` (below 1)."""
    weight = 1.0
    total = empty
    previous_total = -1.0
    while total != previous_total:
        empty *= empty
        previous_total = total
        total = total + empty * weight
        weight = weight * 2
    return total


def _tau(unfilled: float) -> float:
    """Returns the estimator's correction for saturated registers, given the fraction that is not saturated."""
    if unfilled in (0, 1):
        return 0.0
    weight = 1.0
    total = 1 - unfilled
    previous_total = -1.0
    while total != previous_total:
        unfilled = math.sqrt(unfilled)
        previous_total = total
        weight = weight / 2
        total -= (1 - unfilled) ** 2 * weight
    return total / 3
