from collections.abc import Iterable

from typing_extensions import Buffer

class StopExpander:
    @property
    def want(self) -> int: ...
    def __init__(
        self, tokenizer: str, words: Iterable[bytes], lower: bool = False, mark_lines: bool = False
    ) -> None: ...
    def expand(self, data: Buffer, start: int, stop: int, final: bool, out: bytearray) -> tuple[int, int]: ...
