from collections.abc import Sequence

from mrcore.kernels.expr.function import Function

NAMES: tuple[str, ...]
NO_LIST: int
OTHER_ELEMENT: int
NO_ELEMENT: int
OTHER_LENGTH: int
SHOWN_MAX: int

def list_error(fault: int, text: str, kind: str = "", index: int = 0, of: str = "") -> OverflowError: ...
def bind(name: str, types: Sequence[str], options: Sequence[object]) -> Function: ...
