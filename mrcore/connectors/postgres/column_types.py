"""Maps the column types of a dataset to PostgreSQL types, for new and for existing tables."""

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
_TYPES = {  # by mrcore type: the type of a new column, and the compatible types of an existing column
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
    """A column of the rows to write. Its CSV text is valid input for the PostgreSQL type ``created``.

    Attributes:
        type: the name of its mrcore type, or ``time`` or ``duration``.
        unit: ``days`` or ``seconds`` if it is a number in that unit; otherwise empty.
        is_empty: whether all its values are null, so that it fits any type.
        has_markers: whether its numbers were read from text with markers such as ``NA``. If so, it also fits the text
            column that releases up to 0.11.0 created for it.
    """

    name: str
    type: str
    unit: str = ""
    is_empty: bool = False
    has_markers: bool = False

    @property
    def kind(self) -> str:
        """The column's type without parameters, such as ``decimal`` for ``decimal(2)``."""
        return re.sub(r"\(.*", "", self.type)

    @property
    def created(self) -> str:
        """The PostgreSQL type that the column gets in a new table."""
        return _TYPES[self.kind][0]


def conversion(column: RowColumn, target: TableColumn) -> str | None:
    """Returns the SQL expression that converts a staged column to the type of the target column.

    Returns ``""`` if ``COPY`` can load it directly, and None if the types are incompatible.
    """
    name = quoted(column.name)
    if column.is_empty or target.type_name in _TYPES[column.kind][1]:
        return ""
    if column.has_markers and target.category == _STRINGS:
        return ""
    # Avro's wide decimals and times are strings.
    if column.kind == "string" and target.type_name in ("numeric", "time"):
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
