"""Tasks that join the output of the last pass: the pieces of an output file, and the lists of removed documents.

Plain concatenation (:mod:`mrcore.runtime.stages.joined_parts`) is not enough: pieces also contain removals, and the
pieces of a table contain rows that still have to be encoded. A join produces the same files as a single task that had
read the whole input.
"""

from __future__ import annotations

import contextlib
import io
from typing import Any

import msgspec

from mrcore.base.urls import is_url
from mrcore.corpus.lines import LineWriter
from mrcore.corpus.pieces import BLOCK_BYTES, Kind, corrupt_piece, read_frames
from mrcore.corpus.task import SUMMARY
from mrcore.engine.copy_task import checked_path
from mrcore.engine.minimum_memory import read_ahead_bytes
from mrcore.errors import InputError, shown
from mrcore.formats.row_form import Columnar
from mrcore.storage.filesystem.files import reading
from mrcore.storage.inputs.mapped import changed, open_input
from mrcore.storage.inputs.remote_files import read_into
from mrcore.storage.outputs.partfile import pieces_of_part

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Sequence

    from mrcore.corpus.task import Task
    from mrcore.kernels.corpus.documents import Places

    Write = Callable[[bytes | memoryview], None]

_REMOVALS_BYTES = 128 << 10  # bytes read at a time; adding the file names makes a block several times longer


def join_pieces(task: Task) -> None:
    """Runs a task that builds one output file from pieces, the partial outputs of several tasks.

    The task's spans name the files of the pieces.
    """
    paths = [task.env.file(span.path) for span in task.spec.spans]
    with task.removals() as write_removals:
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
                writer = TableWriter(write, msgspec.msgpack.decode(layout, type=Layout), task.job)
                stack.callback(writer.abandon)
            stream = io.BufferedReader(_BlockStream(blocks))
            writer.append(stream)
            stream.read()  # consume the frames that follow the end of the Arrow stream
        writer.close()


class _PieceReader:
    """Demultiplexes the frames of pieces. ``records`` counts the records of all fully read pieces."""

    def __init__(self, task: Task, write_removals: Write) -> None:
        self._task = task
        self._write_removals = write_removals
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
                    self._write_removals(payload)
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


def join_removals(task: Task) -> None:
    """Runs the task that joins the tasks' removal lists into ``_removed.jsonl``.

    The lists are either all in the job's directory or all in an object store.
    """
    lists = msgspec.msgpack.decode(task.sealed("removals"), type=list[tuple[bytes, int]])
    if is_url(lists[0][0]):
        blocks = _staged_blocks(lists, read_ahead_bytes(task.memory))
    else:
        blocks = local_blocks([checked_path(name, size, task.env) for name, size in lists])
    task.result_fields["records_out"] = 0
    for lines, count in removed_lines(blocks, task.places()):
        task.output.write(lines)
        task.result_fields["records_out"] += count
        task.env.progress(0)


def removed_lines(blocks: Iterable[bytes], places: Places) -> Iterator[tuple[bytes, int]]:
    """Yields blocks of ``_removed.jsonl``, each with its line count.

    ``blocks`` are the tasks' removal lists, which identify documents only by position. ``places`` translates positions
    to files and rows.
    """
    rest = b""
    for block in blocks:
        lines, count, rest = places.complete(rest + block)
        yield lines, count


def local_blocks(paths: Iterable[bytes]) -> Iterator[bytes]:
    """Yields the contents of local removal lists in blocks."""
    for path in paths:
        yield from pieces_of_part(path, piece_bytes=_REMOVALS_BYTES)


def _staged_blocks(lists: Sequence[tuple[bytes, int]], window: int) -> Iterator[bytes]:
    """Yields the contents of uploaded removal lists, given as (URL, size), reading up to ``window`` bytes ahead."""
    from mrcore.storage.stores import access
    from mrcore.storage.stores.object_reader import open_file
    from mrcore.storage.stores.read_ahead import prefetching
    from mrcore.storage.stores.request_threads import in_parallel

    objects = []
    for (url, size), staged in zip(lists, in_parallel(access.head, [url.decode() for url, _ in lists]), strict=True):
        if staged is None or staged.size != size:
            raise InputError(f"an uploaded list of removals is missing or has changed: {shown(url)}: run the job again")
        objects.append(staged)
        yield b""  # lets the task report progress
    with prefetching([[(staged, 0, staged.size)] for staged in objects], window):
        for staged in objects:
            with open_file(staged) as file:
                while block := file.read(_REMOVALS_BYTES):
                    yield block
