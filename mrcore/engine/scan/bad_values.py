"""The error for a value of a columnar file that its column's type cannot hold."""

from __future__ import annotations

from mrcore.errors import InputError, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.formats.row_form import Column


class BadValue(Exception):
    """The ``__cause__`` of an error about an unrepresentable value. It holds the row number, column and reason."""

    def __init__(self, row: int, column: str, reason: str) -> None:
        super().__init__(row, column, reason)
        self.row = row
        self.column = column
        self.reason = reason


def bad_value(path: bytes, row: int, column: Column) -> InputError:
    """Returns the error for invalid UTF-8 or an oversized decimal in the zero-based ``row``.

    The error's cause is a :class:`BadValue`.
    """
    if column.type == "string":
        reason = "text that is not UTF-8"
        remedy = "state the type binary for the column, in a schema"
    else:
        wide_type = column.type.replace("(", "(38,")
        reason = "a decimal of more than 18 digits"
        remedy = f"state its type as {wide_type} or float, in a schema"
    error = InputError(f"{reason}: {shown(path)}, row {row + 1}, column {column.name}: {remedy}")
    error.__cause__ = BadValue(row, column.name, reason)
    return error
