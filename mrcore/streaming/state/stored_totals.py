"""Looks up running totals in a run file, in key order."""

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
"""The maximum total size of the keys in a run's sparse block index."""


class StoredTotals:
    """A segment of a run file with a lazily built sparse index. The file may be unlinked while open.

    Attributes:
        name: the file's name.
        number: the segment's index.
        size: the uncompressed size of its records in bytes.
    """

    def __init__(self, path: bytes, number: int) -> None:
        self.name = os.path.basename(path).decode()
        self.number = number
        self._reader = RunReader(path)
        self._segment = self._reader.segment(number)
        self.size = self._segment.raw_bytes
        self._keys: list[bytes] = []  # the index: the first key of each range of blocks
        self._block_ranges: list[Segment] = []

    def blocks(self) -> Iterator[bytes | memoryview]:
        """Yields all records."""
        return self._reader.blocks(self._segment)

    def find(self, wanted: bytes) -> Iterator[bytes]:
        """Yields the records whose keys occur in the sorted block ``wanted``, skipping blocks without such keys."""
        if not self._keys:
            self._build_index()
        kind = self._reader.kind
        offset = 0
        for index in range(max(0, bisect_right(self._keys, first_key(wanted)) - 1), len(self._keys)):
            is_last = index + 1 == len(self._keys)
            end = len(wanted) if is_last else seek(wanted, offset, self._keys[index + 1], kind)
            if end > offset:
                for block in self._reader.blocks(self._block_ranges[index]):
                    yield match(block, wanted[offset:end], kind)
            offset = end
            if offset == len(wanted):
                return

    def _build_index(self) -> None:
        """Indexes each block by its first key; only every 2nd, 4th, ... block if the keys exceed ``INDEX_BYTES``."""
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
        block_sizes = [(offset, raw_size) for offset, raw_size, _ in self._reader.block_sizes(segment)]
        starts = [*[offset for offset, _ in block_sizes[::stride]], segment.offset + segment.size]
        for number, (offset, end) in enumerate(itertools.pairwise(starts)):
            sizes = [raw_size for _, raw_size in block_sizes[number * stride : (number + 1) * stride]]
            self._block_ranges.append(
                segment._replace(offset=offset, size=end - offset, raw_bytes=sum(sizes), block_max=max(sizes))
            )

    def close(self) -> None:
        """Closes the file."""
        self._reader.close()
