"""Drops the finished groups that a later sort with a limit would not take."""

from __future__ import annotations

from mrcore.engine.expr.expressions import Col
from mrcore.engine.operators.row_spec import Select, columns_after
from mrcore.engine.operators.row_steps import CompiledSteps, RowProgram
from mrcore.kernels.base.memory import NoRoom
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
    """Yields the rows that may be among the first, unchanged: the later stage repeats the steps."""
    steps = (*first.steps, Select(tuple([(name, Col(name)) for name in dict(first.order)])))
    compiled = CompiledSteps(columns, steps)
    if compiled.may_fail() or compiled.watched:  # such steps must see every group, and only once
        yield from batches
        return
    program = RowProgram(columns, steps, numbered=True)
    keys = columns_after(columns, steps)
    names = [column.name for column in keys]
    order = [(names.index(name), descends) for name, descends in first.order]
    top_filter = TopFilter([*[column.type for column in keys], "int"], order, first.limit, bytes_max)
    kept_rows = Columns([column.type for column in columns])
    for batch in batches:
        try:
            candidates = top_filter.keep(program.run(batch))
        except NoRoom:
            yield batch
            continue
        if candidates.rows == batch.rows:
            yield batch
        elif candidates.rows:
            yield numbered_rows(batch, candidates, kept_rows)
