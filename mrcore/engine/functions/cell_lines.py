"""Hands the rows of Python steps to a column file whose columns have cells."""

from __future__ import annotations

from typing import Any

from mrcore.engine.functions.row_functions import CsvLine
from mrcore.kernels.values.cell_objects import encoder_of
from mrcore.kernels.values.cell_types import is_cell

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.formats.row_form import Column


class CellLine(CsvLine):
    """Returns a row as a line of CSV that has the bytes of cells in the place of their objects."""

    def __init__(self, columns: tuple[Column, ...]) -> None:
        super().__init__(tuple([column.name for column in columns]))
        self.types = {column.name: column.type for column in columns if is_cell(column.type)}

    def __call__(self, row: dict[str, Any]) -> bytes:
        cells = {name: encoder_of(kind)(row[name]) for name, kind in self.types.items() if row[name] is not None}
        return super().__call__(row | cells)
