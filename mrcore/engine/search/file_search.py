"""Searches sources in parallel, and yields the results in input order.

A task is a part of a large file, a stream, or several small files.
"""

from __future__ import annotations

import contextlib
import threading

from mrcore.base.config import MIB
from mrcore.base.tuples import NamedTuple
from mrcore.engine.search.blocks import OVERRUN_BYTES, BlockReader, Part, parts_of, small_text
from mrcore.engine.search.budget import Allowance, plan_memory
from mrcore.engine.search.line_searcher import UNLIMITED, LineSearcher, copies_of
from mrcore.engine.search.ordered_tasks import OrderedTasks
from mrcore.errors import InputError, MrcoreError, UsageError, shown
from mrcore.formats.codecs.compressed import has_compressed_suffix
from mrcore.kernels.base.fault import TruncatedError
from mrcore.kernels.text.line_search import next_line
from mrcore.storage.inputs.remote_files import find_object

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Generator, Iterable, Iterator

    from mrcore.engine.search.line_searcher import Selection
    from mrcore.engine.search.ordered_tasks import Turn
    from mrcore.engine.search.patterns import Matcher
    from mrcore.engine.search.sources import Source

TASK_FILES_MAX = 64  # the maximum small files grouped into one task
TASK_BYTES = MIB  # small files are added to a task until it reaches this size
TINY_BYTES = 64 << 10  # a task of uncompressed local files with a smaller average size runs in the calling thread
# Memory per byte of a block: its buffer, plus an entry, an offset and several copies of a header for each line.
_LIST_COPIES = 4
_PIECE_OBJECT_BYTES = 256


class Piece(NamedTuple):
    """The search result for consecutive lines of a source.

    Attributes:
        lines: the number of lines covered, if lines are counted.
        selected: the number of selected lines among them.
        records: the lines or matches to print, encoded as ``csrc/text/mr_grep.h`` describes.
        is_last: whether this is the last result for the source.
        error: the error that ended the search of the source early, if any.
    """

    source: Source
    lines: int
    selected: int
    records: bytes
    is_last: bool = False
    error: MrcoreError | None = None

    @property
    def memory_bytes(self) -> int:
        """The approximate size of this result in bytes."""
        return len(self.records) + _PIECE_OBJECT_BYTES


class FileSearch:
    """A parallel search of files within a memory budget.

    Args:
        threads: the maximum number of threads. Fewer are used if the budget requires it.

    Attributes:
        plan: the division of the budget.

    Raises:
        BudgetError: the budget is too small even for one thread.
    """

    def __init__(self, matcher: Matcher, selection: Selection, *, threads: int, budget: int) -> None:
        self._matcher = matcher
        self._selection = selection
        # Context after the last selected line may be needed, and only the report knows which line that is.
        self._count_max = UNLIMITED if selection.after else selection.count_max
        self._copies = copies_of(matcher, selection)
        self.plan = plan_memory(
            budget,
            threads,
            copies=self._copies + _LIST_COPIES,
            table_bytes=matcher.memory_bytes,
            has_regex=matcher.regex is not None,
        )
        self._state_by_thread: dict[int, tuple[BlockReader, LineSearcher]] = {}

    def pieces(self, sources: Iterable[Source]) -> Generator[list[Piece]]:
        """Yields the results for all sources in order, as lists of those that are ready. Closing it stops the search.

        Once a source is marked as done, its further results may be incomplete or missing. The same holds for a source
        without any selected line, unless the selection has ``reports_all``.
        """
        return OrderedTasks[Piece](self.plan.threads, self.plan.waiting_bytes).results(self._tasks(sources))

    def _tasks(self, sources: Iterable[Source]) -> Iterator[_Task]:
        """Yields one task for each part of a large source, and one for each group of consecutive small files."""
        parts: list[Part] = []
        size = 0
        for source in sources:
            is_large = source.size is None or source.size >= TASK_BYTES
            if parts and (is_large or size >= TASK_BYTES or len(parts) == TASK_FILES_MAX):
                yield _Task(self, parts)
                parts = []
                size = 0
            if is_large:
                yield from (_Task(self, [part]) for part in parts_of(source))
            else:
                parts.append(Part(source))
                size += source.size or 0
        if parts:
            yield _Task(self, parts)

    def search_parts(self, parts: list[Part], turn: Turn) -> Generator[Piece]:
        """Searches the parts of one task, and yields their results."""
        searcher = self._thread_state()[1]
        with self._prefetch_objects(parts):
            for part in parts:
                turn.check()
                source = part.source
                if source.error is not None:
                    yield Piece(source, 0, 0, b"", True, source.error)
                    continue
                # Fast path: read and search a small file in one call each.
                if part.stop is None and (text := small_text(source, self.plan.block_bytes)) is not None:
                    stop, lines, selected, records = searcher.search(text, 0, len(text), self._count_max)
                    if stop == len(text) or selected >= self._count_max:  # else it has too many lines for one call
                        if selected or self._selection.reports_all:
                            yield Piece(source, lines, selected, records, True)
                        continue
                if not source.is_done:
                    yield from self._search_part(part, turn)

    def _search_part(self, part: Part, turn: Turn) -> Iterator[Piece]:
        """Searches a part block by block, and yields its results. A read error is passed on in the last result."""
        source = part.source
        block_bytes = self.plan.block_bytes
        reader, searcher = self._thread_state()
        allowance = Allowance(self.plan, turn.wait, source.name)
        count_left = self._count_max
        lines = 0  # `lines` and `selected` count what has not been yielded yet
        selected = 0
        has_long_line = False
        error: MrcoreError | None = None
        try:
            with contextlib.closing(reader.blocks(part, allowance)) as blocks:
                for data, start, end in blocks:
                    while start < end and count_left > 0 and not source.is_done:
                        turn.check()
                        stop = end if end - start <= block_bytes else next_line(data, start + block_bytes - 1, end)
                        if stop - start > block_bytes + OVERRUN_BYTES:
                            has_long_line = True
                            allowance.add_line(stop - start - block_bytes, self._copies + (part.stop is None))
                        searched = searcher.search(data, start, stop, count_left)
                        start = searched.stop
                        count_left -= searched.selected
                        # Line numbers in records are relative to their piece, so earlier lines need a piece of their
                        # own.
                        if searched.records:
                            if lines:
                                yield Piece(source, lines, 0, b"")
                            yield Piece(source, searched.lines, searched.selected, searched.records)
                            lines = 0
                        else:
                            lines += searched.lines
                            selected += searched.selected
                    if count_left <= 0 or source.is_done:
                        break
        except TruncatedError:
            error = InputError(f"the file was truncated while it was read: {shown(source.name)}: search it again")
        except UsageError:  # caused by the pattern, not by this file
            raise
        except MrcoreError as caught:
            error = caught
        if has_long_line:
            searcher.release_memory()
        yield Piece(source, lines, selected, b"", part.is_last or error is not None, error)

    def _thread_state(self) -> tuple[BlockReader, LineSearcher]:
        """Returns the calling thread's reader and searcher, and creates them on first use."""
        thread = threading.get_ident()
        if thread not in self._state_by_thread:
            block_bytes = self.plan.block_bytes
            self._state_by_thread[thread] = (
                BlockReader(block_bytes),
                LineSearcher(self._matcher, self._selection, block_bytes),
            )
        return self._state_by_thread[thread]

    def _prefetch_objects(self, parts: list[Part]) -> contextlib.AbstractContextManager[None]:
        """Returns a context that prefetches the parts in an object store. They must then be read in order."""
        ranges = [
            [(stored, part.start - 1, stored.size if part.stop is None else part.stop + OVERRUN_BYTES)]
            for part in parts
            if part.source.state is None and not part.source.is_done and (stored := find_object(part.source.path))
        ]
        if not ranges:
            return contextlib.nullcontext()
        from mrcore.storage.stores.read_ahead import prefetching

        return prefetching(ranges, self.plan.read_ahead_bytes)


class _Task:
    """The search of some parts, as a task for :class:`OrderedTasks`."""

    def __init__(self, search: FileSearch, parts: list[Part]) -> None:
        self._search = search
        self._parts = parts
        sources = [part.source for part in parts]
        # Threads would hand over the GIL at each system call, which takes longer than searching a tiny file.
        are_tiny = sum([source.size or 0 for source in sources]) < TINY_BYTES * len(sources) and not any(
            source.state is None or has_compressed_suffix(source.path) for source in sources
        )
        # A stream may block forever, and only the calling thread can be interrupted.
        self.is_inline = are_tiny or sources[0].size is None

    def run(self, turn: Turn) -> Generator[Piece]:
        return self._search.search_parts(self._parts, turn)
