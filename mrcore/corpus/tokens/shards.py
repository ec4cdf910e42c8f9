"""The tasks that turn the shuffled documents of :mod:`mrcore.corpus.tokens.encoding` into shards.

``order``
    One task per partition sorts its documents, adds the start and end tokens, and writes three streams of blocks: each
    document's token count, the tail of its line in the document map, and its ids.
``cut``
    One task reads only the lengths of all partitions, and finds where each shard ends.
``shards``
    One task per partition in which shards start writes those shards, reading later partitions as needed.

Each block has the key ``task number:u64 block number:u64``, so the blocks of several tasks merge in order.
"""

from __future__ import annotations

import array
import bisect
import itertools
import json
import re

import msgspec

from mrcore.corpus.lines import LineWriter
from mrcore.corpus.steps import Tokenize
from mrcore.corpus.task import NAMED
from mrcore.corpus.tokens.layouts import DTYPES, LAYOUTS, MAP_ENDING
from mrcore.corpus.values import value_of
from mrcore.errors import CorruptionError
from mrcore.kernels.corpus.shards import IDS, LENGTHS, ORIGINS, BlockWriter, MapReader

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from mrcore.corpus.task import Task

_NEEDS_QUOTES = re.compile(rb'[,"\r\n]')


def run_shard_task(task: Task) -> None:
    """Runs an ``order``, ``cut`` or ``shards`` task, as named by ``task.function``."""
    step = task.job.end
    assert isinstance(step, Tokenize)
    {"order": _order, "cut": _cut, "shards": _write_shards}[task.function](task, step)


def _next_value(records: Iterator[tuple[bytes, bytes]]) -> bytes:
    record = next(records, None)
    if record is None:
        raise CorruptionError("an intermediate file lacks token ids: run the job again")
    return record[1]


def _csv_field(text: str) -> bytes:
    """Returns a text as a CSV field, quoted if necessary."""
    encoded = text.encode(errors="backslashreplace")
    return b'"%b"' % encoded.replace(b'"', b'""') if _NEEDS_QUOTES.search(encoded) else encoded


def _id_csv_field(raw_id: bytes) -> bytes:
    """Returns a document's id, given as raw JSON, as a CSV field."""
    value = value_of(raw_id)
    return b"" if value is None else _csv_field(value if isinstance(value, str) else json.dumps(value))


def _order(task: Task, step: Tokenize) -> None:
    """Writes one partition's documents in their final order, as streams of lengths, origins and token ids."""
    width = DTYPES[step.dtype].width
    start, end = [b"" if token is None else token[1].to_bytes(width, "little") for token in (step.bos, step.eos)]
    places = msgspec.msgpack.decode(task.sealed("places"))
    # Skip reference files, whose names are followed by a flag.
    spans = [span for span in places if span[2].endswith(b'"')]
    files = [(first, rows_before + 1, _csv_field(json.loads(name))) for first, rows_before, name in spans]
    blocks = BlockWriter(task.writer, task.spec.task, width, start, end, files, _id_csv_field)
    task.result_fields["sizes"] = blocks.write(task.records("runs"))


def _blocks(task: Task, stream: int) -> Iterator[bytes]:
    """Yields the blocks of one stream of the ``order`` tasks, reassembled from their shuffle records."""
    for _, pieces in itertools.groupby(task.records("runs", stream), lambda record: record[0]):
        yield b"".join([piece for _, piece in pieces])


def _cut(task: Task, step: Tokenize) -> None:
    """Finds the shard boundaries. For each full shard, writes the cumulative document and token counts as int64."""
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
        """Passes the next ``size`` bytes to ``write``."""
        while size:
            piece = self._rest or memoryview(_next_value(self._records))
            write(piece[:size])
            self._rest = piece[size:]
            size -= min(size, len(piece))


def _write_shards(task: Task, step: Tokenize) -> None:
    """Writes consecutive shards, each with its document map, token ids and index files.

    The task's ``numbers`` are the first shard's number, the documents and tokens to skip before that shard, and the
    document count of each shard.
    """
    first, skipped_documents, skipped_tokens, *counts = task.arguments.numbers
    layout = LAYOUTS[step.to]
    width = DTYPES[step.dtype].width
    origins = MapReader(_blocks(task, ORIGINS))
    origins.skip(skipped_documents)
    ids = _Ids(task)
    # Discard the ids that belong to earlier shards.
    ids.copy(skipped_tokens * width, len)
    for number, count in enumerate(counts, first):
        stem = f"{NAMED}part-{number:05d}"
        lengths = task.allocate(4 * count).cast("I")
        with task.part(stem + MAP_ENDING) as file:
            writer = LineWriter(file.write, "gzip")
            tokens = origins.write(writer.write, lengths)
            writer.close()
        with task.part(stem + layout.ending, lengths.__len__) as file:
            ids.copy(tokens * width, file.write)
        for ending, blocks in layout.indexes(step, lengths).items():
            with task.part(stem + ending) as file:
                for block in blocks:
                    file.write(block)
