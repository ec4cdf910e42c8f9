"""Provides the tables of broadcast hash joins: one task builds a file that all workers map.

A very small table is built by each process instead, which takes less time than a step.
"""

from __future__ import annotations

from mrcore.base.tuples import NamedTuple
from mrcore.engine.operators.row_spec import Lookup
from mrcore.engine.rows.broadcast_tables import TABLES_SHARE, too_large
from mrcore.engine.spec import BuildTable, PartWrite, RowSource, TaskSpec
from mrcore.executors.base import Step
from mrcore.formats.row_form import TableFile
from mrcore.runtime.stages.left_parts import left_part, span_of
from mrcore.runtime.stages.pipelines import stored_rows
from mrcore.storage.filesystem.small_files import read_own_file, replace_file

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.runtime.stages.pipelines import Pipeline
    from mrcore.runtime.stages.stage_steps import StageSteps

TABLE_BYTES = 512 << 20  # one task builds a table, so beyond this size a shuffle on all workers is faster
PRIVATE_BYTES = 16 << 20  # each process builds a table itself if all of them together read at most so many bytes
GROWTH = 8  # a table takes at most so many times the bytes of its values, besides its header
HEADER_BYTES = 4096


class Table(NamedTuple):
    """The table of a join.

    Attributes:
        source: its file, or the column files from which each process builds it.
        size: its bytes at most.
        fraction: that of the pipeline of its rows.
    """

    source: RowSource
    size: int
    fraction: float


def table_limit(steps: StageSteps) -> int:
    """Returns the most bytes that the tables of one pipeline may take, if a join has the choice.

    The steps of such a join depend on the limit, so the job records it and a resumed run uses the same.
    """
    sizing = steps.sizing
    scope = steps.execution
    spare = max(0, sizing.memory - sizing.memory_least) // max(1, sizing.workers)
    limit = min(TABLE_BYTES, spare // TABLES_SHARE)
    path = scope.work.file("tables")
    if scope.is_resumed and (stored := (read_own_file(path) or b"")[:20]).isdigit():
        return int(stored)
    if scope.is_resumable:
        replace_file(path, b"%d" % limit)
    return limit


def build_table(
    steps: StageSteps, index: int, rows: Pipeline, join: Lookup, limit: int, *, is_planned: bool = False
) -> Table | None:
    """Returns the table of a join in a stage, from a plain pipeline; None if it takes more than ``limit`` bytes.

    Args:
        is_planned: the limit may be another one in a resumed run, so it must not decide whether there is a step.
    """
    source = RowSource(tuple([span for spans in rows.splits for span in spans]), rows.scan.form, join.columns)
    if join.how == "cross":  # tasks read the column files themselves
        return Table(source, 0, 1.0)
    size = GROWTH * rows.raw_bytes + HEADER_BYTES
    if rows.raw_bytes * max(2, steps.sizing.slots) <= PRIVATE_BYTES and (is_planned or size <= limit):
        return Table(source, size, rows.fraction)
    spec = TaskSpec(0, source, (BuildTable(join, limit),), PartWrite(), steps.grant.memory, steps.grant.survives)
    (result,), _ = steps.run(index, Step("build", [spec], stays=True))
    steps.counters.add_maps([result], native=True, reads_input=False)
    if not result.check:
        return None
    steps.left.hold(index, [result.output])
    sharers = max(1, steps.sizing.workers) if steps.options.cluster is None else 1  # a host may have one worker
    return Table(RowSource((span_of(left_part(result)),), TableFile(sharers), ()), result.bytes_out, rows.fraction)


def provide_sides(steps: StageSteps, index: int) -> None:
    """Provides the tables of the joins that the plan broadcasts in a stage.

    Raises:
        BudgetError: they do not fit the memory.
    """
    for number, source in enumerate(steps.graph.stages[index].sources):
        if not source.sides or (index, number) in steps.left.tables:
            continue
        joins = {operator.side: operator for operator in source.operators if isinstance(operator, Lookup)}
        tables: list[Table] = []
        for at, side in enumerate(source.sides):
            rows = stored_rows(steps.left.read_by(index, side.stage), side.columns)
            mapped = sum(table.size for table in tables if isinstance(table.source.form, TableFile))
            left = max(0, steps.grant.memory // TABLES_SHARE - mapped)
            if (table := build_table(steps, index, rows, joins[at], left, is_planned=True)) is None:
                raise too_large(left)
            tables.append(table)
        steps.left.tables[index, number] = tables
