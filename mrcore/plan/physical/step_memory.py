"""Estimates the memory that a task needs for its row steps."""

from __future__ import annotations

from mrcore.engine.expr.expressions import SET, Call, Col, Lit
from mrcore.engine.operators.row_spec import Select, Where
from mrcore.plan.physical.scans import MaterializedRows, Rows

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.expr.expressions import Expression
    from mrcore.plan.physical.stages import Source, Stage

COLUMN_BYTES = 17 << 10  # per column of a batch
COLUMNS_FREE = 1000  # only scanned columns beyond this number are counted
CALL_BYTES = 2 << 10  # the Python and native objects for one operation
VALUE_BYTES = 200  # the Python and native objects for one value of an is_in() set
TEXT_COPIES = 8  # copies of a set's text in messages, specs and programs
PATTERN_BYTES = 24 << 20  # per process: RE2 with pyarrow, and the caches of all matchers


def bytes_of_steps(stage: Stage) -> int:
    """Returns about how many bytes a task holds for computed columns, very wide rows and the values of ``is_in``."""
    peak_bytes = 0
    for source in stage.sources:
        projections, conditions = _expressions(stage, source)
        computed: list[Expression] = [expression for _, expression in projections if not isinstance(expression, Col)]
        column_count = min(len(computed), len(dict(projections)))
        if isinstance(source.read, Rows | MaterializedRows) and len(source.read.columns) > COLUMNS_FREE:
            from mrcore.plan.physical.fusion import scanned

            column_count += max(0, len(scanned(source).columns) - COLUMNS_FREE)
        peak_bytes = max(peak_bytes, COLUMN_BYTES * column_count + sum(map(_bytes_of, (*computed, *conditions))))
    return peak_bytes


def bytes_of_patterns(stage: Stage) -> tuple[int, int]:
    """Returns the required and the preferred bytes of memory for a task's regular expressions.

    ``extract()`` requires none, because release 0.9.0 ran it under the smallest budgets.
    """
    operations: set[str] = set()
    for source in stage.sources:
        projections, stack = _expressions(stage, source)
        stack += [expression for _, expression in projections]
        while stack:
            if isinstance(call := stack.pop(), Call):
                operations.add(call.operation.partition(".")[0])
                stack += call.arguments
        if getattr(getattr(source.read, "form", None), "pattern", ""):
            operations.add("extract")
    return PATTERN_BYTES if "regex" in operations else 0, PATTERN_BYTES if operations & {"regex", "extract"} else 0


def _expressions(stage: Stage, source: Source) -> tuple[list[tuple[str, Expression]], list[Expression]]:
    """Returns the ``(name, expression)`` pairs of all projections, and the conditions of all filters."""
    operators = (*source.operators, *stage.after)
    projections = [pair for operator in operators if isinstance(operator, Select) for pair in operator.columns]
    conditions = [operator.condition for operator in operators if isinstance(operator, Where)]
    return projections, conditions


def _bytes_of(expression: Expression) -> int:
    """Returns the estimated memory, in bytes, for the objects that represent an expression."""
    if isinstance(expression, Lit) and expression.kind.startswith(SET) and isinstance(text := expression.value, str):
        return VALUE_BYTES * text.count(",") + TEXT_COPIES * len(text)
    return CALL_BYTES + sum(map(_bytes_of, expression.arguments)) if isinstance(expression, Call) else 0
