from collections.abc import Sequence

from mrcore.kernels.expr.function import Function
from mrcore.kernels.values.columns import Columns

OPERATIONS: dict[str, int]

class Computer:
    failures: list[tuple[int, int, str | bytes | float]]
    def __init__(
        self,
        types: Sequence[str],
        read: int,
        constants: Sequence[tuple[int, bool | int | float | str | None]],
        steps: Sequence[tuple[str | Function, int, int, int, int]],
        results: Sequence[int],
        sets: Sequence[tuple[int, Sequence[bool | int | float | str]]] = (),
        watched: Sequence[int] = (),
    ) -> None: ...
    def run(self, columns: Columns) -> Columns: ...
