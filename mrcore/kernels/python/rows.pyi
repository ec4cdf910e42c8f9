from collections.abc import Callable, Sequence
from typing import Any

from mrcore.kernels.python.chain import Sink
from mrcore.kernels.values.columns import Columns

class NotRows(Exception): ...

class RowSink(Sink):
    rows: int
    def __init__(
        self,
        names: Sequence[str | int],
        types: Sequence[str],
        convert: Callable[[int, Any], Any],
        flush: Callable[[Columns], None],
    ) -> None: ...
    def finish(self) -> None: ...
