"""Adapts a resumed stream's plan to the columns with which the stream first started.

Every start infers the types again, from files that have grown and perhaps with the rules of a later release. The state
holds rows and aggregates of the original types, so the steps must be fitted to those.
"""

from __future__ import annotations

from msgspec.structs import replace

from mrcore.engine.column_names import HIDDEN
from mrcore.engine.expr.expressions import PARSES, Call, Col, compact, fold
from mrcore.plan.coercion import fit_expression
from mrcore.plan.nodes import FollowedTable, GroupBy, InSessions, InWindows, Select, Table, Where, Write, rebuild, walk
from mrcore.plan.properties import columns_of
from mrcore.plan.text_keys import PARSED, fit_aggregates
from mrcore.plan.typed_outputs import is_output_step, with_numbers
from mrcore.streaming.planner.kept_schema import with_kept_dialect

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from mrcore.engine.expr.expressions import Expression
    from mrcore.formats.row_form import Column, RowForm
    from mrcore.plan.nodes import End, Node


def changed_column(end: End, original: Sequence[Column]) -> str | None:
    """Returns the name of an original column that the plan now reads differently, or None."""
    tables = [node for node in walk(end) if isinstance(node, Table)]
    current = {column.name: _reading(column) for table in tables for column in (*table.columns, *table.inner)}
    return next((column.name for column in original if tables and current.get(column.name) != _reading(column)), None)


def guessed_columns(end: End, original: Sequence[Column]) -> tuple[Column, ...]:
    """Returns the original columns that the plan's source still has, and whose types the user did not declare."""
    tables = [node for node in walk(end) if isinstance(node, FollowedTable) and node.listener is None]
    declared = {name for table in tables for name, _ in table.given}
    names = {
        column.name for table in tables for column in (*table.columns, *table.inner) if column.name not in declared
    }
    return tuple(
        [column for column in original if column.name in names and column.name.partition(".")[0] not in declared]
    )


def with_original_dialect(end: End, form: RowForm) -> End:
    """Returns the plan with its source set to the dialect that was detected at the stream's first start."""

    def change(node: Node) -> Node:
        return replace(node, form=with_kept_dialect(node.form, form)) if isinstance(node, Table) else node

    return replace(end, input=rebuild(end.input, change))


def _reading(column: Column) -> tuple[object, ...]:
    """Returns the properties that determine how a column's values are parsed and written, for comparison."""
    return column.type, column.numbers, column.separators, bool(column.numbers and column.markers), column.output_type


def with_original_columns(end: End, original: Sequence[Column], added: Collection[str], *, parses: bool) -> End:
    """Returns the plan with its source's columns replaced by the ``original`` ones, which may be a subset.

    Args:
        added: the columns that the source did not have at the first start.
        parses: whether text is parsed as numbers where needed (:mod:`mrcore.plan.text_numbers`). False for mrcore
            0.9.0.

    Raises:
        UsageError: the steps do not fit these columns.
    """

    def fitted(rows: Node, expression: Expression) -> Expression:
        plain = compact(fold(expression, lambda leaf: leaf, _without_parsing))
        return fit_expression(rows, plain) if parses else plain

    def change(node: Node) -> Node:
        if isinstance(node, Table):
            return _table(node, original, added)
        if isinstance(node, Where):
            return replace(node, condition=fitted(node.input, node.condition))
        if isinstance(node, Select) and node.columns and all(name.startswith(PARSED) for name, _ in node.columns):
            return node.input
        if isinstance(node, Select) and is_output_step(node):
            names = dict(node.columns)
            parsed = [column for column in columns_of(node.input) or () if column.name in names]
            return with_numbers(node.input, parsed)[0]
        if isinstance(node, Select):
            return replace(
                node, columns=tuple([(name, fitted(node.input, expression)) for name, expression in node.columns])
            )
        if isinstance(node, GroupBy):
            plain = [
                replace(aggregate, column=_text(aggregate.column), argument=_text(aggregate.argument))
                for aggregate in node.aggregates
            ]
            if not parses:
                return replace(node, aggregates=tuple(plain))
            # The windows must remain the last step.
            windows = node.input if isinstance(node.input, InWindows | InSessions) else None
            rows, aggregates = fit_aggregates(node.input if windows is None else windows.input, plain)
            return replace(node, input=rows if windows is None else windows.with_inputs((rows,)), aggregates=aggregates)
        return node

    plan = replace(end, input=rebuild(end.input, change))
    if isinstance(plan, Write) and plan.columns == columns_of(end.input):
        return replace(plan, columns=columns_of(plan.input) or ())
    return plan


def _table(table: Table, original: Sequence[Column], added: Collection[str]) -> Table:
    """Returns a table scan with the original column types, and without the columns added since."""
    original_by_name = {column.name: column for column in original}
    # No name matches, so the delimiter differs.
    if original_by_name.keys().isdisjoint([column.name for column in (*table.columns, *table.inner)]):
        return replace(table, columns=tuple(original), inner=())
    columns = tuple([original_by_name.get(column.name, column) for column in table.columns if column.name not in added])
    return replace(
        table, columns=columns, inner=tuple([original_by_name.get(column.name, column) for column in table.inner])
    )


def _without_parsing(call: Call, arguments: list[Expression]) -> Expression:
    """Rebuilds a call, or returns the underlying text column if the call parses it as a number."""
    if call.operation not in PARSES:
        return Call(call.operation, tuple(arguments))
    text = arguments[0]
    while not isinstance(text, Col):  # unwrap the calls that replace separators
        assert isinstance(text, Call)
        text = text.arguments[0]
    return text


def _text(name: str) -> str:
    """Returns the name of the text column from which a hidden parsed column derives, or else ``name``."""
    return name.rpartition(HIDDEN)[2] if name.startswith(PARSED) else name
