"""Elements that come out of a stream as Python functions make them, without windows and without keys."""

from __future__ import annotations

from typing import Any, NamedTuple

from mrcore.engine.python.literals import literal
from mrcore.engine.python.value_pickles import dumps, loads
from mrcore.kernels.python.codec import ValueCodec
from mrcore.kernels.python.output import Output
from mrcore.streaming.operators.element_input import ElementInput, Reading
from mrcore.streaming.operators.passed_rows import PassedText

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.streaming.program import Output as Files


class PassedFunctions(NamedTuple):
    """What becomes of text or rows.

    Attributes:
        reading: has the functions.
        types: as of :class:`mrcore.streaming.operators.running_pairs.PairFunctions`.
    """

    reading: Reading
    types: tuple[str, ...] = ()


class PassedElements(PassedText):
    """Takes the functions of a program.

    Args:
        memory: bytes, of which an element that is read may take a part.
    """

    def __init__(self, functions: PassedFunctions, output: Files, memory: int, folder: bytes) -> None:
        self._functions, self._memory = functions, memory
        super().__init__(output, folder)

    def _begin(self) -> None:
        super()._begin()
        self._inputs: dict[int, _Partition] = {}  # of the epoch, because its first values may decide what text is

    def take(self, batch: Any, partition: int, first: int) -> None:
        """Takes a batch of a partition."""
        one = self._inputs.get(partition)
        if one is None:
            one = self._inputs[partition] = _Partition(self._functions, self._memory)
        before = one.output.records
        one.input.take(batch, self.clock.source, first)
        one.output.finish()
        if one.output.records > before:
            self._keep(partition, one.output.records - before, b"".join(one.text))
            one.text.clear()


class _Partition:
    """What makes the text of a partition in an epoch."""

    def __init__(self, functions: PassedFunctions, memory: int) -> None:
        self.text = list[bytes]()
        self.output = Output(
            lambda text: self.text.append(bytes(text)), ValueCodec(dumps, loads),
            columns=functions.reading.program.columns, literal=literal, types=functions.types,
        )  # fmt: skip
        self.input = ElementInput(functions.reading, self.output, memory)
