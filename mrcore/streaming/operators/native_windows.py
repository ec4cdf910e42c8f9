"""Windows of a fixed size and their groups, in native code; see :class:`mrcore.streaming.operators.base.Operator`."""

from __future__ import annotations

from mrcore.streaming.operators.group_functions import text_of
from mrcore.streaming.operators.windowed_rows import WindowedRows

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from typing_extensions import Buffer

    from mrcore.storage.epoch_records import StateRun
    from mrcore.streaming.operators.group_functions import FunctionsBehind
    from mrcore.streaming.program import NativeProgram


class NativeWindows(WindowedRows):
    """The operator of a program with windows whose rows never change.

    Args:
        memory: bytes that it may hold.
        folder: takes what does not fit, in a file that has no name once it is written.
        functions: get the rows of groups; None: there are none.
    """

    def __init__(
        self, program: NativeProgram, memory: int, folder: bytes, functions: FunctionsBehind | None = None
    ) -> None:  # fmt: skip
        super().__init__(program, memory, folder)
        self._text = text_of(program, functions)

    @property
    def due(self) -> int:
        """See :class:`mrcore.streaming.operators.base.Operator`, as for the other methods."""
        return self._state.due

    def close(self, watermark: int, *, is_early: bool) -> Sequence[Iterable[Buffer]]:
        return (self._state.close(watermark),)

    def rows(self, closed: Sequence[Sequence[Iterable[Buffer]]]) -> Iterator[tuple[int, Buffer]]:
        return self._text.write(self._state.rows(closed[0]))

    def write(self, path: bytes) -> Iterator[StateRun | None]:
        self._paths.follow(path)
        return self._state.write(path)

    def restore(self, path: bytes, segment: int, watermark: int) -> None:
        self._state.restore_any(path, segment, watermark)
