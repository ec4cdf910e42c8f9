"""The task that joins the pieces of an output file, which tasks of the last pass have written.

Plain concatenation (:mod:`mrcore.runtime.stages.joined_parts`) is not enough: pieces also contain removals, and the
pieces of a table contain rows that still have to be encoded. A join produces the same files as a single task that had
read the whole input.
"""

from __future__ import annotations

import contextlib
import io
from typing import Any

import msgspec

from mrcore.corpus.lines import LineWriter
from mrcore.corpus.pieces import BLOCK_BYTES, Kind, corrupt_piece, read_frames
from mrcore.corpus.task import SUMMARY
from mrcore.formats.row_form import Columnar
from mrcore.storage.filesystem.files import reading
from mrcore.storage.inputs.mapped import changed, open_input
from mrcore.storage.inputs.remote_files import read_into

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

    from mrcore.corpus.task import Task

    Write = Callable[[bytes | memoryview], None]


def join_pieces(task: Task) -> None:
    """Runs a task that builds one output file from pieces, the partial outputs of several tasks.

    The task's spans name the files of the pieces.
    """
    paths = [task.env.file(span.path) for span in task.spec.spans]
    with task.removals(are_final=True) as write_removals:
        reader = _PieceReader(task, write_removals)
        with task.records_file(task.arguments.numbers[0], lambda: reader.records) as write:
            join = _join_rows if isinstance(task.job.form, Columnar) else _join_lines
            join(task, map(reader.blocks, paths), write)


def _join_lines(task: Task, pieces: Iterable[Iterator[bytes | memoryview]], write: Write) -> None:
    writer = LineWriter(write, task.arguments.outputs[0][0])
    for blocks in pieces:
        writer.append(blocks)
    writer.close()


def _join_rows(task: Task, pieces: Iterable[Iterator[bytes | memoryview]], write: Write) -> None:
    """Writes one table from the partial outputs of several tasks.

    Each iterator in ``pieces`` yields an encoded ``Layout`` (schema and codec), and then the blocks of an Arrow stream.
    """
    from mrcore.corpus.tables import Layout, TableWriter

    with contextlib.ExitStack() as stack:
        for number, blocks in enumerate(pieces):
            layout = next(blocks)
            if not number:
                writer = TableWriter(write, msgspec.msgpack.decode(layout, type=Layout), task.job, task.env.folder)
                stack.callback(writer.abandon)
            stream = io.BufferedReader(_BlockStream(blocks))
            writer.append(stream)
            stream.read()  # consume the frames that follow the end of the Arrow stream
        writer.close()


class _PieceReader:
    """Demultiplexes the frames of pieces. ``records`` counts the records of all fully read pieces."""

    def __init__(self, task: Task, write_removals: Callable[[bytes, int], None]) -> None:
        self._task = task
        self._write_removals = write_removals
        self._places = task.places()
        self._incomplete_removal = b""
        self._buffer = memoryview(bytearray(BLOCK_BYTES))
        self._descriptors = [task.stack.enter_context(open_input(*source)) for source in task.arguments.inputs]
        self.records = 0

    def blocks(self, path: bytes) -> Iterator[bytes | memoryview]:
        """Reads a task's partial output, and yields its table layout, if any, and then its record bytes.

        Each block is valid until the next is requested. Removals and summaries are written to their own files.
        """
        for kind, payload in read_frames(path):
            match kind:
                case Kind.RANGES:
                    yield self._read_ranges(path, payload)
                case Kind.REMOVALS:
                    text, count, self._incomplete_removal = self._places.complete(self._incomplete_removal + payload)
                    self._write_removals(text, count)
                case Kind.SUMMARY:
                    with self._task.part(SUMMARY) as file:
                        file.write(payload)
                case Kind.END:
                    self.records += int.from_bytes(payload, "little")
                case _:
                    yield payload
            self._task.env.progress(0)

    def _read_ranges(self, path: bytes, payload: bytes) -> memoryview:
        """Returns the input lines that the payload of a RANGES frame refers to."""
        from mrcore.kernels.corpus.line_ranges import compact

        if len(payload) < 16 or len(payload) % 8 or not self._descriptors:
            raise corrupt_piece(path)
        offset = int.from_bytes(payload[:8], "little", signed=True)
        bounds = memoryview(payload)[8:].cast("I")
        text = self._buffer[: bounds[-1]]
        source, state = self._task.arguments.inputs[0]
        filled = 0
        while filled < len(text):
            with reading(source):
                count = read_into(self._descriptors[0], text[filled:], offset + filled)
            if not count:
                raise changed(source, state)
            filled += count
        if (size := compact(text, bounds)) < 0:
            raise corrupt_piece(path)
        return text[:size]


class _BlockStream(io.RawIOBase):
    """A readable file over an iterator of non-empty blocks."""

    def __init__(self, blocks: Iterator[bytes | memoryview]) -> None:
        self._blocks = blocks
        self._rest = memoryview(b"")

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        block = self._rest or memoryview(next(self._blocks, b""))
        size = min(len(buffer), len(block))
        buffer[:size] = block[:size]
        self._rest = block[size:]
        return size
