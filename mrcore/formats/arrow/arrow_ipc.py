"""Reads and writes files of Apache Arrow with pyarrow: those called ``.arrow``, ``.feather`` or ``.ipc``, and streams.

A file has a footer that says where its record batches are, so several tasks can read one file. A stream has none, and
one task reads it. The few numbers that are read here without pyarrow are those that it does not tell: at which byte a
record batch begins, and how many rows are before it. Both formats have tables of
:mod:`mrcore.formats.arrow.flatbuffers`::

    file   := "ARROW1" 00 00 message* footer:table size:i32 "ARROW1"
    footer := fields[3]: u32 distance to a vector, count:u32 block*
    block  := offset:i64 metadata_size:i32 00000000 body_size:i64
    message := FFFFFFFF size:i32 table        the first four bytes are missing in files before 2019
              fields[2]: u32 distance to the table of the record batch, whose fields[0] is its number of rows:i64
              fields[3]: the size of the body that follows:i64
"""

from __future__ import annotations

import contextlib
import os
import struct
from typing import Any

from mrcore.formats.arrow import pandas_index
from mrcore.formats.arrow.arrow_leaves import leaf_types
from mrcore.formats.arrow.flatbuffers import child, scalar, target_of
from mrcore.formats.arrow.table_writer import TableWriter
from mrcore.formats.discovery.paths import FRAME_NAME, HELD
from mrcore.formats.parquet.pyarrow_reader import BATCH_ROWS, RowGroup, TableFile
from mrcore.formats.parquet.spark_calendar import Calendar
from mrcore.formats.parquet.time_corrections import is_time
from mrcore.formats.registry import ARROW_MEMORY, has_trailer
from mrcore.formats.row_form import Arrow
from mrcore.storage.inputs.remote_files import expect_samples, object_of, read_at, size_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from mrcore.formats.arrow.arrow_arrays import Batch

MAGIC = b"ARROW1"
STREAM = b"\xff\xff\xff\xff"  # with which a stream begins
MAP_BYTES = ARROW_MEMORY // 3  # a larger file is mapped, because a record batch may be as large as the file
REOPEN_BYTES = 8 << 20
_DEFAULT_FORM = Arrow()
_BLOCK = struct.Struct("<qi4xq")


class ArrowFile(TableFile):
    """An open file or stream of Arrow; see :class:`mrcore.formats.parquet.pyarrow_reader.ParquetFile`, whose members it
    has.
    """

    kind = "Arrow IPC"
    errors = (struct.error,)

    def __init__(self, fd: int, path: bytes, form: Arrow = _DEFAULT_FORM) -> None:
        super().__init__(path)
        self._fd = fd
        self._size = size_of(fd)
        self._is_stream = read_at(fd, len(MAGIC), 0) != MAGIC
        self._is_old = read_at(fd, 4, 0 if self._is_stream else 8) != b"\xff" * 4  # of 2019 or before
        # The copy of a data frame is not compressed, and nothing truncates it, so it is always read in place.
        self._is_frame = path.endswith(HELD + FRAME_NAME)
        self._opened_for: tuple[Sequence[str], int] | None = None  # the columns and the stretch of self._file
        self._file = self._try(lambda: self._open(None))
        self.schema = self._file.schema
        for leaf, kind in leaf_types(self.schema) if form.clip_dates else ():
            if is_time(kind):
                self._correct_times(leaf, Calendar.GREGORIAN, is_clipped=True)
        described = (self.schema.metadata or {}).get(pandas_index.KEY) if form.pandas_index else None
        self._index = pandas_index.find_range_index(described, self.schema.names, self._count_rows)
        self.schema = self._schema_as_read(self.schema)

    def _count_rows(self) -> int:
        """Returns the number of rows, for which a stream has to be read."""
        if not self.schema.names:
            return -1  # no column could count rows for the index
        if self._is_stream:
            stream = self._try(lambda: self._open(self.schema.names[:1]))
            return sum([batch.num_rows for batch in self._tried(stream)])
        return sum([group.rows for group in self.row_groups])

    def _open(self, columns: Sequence[str] | None) -> Any:
        """Returns what reads some columns, or all of them."""
        arrow = self._arrow
        source = self._source(self._fd)
        if isinstance(source, str):
            source = arrow.memory_map(source) if self._size > MAP_BYTES or self._is_frame else arrow.OSFile(source)
        # Before version 25, pyarrow cannot choose columns of old files.
        reads_all = self._is_old or self._is_frame
        fields = None if columns is None or reads_all else [self.schema.get_field_index(name) for name in columns]
        options = arrow.ipc.IpcReadOptions(
            ensure_alignment=arrow.lib.Alignment.DataTypeSpecific, use_threads=False, included_fields=fields
        )
        return (arrow.ipc.open_stream if self._is_stream else arrow.ipc.open_file)(source, options=options)

    @property
    def row_groups(self) -> list[RowGroup]:
        """The record batches, in their order; of a stream, one that stands for all of them."""
        return [RowGroup(0, 0, 0)] if self._is_stream else self._try(lambda: _record_batches(self._fd, self._size))

    def batches(self, group: RowGroup, paths: Sequence[tuple[str, ...]], *, coded: bool = False) -> Iterator[Batch]:
        """Yields the rows of a record batch, in smaller ones. They have what the file has, whatever ``coded`` says."""
        columns = list(dict.fromkeys(path[0] for path in self._stored_paths(paths)))
        yield from self._as_read(self._stored_batches(group, columns), group.first_row, paths)

    def _stored_batches(self, group: RowGroup, columns: Sequence[str]) -> Iterator[Batch]:
        # Opening takes longer than reading a batch. It is repeated only so that the mapped pages do not add up.
        wanted = (columns, group.start // REOPEN_BYTES)
        if self._is_stream or wanted != self._opened_for:
            self._file = self._try(lambda: self._open(columns))
            self._opened_for = wanted
        file = self._file
        if self._is_stream:
            for batch in self._tried(file):
                yield from self._sliced(batch.select(columns))
        else:
            yield from self._sliced(self._try(lambda: file.get_batch(group.number)).select(columns))

    def _sliced(self, batch: Batch) -> Iterator[Batch]:
        self._try(lambda: batch.validate(full=True))  # the bytes are as they stood in the file, also places of strings
        for start in range(0, batch.num_rows, BATCH_ROWS):
            yield batch.slice(start, BATCH_ROWS)


def _record_batches(fd: int, size: int) -> list[RowGroup]:
    """Returns where the record batches of a file are."""
    found = []
    rows = 0
    blocks = _blocks(fd, size)
    one = object_of(fd)
    with expect_samples((one.reference(), start, start + length) for start, length, _ in blocks if one is not None):
        for index, (start, length, _) in enumerate(blocks):
            found.append(RowGroup(index, start, rows, _rows(read_at(fd, length, start))))
            rows += found[-1].rows
    return found


def _blocks(fd: int, size: int) -> list[tuple[int, int, int]]:
    """Returns the blocks that the footer of a file lists."""
    end = size - len(MAGIC) - 4
    (length,) = struct.unpack("<i", read_at(fd, 4, end))
    footer = read_at(fd, length, end - length)
    at = child(footer, target_of(footer), 3)
    if not at:
        return []
    (count,) = struct.unpack_from("<I", footer, at)
    return list(_BLOCK.iter_unpack(footer[at + 4 : at + 4 + count * _BLOCK.size]))


def _rows(message: bytes) -> int:
    """Returns the number of rows of the record batch that a message has."""
    table = message[8 if message.startswith(STREAM) else 4 :]
    return scalar(table, child(table, target_of(table), 2), 0, "q")


def is_complete(fd: int) -> bool:
    """Whether a file has its trailer. Values may look like the end of a stream, so its messages are traversed."""
    at = 0
    size = os.fstat(fd).st_size
    if size <= 8 or os.pread(fd, 8, size - 8) != STREAM + bytes(4):
        return has_trailer(fd)
    with contextlib.suppress(struct.error):  # the last message is incomplete
        while at + 8 <= size and (length := struct.unpack("<4xI", os.pread(fd, 8, at))[0]):
            table = os.pread(fd, min(length, size), at + 8)
            at += 8 + length + scalar(table, target_of(table), 3, "Q")
    return at + 8 == size


class ArrowWriter(TableWriter):
    """Writes a file of Arrow without compression, so that others can map it."""

    group_rows = BATCH_ROWS
    batch_bytes = 8 << 20  # so that most groups are one record batch, and need not be concatenated

    def _open(self, file: Any) -> Any:
        return self._arrow.ipc.new_file(file, self._schema)

    def _write_group(self, table: Any) -> None:
        self._file.write_table(table.combine_chunks())
