from collections.abc import Callable, Sequence

from mrcore.kernels.corpus.documents import Documents, Places, Records
from mrcore.kernels.shuffle.buckets import BucketWriter
from mrcore.kernels.shuffle.packed import PackedWriter

class Duplicates: ...

class DuplicateUnits(Duplicates):
    def __init__(self, to: BucketWriter) -> None: ...

class DuplicateDocuments(Duplicates):
    sizes: tuple[int, ...]
    def __init__(
        self,
        rows: Sequence[int],
        open_writer: Callable[[list[tuple[int, range]]], PackedWriter],
        places: Places,
        counts: bool,
    ) -> None: ...

class HashTable:
    def __init__(
        self,
        allocate: Callable[[int], memoryview],
        bytes_max: int,
        open_overflow: Callable[[], PackedWriter],
        level: int,
    ) -> None: ...
    def compare(self, records: Records, ahead: Records | None, duplicates: Duplicates) -> None: ...

class Verdicts:
    def __init__(
        self, records: Records, places: Places, allocate: Callable[[int], memoryview], counts: bool
    ) -> None: ...
    def apply(self, batch: Documents) -> None: ...
