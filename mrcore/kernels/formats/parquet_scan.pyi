from collections.abc import Callable, Collection, Iterable, Sequence

from mrcore.kernels.formats.parquet_pages import ColumnCursor
from mrcore.kernels.formats.scan_filter import Filter
from mrcore.kernels.values.columns import Columns

BATCH_BYTES: int

class FilteredColumns(Columns): ...

class Scan:
    columns: Columns
    first_row: int
    rejected: int
    def __init__(self, columns: Columns, unused: Collection[int] = ()) -> None: ...
    def begin(
        self,
        cursors: Iterable[ColumnCursor | None],
        first_row: int,
        start: int,
        stop: int,
        draw: Callable[[range], Sequence[int]] | None = None,
        batch_rows: int = ...,
        conditions: Filter | None = None,
        period: int = 0,
    ) -> None: ...
    def read(self) -> int: ...
    def places(self) -> list[int]: ...
