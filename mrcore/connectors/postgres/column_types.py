"""The types of PostgreSQL that the columns of a dataset get, and those that they fit."""

from __future__ import annotations

import re
from typing import NamedTuple

from mrcore.connectors.postgres.tables import quoted

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.connectors.postgres.tables import TableColumn

_FRACTIONS = ("float8", "float4", "numeric")
_NUMBERS = ("int8", "int4", "int2", *_FRACTIONS)
_TIMESTAMPS = ("timestamptz", "timestamp")
_JSON = ("jsonb", "json")
_TYPES = {  # by kind: the type of a new column, and the names of those that fit
    "int": ("bigint", _NUMBERS),
    "uint64": ("numeric(20)", _NUMBERS),
    "float": ("double precision", _FRACTIONS),
    "decimal": ("numeric", _FRACTIONS),
    "bool": ("boolean", ("bool",)),
    "date": ("date", ("date", *_TIMESTAMPS)),
    "timestamp": ("timestamptz", _TIMESTAMPS),
    "time": ("time", ("time",)),
    "duration": ("interval", ("interval",)),
    "binary": ("bytea", ("bytea",)),
    "uuid": ("uuid", ("uuid", "text", "varchar")),
    "json": ("jsonb", _JSON),
    "string": ("text", ()),
}
_STRINGS = "S"  # the category of text, varchar and the like
_PARSED_FROM_TEXT = "SEUIGRV"  # categories: strings, enums, uuid and json, addresses, geometry, ranges, bit strings


class RowColumn(NamedTuple):
    """A column of the rows, whose text in CSV is valid input for the type ``created``.

    Attributes:
        type: as mrcore names it, or ``time`` or ``duration``.
        unit: ``days`` or ``seconds`` if it is a number that counts these; else empty.
        is_empty: all its values are null, so it fits any type.
        has_markers: its numbers were text with markers such as ``NA``. It also fits the text column that releases up
            to 0.11.0 created for it.
    """

    name: str
    type: str
    unit: str = ""
    is_empty: bool = False
    has_markers: bool = False

    @property
    def kind(self) -> str:
        """Its type without parameters."""
        return re.sub(r"\(.*", "", self.type)

    @property
    def created(self) -> str:
        """Its type in a new table."""
        return _TYPES[self.kind][0]


def conversion(column: RowColumn, target: TableColumn) -> str | None:
    """Returns SQL that turns the ``created`` type into a table's; empty if ``COPY`` does that; None if nothing does."""
    name = quoted(column.name)
    if column.is_empty or target.type_name in _TYPES[column.kind][1]:
        return ""
    if column.has_markers and target.category == _STRINGS:
        return ""
    if column.kind == "string" and target.type_name in ("numeric", "time"):  # as Avro's wide decimals and times are
        return ""
    if column.kind == "string":
        return "" if target.category in _PARSED_FROM_TEXT and target.type_name != "bytea" else None
    if column.type in ("decimal(0)", "decimal(38,0)") and target.type_name in _NUMBERS:
        return ""
    if column.unit and target.type_name == "interval":
        return f"{name} * interval '1 {column.unit}'"
    if column.kind != "json" or "bytea" in (target.type_name, target.element):  # JSON has bytes as base64
        return None
    if not target.element:  # the values of a function without a stated type
        return f"({name} #>> '{{}}')::{target.base}"
    function = "jsonb_array_elements" if target.element in _JSON else "jsonb_array_elements_text"
    return f"case when {name} is not null then array(select {function}({name}))::{target.base} end"
