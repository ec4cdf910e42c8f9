"""Counts keys without table and runs: all of them exactly, or the distinct ones with a HyperLogLog."""

from __future__ import annotations

from mrcore.engine.text.combiner import WINDOW, TokenTooLong
from mrcore.kernels.aggregates.hyperloglog import HyperLogLog
from mrcore.kernels.text.tokenize import TokenCounter

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing_extensions import Buffer


PRECISION = 14
"""16384 registers: a standard error of 0.81 %."""


class Sketch:
    """Counts distinct keys approximately; a sink of :class:`mrcore.engine.text.keys.KeyFeed`."""

    window = WINDOW
    key_share = 6

    def __init__(self, tokenizer: str, lower: bool, memory: int) -> None:
        self.memory = memory
        self._sketch = HyperLogLog(PRECISION, tokenizer, lower)

    def feed(self, data: Buffer, start: int, stop: int, final: bool) -> int:
        """Counts keys, like :meth:`mrcore.engine.text.combiner.Combiner.feed`."""
        fed = self._sketch.feed(data, start, stop, final)
        if stop - fed > self.memory // 5:  # one unfinished token, which is fed again with what follows
            raise TokenTooLong(fed, stop - fed)
        return fed

    @property
    def tokens(self) -> int:
        """Number of keys that were fed."""
        return self._sketch.tokens

    @property
    def state(self) -> bytes:
        """The registers."""
        return self._sketch.registers

    @property
    def memory_bytes(self) -> int:
        """Bytes of memory in use."""
        return self._sketch.memory_bytes


class KeyCounter(TokenCounter):
    """Counts all keys; a sink like :class:`Sketch`."""

    window = WINDOW
    key_share = Sketch.key_share
    memory_bytes = 0

    def __init__(self, tokenizer: str, lower: bool, memory: int) -> None:
        super().__init__(tokenizer)
        self.memory = memory

    @property
    def state(self) -> bytes:
        """The number as bytes, on which workers can agree."""
        return self.tokens.to_bytes(8, "little")
