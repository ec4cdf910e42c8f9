from collections.abc import Callable, Iterator

from mrcore.kernels.corpus.documents import Records
from mrcore.kernels.shuffle.buckets import BucketWriter

LENGTHS: int
ORIGINS: int
IDS: int
STREAMS: int

def send_documents(
    to: BucketWriter,
    first: int,
    partitions: int,
    reasons: list[bytes | None],
    keys: list[int],
    positions: list[int],
    written_ids: list[bytes],
    encoded: list[bytes | None],
) -> None: ...

class BlockWriter:
    def __init__(
        self,
        to: BucketWriter,
        number: int,
        width: int,
        start: bytes,
        end: bytes,
        files: list[tuple[int, int, bytes]],
        cell_of: Callable[[bytes], bytes],
    ) -> None: ...
    def write(self, records: Records) -> tuple[int, int]: ...

class MapReader:
    def __init__(self, blocks: Iterator[bytes]) -> None: ...
    def skip(self, documents: int) -> None: ...
    def write(self, write: Callable[[bytes], object], lengths: memoryview) -> int: ...
