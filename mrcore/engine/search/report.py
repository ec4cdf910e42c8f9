"""Formats search results as grep's output, and decides when a file or the whole search is finished."""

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
    """The output options of a search.

    Attributes:
        prints: the selected ``lines``, their ``matches``, their ``count``, the ``names`` of the files with a selected
            line, the ``other names``, or ``nothing``. With ``nothing``, the first selected line ends the search.
        shows_names: whether the file name precedes lines and counts. If None, it does only for files that were found in
            a directory or by a glob.
        context: the number of lines to print before and after a selected line, or None.
        count_max: the maximum number of selected lines per file.
    """

    prints: Literal["lines", "matches", "count", "names", "other names", "nothing"] = "lines"
    shows_names: bool | None = None
    shows_numbers: bool = False
    context: tuple[int, int] | None = None
    count_max: int = UNLIMITED


def selection_for(layout: Layout, *, is_inverted: bool, has_listed: bool, needs_last_line: bool) -> Selection:
    """Returns the selection that computes just what the output options need.

    Args:
        has_listed: whether any file may come from a directory or a glob.
        needs_last_line: whether :attr:`FileResult.last_line` is needed.
    """
    reports_all = layout.prints in ("count", "other names")
    if layout.prints in ("names", "other names", "nothing"):
        return Selection(is_inverted, "nothing", count_max=min(1, layout.count_max), reports_all=reports_all)
    # Lines selected by -v have no match to print.
    if layout.prints == "count" or (layout.prints == "matches" and is_inverted):
        keeps: Literal["lines", "nothing"] = "lines" if needs_last_line else "nothing"
        return Selection(is_inverted, keeps, needs_last_line, count_max=layout.count_max, reports_all=reports_all)
    is_numbered = layout.shows_numbers or layout.context is not None or needs_last_line
    may_show_names = has_listed if layout.shows_names is None else layout.shows_names
    is_bare = not (is_numbered or may_show_names or layout.count_max < UNLIMITED)
    return Selection(is_inverted, layout.prints, is_numbered, is_bare, *layout.context or (0, 0), layout.count_max)


class FileResult(NamedTuple):
    """The outcome for one source.

    Attributes:
        last_line: the one-based number of the line at which ``count_max`` was reached, or None.
    """

    source: Source
    error: MrcoreError | None
    last_line: int | None


class Report:
    """Converts the results of one search into output bytes.

    Args:
        on_file: called after the output of each source that has an error or a ``raw_format``, or is standard input.
        context_bytes_max: the memory limit for lines that are retained as possible leading context.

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
        self._lines = 0  # the lines of the current source so far; _selected counts the selected ones
        self._selected = 0
        # Records that may become leading context, each with the number of its first line.
        self._recent = collections.deque[tuple[bytes, int]]()
        self._recent_bytes = 0

    def output(self, batches: Iterable[list[Piece]]) -> Iterator[bytes]:
        """Yields the output. A batch's output is yielded completely before the next batch is requested."""
        for batch in batches:
            unwritten: list[bytes] = []  # small texts are joined, to save system calls
            unwritten_bytes = 0
            for piece in batch:
                for item in () if piece.source.is_done else self._piece_output(piece):
                    if isinstance(item, bytes):
                        unwritten.append(item)
                        unwritten_bytes += len(item)
                        if unwritten_bytes < OUTPUT_BYTES // 2:
                            continue
                    # Flush when enough output has accumulated, and before a file is reported.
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

    def _piece_output(self, piece: Piece) -> Iterator[bytes | FileResult]:
        """Yields the output for one search result, and finishes its source if no more lines are needed."""
        source = piece.source
        count_max = self._selection.count_max
        if source is not self._source:
            self._begin(source)
        if piece.records and self._selection.is_bare:
            yield piece.records
        elif piece.records:
            for text in self._format_records(piece.records):
                if self._prints_records:  # else the printer only finds the last selected line
                    yield text
        self._lines += piece.lines
        self._selected = min(count_max, self._selected + piece.selected)
        self.has_selected |= self._selected > 0
        reached_limit = self._selected == count_max
        is_context_complete = not self._selection.after or self._lines >= self._printer.context_stop
        if reached_limit and is_context_complete and not (piece.error and not count_max):
            yield from self._end(source, None)  # ignore an error that occurred after all needed lines
        elif piece.is_last:
            yield from self._end(source, piece.error)

    def _begin(self, source: Source) -> None:
        """Resets the line counts and the retained context for a new source."""
        self._source = source
        self._lines = 0
        self._selected = 0
        self._recent.clear()
        self._recent_bytes = 0
        self._printer.begin_file(source.name if self._shows_name(source) else None, self._selection.count_max)

    def _format_records(self, records: bytes) -> Iterator[bytes]:
        """Yields the formatted lines of ``records``, preceded by any ``-B`` context from earlier records."""
        printer = self._printer
        if self._selection.before:
            recent = self._recent
            # Drop the retained records that are too far back to be context.
            while len(recent) > 1 and recent[1][1] + self._selection.before <= self._lines:
                self._recent_bytes -= len(recent.popleft()[0])
            # One retained entry is already budgeted as a result.
            if recent and self._recent_bytes - len(recent[0][0]) > self._context_bytes_max:
                problem = f"not enough memory for {self._selection.before:,} lines of context"
                raise BudgetError(f"{problem}: lower -B or -C, or raise --memory")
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
        """Marks a source as done. Yields its count or name if requested, and a result if ``on_file`` needs one."""
        source.is_done = True
        prints = self._layout.prints
        if error is None and prints == "count":  # after an error, a partial count would be wrong
            yield b"%s%d\n" % (source.name + b":" if self._shows_name(source) else b"", self._selected)
        elif error is None and prints == ("names" if self._selected else "other names"):
            yield source.name + b"\n"
        if error is not None or source.raw_format or source.is_standard_input:
            has_last_line = self._selection.is_numbered and self._selected == self._layout.count_max
            last_line = self._printer.context_stop - self._selection.after if has_last_line else None
            yield FileResult(source, error, last_line)

    def _shows_name(self, source: Source) -> bool:
        return source.is_listed if self._layout.shows_names is None else self._layout.shows_names
