"""Totals in a run file, where they are looked up in the order of their keys."""

from __future__ import annotations

import itertools
import os
from bisect import bisect_right

from mrcore.kernels.streaming.totals import first_key, match, seek
from mrcore.storage.intermediate.runfile import RunReader

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from mrcore.storage.intermediate.run_footer import Segment

INDEX_BYTES = 1 << 20
"""Most bytes of the keys by which the blocks of a run are found."""


class StoredTotals:
    """A segment of a run file. The file may be removed meanwhile.

    Attributes:
        name: of the file.
        number: of the segment.
        size: bytes of its records.
    """

    def __init__(self, path: bytes, number: int) -> None:
        self.name = os.path.basename(path).decode()
        self.number = number
        self._reader = RunReader(path)
        self._segment = self._reader.segment(number)
        self.size = self._segment.raw_bytes
        self._keys: list[bytes] = []  # the first one of each place, when it is known
        self._places: list[Segment] = []

    def blocks(self) -> Iterator[bytes | memoryview]:
        """Yields all records."""
        return self._reader.blocks(self._segment)

    def find(self, wanted: bytes) -> Iterator[bytes]:
        """Yields the records whose keys are among sorted records. Blocks that have none of them are not read."""
        if not self._keys:
            self._look()
        kind = self._reader.kind
        at = 0
        for index in range(max(0, bisect_right(self._keys, first_key(wanted)) - 1), len(self._keys)):
            is_last = index + 1 == len(self._keys)
            end = len(wanted) if is_last else seek(wanted, at, self._keys[index + 1], kind)
            if end > at:
                for block in self._reader.blocks(self._places[index]):
                    yield match(block, wanted[at:end], kind)
            at = end
            if at == len(wanted):
                return

    def _look(self) -> None:
        """Notes where blocks are, and with which keys they begin; only every so many, if the keys are too large."""
        segment = self._segment
        stride = 1
        size = 0
        for number, block in enumerate(self.blocks()):
            if number % stride == 0:
                self._keys.append(first_key(block))
                size += len(self._keys[-1])
            if size > INDEX_BYTES and len(self._keys) > 1:
                self._keys = self._keys[::2]
                stride = 2 * stride
                size = sum(map(len, self._keys))
        found = [(at, raw_size) for at, raw_size, _ in self._reader.block_sizes(segment)]
        starts = [*[at for at, _ in found[::stride]], segment.offset + segment.size]
        for number, (at, end) in enumerate(itertools.pairwise(starts)):
            sizes = [raw_size for _, raw_size in found[number * stride : (number + 1) * stride]]
            self._places.append(segment._replace(offset=at, size=end - at, raw_bytes=sum(sizes), block_max=max(sizes)))

    def close(self) -> None:
        """Closes the file."""
        self._reader.close()
