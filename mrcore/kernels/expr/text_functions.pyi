from collections.abc import Callable

from mrcore.kernels.expr.function import Function

CUT_CHARACTER: str

class Tokens(Function):
    def __init__(
        self,
        tokenizer: str,
        lower: int,
        n_min: int,
        n_max: int,
        cross_lines: bool,
        matches_str: bool,
        stop_words: str,
        find: Callable[[bytes], bytes] | None,
    ) -> None: ...

def with_plain_i(word: bytes, matches_str: bool) -> bytes: ...
