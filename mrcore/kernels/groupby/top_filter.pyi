from collections.abc import Sequence

from mrcore.kernels.values.columns import Columns

class TopFilter:
    key_types: tuple[str, ...]
    def __init__(self, types: Sequence[str], order: Sequence[tuple[int, bool]], limit: int, bytes_max: int) -> None: ...
    def keep(self, columns: Columns) -> Columns: ...

def numbered_rows(rows: Columns, numbers: Columns, into: Columns) -> Columns: ...
