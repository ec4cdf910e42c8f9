"""Writes the rows that come to a sink of a stream into files that nobody reads yet.

Rows that come out as they are read have a file for each partition, and wait in memory until their epoch ends. Rows of
an operator have a file for each part of its keys. Each input of a sink has files of its own. So the files are the same
for any number of workers, and whenever a partition was read. An end that merges the parts also gets their sort keys
(:mod:`mrcore.streaming.sinks.part_merge`).
"""

from __future__ import annotations

import os
import tempfile

from mrcore.kernels.values.columns import LineWriter
from mrcore.storage.filesystem.files import writing
from mrcore.streaming.worker.staged_rows import StageAhead, StagedFiles, stage_rows

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Container, Iterator

    from typing_extensions import Buffer

    from mrcore.kernels.values.columns import Columns
    from mrcore.storage.epochs.epoch_records import Output
    from mrcore.streaming.operators.base import Lines, Take
    from mrcore.streaming.program import Output as Files
    from mrcore.streaming.worker.staged_keys import StagedKeys

HELD_BYTES = 4 << 20
"""Text of an epoch that is held in memory. If there is more, all of it goes into a file without a name."""


def file_name(epoch: int, part: int, input_number: int = 0) -> str:
    """Returns the name of the files with a part of an epoch, without what says their form."""
    return f"epoch-{epoch:012}/part-{part:05}" + (f"-{input_number}" if input_number else "")


class SinkWriter:
    """One sink of a worker.

    Args:
        output: what the text is, and what the files are to be.
        first_end: the number of its first end.
        staged: the folder of each end of the stream.
        folder: takes what does not fit.
        ordered_ends: as of :class:`mrcore.streaming.worker.worker.Settings`.

    Attributes:
        rows: how many it has taken in all.
    """

    def __init__(
        self, output: Files, first_end: int, staged: tuple[bytes, ...], folder: bytes, ordered_ends: Container[int]
    ) -> None:
        self._output = output
        self._first_end = first_end
        self._folders = staged[first_end : first_end + len(output.ends)]
        self._folder = folder
        self._held = _HeldText(folder)
        self._ahead = StageAhead(self._folders, output)
        self._is_prepared = False  # whether its first files can be opened before there are rows
        self._open: dict[int, _OpenFiles] = {}  # by input
        self._name = (0, 0)  # the epoch and the part of the rows that operators make now
        self._ordered = [  # the folder and the ending of the files of each end that needs sort keys
            (staged[number], end.ending) for number, end in enumerate(output.ends, first_end) if number in ordered_ends
        ]
        self._keys: dict[int, list[StagedKeys]] = {}  # by input
        self._stages_keys = False  # in this epoch
        self.rows = 0

    def input(self, number: int, *, is_read: bool) -> Take:
        """Returns what takes the batches or lines of an input, which may be rows as they are read."""
        lines = LineWriter(self._output.form, self._names) if self._has_lines_of_columns else None
        self._is_prepared |= not number and not is_read and self._output.has_rows

        def hold(batch: Columns | Lines, partition: int, first: int) -> None:
            if not isinstance(batch, tuple):
                assert lines is not None
                batch = batch.rows, b"".join([*map(bytes, lines.write(batch)), *map(bytes, lines.finish())])
            self.rows += batch[0]
            if batch[0]:
                self._held.add(partition, number, *batch)

        def stage(batch: Columns | Lines, partition: int, first: int) -> None:
            files = self._open.get(number)
            if files is None:
                name = file_name(*self._name, number)
                ahead = None if number else self._ahead
                staged = StagedFiles(self._folders, name, self._output, self._first_end, ahead)
                files = _OpenFiles(staged, lines)
                self._open[number] = files
            self.rows += files.add(batch)

        return hold if is_read else stage

    @property
    def is_ordered(self) -> bool:
        """Whether one of its ends merges the parts of an epoch."""
        return bool(self._ordered)

    def take_keys(self, number: int, keys: list[bytes]) -> None:
        """Takes the sort keys of the next rows of an input, at least one."""
        if self._stages_keys and number not in self._keys:
            from mrcore.streaming.worker.staged_keys import StagedKeys

            epoch, part = self._name
            for folder, ending in self._ordered:
                path = os.path.join(folder, f"{file_name(epoch, part, number)}.{ending}".encode())
                self._keys.setdefault(number, []).append(StagedKeys(path, part))
        for staged in self._keys.get(number, ()):
            staged.add(keys)

    @property
    def _names(self) -> list[str]:
        return [column.name for column in self._output.columns]

    @property
    def _has_lines_of_columns(self) -> bool:
        return self._output.form in ("csv", "jsonl", "tabs") or bool(
            self._output.columns and self._output.form == "tsv"
        )

    @property
    def holds_rows(self) -> bool:
        """Whether rows that were read wait for the end of the epoch."""
        return bool(self._held.pieces)

    def prepare(self, epoch: int) -> None:
        """Opens the files that the only worker will most likely write in an epoch."""
        if self._is_prepared:
            self._ahead.open(file_name(epoch, 0))

    def stage_held(self, epoch: int) -> list[Output]:
        """Writes the rows that were read in an epoch."""
        outputs: list[Output] = []
        if self._held.pieces:
            for partition, number in sorted(self._held.pieces):
                name = file_name(epoch, partition, number)
                rows = self._held.lines(partition, number)
                outputs += stage_rows(rows, self._folders, name, self._output, self._first_end)
            self._held.close()
            self._held = _HeldText(self._folder)
        return outputs

    def begin_part(self, epoch: int, part: int, *, stages_keys: bool) -> None:
        """Says to which files the rows belong that an operator makes next."""
        self._name = (epoch, part)
        self._stages_keys = stages_keys

    def end_part(self) -> list[Output]:
        """Completes these files."""
        outputs: list[Output] = []
        for number in sorted(self._open):
            outputs += self._open[number].finish()
            del self._open[number]
            for keys in self._keys.pop(number, ()):
                keys.finish()
        return outputs

    def close(self) -> None:
        """Removes what was prepared, and the rows of an epoch that has not ended."""
        self._ahead.close()
        self._held.close()
        while self._open:
            self._open.popitem()[1].staged.discard()
        while self._keys:
            for keys in self._keys.popitem()[1]:
                keys.discard()


class _OpenFiles:
    """The files of one input and part."""

    def __init__(self, staged: StagedFiles, lines: LineWriter | None) -> None:
        self.staged = staged
        self._lines = lines
        self._unwritten = 0  # rows whose text has not been written yet, or only in part

    def add(self, batch: Columns | Lines) -> int:
        """Takes rows, and returns how many."""
        if isinstance(batch, tuple):
            self.staged.write(*batch)
            return batch[0]
        assert self._lines is not None
        self._unwritten += batch.rows
        self._write(self._lines.write(batch))
        return batch.rows

    def finish(self) -> tuple[Output, ...]:
        if self._lines is not None:
            self._write(self._lines.finish())
        return self.staged.finish()

    def _write(self, texts: Iterator[memoryview]) -> None:
        for text in texts:
            self.staged.write(self._unwritten, text)
            self._unwritten = 0


class _HeldText:
    """The text of an epoch.

    Attributes:
        pieces: by partition and input: the number of rows, the place and the size of each.
    """

    def __init__(self, folder: bytes) -> None:
        self._folder = folder
        with writing(folder):
            self._text = tempfile.SpooledTemporaryFile(HELD_BYTES, dir=os.fsdecode(folder))  # noqa: SIM115 - close()
        self.pieces: dict[tuple[int, int], list[tuple[int, int, int]]] = {}

    def add(self, partition: int, number: int, rows: int, text: Buffer) -> None:
        place = self._text.tell()
        with writing(self._folder):
            size = self._text.write(text)
        self.pieces.setdefault((partition, number), []).append((rows, place, size))

    def lines(self, partition: int, number: int) -> Iterator[tuple[int, bytes]]:
        for rows, place, size in self.pieces[partition, number]:
            self._text.seek(place)
            yield rows, self._text.read(size)

    def close(self) -> None:
        self._text.close()

    __del__ = close
