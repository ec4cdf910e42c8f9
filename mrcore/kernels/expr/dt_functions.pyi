from collections.abc import Callable, Sequence
from typing import Any

from mrcore.kernels.expr.function import Function

PARTS: tuple[str, ...]
CHOICES: tuple[str, ...]
KINDS: tuple[str, ...]

class TimeFunction(Function):
    def __init__(
        self, kind: str, given: str, made: str, numbers: Sequence[int], text: bytes, explain: Callable[[Any, bool], str]
    ) -> None: ...
    def of(self, value: Any) -> Any: ...
