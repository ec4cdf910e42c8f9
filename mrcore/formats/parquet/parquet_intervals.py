"""Reads and writes Parquet's type INTERVAL, which pyarrow reads as 12 bare bytes and cannot write.

::

    stored := months:u32 days:u32 milliseconds:u32                      little-endian
    text   := [N year(s)] [N month(s)] [N day(s)] [HH:MM:SS[.fff]]      as DuckDB prints it, and PostgreSQL reads it

Inside the engine, an interval is text with the type :func:`mrcore.formats.arrow.arrow_types.interval_type`. The writer
passes the raw bytes to pyarrow, and then adds the INTERVAL annotation to the footer that pyarrow wrote.
"""

from __future__ import annotations

import itertools
import re
import struct
from typing import Any

from mrcore.errors import BadRecordError
from mrcore.formats.arrow.arrow_leaves import leaf_types, transform_batch_leaves, transform_schema_leaves
from mrcore.formats.arrow.arrow_library import import_pyarrow
from mrcore.formats.arrow.arrow_types import interval_type
from mrcore.formats.parquet.parquet_schema import CONVERTED_INTERVAL
from mrcore.kernels.formats.thrift import INT, STRUCTS, read_struct

_STORED = struct.Struct("<III")
_TEXT = r"(?:(\d+) years? ?)?(?:(\d+) months? ?)?(?:(\d+) days? ?)?(?:(\d+):(\d\d):(\d\d)(?:\.(\d{1,3}))?)?"
# The field converted_type of a SchemaElement: an i32 whose id is two more than that of the name.
_ANNOTATION = bytes([0x25, CONVERTED_INTERVAL << 1])


def interval_texts(stored: Any) -> Any:
    """Converts an array of 12-byte Parquet intervals to their text form."""
    arrow = import_pyarrow()
    texts = [None if value is None else _text_of(*_STORED.unpack(value)) for value in stored.to_pylist()]
    return arrow.ExtensionArray.from_storage(interval_type(), arrow.array(texts, arrow.string()))


def interval_bytes(intervals: Any) -> Any:
    """Converts an array of interval texts to Parquet's 12-byte form.

    Raises:
        BadRecordError: a user function replaced an interval with text that is not an interval.
    """
    arrow = import_pyarrow()
    texts = intervals.storage.to_pylist()
    values = [_bytes_of(text) if text else None for text in texts]  # the fields of a null struct are empty texts
    return arrow.array(values, arrow.binary(_STORED.size))


def _text_of(months: int, days: int, milliseconds: int) -> str:
    """Formats an interval, as in ``1 year 2 months 3 days 04:05:06.007``."""
    counts = {"year": months // 12, "month": months % 12, "day": days}
    parts = [f"{count} {unit}{'' if count == 1 else 's'}" for unit, count in counts.items() if count]
    if milliseconds or not parts:
        seconds, fraction = divmod(milliseconds, 1000)
        clock = f"{seconds // 3600:02}:{seconds // 60 % 60:02}:{seconds % 60:02}"
        parts.append(f"{clock}.{fraction:03}".rstrip("0") if fraction else clock)
    return " ".join(parts)


def _bytes_of(text: str) -> bytes:
    """Parses an interval into Parquet's 12 bytes. Raises ``BadRecordError`` if it is invalid or too large."""
    if match := re.fullmatch(_TEXT, text):
        years, months, days, hours, minutes, seconds = [int(number or 0) for number in match.groups()[:6]]
        milliseconds = ((hours * 60 + minutes) * 60 + seconds) * 1000 + int((match[7] or "").ljust(3, "0"))
        counts = (12 * years + months, days, milliseconds)
        if max(counts) < 1 << 32:
            return _STORED.pack(*counts)
    remedy = "write it as in '1 year 2 months 3 days 04:05:06.007', or write text with --plain-types"
    raise BadRecordError(f"not an interval that Parquet can store: {text[:60]!r}: {remedy}")


def parquet_writer(file: Any, schema: Any, options: dict[str, Any]) -> Any:
    """Returns a pyarrow ``ParquetWriter``, or a wrapper around one if the schema has intervals."""
    if any(kind == interval_type() for _, kind in leaf_types(schema)):
        return _IntervalWriter(file, schema, options)
    return import_pyarrow().parquet.ParquetWriter(file, schema, **options)


class _FooterCapturingFile:
    """A file wrapper that forwards writes until ``held`` is set, and then buffers them to capture the footer."""

    closed = False

    def __init__(self, file: Any) -> None:
        self._file = file
        self.held: bytearray | None = None

    def write(self, data: Any) -> None:
        if self.held is None:
            self._file.write(data)
        else:
            self.held += data

    def close(self) -> None:
        self.closed = True


class _IntervalWriter:
    """Wraps pyarrow's ``ParquetWriter`` to write INTERVAL columns. It has only the methods that mrcore calls."""

    def __init__(self, file: Any, schema: Any, options: dict[str, Any]) -> None:
        arrow = import_pyarrow()
        leaves = list(leaf_types(schema))
        self._file = file
        self._end = _FooterCapturingFile(file)
        self._is_interval = [kind == interval_type() for _, kind in leaves]
        self._changes = {path: interval_bytes for path, kind in leaves if kind == interval_type()}
        self._schema = transform_schema_leaves(schema, self._changes)
        # Intervals have no order, so the format allows no statistics for them.
        ordered = [path[0] for path, _ in leaves if len(path) == 1 and path not in self._changes]
        target = arrow.PythonFile(self._end, mode="w")
        self._writer = arrow.parquet.ParquetWriter(target, self._schema, write_statistics=ordered, **options)

    def write_batch(self, batch: Any) -> None:
        self._writer.write_batch(transform_batch_leaves(batch, self._changes))

    def write_table(self, table: Any, row_group_size: int) -> None:
        batches = [transform_batch_leaves(batch, self._changes) for batch in table.to_batches()]
        self._writer.write_table(import_pyarrow().Table.from_batches(batches, self._schema), row_group_size)

    def close(self) -> None:
        """Captures the footer that pyarrow writes, adds the INTERVAL annotations, and writes it to the file."""
        if self._end.held is not None:
            return
        tail = bytearray()
        self._end.held = tail
        self._writer.close()
        footer_start = len(tail) - 8 - int.from_bytes(tail[-8:-4], "little")
        footer = self._annotated(bytes(tail[footer_start:-8]))
        self._file.write(bytes(tail[:footer_start] + footer + len(footer).to_bytes(4, "little") + tail[-4:]))

    def _annotated(self, footer: bytes) -> bytes:
        """Returns the footer with the INTERVAL annotation added to the schema element of each interval column."""
        offsets = read_struct(footer, 0, (None, STRUCTS))[0][1]
        elements = [footer[start:stop] for start, stop in itertools.pairwise(offsets)]
        leaves = [index for index, element in enumerate(elements) if read_struct(element, 0, (INT,))[0][0] is not None]
        for index, is_interval in zip(leaves, self._is_interval, strict=True):
            if is_interval:
                elements[index] = _with_annotation(elements[index])
        return footer[: offsets[0]] + b"".join(elements) + footer[offsets[-1] :]


def _with_annotation(element: bytes) -> bytes:
    """Adds the INTERVAL annotation to a serialized ``SchemaElement``, in which only a field id may follow the name."""
    field_id = read_struct(element, 0, (*[None] * 8, INT))[0][8]
    if field_id is None:
        return element[:-1] + _ANNOTATION + b"\0"
    # A Thrift field header holds the delta from the previous id: 5 after the name, but 3 after the annotation.
    header_offset = len(element) - 2 - max(1, -(-((field_id << 1) ^ (field_id >> 31)).bit_length() // 7))
    return element[:header_offset] + _ANNOTATION + b"\x35" + element[header_offset + 1 :]
