"""Serializes rows from Python steps for a column file that has binary-encoded (cell) columns."""

from __future__ import annotations

from typing import Any

from mrcore.engine.functions.row_functions import CsvLine
from mrcore.kernels.values.cell_objects import encoder_of
from mrcore.kernels.values.cell_types import is_cell

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.formats.row_form import Column


class CellLine(CsvLine):
    """Formats a row as a CSV line, with nested, JSON and wide values in their binary cell encoding."""

    def __init__(self, columns: tuple[Column, ...]) -> None:
        super().__init__(tuple([column.name for column in columns]))
        self.types = {column.name: column.type for column in columns if is_cell(column.type)}

    def __call__(self, row: dict[str, Any]) -> bytes:
        cells = {name: encoder_of(kind)(row[name]) for name, kind in self.types.items() if row[name] is not None}
        return super().__call__(row | cells)
