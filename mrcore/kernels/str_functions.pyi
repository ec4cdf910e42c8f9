from collections.abc import Sequence

from mrcore.kernels.function import Function

NAMES: tuple[str, ...]
WHITESPACE: str

def change_letters(name: str, text: str) -> str: ...
def bind(name: str, types: Sequence[str], options: Sequence[int | str | None]) -> Function: ...
