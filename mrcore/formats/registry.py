"""The registry of file formats, used by detection, command-line options, the planner, scans, writers and streams.

CSV and JSON lines are parsed and written by native kernels, so their entries only name them. Every other format is
*columnar*: a module exchanges its rows with the engine as Arrow record batches. Entries name that module's classes as
``"module:name"``, and it is imported on first use. ``mrcore --help`` loads this table, so it imports no format.
``docs/internals/extending.md`` describes how to add a format.
"""

from __future__ import annotations

import importlib
import os
from typing import Any

from mrcore.base.tuples import NamedTuple

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.formats.arrow.table_writer import TableWriter
    from mrcore.formats.parquet.pyarrow_reader import TableFile
    from mrcore.formats.row_form import Column, ColumnarForm

ARROW_MEMORY = 96 << 20  # bytes that pyarrow and its buffers use for row groups of typical size
# The native Parquet scan may always hold this many bytes. Pages beyond its limit go to a mapped file.
SCAN_BYTES_MIN = 4 << 20
SCAN_SHARE = 3  # the scan may also hold a task's memory divided by this number
FORMATS: dict[str, FileFormat] = {}
COLUMNAR: dict[str, FileFormat] = {}
SUFFIXES: dict[bytes, str] = {}  # maps a file suffix to the name of its format
TRAILERS: list[bytes] = []


class FileFormat(NamedTuple):
    """Describes a file format that stores rows.

    Attributes:
        name: the value of ``--format`` and ``--to``, and the suffix of part files. Plans and stream states store it.
        title: the name of the format in messages.
        suffixes: its file name suffixes, in lower case.
        method: the suffix of its ``read_`` and ``write_`` functions, or empty if it has no such functions.
        magic: the bytes that a file may begin with; ``?`` matches any byte, but cannot come first.
        trailers: the bytes that a complete file may end with, at most 8.
        reader: names a subclass of ``TableFile``, which reads the schema and the rows of a file.
        writer: names a subclass of ``TableWriter``.
        complete: names a function that takes a file descriptor and returns whether the file is complete. If empty, a
            file is complete when it has a trailer.
        is_compressed: the rows are several times as large as the file, which affects the sizes of tasks.
        has_statistics: the reader knows the value ranges of row groups, so the planner pushes predicates down.
    """

    name: str
    title: str
    suffixes: tuple[bytes, ...]
    method: str = ""
    magic: tuple[bytes, ...] = ()
    trailers: tuple[bytes, ...] = ()
    reader: str = ""
    writer: str = ""
    complete: str = ""
    is_compressed: bool = False
    has_statistics: bool = False

    def open(self, fd: int, path: bytes, form: ColumnarForm | None = None) -> TableFile:
        """Returns a reader of an open file, which the caller closes. Raises ``InputError`` if the file is corrupt.

        Args:
            form: the user's read options, if the format has any.
        """
        reader: Callable[..., TableFile] = _load(self.reader)
        return reader(fd, path) if form is None else reader(fd, path, form)

    def create(self, write: Callable[[memoryview], None], columns: tuple[Column, ...]) -> TableWriter:
        """Returns a writer that passes the bytes of a file to ``write``."""
        return _load(self.writer)(write, columns)  # type: ignore[no-any-return]

    def is_complete(self, fd: int) -> bool:
        """Whether a file has been written to its end."""
        return bool(_load(self.complete)(fd)) if self.complete else has_trailer(fd)


def has_trailer(fd: int) -> bool:
    """Whether a file ends with the trailer of any format. The first 8 bytes may look like one, so they do not count."""
    size = os.fstat(fd).st_size
    return size > 8 and os.pread(fd, 8, size - 8).endswith(tuple(TRAILERS))


def _load(reference: str) -> Any:
    """Imports and returns the object that a ``"module:name"`` reference names."""
    module, _, name = reference.partition(":")
    return getattr(importlib.import_module(module), name)


def register(entry: FileFormat) -> None:
    """Adds a format. Must be called before importing the modules that derive constants from the registry."""
    FORMATS[entry.name] = entry
    SUFFIXES.update(dict.fromkeys(entry.suffixes, entry.name))
    TRAILERS.extend(entry.trailers)
    if entry.reader:
        COLUMNAR[entry.name] = entry


register(FileFormat("csv", "CSV", (b".csv", b".tsv"), "csv"))
register(FileFormat("jsonl", "JSON lines", (b".jsonl", b".ndjson", b".json"), "jsonl"))
register(
    FileFormat(
        "parquet",
        "Parquet",
        (b".parquet", b".pq"),
        "parquet",
        is_compressed=True,
        has_statistics=True,
        # Byte 0x15 begins a page header or the footer.
        magic=(b"PAR1\x15", b"PARE\x15"),
        trailers=(b"PAR1",),
        reader="mrcore.formats.parquet.pyarrow_reader:ParquetFile",
        writer="mrcore.formats.arrow.table_writer:ParquetWriter",
    )
)
register(
    FileFormat(
        "arrow",
        "Arrow",
        (b".arrow", b".feather", b".ipc"),
        "ipc",
        complete="mrcore.formats.arrow.arrow_ipc:is_complete",
        magic=(b"ARROW1\0\0", b"\xff\xff\xff\xff??\0\0?\0\0\0"),
        trailers=(b"ARROW1", b"\xff\xff\xff\xff\0\0\0\0"),
        reader="mrcore.formats.arrow.arrow_ipc:ArrowFile",
        writer="mrcore.formats.arrow.arrow_ipc:ArrowWriter",
    )
)
