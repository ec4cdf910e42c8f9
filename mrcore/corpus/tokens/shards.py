"""The tasks that turn the shuffled documents of :mod:`mrcore.corpus.tokens.encoding` into shards.

``order``
    A task for each partition puts its documents in their order, adds the start and end tokens, and writes three
    streams of blocks: the number of tokens of each document, the ends of their lines in the map, and the ids.
``cut``
    One task reads only the lengths of all partitions, and finds where each shard ends.
``shards``
    A task for each partition in which shards begin writes these, and reads as many further partitions as that takes.

A block is sent under ``number of its task:u64 number of the block:u64``, so several tasks' blocks merge in order.
"""

from __future__ import annotations

import array
import bisect
import itertools
import json
import re

import msgspec

from mrcore.config import KIB
from mrcore.corpus.lines import LineWriter
from mrcore.corpus.steps import Tokenize
from mrcore.corpus.task import NAMED
from mrcore.corpus.tokens.encoding import DOCUMENT
from mrcore.corpus.tokens.layouts import DTYPES, LAYOUTS, MAP_ENDING
from mrcore.corpus.values import value_of
from mrcore.errors import CorruptionError
from mrcore.kernels.corpus.documents import send

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from mrcore.corpus.task import Task

LENGTHS = 0
ORIGINS = 1
IDS = 2
STREAMS = 3
_BLOCK_BYTES = 256 * KIB  # of ids
_BLOCK_DOCUMENTS = 4096
_NEEDS_QUOTES = re.compile(rb'[,"\r\n]')
_PLAIN_STRING = re.compile(rb'"([^,"\\]*)"')


def run_shard_task(task: Task) -> None:
    """Runs one of the three functions."""
    step = task.job.end
    assert isinstance(step, Tokenize)
    {"order": _order, "cut": _cut, "shards": _write_shards}[task.function](task, step)


def _documents(task: Task) -> Iterator[tuple[int, bytes, bytes]]:
    """Yields the position, the id in JSON and the token ids of each document of a partition."""
    records = iter(task.records("runs"))
    for _, record in records:
        position, id_size, ids_size = DOCUMENT.unpack_from(record)
        ids_start = DOCUMENT.size + id_size
        if (missing := ids_start + ids_size - len(record)) > 0:
            pieces = [record]
            while missing > 0:
                pieces.append(_next_value(records))
                missing -= len(pieces[-1])
            record = b"".join(pieces)
        yield position, record[DOCUMENT.size : ids_start], record[ids_start:]


def _next_value(records: Iterator[tuple[bytes, bytes]]) -> bytes:
    record = next(records, None)
    if record is None:
        raise CorruptionError("an intermediate file lacks token ids: run the job again")
    return record[1]


def _cell(text: str) -> bytes:
    encoded = text.encode(errors="backslashreplace")
    return b'"%b"' % encoded.replace(b'"', b'""') if _NEEDS_QUOTES.search(encoded) else encoded


def _id_cell(written: bytes) -> bytes:
    if plain := _PLAIN_STRING.fullmatch(written):
        return plain[1]
    value = value_of(written)
    return b"" if value is None else _cell(value if isinstance(value, str) else json.dumps(value))


def _order(task: Task, step: Tokenize) -> None:
    width = DTYPES[step.dtype].width
    start, end = [b"" if token is None else token[1].to_bytes(width, "little") for token in (step.bos, step.eos)]
    places = msgspec.msgpack.decode(task.sealed("places"))
    spans = [span for span in places if span[2].endswith(b'"')]  # a flag follows the name of a reference file
    first_positions = [first for first, _, _ in spans]
    files = [(_cell(json.loads(name)), rows_before + 1 - first) for first, rows_before, name in spans]
    keys = (task.spec.task.to_bytes(8) + number.to_bytes(8) for number in itertools.count())
    lengths = array.array("I")
    origins: list[bytes] = []
    block = bytearray()
    documents = 0
    tokens = 0

    def flush() -> None:
        nonlocal documents, tokens
        key = next(keys)
        send(task.writer, LENGTHS, key, lengths.tobytes())
        send(task.writer, ORIGINS, key, msgspec.msgpack.encode(origins))
        send(task.writer, IDS, key, bytes(block))
        documents += len(lengths)
        tokens += len(block) // width
        del lengths[:], origins[:], block[:]

    for position, written_id, ids in _documents(task):
        file, shift = files[bisect.bisect_right(first_positions, position) - 1]
        origins.append(b"%b,%b,%d\n" % (_id_cell(written_id), file, position + shift))
        size = len(block)
        block += start
        block += ids
        block += end
        lengths.append((len(block) - size) // width)
        if len(block) >= _BLOCK_BYTES or len(lengths) == _BLOCK_DOCUMENTS:
            flush()
    if lengths:
        flush()
    task.found["sizes"] = (documents, tokens)


def _blocks(task: Task, stream: int) -> Iterator[bytes]:
    for _, pieces in itertools.groupby(task.records("runs", stream), lambda record: record[0]):
        yield b"".join([piece for _, piece in pieces])


def _cut(task: Task, step: Tokenize) -> None:
    """Writes two int64 for each shard that is full: the documents and the tokens from the very start to its end."""
    documents = 0
    tokens = 0
    goal = step.shard_tokens
    for block in _blocks(task, LENGTHS):
        ends = list(itertools.accumulate(array.array("I", block), initial=tokens))
        while ends[-1] >= goal:
            count = bisect.bisect_left(ends, goal)
            task.output.write(array.array("q", [documents + count, ends[count]]).tobytes())
            goal = ends[count] + step.shard_tokens
        documents += len(ends) - 1
        tokens = ends[-1]


class _Ids:
    """Reads the stream of ids in pieces of any size."""

    def __init__(self, task: Task) -> None:
        self._records = iter(task.records("runs", IDS))
        self._rest = memoryview(b"")

    def copy(self, size: int, write: Callable[[memoryview], object]) -> None:
        """Gives the next bytes to a function."""
        while size:
            piece = self._rest or memoryview(_next_value(self._records))
            write(piece[:size])
            self._rest = piece[size:]
            size -= min(size, len(piece))


def _write_shards(task: Task, step: Tokenize) -> None:
    """The numbers are that of the first shard, the documents and tokens before it, and the documents of each shard."""
    first, skipped_documents, skipped_tokens, *counts = task.arguments.numbers
    layout = LAYOUTS[step.to]
    width = DTYPES[step.dtype].width
    all_lengths = itertools.chain.from_iterable(array.array("I", block) for block in _blocks(task, LENGTHS))
    all_origins = itertools.chain.from_iterable(map(msgspec.msgpack.decode, _blocks(task, ORIGINS)))
    documents = itertools.islice(zip(all_lengths, all_origins, strict=True), skipped_documents, None)
    ids = _Ids(task)
    ids.copy(skipped_tokens * width, len)
    for number, count in enumerate(counts, first):
        stem = f"{NAMED}part-{number:05d}"
        lengths = task.allocate(4 * count).cast("I")
        with task.part(stem + MAP_ENDING) as file:
            tokens = _write_map(LineWriter(file.write, "gzip"), documents, lengths)
        with task.part(stem + layout.ending, lengths.__len__) as file:
            ids.copy(tokens * width, file.write)
        for ending, blocks in layout.indexes(step, lengths).items():
            with task.part(stem + ending) as file:
                for block in blocks:
                    file.write(block)


def _write_map(writer: LineWriter, documents: Iterator[tuple[int, bytes]], lengths: memoryview) -> int:
    """Writes the lines of as many documents as ``lengths`` has room for, fills that, and returns their tokens."""
    start = 0
    lines = []
    for index, (length, origin) in enumerate(itertools.islice(documents, len(lengths))):
        lengths[index] = length
        lines.append(b"%d,%d,%b" % (start, start + length, origin))
        start += length
        if len(lines) == _BLOCK_DOCUMENTS:
            writer.write(b"".join(lines))
            lines.clear()
    writer.write(b"".join(lines))
    writer.close()
    return start
