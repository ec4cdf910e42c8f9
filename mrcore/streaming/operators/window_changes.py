"""Windows of a fixed size whose rows may change, in native code; see :mod:`mrcore.streaming.operators.base`.

Rows that are on time are grouped as in windows whose rows never change, and rows that are late but kept are grouped
apart. So the first row of a window does not depend on the order in which files are read
(:mod:`mrcore.windowing.panes`). What readers have seen is kept as long as it may change. A row that changes is made of
that and of what is new.
"""

from __future__ import annotations

from msgspec.structs import replace

from mrcore.engine.expr.expressions import Lit
from mrcore.engine.operators.row_spec import Select, Windows
from mrcore.engine.rows.row_pipeline import RowPipeline
from mrcore.kernels.shuffle.merge import Merge
from mrcore.storage.intermediate.runfile import BLOCK_SIZE, RunReader, RunWriter
from mrcore.streaming.operators.native_windows import WindowedRows
from mrcore.streaming.program import PANES
from mrcore.streaming.state.kept_groups import KeptGroups
from mrcore.streaming.state.late_groups import LateGroups
from mrcore.streaming.state.sorted_runs import run_of, runs_in
from mrcore.streaming.worker.pace import Pace
from mrcore.windowing.times import EVENT_MIN, TIME_MAX, TIME_MIN

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from typing_extensions import Buffer

    from mrcore.engine.operators.row_spec import RowStep
    from mrcore.formats.row_form import Column
    from mrcore.kernels.values.columns import Columns
    from mrcore.storage.epochs.epoch_records import StateRun
    from mrcore.streaming.program import Aggregate

SHARES = 4  # of the memory: two for rows that are on time, one for late ones, and one for what readers have seen
ON_TIME, LATE, SEEN = range(3)  # the partitions of a snapshot


class WindowChanges(WindowedRows):
    """The operator of windows with early or late rows. Its rows have one more column, which says their kind."""

    keeps_keys = True

    def __init__(
        self, aggregate: Aggregate, columns: tuple[Column, ...], steps: tuple[RowStep, ...], memory: int, folder: bytes
    ) -> None:
        share = memory // SHARES
        step = aggregate.windows
        assert isinstance(step, Windows)
        plain = replace(aggregate, windows=replace(step, grace=0, early=0))
        super().__init__(plain, columns, steps, share * (SHARES - 2), folder)
        self._grace = step.grace
        self._share = share
        self._pace = Pace()
        self._late = LateGroups(self._columns, step, self._grouping, self._groups(), share)
        self._seen = self._groups()
        self._borders: tuple[bytes | None, ...] = (None, None, None)  # see close()
        self._has_early = False  # whether windows are open that have given early rows
        self._with_pane = {
            kind: RowPipeline(self._grouping.results, (Select(((PANES[0].name, Lit(kind)),), keeps=True),))
            for kind in ("on_time", "late", "early")
        }

    def _groups(self) -> KeptGroups:
        return KeptGroups(self._state.states, self._share, self._spill)

    @property
    def due(self) -> int:
        """See :class:`mrcore.streaming.operators.base.StatefulOperator`, as for the other methods."""
        due = self._state.next_due if self._has_early else self._state.due
        return min(due, TIME_MAX if self._pace.rests else self._late.due)

    def _group_by_window(self, timed: Columns) -> None:
        super()._group_by_window(timed)
        if self._grace:
            self._late.add(timed)

    def counters(self) -> dict[str, int]:
        found = super().counters()
        if self._grace:
            found.pop("rows_late", None)  # some of these were kept
        return found | dict(self._late.counters())

    def close(self, watermark: int, *, is_early: bool) -> Sequence[Iterable[Buffer]]:
        state = self._state
        last = state.border(watermark)
        kept = last if last is None else state.border(max(watermark - self._grace, EVENT_MIN))
        self._borders = state.border(state.closed), last, kept  # of the windows that close, and of what is kept
        return state.close(watermark), self._late_records(last), self._open_records(is_early)

    def _late_records(self, last: bytes | None) -> Iterator[Buffer]:
        """Yields the late rows of closed windows. By then, those that are due have closed."""
        yield from self._merge(self._late.take(last, self._state.next_due).read(b"", last))

    def _open_records(self, is_early: bool) -> Iterator[Buffer]:
        """Yields the rows of open windows that came since the last time, if they are wanted."""
        if is_early:
            yield from self._state.empty()

    def rows(self, closed: Sequence[Sequence[Iterable[Buffer]]]) -> Iterator[Columns]:
        (on_time, late, early) = closed
        (first, last, kept) = self._borders
        seen = self._seen
        with self._pace:
            if self._grace:
                seen.add(self._one(on_time))
                on_time = ()
            if first is not None:
                yield from self._rows_of("on_time", self._merge([*seen.read(first, last), *on_time]))
            yield from self._changed("late", late, last)
            yield from self._changed("early", early, None)
            seen.forget(kept)
        self._has_early = last is not None and any(block for run in seen.read(last, None) for block in run)

    def _changed(self, kind: str, parts: Sequence[Iterable[Buffer]], high: bytes | None) -> Iterator[Columns]:
        """Yields the rows of groups that have new parts, with what readers have seen of them, and keeps the new parts.

        Args:
            high: a key behind all of them; None: they may have any.
        """
        new = self._groups()
        new.add(self._one(parts))
        if not new.is_empty:
            runs = self._seen.read(new.start, high)
            yield from self._rows_of(kind, self._merge([*runs, *new.read(b"", None)], changed_from=len(runs)))
            self._seen.add(self._merge(new.read(b"", None)))

    def _rows_of(self, kind: str, records: Merge) -> Iterator[Columns]:
        for batch in self._state.rows([records]):
            yield from self._with_pane[kind].run(batch)

    def _one(self, parts: Sequence[Iterable[Buffer]]) -> Iterable[Buffer]:
        return parts[0] if len(parts) == 1 else self._merge(parts)

    def _merge(self, runs: Sequence[Iterable[Buffer]], changed_from: int = 0) -> Merge:
        states = self._state.states
        return Merge(runs, "records", room=BLOCK_SIZE, kind="states", states=states, changed_from=changed_from)

    def write(self, path: bytes) -> Sequence[StateRun]:
        late = self._late.groups
        self._paths.follow(path)
        if self._state.is_empty and late.is_empty and self._seen.is_empty:
            return ()
        with RunWriter(path, 3, kind="states", sync=False) as run:
            for partition, merge in (
                (ON_TIME, self._state.empty()),
                (LATE, self._merge(late.read(b"", None))),
                (SEEN, self._merge(self._seen.read(b"", None))),
            ):
                run.segment(partition, merge, lambda merge=merge: merge.records_out)  # type: ignore[misc]
        found = runs_in(path, run.segments)
        if found and _partition(path, 0) == ON_TIME:  # the others were only copied
            self._state.restore([run_of(path, 0)], self._state.closed)
        return found

    def restore(self, path: bytes, segment: int, watermark: int) -> None:
        partition = _partition(path, segment)
        self._state.restore([run_of(path, segment)] if partition == ON_TIME else [], watermark)
        if partition == ON_TIME:
            return
        (self._seen if partition == SEEN else self._late.groups).add(run_of(path, segment).take(None))
        self._late.due = TIME_MIN + 1  # nobody knows; the next epoch does


def _partition(path: bytes, segment: int) -> int:
    with RunReader(path) as file:
        return file.segment(segment).partition
