from collections.abc import Sequence

from mrcore.kernels.expr.function import Function

NAMES: tuple[str, ...]
WHITESPACE: str

def change_letters(name: str, text: str) -> str: ...
def not_a_bool(text: str) -> OverflowError: ...
def bind(name: str, types: Sequence[str], options: Sequence[object]) -> Function: ...
