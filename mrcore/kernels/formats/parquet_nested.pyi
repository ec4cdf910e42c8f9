from mrcore.kernels.formats.parquet_pages import ColumnCursor
from mrcore.kernels.values.cells import CellCodec

class NestedCursor(ColumnCursor):
    def __init__(
        self,
        codec: CellCodec,
        levels: list[tuple[int, int]],
        cursors: list[tuple[ColumnCursor, str]],
        checks_times: bool,
    ) -> None: ...
