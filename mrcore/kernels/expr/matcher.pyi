from typing import Any, TypeAlias

BEGINS: int
ENDS: int
RUNS: int
MARK: str

Answer: TypeAlias = tuple[memoryview | None, list[tuple[memoryview | None, memoryview | None]]]
"""Buffers of Arrow: which texts match, and for each group in which it takes part, and its offsets and sizes."""

class Matcher:
    def __init__(self, search: Any) -> None: ...
    def spans(self, text: bytes) -> list[list[slice | None]]: ...
