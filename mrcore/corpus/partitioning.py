"""Writes the kept records to Hive partitions, with one file per partition and contributing input file.

A scan task cannot keep a compressed file open for each of hundreds of languages. The records are therefore shuffled,
with a stable sort by the key ``input file number:u64 directory``, and each reduce task writes one file at a time.
"""

from __future__ import annotations

import functools
import itertools
import os

import msgspec
from xxhash import xxh3_64_intdigest

from mrcore.corpus.lines import LineWriter
from mrcore.corpus.report import check_groups
from mrcore.corpus.task import FIRST, NAMED
from mrcore.corpus.values import canonical, value_of
from mrcore.errors import InputError, shown
from mrcore.formats.discovery.folders import folder_of
from mrcore.kernels.corpus.documents import send

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from mrcore.corpus.scan import Scan
    from mrcore.corpus.task import Task


def divide(scan: Scan) -> None:
    """Runs a task that sends each kept record to the shuffle, keyed by its input file and Hive partition."""
    task = scan.task
    batch = scan.batch
    column = task.job.partition_by
    partitions = task.arguments.partitions

    @functools.cache
    def folder_for(raw_value: bytes) -> bytes:
        check_groups(folder_for.cache_info().currsize + 1, column)
        value = value_of(canonical(raw_value))
        if isinstance(value, list | dict):
            remedy = "partition by a column of strings or numbers"
            raise InputError(f"{column!r} is {shown(raw_value[:60])}: {shown(scan.span.path)}: {remedy}")
        return os.fsencode(folder_of([column], [value]))

    for _ in scan.batches():
        record_of = scan.reader.serializer() if task.arguments.layout else None
        for index, raw_value in enumerate(scan.column(column)):
            if batch.reasons[index] is not None:
                continue
            key = scan.span.document.to_bytes(8) + folder_for(raw_value)
            partition = FIRST + xxh3_64_intdigest(key) % partitions
            if record_of is None:
                batch.write(functools.partial(_send_view, task, partition, key), None, index, index + 1)
            else:
                send(task.writer, partition, key, record_of(index))


def _send_view(task: Task, partition: int, key: bytes, view: memoryview) -> None:
    send(task.writer, partition, key, bytes(view))


def write_partitions(task: Task) -> None:
    """Runs a reduce task that writes the files of Hive partitions.

    The task's arguments give the output name and codec for each input file.
    """
    arguments = task.arguments
    for key, records in itertools.groupby(task.records("runs"), lambda record: record[0]):
        number = int.from_bytes(key[:8])
        counts: list[int] = []
        with task.part(NAMED + os.fsdecode(key[8:] + arguments.names[number]), counts.pop) as file:
            if arguments.layout:
                counts.append(_write_table(task, file.write, records))
            else:
                counts.append(_write_lines(LineWriter(file.write, arguments.outputs[number][0]), records))


def _write_lines(writer: LineWriter, records: Iterable[tuple[bytes, bytes]]) -> int:
    """Writes shuffled lines, closes the writer and returns their count. A long line may span several records."""
    count = 0
    for _, piece in records:
        writer.write(piece)
        count += piece.endswith(b"\n")
    writer.close()
    return count


def _write_table(task: Task, write: Callable[[bytes], None], records: Iterable[tuple[bytes, bytes]]) -> int:
    from mrcore.corpus.tables import Layout, TableWriter

    writer = TableWriter(write, msgspec.msgpack.decode(task.arguments.layout, type=Layout), task.job, task.env.folder)
    try:
        count = writer.add_shuffled(records)
        writer.close()
    finally:
        writer.abandon()
    return count
