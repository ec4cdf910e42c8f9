"""Finishes a scalar aggregate (one without keys), which outputs one row even if its input is empty."""

from __future__ import annotations

from mrcore.engine.expr.expressions import Call, Lit
from mrcore.engine.operators.row_spec import Select
from mrcore.engine.rows.row_pipeline import RowPipeline
from mrcore.kernels.values.columns import Columns

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from mrcore.engine.expr.expressions import Expression
    from mrcore.engine.operators.row_spec import Grouping

_EMPTY_LIST_CELL = "\0\0\0\0"  # a count of 0; see csrc/values/mr_cell.h


def scalar_row(groups: Iterable[Columns], grouping: Grouping, projections: tuple[Select, ...]) -> Iterator[Columns]:
    """Yields the single result row of an aggregate without keys, with ``projections`` applied.

    If ``groups`` is empty, the row holds each aggregate's result for empty input: 0 for counts, and null for sums.
    """
    pipeline = RowPipeline(grouping.results, projections)
    is_empty = True
    for batch in groups:
        is_empty = False
        yield from pipeline.run(batch)
    if not is_empty:
        return
    # The input was empty. Build the result by selecting literals from one row that has no columns.
    literals = []
    for aggregate, column in zip(grouping.aggregates, grouping.results, strict=True):
        result = aggregate.definition.empty_result()
        value: Expression = Lit("[]" if result == [] else result, column.type)
        if aggregate.as_cells:
            value = Call("cells.from_bytes", (Lit(_EMPTY_LIST_CELL, "binary"), Lit(column.type)))
        literals.append((column.name, value))
    row = Columns(())
    row.rows = 1
    yield from RowPipeline((), (Select(tuple(literals)), *projections)).run(row)
