from collections.abc import Callable, Iterable, Sequence
from typing import Any, Protocol

from typing_extensions import Buffer

from mrcore.kernels.best import BestBounds
from mrcore.kernels.chain import Sink
from mrcore.kernels.columns import Columns
from mrcore.kernels.pairs import PairWriter

USES: tuple[str, ...]
HOWS: tuple[str, ...]

class NotRows(Exception): ...

class LeastKeys(Protocol):
    bound: bytes | None
    def take(self, key: bytes) -> bool: ...

class RowPairs:
    def __init__(
        self,
        writer: PairWriter,
        use: str,
        keys: Sequence[tuple[int, bool, bool]],
        order: Sequence[tuple[int, bool, bool]] = (),
        least: LeastKeys | None = None,
        bounds: BestBounds | None = None,
    ) -> None: ...
    def add(self, columns: Columns) -> None: ...

class RowGroups:
    columns: Columns
    def __init__(
        self,
        blocks: Iterable[Buffer],
        left: Sequence[str],
        right: Sequence[str] = (),
        how: str = "",
        taken: Sequence[int] = (),
        keys: Sequence[tuple[int, int]] = (),
        best: int = 0,
    ) -> None: ...
    def read(self) -> int: ...

class RowSink(Sink):
    rows: int
    def __init__(
        self, names: Sequence[str | int], types: Sequence[str], convert: Callable[[int, Any], Any],
        flush: Callable[[Columns], None],
    ) -> None: ...
    def finish(self) -> None: ...
