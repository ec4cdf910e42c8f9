"""Gives the plan of a stream that goes on the columns with which the stream began.

Each start infers the types again, from files that have grown, and perhaps by the rules of a later release. The state
has rows and aggregates of the first types, so the steps have to be fitted to those.
"""

from __future__ import annotations

from msgspec.structs import replace

from mrcore.engine.column_names import HIDDEN
from mrcore.engine.expr.expressions import PARSES, Call, Col, compact, fold
from mrcore.plan.coercion import fit_expression
from mrcore.plan.nodes import FollowedTable, GroupBy, InSessions, InWindows, Select, Table, Where, Write, rebuild, walk
from mrcore.plan.properties import columns_of
from mrcore.plan.text_numbers import PARSED, fit_aggregates
from mrcore.plan.typed_outputs import is_output_step, with_numbers
from mrcore.streaming.planner.kept_schema import with_kept_dialect

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from mrcore.engine.expr.expressions import Expression
    from mrcore.formats.row_form import Column, RowForm
    from mrcore.plan.nodes import End, Node


def changed_column(end: End, begun: Sequence[Column]) -> str | None:
    """Returns a column that a stream read at its beginning and that is read differently now, if there is one."""
    tables = [node for node in walk(end) if isinstance(node, Table)]
    now = {one.name: _reading(one) for table in tables for one in (*table.columns, *table.inner)}
    return next((one.name for one in begun if tables and now.get(one.name) != _reading(one)), None)


def guessed_columns(end: End, begun: Sequence[Column]) -> tuple[Column, ...]:
    """Returns those of the columns that the source of an end has, too, and whose types the user does not state."""
    tables = [node for node in walk(end) if isinstance(node, FollowedTable) and node.listener is None]
    stated = {name for table in tables for name, _ in table.given}
    names = {one.name for table in tables for one in (*table.columns, *table.inner) if one.name not in stated}
    return tuple([one for one in begun if one.name in names and one.name.partition(".")[0] not in stated])


def with_begun_dialect(end: End, form: RowForm) -> End:
    """Returns an end whose source has the dialect that was detected when the stream began."""

    def change(node: Node) -> Node:
        return replace(node, form=with_kept_dialect(node.form, form)) if isinstance(node, Table) else node

    return replace(end, input=rebuild(end.input, change))


def _reading(column: Column) -> tuple[object, ...]:
    return column.type, column.numbers, column.separators, bool(column.numbers and column.markers), column.output_type


def with_begun_columns(end: End, begun: Sequence[Column], added: Collection[str], *, parses: bool) -> End:
    """Returns an end whose source has these columns, which may be only some of them.

    Args:
        added: columns that the source did not have then.
        parses: whether text stands for its numbers, as :mod:`mrcore.plan.text_numbers` has it; not in mrcore 0.9.0.

    Raises:
        UsageError: the steps do not fit these columns.
    """

    def fitted(rows: Node, expression: Expression) -> Expression:
        plain = compact(fold(expression, lambda leaf: leaf, _without_parsing))
        return fit_expression(rows, plain) if parses else plain

    def change(node: Node) -> Node:
        if isinstance(node, Table):
            return _table(node, begun, added)
        if isinstance(node, Where):
            return replace(node, condition=fitted(node.input, node.condition))
        if isinstance(node, Select) and node.columns and all(name.startswith(PARSED) for name, _ in node.columns):
            return node.input
        if isinstance(node, Select) and is_output_step(node):
            names = dict(node.columns)
            parsed = [column for column in columns_of(node.input) or () if column.name in names]
            return with_numbers(node.input, parsed)[0]
        if isinstance(node, Select):
            return replace(node, columns=tuple([(name, fitted(node.input, made)) for name, made in node.columns]))
        if isinstance(node, GroupBy):
            plain = [replace(one, column=_text(one.column), argument=_text(one.argument)) for one in node.aggregates]
            if not parses:
                return replace(node, aggregates=tuple(plain))
            windows = node.input if isinstance(node.input, InWindows | InSessions) else None  # they stay the last step
            rows, aggregates = fit_aggregates(node.input if windows is None else windows.input, plain)
            return replace(node, input=rows if windows is None else windows.reading((rows,)), aggregates=aggregates)
        return node

    made = replace(end, input=rebuild(end.input, change))
    if isinstance(made, Write) and made.columns == columns_of(end.input):
        return replace(made, columns=columns_of(made.input) or ())
    return made


def _table(table: Table, begun: Sequence[Column], added: Collection[str]) -> Table:
    known = {column.name: column for column in begun}
    if known.keys().isdisjoint([column.name for column in (*table.columns, *table.inner)]):  # another delimiter
        return replace(table, columns=tuple(begun), inner=())
    columns = tuple([known.get(one.name, one) for one in table.columns if one.name not in added])
    return replace(table, columns=columns, inner=tuple([known.get(one.name, one) for one in table.inner]))


def _without_parsing(call: Call, arguments: list[Expression]) -> Expression:
    if call.operation not in PARSES:
        return Call(call.operation, tuple(arguments))
    text = arguments[0]
    while not isinstance(text, Col):  # its separators were replaced
        assert isinstance(text, Call)
        text = text.arguments[0]
    return text


def _text(name: str) -> str:
    """Returns the column for which an aggregate reads this one."""
    return name.rpartition(HIDDEN)[2] if name.startswith(PARSED) else name
