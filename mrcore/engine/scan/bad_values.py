"""The error for a value of a columnar file that its column's type cannot hold."""

from __future__ import annotations

from mrcore.errors import InputError, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.formats.row_form import Column


class BadValue(Exception):
    """The cause of the error for a value that no column can hold: the number of its row, its column, and why."""

    def __init__(self, row: int, column: str, reason: str) -> None:
        super().__init__(row, column, reason)
        self.row = row
        self.column = column
        self.reason = reason


def bad_value(path: bytes, row: int, column: Column) -> InputError:
    """Returns the error for text or a decimal in a row, counted from 0. Its cause is a :class:`BadValue`."""
    if column.type == "string":
        reason = "text that is not UTF-8"
        remedy = "state the type binary for the column, in a schema"
    else:
        wide = column.type.replace("(", "(38,")
        reason = "a decimal of more than 18 digits"
        remedy = f"state its type as {wide} or float, in a schema"
    error = InputError(f"{reason}: {shown(path)}, row {row + 1}, column {column.name}: {remedy}")
    error.__cause__ = BadValue(row, column.name, reason)
    return error
