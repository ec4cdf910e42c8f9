"""Gives the columns of Parquet and Arrow output the exact types that they had in the input.

These types come from each column's lineage (:mod:`mrcore.plan.schemas`). A computed column gets its plain type.

Native code supports neither lists nor nanoseconds. If no user function or aggregation lies between the scan and the
output, such a column is therefore read in its stored form (:mod:`mrcore.formats.arrow.stored_arrays`) and passes
through the steps as ints or bytes. If a step inspects its values, it is read in both forms, and the stored form travels
in a hidden column.
"""

from __future__ import annotations

from msgspec.structs import replace

from mrcore.engine.column_names import HIDDEN
from mrcore.engine.expr.expressions import Col
from mrcore.formats.arrow.arrow_library import import_pyarrow
from mrcore.formats.arrow.arrow_types import (
    PLAIN,
    STORED,
    TEXT,
    is_formatted_as_text,
    is_valid_output_type,
    name_of,
    output_type,
)
from mrcore.formats.discovery.inputs import find_inputs
from mrcore.formats.discovery.paths import messages_of
from mrcore.formats.row_form import PLAIN_TYPES, Column, Columnar
from mrcore.plan.nested_types import arrow_type_of, is_json_value
from mrcore.plan.nodes import (
    SelectRemaining,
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
    """Returns the sink with an Arrow type assigned to each column.

    Args:
        is_shared: a stream also writes these rows to text files, so all values must arrive as text.
    """
    if any(column.arrow.startswith(STORED) for column in end.columns) or all(
        column.arrow == PLAIN for column in end.columns
    ):
        return end
    schema = schema_of(end.input) or NO_COLUMNS
    typed_columns = [column for column in end.columns if column.arrow != PLAIN]
    fields = {
        column.name: schema.field(column.name) if column.name in schema else computed_field(column)
        for column in typed_columns
    }
    json_types = _json_types_of(fields.values())
    columns = [
        _typed(column, fields[column.name], json_types) if column.name in fields else column for column in end.columns
    ]
    if is_shared:
        lists = {name for name, field in fields.items() if all(origin.list_depth for origin in field.lineage.origins)}
        texts = {
            column.name
            for column in columns
            if column.type == "json" and column.name not in lists and not is_formatted_as_text(column)
        }
        return replace(
            end, columns=tuple([replace(column, arrow="") if column.name in texts else column for column in columns])
        )
    inspected_names = [
        column.name for column in (*end.folders, *end.columns) if column in end.folders or column.arrow == PLAIN
    ]
    rows = carry_columns(end.input, _read, inspected_names)
    stored = {name: column for name, column in rows.stored.items() if name in fields}
    if not stored or not has_all_columns(end.input):
        return replace(end, columns=tuple(columns))
    names = [column.name for column in (*columns, *end.folders)]
    hidden = {name: column.name for name, column in stored.items()}
    projection = SelectRemaining(rows.node, tuple([(name, Col(hidden.get(name) or name)) for name in names]))
    columns = [
        replace(stored[column.name], name=column.name) if column.name in stored else column for column in columns
    ]
    return replace(end, input=projection, columns=tuple(columns))


def _typed(column: Column, field: Field, json_types: JsonTypes) -> Column:
    """Returns an output column with the Arrow type that its field's logical type and lineage imply."""
    if column.type == "timestamp" and field.logical.zone and not field.logical.is_zone_ignored:
        return replace(column, arrow=name_of(import_pyarrow().timestamp("us", field.logical.zone), column.type))
    is_from_json = not field.lineage.is_computed and any(map(is_json_value, field.lineage.origins))
    if is_from_json and column.type != "json":  # a list element, for which JSON gives only a plain type
        return replace(column, arrow="")
    arrow_type = arrow_type_of(field.lineage, json_types)
    if arrow_type is not None and column.type == "json":
        return replace(column, arrow=name_of(arrow_type, ""))
    # A join may have converted ints to floats.
    if arrow_type is not None and is_valid_output_type(arrow_type, column.type):
        return replace(column, arrow=name_of(arrow_type, column.type))
    return replace(column, arrow=TEXT if is_from_json else "")


def _json_types_of(fields: Iterable[Field]) -> JsonTypes:
    """Reads JSON files and returns the Arrow types of their nested columns.

    Streams are skipped, because a row of any shape may still arrive.
    """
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


def _read(table: Table, is_inspected: Mapping[str, bool]) -> Carried:
    """Returns a scan that reads columns without a native type as raw ints or bytes, to copy them exactly.

    A column whose values a step inspects is read normally too, and the raw copy goes into a hidden column.
    """
    stored = {}
    for column in [field for field in (*table.columns, *table.inner) if not field.path or field.name in is_inspected]:
        if not isinstance(table.form, Columnar) or column.in_path or (column.type == "json" and not column.arrow):
            continue
        has_nanoseconds = column.type == "timestamp" and output_type(column).unit == "ns"
        if has_nanoseconds or column.type not in PLAIN_TYPES:
            # The sinks of a stream share one scan.
            needs_both_forms = column.path or is_inspected.get(column.name) or not table.is_bounded
            name = f"{HIDDEN}stored {column.name}" if needs_both_forms else ""
            kind = "int" if has_nanoseconds else "binary"
            arrow = STORED + name_of(output_type(column), "")
            path = column.path or (column.name,)
            stored[column.name] = Column(name, kind, path=path, arrow=arrow, optional=column.optional)
    if not stored:
        return Carried(table, {})
    in_place = {name: replace(field, name=name) for name, field in stored.items() if not field.name}
    columns = (
        *[in_place.get(field.name, field) for field in table.columns],
        *[field for field in stored.values() if field.name],
    )
    inner = tuple([field for field in table.inner if field.path[0] not in in_place])
    return Carried(replace(table, columns=columns, inner=inner), stored)
