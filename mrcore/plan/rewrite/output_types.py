"""Gives the columns of Parquet and Arrow output the types that they have where they come from.

The lineage of a column tells these types (:mod:`mrcore.plan.schemas`). A computed column has its plain type.

Native code has no lists and no nanoseconds. So where no function and no group stands between the file and the output,
such a column is read in its stored form (:mod:`mrcore.formats.arrow.stored_arrays`), and goes through the steps as ints
or bytes. If a step looks at its values, it is read in both forms, and the stored one is a hidden column until the end.
"""

from __future__ import annotations

from msgspec.structs import replace

from mrcore.engine.analytic.steps import SingleJoin
from mrcore.engine.column_names import HIDDEN
from mrcore.engine.expr.expressions import Col, columns_in
from mrcore.formats.arrow.arrow_library import import_pyarrow
from mrcore.formats.arrow.arrow_types import PLAIN, STORED, TEXT, holds, is_spelled, name_of, output_type
from mrcore.formats.discovery.inputs import find_inputs
from mrcore.formats.discovery.paths import messages_of
from mrcore.formats.row_form import PLAIN_TYPES, Column, Columnar
from mrcore.plan.joins import renamed
from mrcore.plan.nested_types import arrow_type_of, is_json_value
from mrcore.plan.nodes import (
    Best,
    Clocked,
    EventTime,
    Explode,
    Join,
    LateForDays,
    Limit,
    Node,
    Order,
    Over,
    RowIndex,
    Sample,
    Select,
    Slice,
    Table,
    Union,
    Where,
    Write,
    walk,
)
from mrcore.plan.properties import columns_of, has_all_columns, schema_of
from mrcore.plan.schemas import NO_COLUMNS, computed_field
from mrcore.plan.unions import union_of
from mrcore.tuples import NamedTuple

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

    from mrcore.plan.nested_types import JsonTypes
    from mrcore.plan.schemas import Field

_CARRIERS = Where | Order | Best | Limit | Slice | RowIndex | Sample | EventTime | Clocked | LateForDays
"""The steps that take hidden columns along."""


class _Rows(NamedTuple):
    """The rows of a node, with some columns in their stored form.

    Attributes:
        node: makes them with the hidden columns.
        stored: for each of these, the hidden column that has the stored form; without a name if it is in that form.
    """

    node: Node
    stored: dict[str, Column]


def with_output_types(end: Write, *, is_shared: bool = False) -> Write:
    """Returns an end whose columns say their types in Arrow.

    Args:
        is_shared: a stream also makes files of text of these rows, so all values must come as text.
    """
    if any(column.arrow.startswith(STORED) for column in end.columns) or all(one.arrow == PLAIN for one in end.columns):
        return end
    schema = schema_of(end.input) or NO_COLUMNS
    typed = [column for column in end.columns if column.arrow != PLAIN]
    fields = {one.name: schema.field(one.name) if one.name in schema else computed_field(one) for one in typed}
    json_types = _json_types_of(fields.values())
    columns = [_typed(one, fields[one.name], json_types) if one.name in fields else one for one in end.columns]
    if is_shared:
        lists = {name for name, field in fields.items() if all(origin.list_depth for origin in field.lineage.origins)}
        texts = {one.name for one in columns if one.type == "json" and one.name not in lists and not is_spelled(one)}
        return replace(end, columns=tuple([replace(one, arrow="") if one.name in texts else one for one in columns]))
    rows = _with_stored_forms(end)
    stored = {name: column for name, column in rows.stored.items() if name in fields}
    if not stored or not has_all_columns(end.input):
        return replace(end, columns=tuple(columns))
    names = [column.name for column in (*columns, *end.folders)]
    hidden = {name: one.name for name, one in stored.items()}
    taken = Select(rows.node, tuple([(name, Col(hidden.get(name) or name)) for name in names]))
    columns = [replace(stored[one.name], name=one.name) if one.name in stored else one for one in columns]
    return replace(end, input=taken, columns=tuple(columns))


def _typed(column: Column, field: Field, json_types: JsonTypes) -> Column:
    if column.type == "timestamp" and field.logical.zone and not field.logical.is_zone_ignored:
        return replace(column, arrow=name_of(import_pyarrow().timestamp("us", field.logical.zone), column.type))
    is_of_json = not field.lineage.is_computed and any(map(is_json_value, field.lineage.origins))
    if is_of_json and column.type != "json":  # an element of a list, of which JSON says no more than its plain type
        return replace(column, arrow="")
    arrow_type = arrow_type_of(field.lineage, json_types)
    if arrow_type is not None and column.type == "json":
        return replace(column, arrow=name_of(arrow_type, ""))
    if arrow_type is not None and holds(arrow_type, column.type):  # a join may have made floats of ints
        return replace(column, arrow=name_of(arrow_type, column.type))
    return replace(column, arrow=TEXT if is_of_json else "")


def _json_types_of(fields: Iterable[Field]) -> JsonTypes:
    """Reads JSON files for the types of their nested values. Streams have none, because any row may still come."""
    keys: dict[Table, dict[str, None]] = {}
    for field in fields:
        if field.column.type != "json" or field.lineage.is_computed:
            continue
        for column, table, *_ in filter(is_json_value, field.lineage.origins):
            if isinstance(table, Table) and column.guessed and table.is_bounded and not table.cut:
                if messages_of(table.paths) is not None:  # the job has not fixed its offsets yet
                    continue
                keys.setdefault(table, {})[column.path[0]] = None
    if not keys:
        return {}
    from mrcore.formats.json.json_shapes import find_shapes

    inputs = {table: tuple(find_inputs(table.paths, raw=table.raw, look=True)) for table in keys}
    return {table: find_shapes(inputs[table], tuple(names), table.form.encoding) for table, names in keys.items()}


# ---- stored forms


def _with_stored_forms(end: Write) -> _Rows:
    """Returns the input of an end, in which the columns that native code has no type for are in their stored form."""
    nodes = walk(end.input)
    named = _named(nodes, (*end.folders, *[column for column in end.columns if column.arrow == PLAIN]))
    rows: dict[Node, _Rows] = {}
    for node in nodes:
        rows[node] = _carried(node, [rows[below] for below in node.inputs], named)
    return rows[end.input]


def _named(nodes: list[Node], at_end: Iterable[Column]) -> dict[str, bool]:
    """Returns the names of the columns that steps name, each with whether one, or the end, may look at its values."""
    named = dict.fromkeys([column.name for column in at_end], True)
    for node in reversed(nodes):
        read, passed = list[str](), list[str]()
        if isinstance(node, Select):
            for name, one in node.columns:
                if isinstance(one, Col) and not named.get(name):
                    passed.append(one.name)
                    named.setdefault(one.name, False)
                else:
                    read += columns_in(one)
        elif isinstance(node, Where):
            read += columns_in(node.condition)
        elif isinstance(node, Explode):
            read += node.step.names
        elif isinstance(node, Order):
            read += [name for name, _ in node.by]
        elif isinstance(node, Best):
            read += [*node.by, *[name for name, _ in node.order]]
        elif isinstance(node, EventTime | Clocked):
            clock = node.clock if isinstance(node, EventTime) else node.step
            read += [clock.time, *clock.ids]
        elif isinstance(node, Over):
            read += node.step.operands
            if isinstance(node.step, SingleJoin):
                read += [*node.step.right_operands, *[old for new, old in node.step.taken if named.get(new)]]
        elif isinstance(node, Join):
            read += [*node.left_on, *node.right_on, *[name.removesuffix(node.suffix) for name in named if named[name]]]
        named |= dict.fromkeys(read, True)
        named |= dict.fromkeys([name.partition(".")[0] for name in (*read, *passed) if "." in name], True)
    return named


def _carried(node: Node, inputs: list[_Rows], named: dict[str, bool]) -> _Rows:
    """Returns a node that takes the stored columns of its inputs along; the node itself if it cannot."""
    if isinstance(node, Table):
        return _read(node, named)
    if not any(rows.stored for rows in inputs):
        return _Rows(node, {})
    if isinstance(node, Join):
        return _joined(node, *inputs)
    if isinstance(node, Over):
        return _windowed(node, inputs)
    if isinstance(node, Union):
        return _united(node, inputs)
    rows = inputs[0]
    if isinstance(node, Select):
        return _selected(node, rows)
    if isinstance(node, Order):  # nanoseconds are in their order, too
        times = {name: one.name for name, one in rows.stored.items() if one.type == "int" and one.name}
        by = tuple([(times.get(name, name), descends) for name, descends in node.by])
        return rows._replace(node=replace(node, input=rows.node, by=by))
    return rows._replace(node=node.reading((rows.node,))) if isinstance(node, _CARRIERS) else _Rows(node, {})


def _read(table: Table, named: dict[str, bool]) -> _Rows:
    stored = {}
    for column in [one for one in (*table.columns, *table.inner) if not one.path or one.name in named]:
        if not isinstance(table.form, Columnar) or column.in_path or (column.type == "json" and not column.arrow):
            continue
        is_time = column.type == "timestamp" and output_type(column).unit == "ns"
        if is_time or column.type not in PLAIN_TYPES:
            is_seen = column.path or named.get(column.name) or not table.is_bounded  # ends of a stream read together
            name = f"{HIDDEN}stored {column.name}" if is_seen else ""
            kind = "int" if is_time else "binary"
            arrow, path = STORED + name_of(output_type(column), ""), column.path or (column.name,)
            stored[column.name] = Column(name, kind, path=path, arrow=arrow, optional=column.optional)
    if not stored:
        return _Rows(table, {})
    in_place = {name: replace(one, name=name) for name, one in stored.items() if not one.name}
    columns = (*[in_place.get(one.name, one) for one in table.columns], *[one for one in stored.values() if one.name])
    inner = tuple([one for one in table.inner if one.path[0] not in in_place])
    return _Rows(replace(table, columns=columns, inner=inner), stored)


def _selected(node: Select, rows: _Rows) -> _Rows:
    made = dict(node.columns)
    stored = {name: column for name, column in rows.stored.items() if node.keeps and name not in made}
    for name, expression in made.items():
        if isinstance(expression, Col) and expression.name in rows.stored:
            stored[name] = rows.stored[expression.name]
    if not stored:
        return _Rows(node, {})
    hidden = {} if node.keeps else {one.name: Col(one.name) for one in stored.values() if one.name}
    return _Rows(replace(node, input=rows.node, columns=(*node.columns, *hidden.items())), stored)


def _joined(node: Join, left: _Rows, right: _Rows) -> _Rows:
    if node.how in ("semi", "anti"):
        return left._replace(node=node.reading((left.node, node.right)))
    stored = dict(left.stored)
    sides = [[column.name for column in columns_of(side.node) or ()] for side in (left, right)]
    names = {old: new for new, old in renamed(node, *sides)}
    for old, column in right.stored.items():
        outer, point, inner = (old, "", "") if old in names else old.partition(".")
        if outer in names:
            stored[names[outer] + point + inner] = replace(column, name=column.name and names[column.name])
    if node.how in ("right", "outer"):  # keys of right rows stand in the left columns
        stored = {name: column for name, column in stored.items() if name not in node.left_on}
    if not stored or not set(names.values()).isdisjoint(sides[0]):  # two hidden columns would have one name
        return _Rows(node, {})
    return _Rows(node.reading((left.node, right.node)), stored)


def _windowed(node: Over, inputs: list[_Rows]) -> _Rows:
    step = node.step
    stored = {name: column for name, column in inputs[0].stored.items() if name in step.kept}
    kept = tuple(dict.fromkeys([*step.kept, *[column.name for column in stored.values() if column.name]]))
    step = replace(step, kept=kept)
    if isinstance(step, SingleJoin):
        taken = dict(step.taken)
        for new, old in step.taken:
            if (column := inputs[1].stored.get(old)) is not None:
                stored[new] = replace(column, name=column.name and f"{HIDDEN}stored right {new}")
                taken |= {stored[new].name: column.name} if column.name else {}
        step = replace(step, taken=tuple(taken.items()))
    return _Rows(Over(tuple([rows.node for rows in inputs]), step), stored) if stored else _Rows(node, {})


def _united(node: Union, branches: list[_Rows]) -> _Rows:
    stored = [{name: (one.name, one.arrow) for name, one in rows.stored.items()} for rows in branches]
    if all(one == stored[0] for one in stored):
        union = union_of([rows.node for rows in branches])
        if columns_of(union) is not None:
            return _Rows(union, branches[0].stored)
    return _Rows(node, {})
