from collections.abc import Callable, Sequence
from typing import Any

from mrcore.kernels.expr.function import Function

KERNELS: tuple[str, ...]
LIMB_BITS: int
INT_MIN: int

class CellFunction(Function):
    def __init__(
        self, kernel: str, types: Sequence[str], compute: Callable[..., Any], number: int = 0, takes_nulls: bool = False
    ) -> None: ...
