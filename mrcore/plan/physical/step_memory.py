"""Estimates the memory that the steps on rows take in a task."""

from __future__ import annotations

from mrcore.engine.expr.expressions import SET, Call, Col, Lit
from mrcore.engine.operators.row_spec import Select, Where
from mrcore.plan.physical.scans import MaterializedRows, Rows

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.expr.expressions import Expression
    from mrcore.plan.physical.stages import Source, Stage

COLUMN_BYTES = 17 << 10  # of a batch
COLUMNS_FREE = 1000  # that a task may read before their batch counts
CALL_BYTES = 2 << 10  # of the objects for one operation, in both tiers
VALUE_BYTES = 200  # of the objects for one value of a set, in both tiers
TEXT_COPIES = 8  # of a set, in messages, specs and programs
PATTERN_BYTES = 24 << 20  # of a process: RE2 with pyarrow, and the caches of all matchers


def bytes_of_steps(stage: Stage) -> int:
    """Returns about how many bytes a task holds for computed columns, very wide rows and the values of ``is_in``."""
    most = 0
    for source in stage.sources:
        named, conditions = _expressions(stage, source)
        computed: list[Expression] = [expression for _, expression in named if not isinstance(expression, Col)]
        columns = min(len(computed), len(dict(named)))
        if isinstance(source.read, Rows | MaterializedRows) and len(source.read.columns) > COLUMNS_FREE:
            from mrcore.plan.physical.fusion import scanned

            columns += max(0, len(scanned(source).columns) - COLUMNS_FREE)
        most = max(most, COLUMN_BYTES * columns + sum(map(_bytes_of, (*computed, *conditions))))
    return most


def bytes_of_patterns(stage: Stage) -> tuple[int, int]:
    """Returns the bytes that a task needs for regular expressions, and those that it gets if the budget has them.

    ``extract()`` does not need any, because release 0.9.0 ran it under the smallest budgets.
    """
    operations: set[str] = set()
    for source in stage.sources:
        named, left = _expressions(stage, source)
        left += [expression for _, expression in named]
        while left:
            if isinstance(call := left.pop(), Call):
                operations.add(call.operation.partition(".")[0])
                left += call.arguments
        if getattr(getattr(source.read, "form", None), "pattern", ""):
            operations.add("extract")
    return PATTERN_BYTES if "regex" in operations else 0, PATTERN_BYTES if operations & {"regex", "extract"} else 0


def _expressions(stage: Stage, source: Source) -> tuple[list[tuple[str, Expression]], list[Expression]]:
    """Returns the columns that are computed, with their names, and the conditions."""
    operators = (*source.operators, *stage.after)
    named = [pair for operator in operators if isinstance(operator, Select) for pair in operator.columns]
    conditions = [operator.condition for operator in operators if isinstance(operator, Where)]
    return named, conditions


def _bytes_of(expression: Expression) -> int:
    if isinstance(expression, Lit) and expression.kind.startswith(SET) and isinstance(text := expression.value, str):
        return VALUE_BYTES * text.count(",") + TEXT_COPIES * len(text)
    return CALL_BYTES + sum(map(_bytes_of, expression.arguments)) if isinstance(expression, Call) else 0
