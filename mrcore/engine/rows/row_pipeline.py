"""Runs a task's native row steps batch by batch, and provides the hash tables that its broadcast joins probe."""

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

IDS_SHARE = 4  # the event ids kept for deduplication may use a quarter of the memory that join tables leave


class RowPipeline:
    """Applies a sequence of steps to batches of rows.

    Consecutive filters and projections are fused into one pipeline stage, a ``RowProgram``. Every other step is a stage
    of its own.

    Args:
        columns: the columns of the input rows.
        tables: the hash tables of the joins among the steps, indexed by build side.
        together: whether to emit each row once, rather than once per window; see
            :class:`mrcore.kernels.streaming.windows.Windows`.
        closed: whether to emit a row only for windows for which it is late, but within the allowed lateness.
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
        # The class of the batches to which the scan has already applied the pushed-down predicates.
        self._filtered: type[Columns] | None = None
        self._residual_program: RowProgram  # replaces the first stage for such batches
        self._stages: list[RowProgram | _Stage] = []
        # The name and index of the event time column, by the index of the clock's stage.
        self._times: dict[int, tuple[str, int]] = {}
        self._clocks: dict[int, Clock] = {}  # the Clock step, by the index of its stage
        for is_fusable, group in itertools.groupby(steps, lambda step: isinstance(step, Where | Select)):
            group_steps = tuple(group)
            if is_fusable:
                self._stages.append(RowProgram(columns, group_steps))
                columns = columns_after(columns, group_steps)
                continue
            for step in group_steps:
                if isinstance(step, Clock):
                    self._times[len(self._stages)] = step.time, [column.name for column in columns].index(step.time)
                    self._clocks[len(self._stages)] = step
                self._stages.append(_build_stage(columns, step, tables, together=together, closed=closed))
                columns = columns_after(columns, (step,))

    def push_down(
        self,
        reader: Reader,
        results: Collection[str] | None = None,
        sorted_by: tuple[str, ...] = (),
        top: TopFilter | None = None,
    ) -> None:
        """Pushes predicates and join key filters down into a Parquet reader; see :mod:`mrcore.engine.scan.pushdown`.

        Args:
            results: the columns that are needed after the steps, or None if other code may also read the reader's
                batches.
            sorted_by: the columns by which the rows are sorted after the steps.
            top: the top-k filter for a limit on the sorted rows.
        """
        columns, steps, tables = self._plan
        if top is None and not any(isinstance(step, Where | Lookup) for step in steps):
            return
        if self._pushdown is None or self._pushdown.sorted_by != sorted_by:
            from mrcore.engine.scan.pushdown import Pushdown
            from mrcore.kernels.formats.parquet_scan import FilteredColumns

            self._pushdown = Pushdown(columns, steps, tables, sorted_by)
            if self._pushdown.has_exact_conditions:
                residual_steps = itertools.takewhile(
                    lambda step: isinstance(step, Where | Select), self._pushdown.steps
                )
                self._filtered = FilteredColumns
                self._residual_program = RowProgram(columns, tuple(residual_steps))
        if self._pushdown:
            unused = () if results is None else self._pushdown.unused(results)
            cast("ParquetReader", reader).push_down(self._pushdown, unused, top)

    def begin_task(self, task: int) -> None:
        """Resets the pipeline for a new task. Task numbers ascend in input order."""
        self.counters()  # discard any counts left by a failed task
        for stage in self._stages:
            if isinstance(stage, sessions.Pieces):
                stage.begin(task)

    def begin(self, path: bytes | None = None, *, continues: bool = False) -> None:
        """Starts a file or a span of one. With ``continues``, the previous watermark and seen event ids are kept."""
        for stage_index, stage in enumerate(self._stages):
            if isinstance(stage, windows.Clock):
                stage.begin(*self._clocks[stage_index].horizons_of(path), continues=continues)

    @property
    def may_fail(self) -> bool:
        """Whether any input value can make :meth:`run` raise an error."""
        return self.explodes or any(isinstance(stage, RowProgram) and stage.may_fail for stage in self._stages)

    @property
    def explodes(self) -> bool:
        """Whether any step explodes a list column into rows."""
        return any(isinstance(step, Explode) for step in self._plan[1])

    @property
    def fails_late(self) -> bool:
        """Whether :meth:`run` may raise after it has yielded some rows of a batch."""
        programs = [stage for stage in self._stages if isinstance(stage, RowProgram)]
        return self.explodes or any(a.may_split and b.may_fail for a, b in itertools.combinations(programs, 2))

    def fails_on(self, columns: Columns) -> bool:
        """Returns whether :meth:`run` raises an error for a batch, by a dry run. All steps must be stateless."""
        with Findings(), contextlib.suppress(OverflowError):  # the real run reports values that become null
            for _ in self.run(columns):
                pass
            return False
        return True

    @property
    def clock(self) -> windows.Clock:
        """The stage that assigns event times and watermarks. The pipeline must have one."""
        return next(stage for stage in self._stages if isinstance(stage, windows.Clock))

    @property
    def windows(self) -> windows.Windows:
        """The stage that assigns rows to windows. The pipeline must have one."""
        return next(stage for stage in self._stages if isinstance(stage, windows.Windows))

    @property
    def pieces(self) -> sessions.Pieces:
        """The stage that assigns rows to partial sessions. The pipeline must have one."""
        return next(stage for stage in self._stages if isinstance(stage, sessions.Pieces))

    def set_dedup_budget(self, memory: int, folder: bytes) -> None:
        """Limits the event ids kept for deduplication to ``memory`` bytes. Further ids spill into ``folder``."""
        for stage in self._stages:
            if isinstance(stage, windows.Clock) and stage.seen is not None:
                from mrcore.storage.filesystem.mapped_out import map_out

                stage.seen.memory = memory
                stage.seen.store = functools.partial(map_out, folder=folder)

    def counters(self) -> tuple[tuple[str, int], ...]:
        """Returns and resets the nonzero counts of rows without an event time, late rows and duplicate rows."""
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
        if not (untimed or late or repeated):  # fast path: a stream calls this while consumers wait for a window's rows
            return ()
        counts = ("rows_untimed", untimed), ("rows_late", late), ("rows_repeated", repeated)
        return tuple([(name, count) for name, count in counts if count])

    def run(self, columns: Columns, first: int = 0) -> Iterator[Columns]:
        """Runs the pipeline on a batch and yields the output batches. Each is valid until the next is yielded.

        Args:
            first: the index of the first stage to run.

        Raises:
            OverflowError: an integer overflowed. The message names the expression.
        """
        # The scan has already filtered this batch, so the residual program replaces the first stage.
        if type(columns) is self._filtered and not first:
            parts = self._residual_program.run_in_parts(columns)
            if not isinstance(parts, Columns):
                for part in parts:
                    yield from self.run(part, 1)
                return
            columns = parts
            first = 1
        if first == len(self._stages):
            yield columns
            return
        # Fast path: while each stage returns a single batch, no stack of iterators is needed.
        for stage in self._stages[first:]:
            stage_index = first
            first = first + 1
            output = (
                stage.run_in_parts(columns)
                if type(stage) is RowProgram
                else self._run_stage(stage, stage_index, columns)
            )
            if not isinstance(output, Columns):
                break
            columns = output
        else:
            yield columns
            return
        # A stage has returned several batches. Push each through the remaining stages depth first, before its buffers
        # are reused. pending[i] yields the input of stage first + i.
        pending = [iter(output)]
        while pending:
            batch = next(pending[-1], None)
            stage_index = first + len(pending) - 1
            if batch is None:
                pending.pop()
            elif stage_index == len(self._stages):
                yield batch
            else:
                output = self._run_stage(self._stages[stage_index], stage_index, batch)
                pending.append(iter((output,) if isinstance(output, Columns) else output))

    def _run_stage(self, stage: RowProgram | _Stage, stage_index: int, batch: Columns) -> Columns | Iterable[Columns]:
        """Runs one stage on a batch, and returns either a single batch or an iterable of batches."""
        if isinstance(stage, RowProgram):
            return stage.run_in_parts(batch)
        return run_clock(stage, batch, *self._times[stage_index]) if type(stage) is windows.Clock else stage.run(batch)


def memory_of_ids(steps: Sequence[RowStep], memory: int) -> int:
    """Returns the bytes of ``memory`` reserved for deduplicating event ids, or 0 if no step deduplicates."""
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
    """Returns a pipeline that is cached for later tasks of this process, because building it takes milliseconds.

    Args:
        sides: the build sides of the joins among the steps.
        tables: their hash tables, from :func:`tables_of`.
        together: whether to emit each row once, rather than once per window.
    """
    return env.share(
        "pipeline", (columns, steps, sides, together), lambda: RowPipeline(columns, steps, tables, together=together)
    )


def _build_stage(
    columns: tuple[Column, ...], step: RowStep, tables: Sequence[LookupTable], *, together: bool, closed: bool
) -> _Stage:
    """Returns the native operator for a step that is neither a filter nor a projection."""
    types = [column.type for column in columns]
    names = [column.name for column in columns]
    if isinstance(step, Clock):
        seen_ids = SeenIds([names.index(name) for name in step.ids], step.within) if step.ids else None
        return windows.Clock(
            types, names.index(step.time), step.multiply, step.divide, step.disorder, step.future, seen_ids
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
        passthrough_columns = [index for index, name in enumerate(names) if name not in (*TIMES, *BOUNDS)]
        if isinstance(step, Pieces):
            # The allowed lateness and the close delay both keep a session open longer, so only their sum matters here.
            return sessions.Pieces(types, times, passthrough_columns, step.gap, step.grace + step.close_delay)
        days = _days_of(step) if step.zone else None
        return windows.Windows(
            types,
            times,
            passthrough_columns,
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
    """Returns the table of window bounds for windows that follow the calendar days of a time zone."""
    from mrcore.engine.operators.time_zones import days_of
    from mrcore.windowing.calendar_days import DayTable

    return DayTable(days_of(step))


def tables_of(steps: tuple[RowStep, ...], sides: tuple[RowSource, ...], memory: int, env: TaskEnv) -> list[LookupTable]:
    """Returns the hash tables of the broadcast joins among ``steps``, cached for later tasks of this process.

    Args:
        sides: the sources of the build sides.
        memory: the task's memory budget in bytes.

    Raises:
        BudgetError: the tables do not fit into the budget.
    """
    joins = [step for step in steps if isinstance(step, Lookup)]
    if not joins:
        return env.share("tables", None, list)  # this frees the tables of an earlier stage

    def make() -> list[LookupTable]:
        from mrcore.engine.rows.broadcast_tables import open_tables

        env.share("pipeline", None, lambda: None)  # drop the cached pipeline, which references the previous tables
        return open_tables(joins, sides, memory, env)

    return env.share("tables", (tuple(joins), sides), make)
