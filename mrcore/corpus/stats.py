"""Computes corpus statistics per group, as sums and sketches that do not depend on task boundaries."""

from __future__ import annotations

import bisect
import collections
import itertools
from typing import Any

import msgspec

from mrcore.corpus.values import order_of, value_of
from mrcore.errors import BudgetError
from mrcore.formats.text.token_counts import counter_of
from mrcore.formats.text.token_ids import id_counter_of
from mrcore.kernels.aggregates.hyperloglog import HyperLogLog

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.corpus.steps import Stats
    from mrcore.kernels.corpus.documents import Documents

SUMS = ("documents", "bytes", "characters", "words", "empty")
PERCENTILES = (10, 50, 90, 99)
BINS = 64  # histogram bins per power of two, so a length's relative error is below 1/128
_COUNTERS = len(SUMS) + 26 * BINS
_GROUP_BYTES = 96 << 10


class Statistics:
    """The per-group statistics of one task or of the whole job, limited to ``memory`` bytes."""

    def __init__(self, step: Stats, memory: int) -> None:
        self._step = step
        self._memory = memory
        self.groups: dict[bytes, tuple[bytearray, HyperLogLog]] = {}
        self._tokens = collections.Counter[bytes]()
        self._count: Callable[[str], int] | None = None

    def count_tokens_with(self, definition: bytes) -> None:
        """Enables token counting, given the contents of a ``tokenizer.json``."""
        self._count = id_counter_of(definition) if self._step.special_as_text else counter_of(definition)

    def _group(self, key: bytes) -> tuple[bytearray, HyperLogLog]:
        """Returns a group's counters and its distinct-count sketch, creating them if the memory budget allows."""
        if key not in self.groups:
            if len(self.groups) * _GROUP_BYTES > self._memory:
                problem = f"not enough memory for more than {len(self.groups):,} values of {self._step.by!r}"
                raise BudgetError(f"{problem}: raise --memory, or group by a column that has fewer distinct values")
            self.groups[key] = bytearray(8 * _COUNTERS), HyperLogLog()
        return self.groups[key]

    def add(self, batch: Documents, keys: list[bytes]) -> None:
        """Adds each kept document of the batch to the group given by its key."""
        groups = {key: self._group(key) for key in dict.fromkeys(keys)}
        batch.measure(list(map(groups.get, keys)), BINS)
        if self._count is not None:
            for key, reason, (start, stop) in zip(keys, batch.reasons, itertools.pairwise(batch.offsets), strict=True):
                if reason is None:
                    self._tokens[key] += self._count(str(batch.texts.view[start:stop], "utf-8"))

    def encode(self) -> bytes:
        """Returns the state, for :meth:`merge`."""
        groups = self.groups.items()
        return msgspec.msgpack.encode(
            [(key, self._tokens[key], counters, sketch.registers) for key, (counters, sketch) in groups]
        )

    def merge(self, data: bytes) -> None:
        """Adds the state of a task."""
        for key, tokens, numbers, registers in msgspec.msgpack.decode(data):
            counters, sketch = self._group(key)
            sums = memoryview(counters).cast("Q")
            for index, number in enumerate(memoryview(numbers).cast("Q")):
                sums[index] += number
            sketch.merge(registers)
            self._tokens[key] += tokens

    def rows(self) -> list[dict[str, Any]]:
        """Returns a row for each non-empty group, or exactly one row if there is no grouping."""
        if not (by := self._step.by):
            return [self._row(b"")]
        rows = [(value_of(key), self._row(key)) for key in sorted(self.groups, key=order_of)]
        return [{f"by_{by}" if by in row else by: value} | row for value, row in rows if row["documents"]]

    def _row(self, key: bytes) -> dict[str, Any]:
        """Returns one group's result row: its sums, its estimated share of duplicates, and its length percentiles."""
        numbers, sketch = self._group(key)
        counters = memoryview(numbers).cast("Q")
        row: dict[str, Any] = dict(zip(SUMS, counters, strict=False))
        row |= {"tokens": self._tokens[key]} if self._step.tokens else {}
        count = counters[0]
        cumulative_counts = list(itertools.accumulate(counters[len(SUMS) :]))
        row["duplicate_share"] = round(max(0.0, 1 - round(sketch.estimate()) / count), 3) if count else 0.0
        for percent in PERCENTILES:
            # Report the midpoint of the histogram bin that contains the percentile.
            bin_index = bisect.bisect_left(cumulative_counts, -(-count * percent // 100))
            shift = max(0, bin_index // BINS - 1)
            row[f"length_p{percent}"] = ((bin_index - shift * BINS) << shift) + (1 << shift) // 2 if count else None
        return row
