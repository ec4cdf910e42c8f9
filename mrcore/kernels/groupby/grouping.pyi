from collections.abc import Sequence
from typing import Any

from mrcore.kernels.shuffle.sort_buffer import SortBuffer
from mrcore.kernels.values.columns import Columns

KINDS: tuple[str, ...]
SERIES: tuple[str, ...]
TOP_MAX: int

class States:
    kinds: tuple[tuple[Any, ...], ...]
    can_join: bool
    def __init__(self, kinds: Sequence[tuple[Any, ...]]) -> None: ...

class GroupTable:
    full: bool
    rows: int
    distinct: int
    memory_bytes: int
    def __init__(
        self,
        by: Sequence[int],
        states: States,
        bytes_max: int,
        *,
        apart: bool = False,
        windows: tuple[int, int] = (0, 0),
        inner: int = 0,
        partials: bool = False,
    ) -> None: ...
    def add(self, columns: Columns, first: int = 0) -> int: ...
    def bounds(self) -> tuple[int, int, int]: ...
    def keys(self) -> list[bytes]: ...
    def choose_ranges(self, buffer: SortBuffer, records: int) -> None: ...
    def move(self, buffer: SortBuffer) -> bool: ...
    def copy(self, buffer: SortBuffer, group: int = 0) -> tuple[int, bool]: ...
    def clear(self) -> None: ...

class SeriesTable(GroupTable):
    def __init__(
        self,
        by: Sequence[int],
        series: Sequence[tuple[str, int]],
        bytes_max: int,
        *,
        inner: int = 0,
        numbers: int = -1,
    ) -> None: ...
    def choose(self, series: int, task: int, row: int) -> None: ...
    def skip(self, columns: Columns, buffer: SortBuffer, first: int = 0) -> int: ...
