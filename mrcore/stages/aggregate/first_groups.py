"""Top-N pushdown in a reduce task: drops the finished groups that a later sort and limit would discard."""

from __future__ import annotations

from mrcore.engine.expr.expressions import Col
from mrcore.engine.operators.row_spec import Select, columns_after
from mrcore.engine.operators.row_steps import CompiledSteps, RowProgram
from mrcore.kernels.base.memory import BatchTooLargeError
from mrcore.kernels.groupby.top_filter import TopFilter, numbered_rows
from mrcore.kernels.values.columns import Columns

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from mrcore.engine.spec import FirstRows
    from mrcore.formats.row_form import Column


def first_groups(
    batches: Iterable[Columns], columns: tuple[Column, ...], first: FirstRows, bytes_max: int
) -> Iterator[Columns]:
    """Yields the groups that may be in the top N that ``first`` describes, using at most ``bytes_max`` for the filter.

    The steps of ``first`` are evaluated only to obtain the sort keys. The rows are yielded unchanged, because the later
    stage runs these steps again.
    """
    steps = (*first.steps, Select(tuple([(name, Col(name)) for name in dict(first.order)])))
    compiled = CompiledSteps(columns, steps)
    # Steps that may fail, or whose null results are counted, must see every group exactly once.
    if compiled.may_fail() or compiled.watched:
        yield from batches
        return
    program = RowProgram(columns, steps, numbered=True)
    keys = columns_after(columns, steps)
    names = [column.name for column in keys]
    order = [(names.index(name), descends) for name, descends in first.order]
    # The extra int column holds each row's index in its batch, by which the original row is retrieved.
    top_filter = TopFilter([*[column.type for column in keys], "int"], order, first.limit, bytes_max)
    kept_rows = Columns([column.type for column in columns])
    for batch in batches:
        try:
            candidates = top_filter.keep(program.run(batch))
        except BatchTooLargeError:
            # The filter is out of memory. Passing on the whole batch is always correct.
            yield batch
            continue
        if candidates.rows == batch.rows:
            yield batch
        elif candidates.rows:
            yield numbered_rows(batch, candidates, kept_rows)
