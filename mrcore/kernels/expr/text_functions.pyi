from collections.abc import Callable, Sequence
from typing import Any

from mrcore.kernels.expr.function import Function

CUT_CHARACTER: str

class Tokens(Function):
    def __init__(
        self, tokenizer: str, lower: int, n_min: int, n_max: int, cross_lines: bool, matches_str: bool, stop_words: str
    ) -> None: ...

def with_plain_i(word: bytes, matches_str: bool) -> bytes: ...
def matched_lines(
    find: Callable[[Any], list[Any]], lower: int, mark_lines: bool, matches_str: bool, data: bytes
) -> bytes: ...
def bind(name: str, types: Sequence[str], options: Sequence[Any]) -> Function: ...
