"""Cuts text into records at a delimiter of the user's, as ``bytes.split`` cuts the whole file.

A task that begins in the middle of a file has to find an occurrence that a reader from the start takes, too. That is
not each one if the delimiter can overlap itself: in ``a\\n\\n\\nb``, the second ``\\n\\n`` is none. So text is cut only
behind an occurrence that no earlier one overlaps, which the few bytes before it decide.

With ``takes_crlf``, each LF of the delimiter also matches CR LF. No occurrence is the beginning of another one, so a
reader need not look behind it.
"""

from __future__ import annotations

import itertools
import operator
import re

from mrcore.kernels.python.pairs import ElementFeed

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing_extensions import Buffer

    from mrcore.kernels.python.chain import Chain


def _pattern_of(delimiter: bytes, *, takes_crlf: bool) -> re.Pattern[bytes]:
    if not takes_crlf:
        return re.compile(b"(%b)" % re.escape(delimiter))
    # A CR before the first byte belongs to the delimiter only if it has CR LF throughout. So an occurrence with plain
    # LFs leaves the same record as bytes.split does.
    rest = rb"\r?\n".join(map(re.escape, delimiter[1:].split(b"\n")))
    with_crlf = re.escape(delimiter.replace(b"\n", b"\r\n"))
    return re.compile(b"(%b|%b%b)" % (with_crlf, re.escape(delimiter[:1]), rest))


class DelimiterBorders:
    """Finds where text may be cut.

    Attributes:
        lookback: how many bytes before an offset decide whether it may be cut there.
    """

    def __init__(self, delimiter: bytes, *, takes_crlf: bool = False) -> None:
        self._pattern = _pattern_of(delimiter, takes_crlf=takes_crlf)
        longest = delimiter.replace(b"\n", b"\r\n") if takes_crlf else delimiter
        self.lookback = 2 * len(longest) - 1

    def align(self, data: Buffer, start: int) -> int:
        """Returns the first offset from ``start`` on at which the text may be cut; its length if there is none."""
        text = bytes(data)
        at = max(0, start - self.lookback)
        earlier_end = 0
        while occurrence := self._pattern.search(text, at):
            if occurrence.start() >= earlier_end and occurrence.end() >= start:
                return occurrence.end()
            at = occurrence.start() + 1
            earlier_end = occurrence.end()
        return len(text)


class DelimitedFeed:
    """Runs a chain on the records of a text, as :class:`mrcore.kernels.python.pairs.RecordFeed` does on its lines."""

    def __init__(
        self, chain: Chain, delimiter: bytes, *, takes_crlf: bool = False, cell: memoryview | None = None
    ) -> None:
        self._elements = ElementFeed(chain, cell=cell)
        self._delimiter = delimiter
        self._crlf_pattern = _pattern_of(delimiter, takes_crlf=True) if takes_crlf else None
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
            text = bytes(view[start:stop])
        if self._crlf_pattern is not None and b"\r" in text:
            pieces = self._crlf_pattern.split(text)  # records and delimiters in turn
            records = pieces[::2]
            delimiter_sizes = [*map(len, pieces[1::2]), 0]
        else:  # which is several times faster
            records = text.split(self._delimiter)
            delimiter_sizes = [len(self._delimiter)] * len(records)
        rest = 0 if final and records[-1] else len(records.pop())
        sizes = map(operator.add, map(len, records), delimiter_sizes)
        offsets = list(itertools.accumulate(sizes, initial=self.base + start))
        self._elements.skip = self.skip
        self._elements.feed(records, offsets)
        return stop - rest
