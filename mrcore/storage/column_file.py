"""Column files hold the rows that a stage leaves for later stages, as typed batches.

::

    file    = "MRCOLS" version:u16 batch* entry* schema trailer
    entry   = end:u64 partition:u32 rows:u32            one for each batch, in file order
    schema  = MessagePack [[name, type], ...]
    trailer = batches:u64 schema_size:u64 check:u64     XXH3-64 of the entries, the schema and these two numbers

:mod:`mrcore.kernels.chunks` has the layout of a batch. The bytes of a file with one partition depend only on its rows,
and not on how they were handed to the writer.
"""

from __future__ import annotations

import contextlib
import os
import struct

import msgspec
from xxhash import xxh3_64_intdigest

from mrcore.errors import CorruptionError, shown
from mrcore.kernels.chunks import BatchDecoder, BatchEncoder
from mrcore.kernels.columns import BATCH
from mrcore.storage.files import reading
from mrcore.storage.mapped import open_input
from mrcore.storage.mapping import NoMappingError, map_read_only
from mrcore.storage.partfile import PartWriter

TYPE_CHECKING = False
if TYPE_CHECKING:
    import mmap
    from collections.abc import Iterator, Sequence
    from types import TracebackType
    from typing import Self

    from typing_extensions import Buffer

    from mrcore.kernels.columns import Columns
    from mrcore.storage.budget import DiskBudget

VERSION = 1
HEADER = b"MRCOLS" + VERSION.to_bytes(2, "little")
ENTRY, SIZES, CHECK = struct.Struct("<QII"), struct.Struct("<QQ"), struct.Struct("<Q")
WRITE_BYTES = 256 << 10


class ColumnWriter:
    """Writes a column file; a context manager with the errors of :class:`mrcore.storage.partfile.PartWriter`.

    Args:
        schema: the name and type of each column.
    """

    def __init__(
        self, path: bytes, schema: Sequence[tuple[str, str]], partitions: int = 1, *, sync: bool,
        disk: DiskBudget | None,
    ) -> None:  # fmt: skip
        self._schema = schema
        self._encoder = BatchEncoder([kind for _, kind in schema], partitions, self._append)
        self._buffer, self._index = bytearray(HEADER), bytearray()
        self._file = PartWriter(path, sync=sync, disk=disk)

    def add(self, columns: Columns, partition: int = 0) -> None:
        """Appends rows to one partition."""
        self._encoder.add(columns, partition)

    def scatter(self, columns: Columns, partitions: Buffer) -> None:
        """Appends each row to its own partition; ``partitions`` has a uint32 for each row."""
        self._encoder.scatter(columns, partitions)

    def finish(self) -> None:
        """Writes the remaining rows and the index. No row may follow."""
        self._encoder.finish()
        schema = msgspec.msgpack.encode(self._schema)
        footer = self._index + schema + SIZES.pack(len(self._index) // ENTRY.size, len(schema))
        self._buffer += footer + CHECK.pack(xxh3_64_intdigest(footer))
        self._flush()

    @property
    def rows(self) -> int:
        """Number of rows."""
        return self._encoder.rows

    @property
    def raw_bytes(self) -> int:
        """8 bytes for each value plus the bytes of the strings, however the rows are divided among files."""
        return self._encoder.raw_bytes

    @property
    def size(self) -> int:
        """Bytes of the file."""
        return self._file.size

    @property
    def check(self) -> str:
        """XXH3-64 of the file, as 16 hexadecimal digits."""
        return self._file.check

    def _append(self, partition: int, rows: int, batch: memoryview) -> None:
        self._buffer += batch
        self._index += ENTRY.pack(self._file.size + len(self._buffer), partition, rows)
        if len(self._buffer) >= WRITE_BYTES:
            self._flush()

    def _flush(self) -> None:
        full, self._buffer = self._buffer, bytearray()
        self._file.write(memoryview(full))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, tb: TracebackType | None) -> None:
        self._file.__exit__(kind, error, tb)


def read_batches(
    path: bytes, names: Sequence[str], columns: Columns, start: int = 0, stop: int | None = None,
    partition: int | None = None,
) -> Iterator[tuple[int, int]]:  # fmt: skip
    """Fills ``columns`` with each batch in turn; yields the number of its first row in the file, and its bytes.

    Args:
        names: of the wanted columns, whose types are those of ``columns``.
        start, stop: only the batches that begin at these offsets are read, so any offsets divide a file.
        partition: only its batches are read; None: all.

    Raises:
        CorruptionError: the file is damaged, or lacks a column.
        InputError: it cannot be read.
    """
    with open_input(path) as fd, contextlib.ExitStack() as stack:
        with reading(path):
            index, schema, batches_end = _read_footer(fd, path)
            mapped = _map(fd, stack)
        places = {column: at for at, column in enumerate(schema)}
        wanted = list(zip(names, columns.types, strict=True))
        if missing := [column for column in wanted if column not in places]:
            raise _corrupt(path, batches_end, f"no column {missing[0][0]!r} of type {missing[0][1]}")
        decode = BatchDecoder(columns, len(schema), [places[column] for column in wanted]).decode
        at, row = len(HEADER), 0
        for end, number, rows in ENTRY.iter_unpack(index):
            if not at <= end <= batches_end or not 0 < rows <= BATCH:
                raise _corrupt(path, at, "the index has an impossible batch")
            if stop is not None and at >= stop:
                return
            if at >= start and partition in (None, number):
                if mapped is None:
                    with reading(path):
                        data = _read(fd, path, at, end - at + 1)  # a batch without columns has no bytes
                if not (decode(data, 0, end - at, rows) if mapped is None else decode(mapped, at, end, rows)):
                    raise _corrupt(path, at, "a batch is damaged or cut off")
                yield row, end - at
            at, row = end, row + rows


def _map(fd: int, stack: contextlib.ExitStack) -> mmap.mmap | None:
    """Maps a file until the stack closes; None if its batches have to be read. Only the kernel may touch the map."""
    try:
        mapped = map_read_only(fd)
    except (NoMappingError, ValueError):
        return None

    def close() -> None:
        with contextlib.suppress(BufferError):  # a traceback may still hold a view of it
            mapped.close()

    stack.callback(close)
    return mapped


def _read_footer(fd: int, path: bytes) -> tuple[memoryview, list[tuple[str, str]], int]:
    """Returns the entries, the schema, and the offset behind the last batch."""
    trailer = os.fstat(fd).st_size - SIZES.size - CHECK.size
    if trailer < len(HEADER) or _read(fd, path, 0, len(HEADER)) != HEADER:
        raise _corrupt(path, 0, f"not a column file of version {VERSION}")
    batches, schema_size = SIZES.unpack(_read(fd, path, trailer, SIZES.size))
    start = trailer - schema_size - batches * ENTRY.size
    if start < len(HEADER):
        raise _corrupt(path, trailer, "no trailer: the file is cut off")
    footer = memoryview(_read(fd, path, start, trailer + SIZES.size + CHECK.size - start))
    if CHECK.unpack(footer[-CHECK.size :])[0] != xxh3_64_intdigest(footer[: -CHECK.size]):
        raise _corrupt(path, start, "the index fails its checksum")
    try:
        schema = msgspec.msgpack.decode(footer[batches * ENTRY.size : trailer - start], type=list[tuple[str, str]])
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise _corrupt(path, trailer - schema_size, f"an invalid schema ({error})") from None
    return footer[: batches * ENTRY.size], schema, start


def _read(fd: int, path: bytes, at: int, size: int) -> bytes:
    data = b""
    while len(data) < size:
        if not (more := os.pread(fd, size - len(data), at + len(data))):
            raise _corrupt(path, at + len(data), "the file was truncated while it was read")
        data += more
    return data


def _corrupt(path: bytes, at: int, what: str) -> CorruptionError:
    return CorruptionError(f"corrupt column file: {shown(path)}, byte {at}: {what}")
