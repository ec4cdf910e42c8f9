"""Derives the shape (nested structure) and the Arrow type of a column's values from its lineage.

The type ``json`` carries no structure, and most jobs never need it. The input is therefore inspected only when a step
extracts nested values or writes them to Parquet or Arrow. The structure comes from an origin's Arrow type, from its
in-memory objects, or from the first rows of its JSON files, which schema inference also used.
"""

from __future__ import annotations

import contextlib
import datetime
import itertools
from typing import Any

import msgspec

from mrcore.engine.expr.expressions import INT_MAX
from mrcore.engine.expr.wide_types import common_wide
from mrcore.errors import MrcoreError, suppress_unless_outage
from mrcore.formats.arrow.arrow_library import import_pyarrow
from mrcore.formats.arrow.arrow_types import (
    LIST_OF,
    common_type,
    has_own_type,
    map_leaf_types,
    output_type,
    type_of_array,
)
from mrcore.formats.row_form import PLAIN_TYPES, WIDE_DECIMALS, WIDE_TYPES, JsonLines
from mrcore.plan import nodes
from mrcore.plan.schemas import ELEMENTS

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence
    from typing import TypeAlias

    from mrcore.formats.arrow.arrow_leaves import ValuePath
    from mrcore.plan.nodes import Node
    from mrcore.plan.schemas import Lineage, Origin

    Shape: TypeAlias = "str | list[Shape] | dict[str, Shape]"
    """A scalar type name, a one-item list with the shape of all elements, or a dict with the shape of each field."""

    JsonTypes: TypeAlias = Mapping[Node, Mapping[str, Any]]
    """For each JSON table, the Arrow types of the keys whose values have the same shape in all rows."""

FIELDS_MAX = 1000  # fields tracked per object; limited because keys may be data
DEPTH_MAX = 16  # values that are nested more deeply get the type json
ITEMS_SEEN = 10_000  # in-memory objects sampled to infer a shape
_TYPES: dict[type, str] = {
    str: "string",
    bool: "bool",
    int: "int",
    float: "float",
    bytes: "binary",
    datetime.date: "date",
    datetime.datetime: "timestamp",
}


# ---- types in Arrow


def arrow_type_of(lineage: Lineage, json_types: JsonTypes) -> Any:
    """Returns an Arrow type that can hold all values of a column, or None if only its plain type is known."""
    if lineage.is_computed:
        return None
    types = [_arrow_type_of(origin, json_types) for origin in lineage.origins]
    return None if any(arrow_type is None for arrow_type in types) else common_type(types)


def is_json_value(origin: Origin) -> bool:
    """Whether an origin is a column of JSON files that holds objects, arrays or values of mixed types."""
    is_json = isinstance(origin.source, nodes.Table) and isinstance(origin.source.form, JsonLines)
    return is_json and origin.column.type == "json"


def _arrow_type_of(origin: Origin, json_types: JsonTypes) -> Any:
    """Returns the Arrow type of the values taken from one origin, or None if it is unknown."""
    arrow = import_pyarrow()
    column = origin.column
    path = origin.path
    arrow_type: Any
    if origin.source is not None and is_json_value(origin):
        arrow_type = json_types.get(origin.source, {}).get(column.path[0]) if column.guessed else None
        path = (*column.path[1:], *path)
    else:
        arrow_type = None if column.type == "json" and not has_own_type(column) else output_type(column)
    for key in path:
        arrow_type = _as_list_of_entries(getattr(arrow_type, "storage_type", arrow_type))
        is_list = key is ELEMENTS and hasattr(arrow_type, "value_field")
        has_field = isinstance(arrow_type, arrow.StructType) and key in arrow_type.names
        arrow_type = arrow_type.field(0 if is_list else key).type if is_list or has_field else None
    for _ in range(origin.list_depth):
        arrow_type = None if arrow_type is None else arrow.list_(map_leaf_types(arrow_type))
    return arrow_type


def _as_list_of_entries(arrow_type: Any) -> Any:
    """Returns a map type as a list of key-value structs, and any other type unchanged."""
    arrow = import_pyarrow()
    if not isinstance(arrow_type, arrow.MapType):
        return arrow_type
    return arrow.list_(arrow.struct([("key", arrow_type.key_type), ("value", arrow_type.item_type)]))


# ---- shapes


def shape_of(lineage: Lineage) -> Shape:
    """Returns the shape of a column's values, ignoring origins whose objects lack the extracted field."""
    shapes = [shape for shape in map(_shape_of_origin, lineage.origins) if shape is not None]
    return _common_shape(shapes or ["json"])


def type_of_shape(shape: Shape) -> str:
    """Returns the column type for a shape: the scalar type itself, or ``json`` for lists and objects."""
    return shape if isinstance(shape, str) else "json"


def shape_of_elements(shape: Shape) -> Shape:
    """Returns the element shape of a list shape, or ``json`` for any other shape."""
    return shape[0] if isinstance(shape, list) else "json"


def _shape_of_origin(origin: Origin) -> Shape | None:
    """Returns the shape of the values taken from one origin, or None if its objects lack the extracted field."""
    column = origin.column
    source = origin.source
    path = origin.path
    shape: Shape | None
    if column.type != "json":
        shape = column.type
    elif isinstance(source, nodes.Items):
        shape = _shape_of_values(_values_in(source.items[:ITEMS_SEEN], column.name, origin.position))
    elif source is not None and is_json_value(origin):
        shape = _shape_of_json_files(source)
        path = (*(column.path or (column.name,)), *path)
    elif column.arrow.startswith(LIST_OF):  # this case avoids importing pyarrow
        shape = [column.arrow.removeprefix(LIST_OF)]
    else:
        wide = {stored.path: stored.kind for stored in column.stored_types if stored.kind != "ordered"}
        shape = _shape_of_arrow_type(output_type(column), (), wide) if has_own_type(column) else "json"
    for key in path:
        if key is ELEMENTS:
            shape = shape_of_elements(shape)
        elif not isinstance(shape, dict) or (shape := shape.get(key)) is None:
            return None
    for _ in range(origin.list_depth):
        shape = [shape]
    return shape


def _values_in(items: Iterable[Any], name: str, position: int) -> list[Any]:
    """Returns the values that ``named()`` reads for a column: by name from dicts, and by position from tuples."""
    by_name = [item.get(name) for item in items if isinstance(item, dict)]
    return by_name + [item[position] for item in items if isinstance(item, tuple) and position < len(item)]


def _common_shape(shapes: Sequence[Shape]) -> Shape:
    """Returns a shape that can represent the values of all given shapes."""
    if all(isinstance(shape, list) for shape in shapes):
        return [_common_shape([shape_of_elements(shape) for shape in shapes])]
    if objects := [shape for shape in shapes if isinstance(shape, dict)]:
        keys = dict.fromkeys(itertools.chain(*objects))
        return {key: _common_shape([fields[key] for fields in objects if key in fields]) for key in keys}
    kinds = {type_of_shape(shape) for shape in shapes}
    if not kinds.isdisjoint(WIDE_TYPES):
        return common_wide(kinds) or "json"
    if len(kinds) == 1:
        return kinds.pop()
    return "float" if kinds == {"int", "float"} else "json"


def _shape_of_arrow_type(arrow_type: Any, path: ValuePath, wide_types: Mapping[ValuePath, str]) -> Shape:
    """Returns the shape of the Arrow type at ``path``. ``wide_types`` overrides the types of leaves by path."""
    types = import_pyarrow().types
    arrow_type = _as_list_of_entries(arrow_type)
    if types.is_list(arrow_type) or types.is_large_list(arrow_type) or types.is_fixed_size_list(arrow_type):
        return [_shape_of_arrow_type(arrow_type.value_type, (*path, ELEMENTS), wide_types)]
    if types.is_struct(arrow_type):
        return {field.name: _shape_of_arrow_type(field.type, (*path, field.name), wide_types) for field in arrow_type}
    if path in wide_types and not types.is_floating(arrow_type):  # other files may store floats, or more decimal places
        is_decimal = types.is_decimal(arrow_type) and wide_types[path] != "json"
        return WIDE_DECIMALS[arrow_type.scale] if is_decimal else wide_types[path]
    return kind if (kind := type_of_array(types, arrow_type)) in PLAIN_TYPES else "json"


@nodes.cached_in_nodes(lambda node: ())
def _shape_of_json_files(table: Node) -> Shape:
    """Returns the shape of the sampled rows of a JSON table. Input errors are left for the job to report."""
    from mrcore.formats.csv.csv_schema import FILES_MAX
    from mrcore.formats.discovery.inputs import sampled
    from mrcore.formats.discovery.paths import options_of
    from mrcore.formats.json.json_schema import all_lines, first_lines
    from mrcore.formats.json.json_text import json_decoder
    from mrcore.plan.message_samples import inputs_to_sample

    assert isinstance(table, nodes.Table) and isinstance(table.form, JsonLines)
    decode = json_decoder(table.form.nulls)
    rows: list[Any] = []
    nested = {(column.path or (column.name,))[0] for column in table.columns if column.type == "json"}

    def add_rows(text: bytes) -> None:
        for line in dict.fromkeys(text.split(b"\n")):
            with contextlib.suppress(msgspec.DecodeError, UnicodeDecodeError, RecursionError):
                if type(row := decode(line)) is dict:
                    rows.append({key: value for key, value in row.items() if key in nested})

    with suppress_unless_outage(MrcoreError):
        inputs = inputs_to_sample(table)
        if options_of(table.paths).infers_all:
            for source in sorted(inputs, key=lambda source: source.path):
                for text in all_lines(source):
                    add_rows(text)
                    rows[:] = _examples_of(rows)
        else:
            for source in sorted(sampled(inputs, from_start=True), key=lambda source: source.path)[:FILES_MAX]:
                add_rows(first_lines(source)[0])
    return _shape_of_values(rows)


def _examples_of(values: Sequence[Any], depth: int = 0) -> list[Any]:
    """Returns a few JSON values that together have the same shape as ``values``, to bound memory use."""
    example_by_type = {(type(value), type(value) is int and value.bit_length()): value for value in values}
    if depth < DEPTH_MAX and (list, False) in example_by_type:
        elements = [element for value in values if type(value) is list for element in value]
        example_by_type[list, False] = _examples_of(elements, depth + 1)
    if depth >= DEPTH_MAX or (dict, False) not in example_by_type:
        return list(example_by_type.values())
    example_by_type[dict, False] = {}
    fields = _fields_of(values)
    return [
        *example_by_type.values(),
        *[{key: value} for key in fields for value in _examples_of(fields[key], depth + 1)],
    ]


def _fields_of(values: Sequence[Any]) -> dict[str, list[Any]]:
    """Returns the field values of all dicts in ``values``, grouped by key."""
    fields: dict[str, list[Any]] = {}
    for key, value in itertools.chain.from_iterable(fields.items() for fields in values if type(fields) is dict):
        if key in fields or (len(fields) < FIELDS_MAX and type(key) is str):
            fields.setdefault(key, []).append(value)
    return fields


def _shape_of_values(values: Sequence[Any], depth: int = 0) -> Shape:
    """Returns the common shape of Python objects. Scalars mixed in with lists or dicts are ignored as bad data."""
    classes = [cls for cls in dict.fromkeys(map(type, values)) if cls is not type(None)]
    if (list in classes or tuple in classes) and depth < DEPTH_MAX and (not depth or dict not in classes):
        lists = [value for value in values if type(value) in (list, tuple)]
        return [_shape_of_values(list(itertools.chain.from_iterable(lists)), depth + 1)]
    if dict in classes and depth < DEPTH_MAX:
        return {key: _shape_of_values(field_values, depth + 1) for key, field_values in _fields_of(values).items()}
    largest = 1 << 53 if float in classes else INT_MAX  # the column type cannot represent every larger int
    if int in classes and any(type(value) is int and not -largest - 1 <= value <= largest for value in values):
        return "json"
    return _common_shape([_TYPES.get(cls, "json") for cls in classes] or ["json"])
