"""Makes the output of grep from the pieces of a search, and decides when a file or the whole search is done."""

from __future__ import annotations

import collections

from mrcore.base.tuples import NamedTuple
from mrcore.engine.search.line_searcher import UNLIMITED, Selection
from mrcore.errors import BudgetError, MrcoreError
from mrcore.kernels.text.line_printer import OUTPUT_BYTES, LinePrinter

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator
    from typing import Literal

    from mrcore.engine.search.file_search import Piece
    from mrcore.engine.search.sources import Source


class Layout(NamedTuple):
    """What is printed.

    Attributes:
        prints: the selected ``lines``, their ``matches``, their ``count``, the ``names`` of the files that have one,
            the ``other names``, or ``nothing``, and then the first selected line ends the search.
        shows_names: before lines and counts. None: only those of files that were found in a folder or by a pattern.
        context: the lines before and after a selected one, or None.
        count_max: the most lines that are selected in each file.
    """

    prints: Literal["lines", "matches", "count", "names", "other names", "nothing"] = "lines"
    shows_names: bool | None = None
    shows_numbers: bool = False
    context: tuple[int, int] | None = None
    count_max: int = UNLIMITED


def selection_for(layout: Layout, *, is_inverted: bool, has_listed: bool, needs_last_line: bool) -> Selection:
    """Returns what a search must find out for a layout.

    Args:
        has_listed: some files may come from a folder or a pattern.
        needs_last_line: :attr:`FileResult.last_line` is needed.
    """
    reports_all = layout.prints in ("count", "other names")
    if layout.prints in ("names", "other names", "nothing"):
        return Selection(is_inverted, "nothing", count_max=min(1, layout.count_max), reports_all=reports_all)
    if layout.prints == "count" or (layout.prints == "matches" and is_inverted):  # such lines have no match
        keeps: Literal["lines", "nothing"] = "lines" if needs_last_line else "nothing"
        return Selection(is_inverted, keeps, needs_last_line, count_max=layout.count_max, reports_all=reports_all)
    is_numbered = layout.shows_numbers or layout.context is not None or needs_last_line
    may_show_names = has_listed if layout.shows_names is None else layout.shows_names
    is_bare = not (is_numbered or may_show_names or layout.count_max < UNLIMITED)
    return Selection(is_inverted, layout.prints, is_numbered, is_bare, *layout.context or (0, 0), layout.count_max)


class FileResult(NamedTuple):
    """The outcome for one source.

    Attributes:
        last_line: the number, from 1, of the line with which it reached ``count_max``; else None.
    """

    source: Source
    error: MrcoreError | None
    last_line: int | None


class Report:
    """The output of one search.

    Args:
        on_file: is called for each source that has an error or a ``raw_format``, or is standard input, when all of its
            output has been taken.
        context_bytes_max: of the lines that it holds because they may come before a selected one.

    Attributes:
        has_selected: whether any line was selected so far.
    """

    def __init__(
        self, layout: Layout, selection: Selection, on_file: Callable[[FileResult], None], context_bytes_max: int
    ) -> None:
        self._layout = layout
        self._selection = selection
        self._on_file = on_file
        self._context_bytes_max = context_bytes_max
        self._prints_records = layout.prints == selection.keeps
        self._printer = LinePrinter(
            shows_numbers=layout.shows_numbers,
            has_matches=selection.keeps == "matches",
            has_context=self._prints_records and layout.context is not None,
            before=selection.before,
            after=selection.after,
        )
        self.has_selected = False
        self._source: Source | None = None
        self._lines = 0  # of the source so far, and the same for the selected ones
        self._selected = 0
        self._recent = collections.deque[tuple[bytes, int]]()  # records that may be context, each with its first line
        self._recent_bytes = 0

    def output(self, batches: Iterable[list[Piece]]) -> Iterator[bytes]:
        """Yields the output. All that a batch gives has been yielded before the next one is requested."""
        for batch in batches:
            unwritten: list[bytes] = []  # small texts are joined, to save system calls
            unwritten_bytes = 0
            for piece in batch:
                for item in () if piece.source.is_done else self._of_piece(piece):
                    if isinstance(item, bytes):
                        unwritten.append(item)
                        unwritten_bytes += len(item)
                        if unwritten_bytes < OUTPUT_BYTES // 2:
                            continue
                    if unwritten:
                        yield b"".join(unwritten)
                    unwritten = []
                    unwritten_bytes = 0
                    if isinstance(item, FileResult):
                        self._on_file(item)
                if self.has_selected and self._layout.prints == "nothing":
                    return
            if unwritten:
                yield b"".join(unwritten)

    def _of_piece(self, piece: Piece) -> Iterator[bytes | FileResult]:
        source = piece.source
        count_max = self._selection.count_max
        if source is not self._source:
            self._begin(source)
        if piece.records and self._selection.is_bare:
            yield piece.records
        elif piece.records:
            for text in self._printed(piece.records):
                if self._prints_records:  # else the printer only finds the last selected line
                    yield text
        self._lines += piece.lines
        self._selected = min(count_max, self._selected + piece.selected)
        self.has_selected |= self._selected > 0
        is_full = self._selected == count_max
        has_context = not self._selection.after or self._lines >= self._printer.context_stop
        if is_full and has_context and not (piece.error and not count_max):
            yield from self._end(source, None)  # an error behind the lines that were wanted does not count
        elif piece.is_last:
            yield from self._end(source, piece.error)

    def _begin(self, source: Source) -> None:
        self._source = source
        self._lines = 0
        self._selected = 0
        self._recent.clear()
        self._recent_bytes = 0
        self._printer.begin_file(source.name if self._shows_name(source) else None, self._selection.count_max)

    def _printed(self, records: bytes) -> Iterator[bytes]:
        printer = self._printer
        if self._selection.before:
            recent = self._recent
            while len(recent) > 1 and recent[1][1] + self._selection.before <= self._lines:
                self._recent_bytes -= len(recent.popleft()[0])
            if recent and self._recent_bytes - len(recent[0][0]) > self._context_bytes_max:  # one counts as a result
                what = f"not enough memory for {self._selection.before:,} lines of context"
                raise BudgetError(f"{what}: lower -B or -C, or raise --memory")
            if (first_selected := printer.feed(records, self._lines)) is not None:
                while recent:
                    printer.feed(*recent.popleft(), first_selected)
                    yield from iter(printer.read, b"")
                self._recent_bytes = 0
            recent.append((records, self._lines))
            self._recent_bytes += len(records)
        printer.feed(records, self._lines)
        yield from iter(printer.read, b"")

    def _end(self, source: Source, error: MrcoreError | None) -> Iterator[bytes | FileResult]:
        source.is_done = True
        prints = self._layout.prints
        if error is None and prints == "count":  # the count of a part of a file would be a wrong answer
            yield b"%s%d\n" % (source.name + b":" if self._shows_name(source) else b"", self._selected)
        elif error is None and prints == ("names" if self._selected else "other names"):
            yield source.name + b"\n"
        if error is not None or source.raw_format or source.is_standard_input:
            has_last_line = self._selection.is_numbered and self._selected == self._layout.count_max
            last_line = self._printer.context_stop - self._selection.after if has_last_line else None
            yield FileResult(source, error, last_line)

    def _shows_name(self, source: Source) -> bool:
        return source.is_listed if self._layout.shows_names is None else self._layout.shows_names
