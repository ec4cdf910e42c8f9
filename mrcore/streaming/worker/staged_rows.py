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
        folders, output: as of :func:`stage_rows`.
    """

    def __init__(self, folders: tuple[bytes, ...], output: Files) -> None:
        self._folders, self._output = folders, output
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
        taken, self._parts, self.name = self._parts, [], ""
        return taken

    def close(self) -> None:
        """Removes files that nobody has taken."""
        for part in self._parts:
            with contextlib.suppress(OSError):  # somebody has removed it, or there is another one in its folder
                part.discard()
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
        parts, total = list[Part](), 0
        for count, text in rows:
            if count and not parts:
                there = {part.path: part for part in ahead.take(name)} if ahead is not None else {}
                for path, end in _places(folders, name, output):
                    parts.append(opened.push(there[path]) if path in there else opened.enter_context(_part(path, end)))
            total += count
            for part in parts:
                part.write(memoryview(text))
    return tuple([
        Output(f"{name}.{end.ending}", total, part.size, part.check, number)
        for number, (end, part) in enumerate(zip((output, *output.others), parts, strict=False), first)
    ])  # fmt: skip


def _places(folders: tuple[bytes, ...], name: str, output: Files) -> list[tuple[bytes, Files]]:
    """Returns the path of each file of a name, and what it is to be."""
    ends = zip(folders, (output, *output.others), strict=False)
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
