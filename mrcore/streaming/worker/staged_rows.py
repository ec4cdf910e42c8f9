"""Writes the rows of an epoch into files that nobody reads yet: one for each end of the stream.

To open a file and write its first bytes takes the file system longer than to add a thousand rows. So a worker that has
nothing to do opens those of the next epoch, and writes their headers.
"""

from __future__ import annotations

import contextlib
import os
from typing import Protocol

from mrcore.engine.scan.csv_pieces import CsvPieces
from mrcore.formats.arrow_types import is_spelled
from mrcore.formats.csv_header import head_of
from mrcore.formats.text_encoder import TextPart
from mrcore.kernels.columns import LineWriter
from mrcore.storage.epoch_records import Output

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable
    from types import TracebackType

    from typing_extensions import Buffer

    from mrcore.formats.row_form import TableForm
    from mrcore.formats.text_options import TextOptions
    from mrcore.kernels.columns import Columns
    from mrcore.streaming.program import Output as Files


class StageAhead:
    """The files of an epoch, opened before there are rows.

    Args:
        folders, output: as of :func:`stage_rows`.
    """

    def __init__(self, folders: tuple[bytes, ...], output: Files) -> None:
        self._folders, self._output = folders, output
        self.name = ""
        self._parts = list[_TextPart]()

    def open(self, name: str) -> None:
        """Opens files and writes their headers, unless they are open. Those of another name are removed."""
        if name == self.name:
            return
        self.close()
        for path, end in _places(self._folders, name, self._output):
            if end.table is None:  # a file of another form takes longer to write
                self._parts.append(_text_part(path, end))
                self._parts[-1].write(memoryview(end.head))
        self.name = name

    def take(self, name: str) -> list[_TextPart]:
        """Returns the open files of this name, which belong to the caller. All others are removed."""
        if name != self.name:
            self.close()
        taken, self._parts, self.name = self._parts, [], ""
        return taken

    def close(self) -> None:
        """Removes files that nobody has taken."""
        for part in self._parts:
            with contextlib.suppress(OSError):  # somebody has removed it, or there is another one in its folder
                part.remove()
                os.rmdir(os.path.dirname(part.path))
        self._parts, self.name = [], ""


def stage_rows(
    rows: Iterable[tuple[int, Buffer]], folders: tuple[bytes, ...], name: str, output: Files, first: int = 0,
    ahead: StageAhead | None = None,
) -> tuple[Output, ...]:  # fmt: skip
    """Writes rows into a file in the folder of each end. Without rows there is no file.

    Args:
        rows: pieces of text, and how many rows are new in each.
        name: of the files, without the ending that says their form.
        output: what the text is, and what the files are to be.
        first: number of the first of these ends.
        ahead: may have opened the files.
    """
    with contextlib.ExitStack() as opened:
        parts, total = list[_Part](), 0
        for count, text in rows:
            if count and not parts:
                there = {part.path: part for part in ahead.take(name)} if ahead is not None else {}
                for path, end in _places(folders, name, output):
                    parts.append(there.get(path) or _part(path, end))
                    opened.enter_context(parts[-1])
                    if path not in there:
                        parts[-1].write(memoryview(end.head))
            total += count
            for part in parts:
                part.write(memoryview(text))
        for part in parts:
            part.finish()
    return tuple([
        Output(f"{name}.{end.ending}", total, part.size, part.check, number)
        for number, (end, part) in enumerate(zip((output, *output.others), parts, strict=False), first)
    ])  # fmt: skip


def _places(folders: tuple[bytes, ...], name: str, output: Files) -> list[tuple[bytes, Files]]:
    """Returns the path of each file of a name, and what it is to be."""
    ends = zip(folders, (output, *output.others), strict=False)
    return [(os.path.join(folder, f"{name}.{end.ending}".encode()), end) for folder, end in ends]


class _Part(Protocol):
    """A file that is being written; a context manager."""

    @property
    def size(self) -> int: ...

    @property
    def check(self) -> str: ...

    def write(self, data: memoryview) -> None: ...

    def finish(self) -> None: ...

    def __enter__(self) -> object: ...

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, tb: TracebackType | None
    ) -> None: ...


def _text_part(path: bytes, output: Files) -> _TextPart:
    os.makedirs(os.path.dirname(path), exist_ok=True)
    return _TextPart(path, output.text, sync=False)


def _part(path: bytes, output: Files) -> _Part:
    if output.table is None:
        return _text_part(path, output)
    os.makedirs(os.path.dirname(path), exist_ok=True)
    if output.table.form in ("jsonl", "tabs"):
        return _LinesPart(path, output.table, output.text)
    from mrcore.engine.rows.parquet_part import ParquetPart

    return ParquetPart(path, output.table, sync=False, disk=None)


class _TextPart(TextPart):
    """The text as it is."""

    def finish(self) -> None:
        """Does nothing."""


class _LinesPart(_TextPart):
    """JSON lines or TSV, which the rows of CSV become."""

    def __init__(self, path: bytes, table: TableForm, text: TextOptions | None) -> None:
        super().__init__(path, text, sync=False)
        self._pieces = CsvPieces(["string" if is_spelled(column) else column.type for column in table.columns])
        self._lines = LineWriter(table.form, [column.name for column in table.columns])
        self._head = head_of(table.form, table.columns)

    def write(self, data: bytes | memoryview) -> None:
        for columns in self._pieces.read(data):
            self._add(columns)

    def _add(self, columns: Columns) -> None:
        if self._head:
            super().write(self._head)
            self._head = b""
        for text in self._lines.write(columns):
            super().write(text)

    def finish(self) -> None:
        for columns in self._pieces.finish():
            self._add(columns)
        for text in self._lines.finish():
            super().write(text)
