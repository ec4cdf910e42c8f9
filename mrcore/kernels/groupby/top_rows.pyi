from collections.abc import Iterable, Sequence

from mrcore.kernels.shuffle.buckets import BucketReader, BucketWriter
from mrcore.kernels.shuffle.flat_rows import RowLayout
from mrcore.kernels.values.columns import Columns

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
