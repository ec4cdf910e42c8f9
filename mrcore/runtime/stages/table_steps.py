"""Builds the hash tables of broadcast joins. One task writes a table file, which all workers memory-map.

Each process builds its own copy of a very small table instead, which is faster than running a step.
"""

from __future__ import annotations

from mrcore.base.tuples import NamedTuple
from mrcore.engine.operators.row_spec import Lookup
from mrcore.engine.rows.broadcast_tables import TABLES_SHARE, build_side_too_large
from mrcore.engine.spec import BuildTable, PartWrite, RowSource, TaskSpec
from mrcore.executors.base import Step
from mrcore.formats.row_form import TableFile
from mrcore.runtime.stages.pipelines import stored_rows
from mrcore.runtime.stages.stage_outputs import materialized_part, span_of
from mrcore.storage.filesystem.small_files import read_own_file, replace_file

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.runtime.stages.pipelines import Pipeline
    from mrcore.runtime.stages.stage_steps import StageSteps

TABLE_BYTES = 512 << 20  # one task builds a table, so beyond this size a shuffle on all workers is faster
PRIVATE_BYTES = 16 << 20  # each process builds its own table if all processes together read at most this many bytes
GROWTH = 8  # the maximum ratio of a table's size, excluding its header, to the size of its values
HEADER_BYTES = 4096  # the allowance for the header in the estimate of a table's size


class Table(NamedTuple):
    """The build side of a broadcast join.

    Attributes:
        source: the table file, or the column files from which each process builds the table.
        size: an upper bound on the table's size in bytes.
        fraction: the estimated fraction of the build side's input rows that passed its filters and joins.
    """

    source: RowSource
    size: int
    fraction: float


def table_limit(steps: StageSteps) -> int:
    """Returns the byte limit for one pipeline's hash tables, for joins that choose whether to broadcast.

    The steps of such a join depend on the limit, so it is stored and a resumed run uses the stored value.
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
    """Builds a join's hash table from materialized rows; returns None if it needs more than ``limit`` bytes.

    Args:
        is_planned: the plan requires this broadcast. Its limit may differ in a resumed run, and so must not decide
            whether a build step runs.
    """
    source = RowSource(tuple([span for spans in rows.splits for span in spans]), rows.scan.form, join.columns)
    if join.how == "cross":  # tasks read the column files themselves
        return Table(source, 0, 1.0)
    size = GROWTH * rows.raw_bytes + HEADER_BYTES
    if rows.raw_bytes * max(2, steps.sizing.slots) <= PRIVATE_BYTES and (is_planned or size <= limit):
        return Table(source, size, rows.fraction)
    spec = TaskSpec(
        0, source, (BuildTable(join, limit, is_planned),), PartWrite(), steps.grant.memory, steps.grant.survives
    )
    (result,), _ = steps.run(index, Step("build", [spec], stays=True))
    steps.counters.add_maps([result], native=True, reads_input=False)
    if not result.check:
        return None
    steps.left.hold(index, [result.output])
    # A cluster host may have only one worker.
    sharers = max(1, steps.sizing.workers) if steps.options.cluster is None else 1
    return Table(
        RowSource((span_of(materialized_part(result)),), TableFile(sharers), ()), result.bytes_out, rows.fraction
    )


def provide_sides(steps: StageSteps, index: int) -> None:
    """Builds the hash tables of a stage's planned broadcast joins.

    Raises:
        BudgetError: the tables do not fit in the memory budget.
    """
    for number, source in enumerate(steps.graph.stages[index].sources):
        if not source.sides or (index, number) in steps.left.tables:
            continue
        joins = {operator.side: operator for operator in source.operators if isinstance(operator, Lookup)}
        tables: list[Table] = []
        for side_index, side in enumerate(source.sides):
            rows = stored_rows(steps.left.read_by(index, side.stage), side.columns)
            mapped_bytes = sum(table.size for table in tables if isinstance(table.source.form, TableFile))
            remaining_bytes = max(0, steps.grant.memory // TABLES_SHARE - mapped_bytes)
            if (table := build_table(steps, index, rows, joins[side_index], remaining_bytes, is_planned=True)) is None:
                raise build_side_too_large(remaining_bytes)
            tables.append(table)
        steps.left.tables[index, number] = tables
