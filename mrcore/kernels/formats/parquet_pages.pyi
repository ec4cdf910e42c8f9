from collections.abc import Callable, Sequence
from mmap import mmap

from mrcore.kernels.values.columns import Columns

class BadValueError(ValueError): ...

class PagePool:
    limit: int
    used: int
    peak: int
    def __init__(
        self, limit: int, overflow: Callable[[int], mmap | memoryview] | None = None, read_ahead: int = ...
    ) -> None: ...

class PageBuffer: ...

class ColumnCursor:
    index: int
    name: str
    row: int
    rows: int
    is_cut: bool
    def __init__(
        self,
        pool: PagePool,
        index: int,
        name: str,
        physical: int,
        type: str,  # noqa: A002
        length: int = 0,
        max_definition: int = 0,
        bits: int = 0,
        is_unsigned: bool = False,
        multiplier: int = 1,
        is_nanoseconds: bool = False,
        calendar: int = 0,
        is_clipped: bool = False,
    ) -> None: ...
    def open(
        self, read_into: Callable[[memoryview, int], int], path: str, start: int, size: int, codec: object, rows: int
    ) -> None: ...
    def close(self) -> None: ...
    def available(self, at: int) -> int: ...
    def advance(self, rows: int) -> int: ...
    def skip(self, rows: int) -> int: ...
    def read(self, columns: Columns, column: int, at: int = 0, selection: Sequence[int] | None = None) -> None: ...
