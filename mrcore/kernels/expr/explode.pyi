from collections.abc import Iterator, Sequence

from mrcore.kernels.values.columns import Columns

class Exploder:
    def __init__(
        self,
        types: Sequence[str],
        lists: Sequence[tuple[int, str, str]],
        empty_as_null: bool = False,
        keep_nulls: bool = True,
    ) -> None: ...
    def run(self, columns: Columns) -> Iterator[Columns]: ...
