"""Gives records in batches to functions over NumPy arrays: ``f(data, offsets)``.

``data`` are the bytes of some text as they were read, ``offsets`` the (start, stop) of its records;
nothing is copied. The function yields pairs, or pairs of two equally long arrays.

A batch is named after its first record, and is skipped as a whole or not at all.
"""

from __future__ import annotations

from typing import Any

import numpy as np

from mrcore.kernels.text.tokenize import fill_spans

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Set

    from typing_extensions import Buffer

    from mrcore.kernels.python.chain import Chain

BATCH_RECORDS = 1 << 16
NO_RECORD = -1  # in the cell: no record is at work


class BatchFeed:
    """Gives text to a user's function in batches; a sink of :class:`mrcore.engine.text.keys.KeyFeed`.

    Args:
        function: ``function(data, offsets)``.
        chain: takes each pair.
        tokenizer: what a record is: one of :data:`mrcore.kernels.text.tokenize.TOKENIZERS`.
        cell: see :class:`mrcore.kernels.python.pairs.RecordFeed`; ``skip`` and ``skipped`` are also as there.
    """

    def __init__(
        self, function: Callable[..., Any], chain: Chain, tokenizer: str, *, cell: memoryview | None = None
    ) -> None:
        self._cell = memoryview(bytearray(8)).cast("q") if cell is None else cell
        self.skip: Set[int] | None = None
        self._function = function
        self._chain = chain
        self._tokenizer = tokenizer
        self._offsets = np.empty((BATCH_RECORDS, 2), np.int64)
        self.base = 0
        self.offset = 0
        self.records = 0
        self.skipped = 0

    def feed(self, data: Buffer, start: int, stop: int, final: bool) -> int:
        """Passes on the records of ``data[start:stop]`` that end inside it; returns the offset to feed from next."""
        at = start
        view = np.frombuffer(memoryview(data), np.uint8)
        view.flags.writeable = False
        while at < stop:
            count, after = fill_spans(data, at, stop, final, self._tokenizer, self._offsets)
            if not count:
                return after if after == stop else at
            self.offset = self.base + int(self._offsets[0, 0])
            if self.skip is not None and self.offset in self.skip:
                self.skipped += count
            else:
                self._run(view, count)
            at = after
            if count < BATCH_RECORDS:
                break
        return at

    def _run(self, view: np.ndarray, count: int) -> None:
        self._cell[0] = self.offset
        self.records += count
        made = self._function(view, self._offsets[:count])
        if made is None or isinstance(made, np.ndarray):
            raise TypeError(f"map_batches() got {type(made).__name__}: yield pairs, or a pair of arrays")
        self._chain.push_arrays(made, "map_batches", np.ndarray, _pairs)
        self._cell[0] = NO_RECORD


def _pairs(keys: Any, values: Any) -> Iterator[tuple[Any, Any]]:
    """Returns the pairs of an array of keys and one of values."""
    if not isinstance(values, np.ndarray) or keys.shape != values.shape or keys.ndim != 1:
        raise TypeError("map_batches() yielded an array of keys without an equally long array of values")
    return zip(keys.tolist(), values.tolist(), strict=True)
