from collections.abc import Iterable, Iterator, Sequence
from typing import Protocol

from mrcore.kernels.groupby.top_rows import TopPacker
from mrcore.kernels.python.chain import Sink
from mrcore.kernels.python.codec import ValueCodec
from mrcore.kernels.shuffle.buckets import BucketReader, BucketWriter
from mrcore.kernels.values.columns import Columns

ROLES: tuple[str, ...]
HOWS: tuple[str, ...]
LAYOUTS_MAX: int
SKIP: int

class RowLayout:
    types: tuple[str, ...]
    role: str
    def __init__(
        self, types: Iterable[str], role: str, keys: Sequence[tuple[int, bool, bool]], number: int = 0
    ) -> None: ...

class RowPacker:
    layout: RowLayout
    def __init__(self, writer: BucketWriter, layout: RowLayout, limit: int = 0) -> None: ...
    def add(self, columns: Columns) -> None: ...
    def trim(self) -> None: ...

class PairPacker(Sink):
    def __init__(
        self, writer: BucketWriter, codec: ValueCodec, packer: RowPacker | TopPacker | None = None
    ) -> None: ...

def tagged_blocks(reader: BucketReader, layouts: Iterable[RowLayout]) -> Iterator[bytes]: ...

class _Spill(Protocol):
    def add(self, block: bytes, records: int) -> None: ...
    def blocks(self) -> Iterator[bytes | memoryview]: ...
    def clear(self) -> None: ...

class ShuffledRows:
    columns: Columns
    def __init__(
        self,
        reader: BucketReader,
        left: RowLayout,
        right: RowLayout | None = None,
        how: str = "",
        taken: Sequence[int] = (),
        keys: Sequence[tuple[int, int]] = (),
        spill: _Spill | None = None,
        held_max: int = 0,
    ) -> None: ...
    def read(self) -> int: ...
