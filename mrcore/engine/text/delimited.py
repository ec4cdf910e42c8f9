"""Cuts text into records at a delimiter of the user's, as ``bytes.split`` cuts the whole file.

A task that begins in the middle of a file has to find an occurrence that a reader from the start takes, too. That is
not each one if the delimiter can overlap itself: in ``a\\n\\n\\nb``, the second ``\\n\\n`` is none. So text is cut only
behind an occurrence that no earlier one overlaps, which the few bytes before it decide.
"""

from __future__ import annotations

import itertools

from mrcore.kernels.python.pairs import ElementFeed

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing_extensions import Buffer

    from mrcore.kernels.python.chain import Chain


class DelimiterBorders:
    """Finds where text may be cut.

    Attributes:
        lookback: how many bytes before an offset decide whether it may be cut there.
    """

    def __init__(self, delimiter: bytes) -> None:
        self._delimiter = delimiter
        self.lookback = 2 * len(delimiter) - 1

    def align(self, data: Buffer, start: int) -> int:
        """Returns the first offset from ``start`` on at which the text may be cut; its length if there is none."""
        text = bytes(data)
        size = len(self._delimiter)
        at = text.find(self._delimiter, max(0, start - size))
        while at >= 0 and text.find(self._delimiter, max(0, at - size + 1), at + size - 1) >= 0:
            at = text.find(self._delimiter, at + 1)
        return len(text) if at < 0 else at + size


class DelimitedFeed:
    """Runs a chain on the records of a text, as :class:`mrcore.kernels.python.pairs.RecordFeed` does on its lines."""

    def __init__(self, chain: Chain, delimiter: bytes, *, cell: memoryview | None = None) -> None:
        self._elements = ElementFeed(chain, cell=cell)
        self._delimiter = delimiter
        self.base = 0  # the offset of the fed data in its file
        self.skip: frozenset[int] | None = None  # the offsets of records that are left out

    @property
    def offset(self) -> int:
        """Where the current record begins in its file."""
        return self._elements.offset

    @property
    def records(self) -> int:
        """How many were run."""
        return self._elements.records

    @property
    def skipped(self) -> int:
        """How many were left out."""
        return self._elements.skipped

    def feed(self, data: Buffer, start: int, stop: int, final: bool) -> int:
        """Runs the records of ``data[start:stop]`` that end inside it, and returns the offset to feed from next."""
        with memoryview(data) as view:
            records = bytes(view[start:stop]).split(self._delimiter)
        rest = 0 if final and records[-1] else len(records.pop())
        size = len(self._delimiter)
        offsets = list(itertools.accumulate([len(record) + size for record in records], initial=self.base + start))
        self._elements.skip = self.skip
        self._elements.feed(records, offsets)
        return stop - rest
