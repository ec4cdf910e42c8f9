from collections.abc import Callable, Sequence
from typing import Any

from mrcore.kernels.function import Function
from mrcore.kernels.stop_words import StopExpander

class Tokens(Function):
    def __init__(
        self, find: Callable[[bytes], bytes] | None, unicode: bool, lower: bool, stop: StopExpander | None,
        ngrams: tuple[int, int], mark_lines: bool,
    ) -> None: ...

def bind(name: str, types: Sequence[str], options: Sequence[Any]) -> Function: ...
