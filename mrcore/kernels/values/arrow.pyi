from collections.abc import Sequence

from mrcore.kernels.values.columns import Columns

LAYOUTS: tuple[str, ...]

class ArrowReader:
    at: int
    def __init__(self, columns: Columns) -> None: ...
    def begin(self, rows: int, arrays: Sequence[tuple[int, ...]], owner: object) -> None: ...
    def read(self) -> int: ...
