"""Plans ``select`` and ``with_columns`` where functions of the user's make some of the columns."""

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
    """Returns the node that makes columns, some of them by functions."""
    schema = schema_of(rows)
    if schema is None:
        return Apply(rows, "map", FunctionColumns(computed, keeps, None))
    computed = tuple(
        [(name, value if isinstance(value, Function) else _typed(schema, value)) for name, value in computed]
    )
    alike = [(name, Lit(None, value.type) if isinstance(value, Function) else value) for name, value in computed]
    stated = Select(rows, tuple(alike), keeps)  # a step that makes columns of these types
    columns = columns_of(stated) or ()
    fields = fields_of(stated) or ()
    return Apply(rows, "map", FunctionColumns(computed, keeps, columns, fields[len(columns) :]))


def _typed(schema: Schema, expression: Expression) -> Expression:
    """Returns a typed expression that states its logical type, which typing would lose."""
    if isinstance(expression, Col):
        return typed(expression, TypesOf(schema))
    result = typed(expression, TypesOf(schema))
    if (written := as_written(expression)) != expression:  # by which a stream knows this step
        result = Call(AT_WIDTH, (typed(written, TypesOf(schema)), result))
    return compact(annotated(result, evaluate(schema, expression).logical))
