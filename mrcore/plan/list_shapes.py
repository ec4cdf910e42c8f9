"""Finds out what the values of a column of type ``json`` are made of, when a step first takes them apart.

Columns do not say it, because most jobs never ask. A value is traced back to where it is made: a schema of Arrow, a
list aggregate, an expression, or the first rows of JSON files, which also decided the types of their columns.
"""

from __future__ import annotations

import contextlib
import datetime
import itertools
from typing import Any

import msgspec

from mrcore.engine.expr.expressions import INT_MAX, Call, Col, fold
from mrcore.engine.expr.list_operations import GIVE_ELEMENT, KEEP_ELEMENTS, type_of_elements
from mrcore.errors import MrcoreError
from mrcore.formats.row_form import PLAIN_TYPES, JsonLines
from mrcore.plan import nodes
from mrcore.plan.properties import columns_of, maker_of, schema_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence
    from typing import TypeAlias

    from mrcore.engine.expr.expressions import Expression, Lit
    from mrcore.formats.row_form import Column
    from mrcore.plan.nodes import Node

    Shape: TypeAlias = "str | list[Shape] | dict[str, Shape]"
    """The type of a column, a list with the shape of all elements, or the shapes of an object's values by key."""

FIELDS_MAX = 1000  # of an object, because keys may be data
DEPTH_MAX = 16  # of lists and objects in each other, below which values have the type json
ITEMS_SEEN = 10_000  # of objects in memory
_TYPES: dict[type, str] = {
    str: "string", bool: "bool", int: "int", float: "float", bytes: "binary", datetime.date: "date",
    datetime.datetime: "timestamp",
}  # fmt: skip


def type_of_shape(shape: Shape) -> str:
    """Returns the type of a column with such values."""
    return shape if isinstance(shape, str) else "json"


def shape_of_elements(shape: Shape) -> Shape:
    """Returns the shape of the elements of such lists."""
    return shape[0] if isinstance(shape, list) else "json"


def shape_of_call(call: Call, arguments: Sequence[Shape]) -> Shape:
    """Returns the shape of what a call makes, given those of its arguments; ``json`` unless it is about lists."""
    if call.operation in KEEP_ELEMENTS:
        return arguments[0]
    if call.operation in GIVE_ELEMENT:
        return shape_of_elements(arguments[0])
    if call.operation == "list.field":
        key: Any = call.arguments[1]
        return _inside(arguments[0], (key.value,))
    return [kind] if (kind := type_of_elements(call)) else "json"


def shape_of(rows: Node, name: str) -> Shape:
    """Returns the shape of a column's values."""
    known = _shapes_in(rows)
    if name not in known:
        known[name] = _traced(rows, name)
    return known[name]


@nodes.cached_in_nodes(lambda node: ())
def _shapes_in(rows: Node) -> dict[str, Shape]:
    """Returns the shapes of those columns for which they were looked up so far."""
    return {}


def _traced(node: Node, name: str) -> Shape:
    while name not in _shapes_in(node):
        node = maker_of(node)
        schema = schema_of(node)
        if schema is None or (column := schema.get(name)) is None or column.type != "json":
            return "json" if schema is None or name not in schema else schema[name].type
        if isinstance(node, nodes.Table | nodes.RowBatches):
            return _as_read(node, column)
        if column in schema.inner:
            return _inside(shape_of(node, column.path[0]), column.path[1:])
        if isinstance(node, nodes.Union):
            return _common([shape_of(branch, name) for branch in node.branches])
        if isinstance(node, nodes.Join):
            node, name = _side_of(node, name)
            continue
        if not node.inputs:
            return "json"
        below, made = node.inputs[0], _made_by(node).get(name, Col(name))
        if isinstance(node, nodes.Explode) and name in node.step.names:
            return shape_of_elements(shape_of(below, name))
        if isinstance(node, nodes.GroupBy) and name not in node.by:
            aggregate = next(one for one in node.aggregates if one.name == name)
            values = shape_of(below, aggregate.column)
            return [values] if aggregate.definition.returns == "list" else values
        if isinstance(below, nodes.Items):
            place = [one.name for one in schema.columns].index(name)
            return _of_values(_values_in(below.items[:ITEMS_SEEN], name, place))
        if not isinstance(made, Col):
            return _of_expression(below, made) if isinstance(made, Call) else "json"
        node, name = below, made.name
    return _shapes_in(node)[name]


def _values_in(items: Iterable[Any], name: str, place: int) -> list[Any]:
    """Returns the values that ``named()`` takes of elements for a column."""
    found = [one.get(name) for one in items if isinstance(one, dict)]
    return found + [one[place] for one in items if isinstance(one, tuple) and place < len(one)]


def _made_by(node: Node) -> dict[str, object]:
    """Returns the expressions, or functions, of the columns that a step makes."""
    if isinstance(node, nodes.Apply):
        from mrcore.plan.functions.function_columns import FunctionColumns

        return dict(node.code.made) if isinstance(node.code, FunctionColumns) else {}
    return dict(node.columns) if isinstance(node, nodes.Select) else {}


def _of_expression(rows: Node, expression: Expression) -> Shape:
    def of_leaf(leaf: Col | Lit) -> Shape:
        return shape_of(rows, leaf.name) if isinstance(leaf, Col) else "json"

    return fold(expression, of_leaf, shape_of_call)


def _side_of(join: nodes.Join, name: str) -> tuple[Node, str]:
    from mrcore.plan.joins import renamed

    left, right = [[column.name for column in columns_of(side) or ()] for side in join.inputs]
    return (join.left, name) if name in left else (join.right, dict(renamed(join, left, right)).get(name, name))


def _inside(shape: Shape, path: Iterable[str]) -> Shape:
    for key in path:
        shape = shape.get(key, "json") if isinstance(shape, dict) else "json"
    return shape


def _common(shapes: Sequence[Shape]) -> Shape:
    """Returns a shape that has the values of all of these."""
    if all(isinstance(one, list) for one in shapes):
        return [_common([shape_of_elements(one) for one in shapes])]
    if objects := [one for one in shapes if isinstance(one, dict)]:
        keys = dict.fromkeys(itertools.chain(*objects))
        return {key: _common([one[key] for one in objects if key in one]) for key in keys}
    kinds = {type_of_shape(one) for one in shapes}
    return kinds.pop() if len(kinds) == 1 else "float" if kinds == {"int", "float"} else "json"


def _as_read(source: Node, column: Column) -> Shape:
    if isinstance(source, nodes.Table) and isinstance(source.form, JsonLines):
        return _inside(_of_json_files(source), column.path or (column.name,))
    from mrcore.formats.arrow_types import has_own_type, output_type

    return _of_arrow(output_type(column)) if has_own_type(column) else "json"


def _of_arrow(found: Any) -> Shape:
    from mrcore.formats.arrow_library import import_pyarrow
    from mrcore.formats.arrow_types import type_of_array

    types = import_pyarrow().types
    if types.is_list(found) or types.is_large_list(found) or types.is_fixed_size_list(found):
        return [_of_arrow(found.value_type)]
    if types.is_struct(found):
        return {field.name: _of_arrow(field.type) for field in found}
    return kind if (kind := type_of_array(types, found)) in PLAIN_TYPES else "json"


@nodes.cached_in_nodes(lambda node: ())
def _of_json_files(table: Node) -> Shape:
    """Returns the shape of the first rows. Whoever reads the files reports what is wrong with them."""
    from mrcore.formats.csv_schema import FILES_MAX
    from mrcore.formats.inputs import find_inputs, sampled
    from mrcore.formats.json_schema import first_lines
    from mrcore.formats.json_text import json_decoder

    assert isinstance(table, nodes.Table) and isinstance(table.form, JsonLines)
    decode, rows = json_decoder(table.form.nulls), list[Any]()
    nested = {(column.path or (column.name,))[0] for column in table.columns if column.type == "json"}
    with contextlib.suppress(MrcoreError):
        inputs = sampled(find_inputs(table.paths, raw=table.raw, look=True), from_start=True)
        for source in sorted(inputs, key=lambda source: source.path)[:FILES_MAX]:
            for line in first_lines(source)[0].split(b"\n"):
                with contextlib.suppress(msgspec.DecodeError, UnicodeDecodeError, RecursionError):
                    if type(row := decode(line)) is dict:
                        rows.append({key: value for key, value in row.items() if key in nested})
    return _of_values(rows)


def _of_values(values: Sequence[Any], depth: int = 0) -> Shape:
    """Returns the shape of some objects. Lists and dicts count before other values, which are faults among them."""
    classes = [one for one in dict.fromkeys(map(type, values)) if one is not type(None)]
    if (list in classes or tuple in classes) and depth < DEPTH_MAX and (not depth or dict not in classes):
        lists = [one for one in values if type(one) in (list, tuple)]
        return [_of_values(list(itertools.chain.from_iterable(lists)), depth + 1)]
    if dict in classes and depth < DEPTH_MAX:
        fields: dict[str, list[Any]] = {}
        for key, value in itertools.chain.from_iterable(one.items() for one in values if type(one) is dict):
            if key in fields or (len(fields) < FIELDS_MAX and type(key) is str):
                fields.setdefault(key, []).append(value)
        return {key: _of_values(some, depth + 1) for key, some in fields.items()}
    largest = 1 << 53 if float in classes else INT_MAX  # beyond which the type does not have all ints
    if int in classes and any(type(one) is int and not -largest - 1 <= one <= largest for one in values):
        return "json"
    return _common([_TYPES.get(one, "json") for one in classes] or ["json"])
