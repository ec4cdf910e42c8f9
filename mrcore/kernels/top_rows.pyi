from collections.abc import Iterable, Sequence

from mrcore.kernels.buckets import BucketReader, BucketWriter
from mrcore.kernels.columns import Columns
from mrcore.kernels.flat_rows import RowLayout

class TopPacker:
    layout: RowLayout
    def __init__(
        self,
        writer: BucketWriter,
        layout: RowLayout,
        order: Sequence[tuple[int, bool, bool]],
        limit: int,
        bytes_max: int,
    ) -> None: ...
    def add(self, columns: Columns) -> None: ...
    def trim(self) -> None: ...

class TopRecords(BucketReader):
    def __init__(self, source: BucketReader, layouts: Iterable[RowLayout], limit: int) -> None: ...
