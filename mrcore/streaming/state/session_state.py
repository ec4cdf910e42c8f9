"""The sessions of a stream that may still change: what a worker keeps of them, and the rows that come out.

Rows are grouped into pieces of sessions, as in a batch job (``csrc/streaming/mr_pieces.h``). A *look* merges the new
pieces with what the last look has kept, by key. That gives the rows that are due, and what is kept for the next look.
So a look takes as long as there are open sessions, and none is begun before one of them can be due.
"""

from __future__ import annotations

import functools
import os

from mrcore.engine.column_names import PIECE_KEY
from mrcore.engine.least_memory import grouper_least
from mrcore.engine.operators.row_spec import Pieces
from mrcore.engine.rows.group_layout import Result, layout_of
from mrcore.engine.rows.grouper import Grouper, GroupScheme
from mrcore.errors import BudgetError
from mrcore.kernels.groupby.gather import GroupReader
from mrcore.kernels.groupby.grouping import States
from mrcore.kernels.shuffle.merge import Merge
from mrcore.kernels.shuffle.sort_buffer import SortBuffer, bytes_min
from mrcore.kernels.streaming.sessions import PANES, KeptSessions
from mrcore.storage.intermediate.runfile import BLOCK_SIZE
from mrcore.streaming.state.changes import Changes
from mrcore.streaming.state.sorted_runs import RunsWithin, write_run
from mrcore.windowing.times import DURATION_MAX, TIME_MAX, TIME_MIN

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Sequence

    from typing_extensions import Buffer

    from mrcore.engine.operators.row_spec import Grouping
    from mrcore.formats.row_form import Column
    from mrcore.kernels.values.columns import Columns
    from mrcore.streaming.program import Aggregate
    from mrcore.streaming.state.sorted_runs import SortedRun

SHARES = 5  # of the memory: for new pieces, two sort buffers, the rows of one key, and what is kept
TIME_LEAST = -4 * DURATION_MAX  # before all sessions, and far from where ints end


class SessionState:
    """Sessions and their new pieces.

    Args:
        columns: of the rows.
        memory: bytes that it may hold.
        spill: path of a file for what does not fit.
    """

    def __init__(self, aggregate: Aggregate, columns: tuple[Column, ...], memory: int, spill: bytes) -> None:
        step = aggregate.windows
        assert isinstance(step, Pieces)
        pieces = aggregate.pieces(columns)
        layout = layout_of(pieces)
        share = max(memory // SHARES, bytes_min(1))
        self._states = States(layout.states)
        self._spill = spill
        self._runs_max = share
        self._grouper = Grouper(GroupScheme(pieces, 1, None, max(share, grouper_least(1))))
        self._due = SortBuffer(share, kind="values")
        self._staying = SortBuffer(share, kind="values")
        self._writer = KeptSessions(
            len(pieces.by) - len(PIECE_KEY),
            self._states,
            step.gap,
            share,
            self._staying,
            apart=bool(layout.series),
            grace=aggregate.grace,
            panes=bool(aggregate.panes),
        )
        self._shown, self._reader = _reader_of(aggregate.grouping(columns), has_panes=bool(aggregate.panes))
        self._runs: list[SortedRun] = []
        self._new = Changes(share, os.path.dirname(spill), self._states)
        self._is_clean = True  # whether the grouper is empty
        self._border = TIME_LEAST  # that of the last look
        self._close_delay = step.close_delay
        self._late = 0
        self._grouper.begin(self._new, 0)
        self.due = TIME_MAX
        """The least watermark at which a session of the last look is due."""

    @property
    def is_empty(self) -> bool:
        """Whether there are no sessions."""
        return self._is_clean and not self._runs

    def add(self, columns: Columns) -> None:
        """Adds rows with what makes them pieces."""
        self._is_clean = False
        self._grouper.add(columns)

    def take_late(self) -> int:
        """Returns how many rows were late for all sessions since the last call."""
        before = self._late
        self._late = self._writer.late
        return self._late - before

    def close(self) -> Iterator[Buffer]:
        """Yields the new pieces, sorted by key, and forgets them."""
        runs = self._take_new()
        yield from runs[0].take(None) if len(runs) == 1 else self._merge([run.take(None) for run in runs])

    def look(
        self, closed: Sequence[Iterable[Buffer]], watermark: int, *, early: bool, prompt: bool
    ) -> Iterator[Columns]:
        """Yields the rows of sessions that are due, by their ends, and keeps those that may still change.

        Args:
            closed: new pieces, as :meth:`close` yields them, of one worker or of several.
            early: open sessions that have changed give rows, too.
            prompt: rows whose partitions had just this watermark are taken now. Otherwise they wait until it moves,
                because another partition may yet have rows that come before them.
        """
        border = self._border_at(watermark)
        self._writer.look(self._border, border, early=early, prompt=prompt)
        self._border = border
        staying = RunsWithin(self._runs_max, self._spill)
        due = Changes(self._runs_max, os.path.dirname(self._spill), self._shown)
        for block in self._merge([*[run.take(None) for run in self._runs], *closed]):
            self._read(functools.partial(self._writer.read, block), staying, due)
        self._read(self._writer.finish, staying, due)
        _empty(self._staying, staying)
        _empty(self._due, due)
        self._runs = staying.finish()
        self.due = min(self._writer.due + self._close_delay, TIME_MAX)
        rows = [run.take(None) for run in due.runs]
        for records in Merge(rows, "records", kind="states", states=self._shown):  # equal values of series become one
            yield from self._reader.read(records)
        yield from self._reader.finish()

    def _border_at(self, watermark: int) -> int:
        """Returns the latest end of a session that is closed at a watermark."""
        return min(max(watermark + 1 - self._close_delay, self._border), TIME_MAX)

    def _read(self, read: Callable[[SortBuffer], bool], staying: RunsWithin, due: Changes) -> None:
        """Gives pieces to the writer, as often as one of its sort buffers becomes full."""
        try:
            while not read(self._due):
                if self._writer.is_kept_full:
                    _empty(self._staying, staying)
                else:
                    _empty(self._due, due)
        except MemoryError as error:
            raise BudgetError(f"{error}: give the stream more memory") from error

    def write(self, path: bytes, watermark: int) -> int:
        """Moves all pieces into a run file, when sessions up to a watermark have closed. Returns its number of runs."""
        runs = [*self._runs, *self._take_new()]
        self._runs = write_run(path, self._merge([run.take(None) for run in runs]), "states")
        if self._runs:
            self._border = self._border_at(watermark)
        return len(self._runs)

    def restore(self, run: SortedRun, watermark: int) -> None:
        """Takes back what :meth:`write` wrote, when sessions up to a watermark had closed."""
        self._border = self._border_at(watermark)
        self._runs.append(run)
        self.due = TIME_MIN + 1  # nobody knows; the next look does

    def _take_new(self) -> list[SortedRun]:
        if not self._is_clean:
            self._grouper.finish()
            self._is_clean = True
        runs = self._new.runs
        self._new.runs = []
        return runs

    def _merge(self, runs: list[Iterable[Buffer]]) -> Merge:
        return Merge(runs, "records", room=BLOCK_SIZE, kind="states", states=self._states)


def _empty(buffer: SortBuffer, runs: Changes | RunsWithin) -> None:
    while buffer.begin_run():
        runs.segment(0, buffer.blocks(0, BLOCK_SIZE), lambda: buffer.records)
    buffer.clear()


def _reader_of(grouping: Grouping, *, has_panes: bool) -> tuple[States, GroupReader]:
    """Returns the states of sessions, and what makes rows of them."""
    layout = layout_of(grouping)
    keys = [grouping.type_of(name) for name in grouping.by]
    states = layout.states
    results = layout.results
    if has_panes:  # behind the end is the kind of the row
        keys.insert(1, "int")
        results = tuple(
            [one._replace(source=one.source + 1) if one.kind == "key" and one.source else one for one in results]
        )
        places = range(len(states), len(states) + len(PANES))  # their own words say that they are not null
        results += tuple([Result("state", at, nulls=at) for at in places])
        states += tuple([(*kind, 0, 0, 0) for kind in PANES])
    found = States(states)
    return found, GroupReader(keys, found, results, apart=bool(layout.series))
