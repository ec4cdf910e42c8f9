from collections.abc import Iterable

from mrcore.storage.intermediate.runfile import RunWriter

RECORD_MAX: int

class PackedWriter:
    bucket_count: int
    memory_peak: int
    records: int
    spills: int
    def __init__(self, run: RunWriter, partitions: Iterable[tuple[int, range]], memory: int) -> None: ...
    def append(self, bucket: int, record: bytes) -> None: ...
    def flush(self) -> int: ...
