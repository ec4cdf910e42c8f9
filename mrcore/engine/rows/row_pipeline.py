"""Takes all steps on the rows that a task reads, batch by batch, and holds the rows with which lookups join them."""

from __future__ import annotations

import contextlib
import functools
import itertools
from typing import cast

from mrcore.base.findings import Findings
from mrcore.engine.column_names import BOUNDS, TIMES
from mrcore.engine.operators.row_spec import (
    Clock,
    Explode,
    Lookup,
    Pieces,
    Select,
    TooLate,
    Where,
    Windows,
    columns_after,
)
from mrcore.engine.operators.row_steps import RowProgram
from mrcore.engine.rows.untimed import run_clock
from mrcore.kernels.join import lookup
from mrcore.kernels.streaming import sessions, windows
from mrcore.kernels.streaming.seen import SeenIds
from mrcore.kernels.values.columns import Columns

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Iterator, Sequence
    from typing import TypeAlias

    from mrcore.engine.environment import TaskEnv
    from mrcore.engine.operators.row_spec import RowStep
    from mrcore.engine.rows.cross_sides import CrossSide
    from mrcore.engine.scan.parquet_rows import ParquetReader
    from mrcore.engine.scan.pushdown import Pushdown
    from mrcore.engine.scan.row_reader import Reader
    from mrcore.engine.spec import RowSource
    from mrcore.formats.row_form import Column
    from mrcore.kernels.expr.explode import Exploder
    from mrcore.kernels.groupby.top_filter import TopFilter
    from mrcore.kernels.join.cross import CrossProduct
    from mrcore.kernels.join.lookup import LookupTable
    from mrcore.windowing.calendar_days import DayTable

    _Stage: TypeAlias = (
        lookup.Lookup
        | windows.Clock
        | windows.Windows
        | windows.LateForDays
        | sessions.Pieces
        | Exploder
        | CrossProduct
    )

IDS_SHARE = 4  # ids of events that come again may take a quarter of the memory that tables leave


class RowPipeline:
    """Takes steps on batches of rows.

    Args:
        columns: of the rows that are read.
        tables: the rows that the lookups among the steps need, by the number of their side.
        together: rows do not come once for each of their windows; see
            :class:`mrcore.kernels.streaming.windows.Windows`.
        closed: they only come for windows for which they are late, but kept.
    """

    def __init__(
        self,
        columns: tuple[Column, ...],
        steps: tuple[RowStep, ...],
        tables: Sequence[LookupTable] = (),
        *,
        together: bool = False,
        closed: bool = False,
    ) -> None:
        self._plan = (columns, steps, tables)
        self._pushdown = cast("Pushdown | None", None)
        self._filtered: type[Columns] | None = None  # the type of batches that have passed the scan's conditions
        self._rest: RowProgram  # which replaces the first stage for these
        self._stages: list[RowProgram | _Stage] = []
        self._times: dict[int, tuple[str, int]] = {}  # name and index of the column of each clock, by its stage
        self._clocks: dict[int, Clock] = {}  # and its step
        for is_plain, group in itertools.groupby(steps, lambda step: isinstance(step, Where | Select)):
            taken = tuple(group)
            if is_plain:
                self._stages.append(RowProgram(columns, taken))
                columns = columns_after(columns, taken)
                continue
            for step in taken:
                if isinstance(step, Clock):
                    self._times[len(self._stages)] = step.time, [one.name for one in columns].index(step.time)
                    self._clocks[len(self._stages)] = step
                self._stages.append(_stage(columns, step, tables, together=together, closed=closed))
                columns = columns_after(columns, (step,))

    def push_down(
        self,
        reader: Reader,
        results: Collection[str] | None = None,
        sorted_by: tuple[str, ...] = (),
        top: TopFilter | None = None,
    ) -> None:
        """Lets a reader of Parquet apply conditions and the keys of joins; see :mod:`mrcore.engine.scan.pushdown`.

        Args:
            results: the columns that are read after the steps; None: something else may read the reader's batches.
            sorted_by, top: the columns by which the rows are sorted after the steps, and the filter for the limit.
        """
        columns, steps, tables = self._plan
        if top is None and not any(isinstance(step, Where | Lookup) for step in steps):
            return
        if self._pushdown is None or self._pushdown.sorted_by != sorted_by:
            from mrcore.engine.scan.pushdown import Pushdown
            from mrcore.kernels.formats.parquet_scan import FilteredColumns

            self._pushdown = Pushdown(columns, steps, tables, sorted_by)
            if self._pushdown.has_exact_conditions:
                rest = itertools.takewhile(lambda step: isinstance(step, Where | Select), self._pushdown.steps)
                self._filtered = FilteredColumns
                self._rest = RowProgram(columns, tuple(rest))
        if self._pushdown:
            unused = () if results is None else self._pushdown.unused(results)
            cast("ParquetReader", reader).push_down(self._pushdown, unused, top)

    def begin_task(self, task: int) -> None:
        """Begins a task. Numbers of tasks ascend as their input does."""
        self.counters()  # of a task that failed
        for stage in self._stages:
            if isinstance(stage, sessions.Pieces):
                stage.begin(task)

    def begin(self, path: bytes | None = None, *, continues: bool = False) -> None:
        """Begins a file, or a part of one. If it continues the last one, its watermark and ids stay."""
        for at, stage in enumerate(self._stages):
            if isinstance(stage, windows.Clock):
                stage.begin(*self._clocks[at].horizons_of(path), continues=continues)

    @property
    def may_fail(self) -> bool:
        """Whether :meth:`run` raises for some values."""
        return self.explodes or any(isinstance(stage, RowProgram) and stage.may_fail for stage in self._stages)

    @property
    def explodes(self) -> bool:
        """Whether a step takes lists apart."""
        return any(isinstance(step, Explode) for step in self._plan[1])

    @property
    def fails_late(self) -> bool:
        """Whether :meth:`run` may raise after it has yielded some rows of a batch."""
        programs = [stage for stage in self._stages if isinstance(stage, RowProgram)]
        return self.explodes or any(a.may_split and b.may_fail for a, b in itertools.combinations(programs, 2))

    def fails_on(self, columns: Columns) -> bool:
        """Whether :meth:`run` raises for a batch. No step may depend on earlier rows."""
        with Findings(), contextlib.suppress(OverflowError):  # nobody is told twice of values that become null
            for _ in self.run(columns):
                pass
            return False
        return True

    @property
    def clock(self) -> windows.Clock:
        """The stage that knows the time of rows. There must be one."""
        return next(stage for stage in self._stages if isinstance(stage, windows.Clock))

    @property
    def windows(self) -> windows.Windows:
        """The stage that puts rows into windows. There must be one."""
        return next(stage for stage in self._stages if isinstance(stage, windows.Windows))

    @property
    def pieces(self) -> sessions.Pieces:
        """The stage that makes pieces of sessions. There must be one."""
        return next(stage for stage in self._stages if isinstance(stage, sessions.Pieces))

    def hold_ids(self, memory: int, folder: bytes) -> None:
        """Says how much memory the ids of events that come again may take. The rest goes into a folder."""
        for stage in self._stages:
            if isinstance(stage, windows.Clock) and stage.seen is not None:
                from mrcore.storage.filesystem.mapped_out import map_out

                stage.seen.memory = memory
                stage.seen.store = functools.partial(map_out, folder=folder)

    def counters(self) -> tuple[tuple[str, int], ...]:
        """Returns how many rows had no time, were late, or came again, since the last call."""
        untimed = 0
        late = 0
        repeated = 0
        for stage in self._stages:
            if isinstance(stage, windows.Clock):
                untimed = stage.left_out
                stage.left_out = 0
                if stage.seen is not None:
                    late = stage.seen.late
                    repeated = stage.seen.repeated
                    stage.seen.late = 0
                    stage.seen.repeated = 0
            elif isinstance(stage, windows.Windows):
                late = late + stage.late
                stage.late = 0
        if not (untimed or late or repeated):  # a stream asks while readers wait for the rows of a window
            return ()
        found = ("rows_untimed", untimed), ("rows_late", late), ("rows_repeated", repeated)
        return tuple([one for one in found if one[1]])

    def run(self, columns: Columns, first: int = 0) -> Iterator[Columns]:
        """Yields the new columns of a batch, in one batch or several, each valid until the next one.

        Args:
            first: the stage of the pipeline with which it begins.

        Raises:
            OverflowError: an int left its range; the text names the expression.
        """
        if type(columns) is self._filtered and not first:
            parts = self._rest.run_in_parts(columns)
            if not isinstance(parts, Columns):
                for part in parts:
                    yield from self.run(part, 1)
                return
            columns = parts
            first = 1
        if first == len(self._stages):
            yield columns
            return
        for stage in self._stages[first:]:  # stages that give one batch need no stack of iterators
            at = first
            first = first + 1
            made = stage.run_in_parts(columns) if type(stage) is RowProgram else self._run_stage(stage, at, columns)
            if not isinstance(made, Columns):
                break
            columns = made
        else:
            yield columns
            return
        left = [iter(made)]  # the batches that each stage has yet to get
        while left:
            batch = next(left[-1], None)
            at = first + len(left) - 1
            if batch is None:
                left.pop()
            elif at == len(self._stages):
                yield batch
            else:
                made = self._run_stage(self._stages[at], at, batch)
                left.append(iter((made,) if isinstance(made, Columns) else made))

    def _run_stage(self, stage: RowProgram | _Stage, at: int, batch: Columns) -> Columns | Iterable[Columns]:
        if isinstance(stage, RowProgram):
            return stage.run_in_parts(batch)
        return run_clock(stage, batch, *self._times[at]) if type(stage) is windows.Clock else stage.run(batch)


def memory_of_ids(steps: Sequence[RowStep], memory: int) -> int:
    """Returns how much of a memory ids of events may take that come again; 0: no step needs any."""
    return memory // IDS_SHARE if any(isinstance(step, Clock) and step.ids for step in steps) else 0


def pipeline_of(
    columns: tuple[Column, ...],
    steps: tuple[RowStep, ...],
    sides: tuple[RowSource, ...],
    tables: Sequence[LookupTable],
    env: TaskEnv,
    *,
    together: bool = False,
) -> RowPipeline:
    """Returns a pipeline, which the tasks of a process share: it takes some milliseconds to make.

    Args:
        sides, tables: as of :func:`tables_of`.
        together: as of :class:`RowPipeline`.
    """
    return env.share(
        "pipeline", (columns, steps, sides, together), lambda: RowPipeline(columns, steps, tables, together=together)
    )


def _stage(
    columns: tuple[Column, ...], step: RowStep, tables: Sequence[LookupTable], *, together: bool, closed: bool
) -> _Stage:
    types = [column.type for column in columns]
    names = [column.name for column in columns]
    if isinstance(step, Clock):
        seen = SeenIds([names.index(name) for name in step.ids], step.within) if step.ids else None
        return windows.Clock(
            types, names.index(step.time), step.multiply, step.divide, step.disorder, step.future, seen
        )
    if isinstance(step, Explode):
        from mrcore.kernels.expr.explode import Exploder

        lists = [(names.index(column.name), column.name, column.type) for column in step.columns]
        return Exploder(types, lists, step.empty_as_null, step.keep_nulls)
    if isinstance(step, TooLate):
        times = [names.index(name) for name in TIMES]
        return windows.LateForDays(types, times, _days_of(step.windows), step.windows.grace)
    if isinstance(step, Windows | Pieces):
        times = [names.index(name) for name in TIMES]
        kept = [at for at, name in enumerate(names) if name not in (*TIMES, *BOUNDS)]
        if isinstance(step, Pieces):
            # Both keep a session open to rows for longer, which is all that pieces need to know.
            return sessions.Pieces(types, times, kept, step.gap, step.grace + step.close_delay)
        days = _days_of(step) if step.zone else None
        return windows.Windows(
            types,
            times,
            kept,
            step.size,
            step.every,
            step.offset,
            step.grace,
            together=together,
            days=days,
            closed=closed,
        )
    assert isinstance(step, Lookup)
    if step.how == "cross":
        return cast("CrossSide", tables[step.side]).product_with(types)
    return lookup.Lookup(tables[step.side], types, [names.index(name) for name, _ in step.on], step.how)


def _days_of(step: Windows) -> DayTable:
    from mrcore.engine.operators.time_zones import days_of
    from mrcore.windowing.calendar_days import DayTable

    return DayTable(days_of(step))


def tables_of(steps: tuple[RowStep, ...], sides: tuple[RowSource, ...], memory: int, env: TaskEnv) -> list[LookupTable]:
    """Returns the tables for the lookups among some steps. The tasks of a process share them.

    Args:
        sides: where their rows are.
        memory: bytes that the task may hold.

    Raises:
        BudgetError: the rows do not fit the memory.
    """
    wanted = [step for step in steps if isinstance(step, Lookup)]
    if not wanted:
        return env.share("tables", None, list)  # which frees those of an earlier stage

    def make() -> list[LookupTable]:
        from mrcore.engine.rows.broadcast_tables import open_tables

        env.share("pipeline", None, lambda: None)  # the last one holds the tables before
        return open_tables(wanted, sides, memory, env)

    return env.share("tables", (tuple(wanted), sides), make)
