from collections.abc import Sequence

from mrcore.kernels.expr.function import Function
from mrcore.kernels.values.cell_types import Layout

NAMES: tuple[str, ...]
NO_LIST: int
OTHER_ELEMENT: int
OTHER_KEY: int
NO_ELEMENT: int
OTHER_LENGTH: int
SHOWN_MAX: int

def list_error(fault: int, text: str, kind: str = "", index: int = 0, of: str = "") -> OverflowError: ...
def cell_error(fault: int, cell: bytes, layout: Layout, kind: str, index: int, of: str) -> OverflowError: ...
def bind(
    name: str, types: Sequence[str], options: Sequence[object], layout: Layout | None = None, field: int = 0
) -> Function: ...
