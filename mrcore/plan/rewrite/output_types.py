"""Gives the columns of Parquet and Arrow output the types that they have where they come from.

The lineage of a column tells these types (:mod:`mrcore.plan.schemas`). A computed column has its plain type.

Native code has no lists and no nanoseconds. So where no function and no group stands between the file and the output,
such a column is read in its stored form (:mod:`mrcore.formats.arrow.stored_arrays`), and goes through the steps as ints
or bytes. If a step looks at its values, it is read in both forms, and the stored one is a hidden column until the end.
"""

from __future__ import annotations

from msgspec.structs import replace

from mrcore.engine.column_names import HIDDEN
from mrcore.engine.expr.expressions import Col
from mrcore.formats.arrow.arrow_library import import_pyarrow
from mrcore.formats.arrow.arrow_types import PLAIN, STORED, TEXT, holds, is_spelled, name_of, output_type
from mrcore.formats.discovery.inputs import find_inputs
from mrcore.formats.discovery.paths import messages_of
from mrcore.formats.row_form import PLAIN_TYPES, Column, Columnar
from mrcore.plan.nested_types import arrow_type_of, is_json_value
from mrcore.plan.nodes import (
    Select,
    Table,
    Write,
)
from mrcore.plan.properties import has_all_columns, schema_of
from mrcore.plan.rewrite.carried_columns import Carried, carry_columns
from mrcore.plan.schemas import NO_COLUMNS, computed_field

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from mrcore.plan.nested_types import JsonTypes
    from mrcore.plan.schemas import Field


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
    seen = [column.name for column in (*end.folders, *end.columns) if column in end.folders or column.arrow == PLAIN]
    rows = carry_columns(end.input, _read, seen)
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


def _read(table: Table, named: Mapping[str, bool]) -> Carried:
    """Returns a table that reads in their stored form the columns for which native code has no type."""
    stored = {}
    for column in [one for one in (*table.columns, *table.inner) if not one.path or one.name in named]:
        if not isinstance(table.form, Columnar) or column.in_path or (column.type == "json" and not column.arrow):
            continue
        is_time = column.type == "timestamp" and output_type(column).unit == "ns"
        if is_time or column.type not in PLAIN_TYPES:
            is_seen = column.path or named.get(column.name) or not table.is_bounded  # ends of a stream read together
            name = f"{HIDDEN}stored {column.name}" if is_seen else ""
            kind = "int" if is_time else "binary"
            arrow = STORED + name_of(output_type(column), "")
            path = column.path or (column.name,)
            stored[column.name] = Column(name, kind, path=path, arrow=arrow, optional=column.optional)
    if not stored:
        return Carried(table, {})
    in_place = {name: replace(one, name=name) for name, one in stored.items() if not one.name}
    columns = (*[in_place.get(one.name, one) for one in table.columns], *[one for one in stored.values() if one.name])
    inner = tuple([one for one in table.inner if one.path[0] not in in_place])
    return Carried(replace(table, columns=columns, inner=inner), stored)
