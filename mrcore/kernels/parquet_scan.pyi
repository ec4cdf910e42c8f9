from collections.abc import Callable, Iterable, Sequence

from mrcore.kernels.columns import Columns
from mrcore.kernels.parquet_pages import ColumnCursor

class Scan:
    columns: Columns
    first_row: int
    def __init__(self, columns: Columns) -> None: ...
    def begin(
        self, cursors: Iterable[ColumnCursor | None], first_row: int, start: int, stop: int,
        draw: Callable[[range], Sequence[int]] | None = None, batch_rows: int = ...,
    ) -> None: ...
    def read(self) -> int: ...
    def places(self) -> list[int]: ...
