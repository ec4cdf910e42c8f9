from mrcore.errors import BudgetError
from mrcore.kernels.formats.parquet_pages import ColumnCursor
from mrcore.kernels.values.cells import CellCodec

def row_bytes_max() -> int: ...
def row_too_large(path: str, name: str, size: int) -> BudgetError: ...
def longest_row_bytes(cursor: ColumnCursor, kind: str, max_repetition: int) -> int: ...

class NestedCursor(ColumnCursor):
    def __init__(
        self,
        codec: CellCodec,
        levels: list[tuple[int, int]],
        cursors: list[tuple[ColumnCursor, str]],
        checks_times: bool,
    ) -> None: ...
