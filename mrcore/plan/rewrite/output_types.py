"""Gives the columns of Parquet and Arrow output the types that they have where they come from.

Each column is traced back through the steps that pass its values on. A computed column has its plain type.

Native code has no lists and no nanoseconds. So where no function and no group stands between the file and the output,
such a column is read in its stored form (:mod:`mrcore.formats.stored_arrays`), and goes through the steps as ints or
bytes. If a step looks at its values, it is read in both forms, and the stored one is a hidden column until the end.
"""

from __future__ import annotations

from typing import Any

from msgspec.structs import replace

from mrcore.engine.expr.expressions import Call, Col, columns_in, fold
from mrcore.engine.row_spec import BOUNDS, HIDDEN
from mrcore.formats.arrow_library import import_pyarrow
from mrcore.formats.arrow_types import (
    PLAIN,
    STORED,
    TEXT,
    changed,
    common_type,
    has_own_type,
    holds,
    is_spelled,
    name_of,
    output_type,
)
from mrcore.formats.inputs import find_inputs
from mrcore.formats.row_form import PLAIN_TYPES, Column, Columnar, JsonLines
from mrcore.plan.functions.function_columns import FunctionColumns
from mrcore.plan.functions.known_columns import KnownColumns
from mrcore.plan.functions.other_keys import KeysAsText, KeysOfText
from mrcore.plan.functions.row_makers import Named
from mrcore.plan.joins import renamed
from mrcore.plan.nodes import (
    Apply,
    Best,
    Clocked,
    EventTime,
    Explode,
    GroupBy,
    InSessions,
    InWindows,
    Items,
    Join,
    LateForDays,
    LateForSessions,
    Limit,
    Node,
    Order,
    RowBatches,
    RowIndex,
    Sample,
    Select,
    Table,
    Union,
    Where,
    Write,
    walk,
)
from mrcore.plan.properties import columns_of, has_all_columns, maker_of, schema_of
from mrcore.plan.unions import union_of
from mrcore.tuples import NamedTuple

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

_CARRIERS = Where | Order | Best | Limit | RowIndex | Sample | EventTime | Clocked | LateForDays  # of hidden columns


class _Origin(NamedTuple):
    """Where values come from.

    Attributes:
        table: that has the column, if it is one of JSON.
        is_list: they are lists of the column's values.
        depth: they are elements of its lists, or of lists in these, so many levels down.
    """

    column: Column
    table: Table | None = None
    is_list: bool = False
    depth: int = 0


_Origins = dict[str, tuple[_Origin, ...]]
_NO_VALUE = _Origin(Column("", "json"), is_list=True)


class _Rows(NamedTuple):
    """What is known of the rows of a node.

    Attributes:
        node: makes them with the hidden columns.
        origins: by the names of the columns that are not computed; behind a union there are several.
        stored: for some of these, the hidden column that has their stored form; without a name if they are in it.
    """

    node: Node
    origins: _Origins
    stored: dict[str, Column]


def with_output_types(end: Write, *, is_shared: bool = False) -> Write:
    """Returns an end whose columns say their types in Arrow.

    Args:
        is_shared: a stream also makes files of text of these rows, so all values must come as text.
    """
    if any(column.arrow.startswith(STORED) for column in end.columns) or all(one.arrow == PLAIN for one in end.columns):
        return end
    nodes, found = walk(end.input), dict[bytes, _Rows]()
    named = _named(nodes, (*end.folders, *[column for column in end.columns if column.arrow == PLAIN]))
    for node in nodes:
        found[node.digest] = _trace(node, [found[one.digest] for one in node.inputs], named)
    rows = found[end.input.digest]
    origins = {column.name: rows.origins.get(column.name, ()) for column in end.columns if column.arrow != PLAIN}
    shapes = _shapes_of([origin for some in origins.values() for origin in some])
    columns = [_typed(one, origins[one.name], shapes) if one.name in origins else one for one in end.columns]
    stored = {name: one for name, one in rows.stored.items() if name in origins}
    if is_shared:
        lists = {name for name, some in origins.items() if all(origin.is_list for origin in some)}
        texts = {one.name for one in columns if one.type == "json" and one.name not in lists and not is_spelled(one)}
        columns = [replace(one, arrow="") if one.name in texts else one for one in columns]
    if is_shared or not stored or not has_all_columns(end.input):
        return replace(end, columns=tuple(columns))
    names = [column.name for column in (*columns, *end.folders)]
    hidden = {name: one.name for name, one in stored.items()}
    taken = Select(rows.node, tuple([(name, Col(hidden.get(name) or name)) for name in names]))
    columns = [replace(stored[one.name], name=one.name) if one.name in stored else one for one in columns]
    return replace(end, input=taken, columns=tuple(columns))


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
        elif isinstance(node, Join):
            read += [*node.left_on, *node.right_on, *[name.removesuffix(node.suffix) for name in named if named[name]]]
        named |= dict.fromkeys(read, True)
        named |= dict.fromkeys([name.partition(".")[0] for name in (*read, *passed) if "." in name], True)
    return named


def _trace(node: Node, inputs: list[_Rows], named: dict[str, bool]) -> _Rows:
    if isinstance(node, Table):
        return _read(node, named)
    if isinstance(node, Join):
        return _joined(node, *inputs)
    if isinstance(node, Union):
        return _united(node, inputs)
    if isinstance(node, RowBatches):
        return _Rows(node, {column.name: (_Origin(column),) for column in node.code.made}, {})
    if isinstance(node, Items) and len(node.items) == 1 and isinstance(row := node.items[0], dict):
        # What agg() gives without rows says nothing of the types.
        nulls = [name for name, value in row.items() if value is None or (type(value) is list and not value)]
        return _Rows(node, dict.fromkeys(nulls, (_NO_VALUE,)), {})
    if len(inputs) != 1:
        return _Rows(node, {}, {})
    (rows,) = inputs
    if isinstance(node, Select):
        return _selected(node, rows)
    if isinstance(node, Order):  # nanoseconds are in their order, too
        times = {name: one.name for name, one in rows.stored.items() if one.type == "int" and one.name}
        by = tuple([(times.get(name, name), descends) for name, descends in node.by])
        return rows._replace(node=replace(node, input=rows.node, by=by))
    if isinstance(node, _CARRIERS):
        return rows._replace(node=node.reading((rows.node,)))
    return _Rows(node, _passed_on(node, rows.origins), {})


def _passed_on(node: Node, origins: _Origins) -> _Origins:
    """Returns the origins of the columns behind a step that takes no hidden column along."""
    if isinstance(node, GroupBy):
        made = {name: origins[name] for name in node.by if name in origins}
        for one in node.aggregates:
            if one.definition.returns == "value":
                made[one.name] = origins.get(one.column, ())
            elif one.definition.returns == "list":
                plain = [_Origin(column) for column in columns_of(node.input) or () if column.name == one.column]
                made[one.name] = tuple([origin._replace(is_list=True) for origin in origins.get(one.column) or plain])
        return made
    if isinstance(node, Explode):
        kept = {name: one for name, one in origins.items() if name.partition(".")[0] not in node.step.names}
        return kept | {one.name: _of_elements(origins.get(one.name, ()), one.type) for one in node.step.columns}
    if isinstance(node, InWindows | InSessions):
        return {name: one for name, one in origins.items() if name not in BOUNDS}
    code = node.code if isinstance(node, Apply) else None
    if isinstance(code, FunctionColumns):
        return _renamed(origins, code.made, keeps=code.keeps)
    is_same = isinstance(code, KnownColumns | KeysAsText | KeysOfText) or isinstance(node, LateForSessions)
    is_same |= isinstance(code, Named) and isinstance(node.inputs[0], Items)
    return origins if is_same or maker_of(node) is not node else {}


def _read(table: Table, named: dict[str, bool]) -> _Rows:
    fields, in_json = (*table.columns, *table.inner), table if isinstance(table.form, JsonLines) else None
    origins: _Origins = {one.name: (_Origin(one, in_json if one.type == "json" else None),) for one in fields}
    stored = {}
    for column in [one for one in fields if not one.path or one.name in named]:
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
        return _Rows(table, origins, {})
    in_place = {name: replace(one, name=name) for name, one in stored.items() if not one.name}
    columns = (*[in_place.get(one.name, one) for one in table.columns], *[one for one in stored.values() if one.name])
    inner = tuple([one for one in table.inner if one.path[0] not in in_place])
    return _Rows(replace(table, columns=columns, inner=inner), origins, stored)


def _renamed(known: dict[str, Any], made: Iterable[tuple[str, object]], *, keeps: bool) -> dict[str, Any]:
    """Returns what is known of columns behind a step that makes these, by their new names."""
    new = dict(made)
    kept = {name: one for name, one in known.items() if name not in new} if keeps else {}
    return kept | {name: known[one.name] for name, one in new.items() if isinstance(one, Col) and one.name in known}


def _selected(node: Select, rows: _Rows) -> _Rows:
    origins, stored = [_renamed(known, node.columns, keeps=node.keeps) for known in (rows.origins, rows.stored)]
    for name, one in node.columns:
        if isinstance(one, Call) and (schema := schema_of(node)) and (column := schema[name]).type == "json":
            origins[name] = (_Origin(column),) if column.arrow else _of_lists(one, rows.origins)
    if not stored:
        return _Rows(node, origins, {})
    hidden = {} if node.keeps else {one.name: Col(one.name) for one in stored.values() if one.name}
    return _Rows(replace(node, input=rows.node, columns=(*node.columns, *hidden.items())), origins, stored)


def _of_lists(call: Call, origins: _Origins) -> tuple[_Origin, ...]:
    """Returns the origins of the lists or objects that an expression takes out of lists."""
    from mrcore.engine.expr.list_operations import GIVE_ELEMENT, KEEP_ELEMENTS

    def of_call(call: Call, given: list[tuple[_Origin, ...]]) -> tuple[_Origin, ...]:
        if call.operation in GIVE_ELEMENT:
            return _of_elements(given[0], "json")
        return given[0] if call.operation in KEEP_ELEMENTS else ()

    return fold(call, lambda leaf: origins.get(leaf.name, ()) if isinstance(leaf, Col) else (), of_call)


def _of_elements(outer: tuple[_Origin, ...], kind: str) -> tuple[_Origin, ...]:
    """Returns the origins of the elements of lists. JSON says nothing more of those that have a plain type."""
    if kind != "json" and any(one.table is not None for one in outer):
        return ()
    return tuple([one._replace(is_list=False) if one.is_list else one._replace(depth=one.depth + 1) for one in outer])


def _joined(node: Join, left: _Rows, right: _Rows) -> _Rows:
    if node.how in ("semi", "anti"):
        return left._replace(node=node.reading((left.node, node.right)))
    origins, stored = dict(left.origins), dict(left.stored)
    sides = [[column.name for column in columns_of(side.node) or ()] for side in (left, right)]
    names = {old: new for new, old in renamed(node, *sides)}
    for old, found in right.origins.items():
        outer, point, inner = (old, "", "") if old in names else old.partition(".")
        if outer in names:
            origins[names[outer] + point + inner] = found
            if (one := right.stored.get(old)) is not None:
                stored[names[outer] + point + inner] = replace(one, name=one.name and names[one.name])
    if node.how in ("right", "outer"):  # keys of right rows stand in the left columns
        for a, b in zip(node.left_on, node.right_on, strict=True):
            origins[a] = origins[a] + right.origins[b] if origins.get(a) and right.origins.get(b) else ()
            stored.pop(a, None)
    if not stored or not set(names.values()).isdisjoint(sides[0]):  # two hidden columns would have one name
        return _Rows(node, origins, {})
    return _Rows(node.reading((left.node, right.node)), origins, stored)


def _united(node: Union, branches: list[_Rows]) -> _Rows:
    origins = {}
    for name in branches[0].origins if branches else ():
        found = [rows.origins.get(name, ()) for rows in branches]
        if all(found):
            every = [one for some in found for one in some]
            different = {(one.column, one.table and one.table.digest, one.is_list, one.depth): one for one in every}
            origins[name] = tuple(different.values())
    stored = [{name: (one.name, one.arrow) for name, one in rows.stored.items()} for rows in branches]
    if stored and stored[0] and all(one == stored[0] for one in stored):
        made = union_of([rows.node for rows in branches])
        if columns_of(made) is not None:
            return _Rows(made, origins, branches[0].stored)
    return _Rows(node, origins, {})


def _shapes_of(origins: Iterable[_Origin]) -> dict[bytes, dict[str, Any]]:
    """Returns the types of keys of JSON, by the digests of their tables. Streams have none: any row may still come."""
    keys: dict[bytes, tuple[Table, dict[str, None]]] = {}
    for column, table, *_ in origins:
        if table is not None and column.guessed and table.is_bounded and not table.cut:
            keys.setdefault(table.digest, (table, {}))[1][column.path[0]] = None
    if not keys:
        return {}
    from mrcore.formats.json_shapes import find_shapes

    shapes = {}
    for digest, (table, names) in keys.items():
        inputs = find_inputs(table.paths, raw=table.raw, look=True)
        shapes[digest] = find_shapes(tuple(inputs), tuple(names), table.form.encoding)
    return shapes


def _typed(column: Column, origins: tuple[_Origin, ...], shapes: dict[bytes, dict[str, Any]]) -> Column:
    found = [_type_of(origin, shapes) for origin in origins if origin is not _NO_VALUE]
    common = common_type(found) if found and all(one is not None for one in found) else None
    if common is not None and (column.type == "json" or holds(common, column.type)):  # a join may make floats of ints
        return replace(column, arrow=name_of(common, "" if column.type == "json" else column.type))
    return replace(column, arrow=TEXT if any(origin.table is not None for origin in origins) else "")


def _type_of(origin: _Origin, shapes: dict[bytes, dict[str, Any]]) -> Any:
    """Returns the type of values; None if they have none but JSON text."""
    arrow, column = import_pyarrow(), origin.column
    if origin.table is not None:
        found = shapes.get(origin.table.digest, {}).get(column.path[0]) if column.guessed else None
        for key in column.path[1:]:
            if found is None or not arrow.types.is_struct(found) or key not in found.names:
                return None
            found = found.field(key).type
    else:
        found = None if column.type == "json" and not has_own_type(column) else output_type(column)
    for _ in range(origin.depth):
        found = found.field(0).type if found is not None and hasattr(found, "value_field") else None
    return arrow.list_(changed(found)) if origin.is_list and origin.table is None and found is not None else found
