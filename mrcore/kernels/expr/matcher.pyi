from typing import Any, TypeAlias

BEGINS: int
ENDS: int
RUNS: int
MARK: str

Answer: TypeAlias = tuple[memoryview | None, list[tuple[memoryview | None, memoryview | None]]]
"""Arrow buffers: a bitmap of the matching texts, and for each group a validity bitmap and (offset, size) pairs."""

class Matcher:
    def __init__(self, search: Any) -> None: ...
    def spans(self, text: bytes) -> list[list[slice | None]]: ...
