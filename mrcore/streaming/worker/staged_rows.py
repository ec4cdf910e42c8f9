"""Writes the rows of an epoch into files that nobody reads yet: one for each end of the stream.

To open a file and write its first bytes takes the file system longer than to add a thousand rows. So a worker that has
nothing to do opens those of the next epoch, and writes their headers.
"""

from __future__ import annotations

import contextlib
import os

from mrcore.engine.parts import Part, RowPart, open_part
from mrcore.engine.spec import PartWrite
from mrcore.formats.arrow.arrow_types import is_spelled
from mrcore.formats.csv.csv_header import head_of
from mrcore.storage.epochs.epoch_records import Output

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

    from typing_extensions import Buffer

    from mrcore.kernels.values.columns import Columns
    from mrcore.streaming.program import Output as Files


class StageAhead:
    """The files of an epoch, opened before there are rows.

    Args:
        folders, output: as of :class:`StagedFiles`.
    """

    def __init__(self, folders: tuple[bytes, ...], output: Files) -> None:
        self._folders = folders
        self._output = output
        self.name = ""
        self._parts = list[Part]()

    def open(self, name: str) -> None:
        """Opens files and writes their headers, unless they are open. Those of another name are removed."""
        if name == self.name:
            return
        self.close()
        for path, end in _places(self._folders, name, self._output):
            if end.table is None:  # a file of another form takes longer to write
                self._parts.append(_part(path, end).__enter__())
        self.name = name

    def take(self, name: str) -> list[Part]:
        """Returns the open files of this name, which belong to the caller. All others are removed."""
        if name != self.name:
            self.close()
        taken = self._parts
        self._parts = []
        self.name = ""
        return taken

    def close(self) -> None:
        """Removes files that nobody has taken."""
        for part in self._parts:
            with contextlib.suppress(OSError):  # somebody has removed it, or there is another one in its folder
                part.discard()
                os.rmdir(os.path.dirname(part.path))
        self._parts = []
        self.name = ""


class StagedFiles:
    """A file in the folder of each end, which is opened for the first row.

    Args:
        name: of the files, without the ending that says their form.
        output: what the text is, and what the files are to be.
        first: number of the first of these ends.
        ahead: may have opened the files.
    """

    def __init__(
        self, folders: tuple[bytes, ...], name: str, output: Files, first: int = 0, ahead: StageAhead | None = None
    ) -> None:
        self._folders = folders
        self._name = name
        self._output = output
        self._first = first
        self._ahead = ahead
        self._opened = contextlib.ExitStack()
        self._parts: list[Part] = []
        self._rows = 0

    def write(self, count: int, text: Buffer) -> None:
        """Writes a piece of text, in which so many rows are new."""
        if count and not self._parts:
            self._open()
        self._rows += count
        for part in self._parts:
            part.write(memoryview(text))

    def _open(self) -> None:
        ready = [] if self._ahead is None else self._ahead.take(self._name)
        for part in ready:
            self._opened.push(part)
        if len(ready) == len(self._folders):
            self._parts = ready
            return
        there = {part.path: part for part in ready}
        for path, end in _places(self._folders, self._name, self._output):
            self._parts.append(there[path] if path in there else self._opened.enter_context(_part(path, end)))

    def finish(self) -> tuple[Output, ...]:
        """Completes the files. Without rows there are none."""
        self._opened.close()
        return tuple(
            [
                Output(f"{self._name}.{end.ending}", self._rows, part.size, part.check, number)
                for number, (end, part) in enumerate(zip(self._output.ends, self._parts, strict=False), self._first)
            ]
        )

    def discard(self) -> None:
        """Removes the files, which are not complete."""
        self._opened.__exit__(GeneratorExit, GeneratorExit(), None)


def stage_rows(
    rows: Iterable[tuple[int, Buffer]],
    folders: tuple[bytes, ...],
    name: str,
    output: Files,
    first: int = 0,
    ahead: StageAhead | None = None,
) -> tuple[Output, ...]:
    """Writes pieces of text, each with the number of its new rows. See :class:`StagedFiles` for the others."""
    files = StagedFiles(folders, name, output, first, ahead)
    try:
        for count, text in rows:
            files.write(count, text)
    except BaseException:
        files.discard()
        raise
    return files.finish()


def _places(folders: tuple[bytes, ...], name: str, output: Files) -> list[tuple[bytes, Files]]:
    """Returns the path of each file of a name, and what it is to be."""
    ends = zip(folders, output.ends, strict=False)
    return [(os.path.join(folder, f"{name}.{end.ending}".encode()), end) for folder, end in ends]


def _part(path: bytes, output: Files) -> Part:
    os.makedirs(os.path.dirname(path), exist_ok=True)
    target = PartWrite(head=output.head, table=output.table, text=output.text)
    if output.table is not None and output.table.form in ("jsonl", "tabs"):
        return _ConvertedPart(path, target, sync=False, disk=None)
    return open_part(path, target, sync=False, disk=None)


class _ConvertedPart(RowPart):
    """JSON lines or TSV, which the rows of CSV become."""

    _file: Part

    def _open(self) -> None:
        table = self.target.table
        assert table is not None
        self._types = ["string" if is_spelled(column) else column.type for column in table.columns]
        text = PartWrite(head=head_of(table.form, table.columns), text=self.target.text)
        self._file = self._opened.enter_context(open_part(self.path, text, sync=False, disk=None))
        self._file.line_format = (table.form, [column.name for column in table.columns])

    def _append(self, columns: Columns) -> None:
        self._file.add(columns)
