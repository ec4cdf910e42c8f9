"""Makes the text of rows that native code has of groups and functions of the user take, wherever the row is made."""

from __future__ import annotations

from typing import Any, NamedTuple

from mrcore.engine.column_names import BOUNDS
from mrcore.engine.python.user_code import UserCode
from mrcore.errors import UserCodeError
from mrcore.streaming.operators.row_text import RowText
from mrcore.streaming.program import PANES, SessionProgram
from mrcore.streaming.worker import bad_rows

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

    from typing_extensions import Buffer

    from mrcore.kernels.values.columns import Columns
    from mrcore.streaming.program import NativeProgram


class FunctionsBehind(NamedTuple):
    """What becomes of the rows of groups.

    Attributes:
        after: makes the rows that come out of one of them.
        line: makes the text of one of those.
    """

    after: Callable[[Any], Iterable[Any]]
    line: Callable[[Any], bytes]


class TextOfFunctions:
    """Writes what functions make of rows; ``pane`` as of :class:`mrcore.streaming.operators.row_text.RowText`."""

    def __init__(self, program: NativeProgram | SessionProgram, functions: FunctionsBehind, pane: str = "") -> None:
        self._functions, self._names = functions, tuple([column.name for column in program.results])
        self._panes = [column.name for column in program.panes] if isinstance(program, SessionProgram) else []
        self._pane = {PANES[0].name: pane} if pane else {}

    def write(self, rows: Iterable[Columns]) -> Iterator[tuple[int, Buffer]]:
        """As of :class:`mrcore.streaming.operators.row_text.RowText`."""
        for columns in rows:
            if lines := self._lines_of(columns):
                yield len(lines), b"".join(lines)

    def _lines_of(self, columns: Columns) -> list[bytes]:
        """Returns the lines of a batch, without those of rows that fail and may be skipped."""
        bad, lines, at = bad_rows.current(), list[bytes](), 0
        rows, before = enumerate(columns.dicts(self._names)), bad.results

        def failed() -> dict[str, Any]:
            return columns.dicts(self._names, at, at + 1)[0]  # as it was before the functions

        while True:
            try:
                with UserCode(lambda: _where(failed())):
                    for at, row in rows:  # noqa: B007 - failed() reads it
                        lines += self._lines(row)
            except UserCodeError as error:
                bad.results = before + at + 1
                bad.skip_result(failed(), error, bad_rows.reason_of(error, _where(failed())))
            else:
                bad.results = before + columns.rows
                return lines

    def _lines(self, row: dict[str, Any]) -> list[bytes]:
        after, line = self._functions
        special = self._pane or {name: row.pop(name) for name in self._panes}
        return [line({**made, **special} if special else made) for made in after(row)]


def _where(row: dict[str, Any]) -> str:
    bounds = [row[name].isoformat() for name in BOUNDS if name in row]
    return "the row of a window from {} to {}".format(*bounds) if bounds else "the row of a group"


def text_of(
    program: NativeProgram | SessionProgram, functions: FunctionsBehind | None, pane: str = ""
) -> RowText | TextOfFunctions:
    """Returns what writes the rows of a program; ``pane`` as of :class:`mrcore.streaming.operators.row_text.RowText`.
    """
    return RowText(program, pane) if functions is None else TextOfFunctions(program, functions, pane)
