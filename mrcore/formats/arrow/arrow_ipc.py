"""Reads and writes Arrow IPC files (``.arrow``, ``.feather`` or ``.ipc``) and streams with pyarrow.

The footer of a file lists its record batches, so several tasks can read one file. A stream has no footer, so one task
reads it. pyarrow does not expose the byte offset of a record batch or the number of rows before it, so this module
parses them itself. Both formats consist of FlatBuffers tables (:mod:`mrcore.formats.arrow.flatbuffers`)::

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
STREAM = b"\xff\xff\xff\xff"  # the first bytes of a stream
MAP_BYTES = ARROW_MEMORY // 3  # a larger file is mapped, because a record batch may be as large as the file
# A file is reopened after this many bytes, to release its mapped pages.
REOPEN_BYTES = 8 << 20
_DEFAULT_FORM = Arrow()
_BLOCK = struct.Struct("<qi4xq")


class ArrowFile(TableFile):
    """An open Arrow IPC file or stream.

    It has the same interface as :class:`mrcore.formats.parquet.pyarrow_reader.ParquetFile`.
    """

    kind = "Arrow IPC"
    errors = (struct.error,)

    def __init__(self, fd: int, path: bytes, form: Arrow = _DEFAULT_FORM) -> None:
        super().__init__(path)
        self._fd = fd
        self._size = size_of(fd)
        self._is_stream = read_at(fd, len(MAGIC), 0) != MAGIC
        self._is_old = read_at(fd, 4, 0 if self._is_stream else 8) != b"\xff" * 4  # the format of 2019 or earlier
        # The copy of a data frame is not compressed, and nothing truncates it, so it is always read in place.
        self._is_frame = path.endswith(HELD + FRAME_NAME)
        # The columns and the region that self._file was opened for.
        self._opened_for: tuple[Sequence[str], int] | None = None
        self._file = self._call_checked(lambda: self._open(None))
        self.schema = self._file.schema
        for leaf, kind in leaf_types(self.schema) if form.clip_dates else ():
            if is_time(kind):
                self._correct_times(leaf, Calendar.GREGORIAN, is_clipped=True)
        pandas_metadata = (self.schema.metadata or {}).get(pandas_index.KEY) if form.pandas_index else None
        self._index = pandas_index.find_range_index(pandas_metadata, self.schema.names, self._count_rows)
        self.schema = self._schema_as_read(self.schema)

    def _count_rows(self) -> int:
        """Returns the number of rows, or -1 if there are no columns. A stream must be read to its end for this."""
        if not self.schema.names:
            return -1  # the index needs a stored column to count its rows
        if self._is_stream:
            stream = self._call_checked(lambda: self._open(self.schema.names[:1]))
            return sum([batch.num_rows for batch in self._iterate_checked(stream)])
        return sum([group.rows for group in self.row_groups])

    def _open(self, columns: Sequence[str] | None) -> Any:
        """Returns a pyarrow IPC reader for the given columns, or for all columns if None."""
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
        """The record batches in file order. A stream has a single entry that covers all its batches."""
        return (
            [RowGroup(0, 0, 0)]
            if self._is_stream
            else self._call_checked(lambda: _record_batches(self._fd, self._size))
        )

    def batches(self, group: RowGroup, paths: Sequence[tuple[str, ...]], *, coded: bool = False) -> Iterator[Batch]:
        """Yields a record batch in slices. Ignores ``coded``: arrays keep the encoding that they have in the file."""
        columns = list(dict.fromkeys(path[0] for path in self._stored_paths(paths)))
        yield from self._as_read(self._stored_batches(group, columns), group.first_row, paths)

    def _stored_batches(self, group: RowGroup, columns: Sequence[str]) -> Iterator[Batch]:
        """Yields the given columns of a record batch, or of a whole stream, in slices, exactly as they are stored."""
        # Opening takes longer than reading a batch. Reopen only to keep mapped pages from accumulating.
        selection = (columns, group.start // REOPEN_BYTES)
        if self._is_stream or selection != self._opened_for:
            self._file = self._call_checked(lambda: self._open(columns))
            self._opened_for = selection
        file = self._file
        if self._is_stream:
            for batch in self._iterate_checked(file):
                yield from self._sliced(batch.select(columns))
        else:
            yield from self._sliced(self._call_checked(lambda: file.get_batch(group.number)).select(columns))

    def _sliced(self, batch: Batch) -> Iterator[Batch]:
        """Validates a record batch and yields it in slices of at most ``BATCH_ROWS`` rows."""
        # The buffers, including string offsets, are unchecked so far.
        self._call_checked(lambda: batch.validate(full=True))
        for start in range(0, batch.num_rows, BATCH_ROWS):
            yield batch.slice(start, BATCH_ROWS)


def _record_batches(fd: int, size: int) -> list[RowGroup]:
    """Returns the byte offset, first row and row count of each record batch in an Arrow IPC file."""
    groups = []
    rows = 0
    blocks = _blocks(fd, size)
    remote = object_of(fd)
    with expect_samples(
        (remote.reference(), start, start + length) for start, length, _ in blocks if remote is not None
    ):
        for index, (start, length, _) in enumerate(blocks):
            groups.append(RowGroup(index, start, rows, _rows(read_at(fd, length, start))))
            rows += groups[-1].rows
    return groups


def _blocks(fd: int, size: int) -> list[tuple[int, int, int]]:
    """Reads the footer, and returns the offset, metadata size and body size of each record batch."""
    end = size - len(MAGIC) - 4
    (length,) = struct.unpack("<i", read_at(fd, 4, end))
    footer = read_at(fd, length, end - length)
    offset = child(footer, target_of(footer), 3)
    if not offset:
        return []
    (count,) = struct.unpack_from("<I", footer, offset)
    return list(_BLOCK.iter_unpack(footer[offset + 4 : offset + 4 + count * _BLOCK.size]))


def _rows(message: bytes) -> int:
    """Returns the row count in the IPC message of a record batch."""
    table = message[8 if message.startswith(STREAM) else 4 :]
    return scalar(table, child(table, target_of(table), 2), 0, "q")


def is_complete(fd: int) -> bool:
    """Whether an Arrow IPC file or stream has been written to its end.

    Data can look like the end-of-stream marker, so the messages of a stream are walked to confirm it.
    """
    offset = 0
    size = os.fstat(fd).st_size
    if size <= 8 or os.pread(fd, 8, size - 8) != STREAM + bytes(4):
        return has_trailer(fd)
    with contextlib.suppress(struct.error):  # the last message is incomplete
        while offset + 8 <= size and (length := struct.unpack("<4xI", os.pread(fd, 8, offset))[0]):
            table = os.pread(fd, min(length, size), offset + 8)
            offset += 8 + length + scalar(table, target_of(table), 3, "Q")
    return offset + 8 == size


class ArrowWriter(TableWriter):
    """Writes an uncompressed Arrow IPC file, so that readers can memory-map it."""

    group_rows = BATCH_ROWS
    batch_bytes = 8 << 20  # so that most groups are one record batch, and need not be concatenated

    def _open(self, file: Any) -> Any:
        return self._arrow.ipc.new_file(file, self._schema)

    def _write_group(self, table: Any) -> None:
        self._file.write_table(table.combine_chunks())
