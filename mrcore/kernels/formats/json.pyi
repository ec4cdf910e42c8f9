from collections.abc import Callable, Sequence

from mrcore.kernels.values.columns import Columns, TextReader

FAULTS: tuple[str, ...]

class JsonReader(TextReader):
    def __init__(
        self,
        columns: Columns,
        paths: Sequence[tuple[bytes, ...]],
        guessed: Sequence[bool] = (),
        nulls: Sequence[bytes] = (),
        parsed: Sequence[bool] = (),
        memory: int = ...,
        too_long: Callable[[int], Exception] = ...,
    ) -> None: ...
    @property
    def blank_lines(self) -> int: ...
    def take_rounded(self) -> tuple[int, int, int, int] | None: ...
    def excerpt(self, start: int, most: int) -> bytes: ...

def shapes_of(text: bytes) -> bytes: ...

class JsonPass:
    @property
    def is_open(self) -> bool: ...
    def lines(self, text: bytes | bytearray | memoryview) -> bytes: ...
    def outline(self, text: bytes | bytearray | memoryview, depth_max: int) -> bytes: ...
