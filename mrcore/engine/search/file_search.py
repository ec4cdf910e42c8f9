"""Searches sources in parallel, and yields what it finds in input order.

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
from mrcore.formats.codecs.compressed import has_packed_name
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

TASK_FILES_MAX = 64
TASK_BYTES = MIB  # from which no further file joins a task
TINY_BYTES = 64 << 10  # of the average plain local file in a task that the calling thread runs
_LIST_COPIES = 4  # of a block: its buffer, and for each line of it an entry, an offset and headers in several copies
_PIECE_OBJECT_BYTES = 256


class Piece(NamedTuple):
    """What was found in some consecutive lines of a source.

    Attributes:
        lines: how many they are, if lines are numbered.
        records: see ``csrc/text/mr_grep.h``.
        is_last: no more of the source follows.
        error: why not, if it could not be searched to its end.
    """

    source: Source
    lines: int
    selected: int
    records: bytes
    is_last: bool = False
    error: MrcoreError | None = None

    @property
    def memory_bytes(self) -> int:
        """What it takes, about."""
        return len(self.records) + _PIECE_OBJECT_BYTES


class FileSearch:
    """One search.

    Args:
        threads: at most; fewer if the budget requires it.

    Attributes:
        plan: how it divides the budget.

    Raises:
        BudgetError: it is too small even for one.
    """

    def __init__(self, matcher: Matcher, selection: Selection, *, threads: int, budget: int) -> None:
        self._matcher = matcher
        self._selection = selection
        # Context behind the last selected line may be needed, and only the report knows which line that is.
        self._count_max = UNLIMITED if selection.after else selection.count_max
        self._copies = copies_of(matcher, selection)
        self.plan = plan_memory(
            budget,
            threads,
            copies=self._copies + _LIST_COPIES,
            table_bytes=matcher.memory_bytes,
            has_regex=matcher.regex is not None,
        )
        self._of_thread: dict[int, tuple[BlockReader, LineSearcher]] = {}

    def pieces(self, sources: Iterable[Source]) -> Generator[list[Piece]]:
        """Yields the pieces of all sources, each time all that are ready. Closing it stops the search.

        Once a source is marked as done, its further pieces may be incomplete or missing. So may all those of a source
        without a selected line, unless the selection ``reports_all``.
        """
        return OrderedTasks[Piece](self.plan.threads, self.plan.waiting_bytes).results(self._tasks(sources))

    def _tasks(self, sources: Iterable[Source]) -> Iterator[_Task]:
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
        """Yields the pieces of a task."""
        searcher = self._tools()[1]
        with self._fetching(parts):
            for part in parts:
                turn.check()
                source = part.source
                if source.error is not None:
                    yield Piece(source, 0, 0, b"", True, source.error)
                    continue
                if part.stop is None and (text := small_text(source, self.plan.block_bytes)) is not None:
                    stop, lines, selected, records = searcher.search(text, 0, len(text), self._count_max)
                    if stop == len(text) or selected >= self._count_max:  # else it has too many lines for one call
                        if selected or self._selection.reports_all:
                            yield Piece(source, lines, selected, records, True)
                        continue
                if not source.is_done:
                    yield from self._search_part(part, turn)

    def _search_part(self, part: Part, turn: Turn) -> Iterator[Piece]:
        source = part.source
        block_bytes = self.plan.block_bytes
        reader, searcher = self._tools()
        allowance = Allowance(self.plan, turn.wait, source.name)
        count_left = self._count_max
        lines = 0  # since the last piece, and the same for `selected`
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
            error = InputError(f"truncated while it was read: {shown(source.name)}: search it again")
        except UsageError:  # of the pattern, and not of this file
            raise
        except MrcoreError as caught:
            error = caught
        if has_long_line:
            searcher.release_memory()
        yield Piece(source, lines, selected, b"", part.is_last or error is not None, error)

    def _tools(self) -> tuple[BlockReader, LineSearcher]:
        thread = threading.get_ident()
        if thread not in self._of_thread:
            block_bytes = self.plan.block_bytes
            self._of_thread[thread] = (
                BlockReader(block_bytes),
                LineSearcher(self._matcher, self._selection, block_bytes),
            )
        return self._of_thread[thread]

    def _fetching(self, parts: list[Part]) -> contextlib.AbstractContextManager[None]:
        """Fetches the parts that are in objects ahead of a body that reads them in order."""
        ranges = [
            [(stored, part.start - 1, stored.size if part.stop is None else part.stop + OVERRUN_BYTES)]
            for part in parts
            if part.source.state is None and not part.source.is_done and (stored := find_object(part.source.path))
        ]
        if not ranges:
            return contextlib.nullcontext()
        from mrcore.storage.stores.read_ahead import expecting

        return expecting(ranges, self.plan.read_ahead_bytes)


class _Task:
    def __init__(self, search: FileSearch, parts: list[Part]) -> None:
        self._search = search
        self._parts = parts
        sources = [part.source for part in parts]
        # Threads would pass the GIL back and forth at each system call, which takes longer than to search a tiny file.
        are_tiny = sum([source.size or 0 for source in sources]) < TINY_BYTES * len(sources) and not any(
            source.state is None or has_packed_name(source.path) for source in sources
        )
        self.is_inline = are_tiny or sources[0].size is None  # a stream may wait for ever

    def run(self, turn: Turn) -> Generator[Piece]:
        return self._search.search_parts(self._parts, turn)
