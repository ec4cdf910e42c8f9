"""Reads the first texts of one column of a CSV or JSON file, at planning. Faulty rows are left to the job."""

from __future__ import annotations

from typing import Any

import msgspec

from mrcore.formats.decompression import open_head, open_start
from mrcore.formats.row_form import BOM, Csv
from mrcore.kernels.columns import Columns
from mrcore.storage.files import reading
from mrcore.storage.remote_files import read_at

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from mrcore.formats.inputs import Input
    from mrcore.formats.row_form import Column, JsonLines

PIECE_BYTES = 1 << 17  # most callers need only the first values


def texts_of(source: Input, form: Csv | JsonLines, column: Column, most: int) -> Iterator[list[str]]:
    """Yields the texts that a column has in about so many bytes of a file, in batches.

    Raises:
        InputError: the file cannot be read.
    """
    with reading(source.path):
        if isinstance(form, Csv):
            yield from _of_csv(source, form, column.name, most)
        else:
            yield from _of_json(source, column.path or (column.name,), most)


def _of_csv(source: Input, form: Csv, name: str, most: int) -> Iterator[list[str]]:
    from mrcore.formats.csv_header import read_header, reader_of

    with open_head(source, most, form.encoding) as head:
        header = read_header(head.fd, source.path, form)
        if name not in header.names:
            return
        columns = Columns(["binary"])
        reader = reader_of(form, header, columns, [header.names.index(name)])
        base, size = header.end, PIECE_BYTES
        while base < min(head.size, header.end + most) and size <= 2 * max(most, PIECE_BYTES):
            text, at = read_at(head.fd, size, base), 0
            is_end = base + len(text) >= head.size
            while at < len(text):
                reader.begin(text, at)
                while reader.read(len(text), len(text), is_end and head.is_whole):
                    yield [one.decode(errors="replace").strip() for one in columns.values(0) if one]
                at = reader.next
                if not reader.fault:
                    break
                at = reader.fault_end or text.find(b"\n", at) + 1 or len(text)
            reader.end()
            if is_end:
                return
            base, size = base + at, size if at else 2 * size


def _of_json(source: Input, path: tuple[str, ...], most: int) -> Iterator[list[str]]:
    from mrcore.formats.json_documents import LinesOfDocuments, read_up_to

    with open_start(source, most) as read:
        lines, rest = LinesOfDocuments(read, source.path, is_whole=False), b""
        for _ in range(0, most, PIECE_BYTES):
            piece = read_up_to(lines.readinto, PIECE_BYTES)
            *whole, rest = (rest + piece + b"\n" * (len(piece) < PIECE_BYTES)).split(b"\n")
            yield [text for line in whole if isinstance(text := _value_in(line, path), str)]
            if len(piece) < PIECE_BYTES:
                return


def _value_in(line: bytes, path: tuple[str, ...]) -> Any:
    try:
        value = msgspec.json.decode(line.removeprefix(BOM))
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):
        return None
    for key in path:
        value = value.get(key) if isinstance(value, dict) else None
    return value
