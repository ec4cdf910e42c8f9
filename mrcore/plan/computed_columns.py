"""Plans ``select`` and ``with_columns`` calls in which user functions compute some of the columns."""

from __future__ import annotations

from mrcore.engine.expr.expression_types import typed
from mrcore.engine.expr.expressions import AT_WIDTH, Call, Col, Expression, Lit, compact
from mrcore.engine.functions.function_columns import Function, FunctionColumns
from mrcore.engine.operators.row_spec import TypesOf
from mrcore.plan.logical_types import annotated, evaluate
from mrcore.plan.narrow_floats import as_written
from mrcore.plan.nodes import Apply, Node, Select
from mrcore.plan.properties import columns_of, fields_of, schema_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.plan.schemas import Schema


def with_functions(rows: Node, computed: tuple[tuple[str, Function | Expression], ...], keeps: bool) -> Node:
    """Returns a projection whose columns are computed by user functions or expressions.

    Args:
        computed: the name of each output column, and its function or expression.
        keeps: keep the input columns too, as ``with_columns`` does.
    """
    schema = schema_of(rows)
    if schema is None:
        return Apply(rows, "map", FunctionColumns(computed, keeps, None))
    computed = tuple(
        [(name, value if isinstance(value, Function) else _typed(schema, value)) for name, value in computed]
    )
    placeholders = [(name, Lit(None, value.type) if isinstance(value, Function) else value) for name, value in computed]
    projection = Select(rows, tuple(placeholders), keeps)  # never run; used only to derive the output schema
    columns = columns_of(projection) or ()
    fields = fields_of(projection) or ()
    return Apply(rows, "map", FunctionColumns(computed, keeps, columns, fields[len(columns) :]))


def _typed(schema: Schema, expression: Expression) -> Expression:
    """Returns the typed expression, annotated with its logical type, which typing would otherwise lose."""
    if isinstance(expression, Col):
        return typed(expression, TypesOf(schema))
    result = typed(expression, TypesOf(schema))
    if (original := as_written(expression)) != expression:  # a stream identifies this step by the original expression
        result = Call(AT_WIDTH, (typed(original, TypesOf(schema)), result))
    return compact(annotated(result, evaluate(schema, expression).logical))
