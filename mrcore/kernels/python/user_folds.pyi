from collections.abc import Callable, Iterable
from typing import Any

from mrcore.kernels.python.codec import KeyCodec, ValueCodec
from mrcore.kernels.python.fold import Folder

class BinaryFolder(Folder):
    def __init__(self, function: Callable[[Any, Any], Any], codec: ValueCodec, is_sum: bool = False) -> None: ...

class StatesFolder(Folder):
    def __init__(
        self,
        function: Callable[..., Iterable[Any]],
        codec: ValueCodec,
        keys: KeyCodec | None = None,
        prefix: int = 0,
        on_second_loop: Callable[[], object] | None = None,
    ) -> None: ...

class CombineFolder(StatesFolder):
    def __init__(
        self,
        combine: Callable[..., Any],
        codec: ValueCodec,
        keys: KeyCodec,
        prefix: int,
        on_second_loop: Callable[[], object] | None,
        *,
        ctx: object,
        value_of: Callable[[Any, Any], Any],
        is_sum: bool,
    ) -> None: ...
