"""Reads the first texts of some columns of a CSV or JSON file, at planning. Faulty rows are left to the job."""

from __future__ import annotations

from typing import Any

import msgspec

from mrcore.formats.codecs.decompression import open_head, open_start
from mrcore.formats.row_form import BOM, Csv
from mrcore.kernels.values.columns import Columns
from mrcore.storage.filesystem.files import reading
from mrcore.storage.inputs.remote_files import read_at

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Generator, Iterator, Sequence

    from mrcore.formats.discovery.inputs import Input
    from mrcore.formats.row_form import Column, JsonLines

PIECE_BYTES = 1 << 15  # most callers need only the first values
ROW_BYTES = 4 << 20  # a longer row ends the sample


def texts_of(source: Input, form: Csv | JsonLines, columns: Sequence[Column], most: int) -> Generator[list[list[str]]]:
    """Yields the texts that each of some columns has in about so many bytes of a file, in batches.

    Raises:
        InputError: the file cannot be read.
    """
    with reading(source.path):
        if isinstance(form, Csv):
            batches = _of_csv(source, form, [column.name for column in columns], most)
        else:
            batches = _of_json(source, [column.path or (column.name,) for column in columns], most)
        for batch in batches:
            yield [[text for text in texts if text not in form.nulls] for texts in batch] if form.nulls else batch


def _of_csv(source: Input, form: Csv, names: list[str], most: int) -> Iterator[list[list[str]]]:
    from mrcore.formats.csv.csv_header import read_header, reader_of

    with open_head(source, most, form.encoding) as head:
        header = read_header(head.fd, source.path, form)
        places = {name: place for place, name in enumerate(header.names)}
        if not places.keys() >= {*names}:
            return
        columns = Columns(["binary"] * len(names))
        reader = reader_of(form, header, columns, [places[name] for name in names])
        base = header.end
        size = PIECE_BYTES
        while base < min(head.size, header.end + most) and size <= ROW_BYTES:
            text = read_at(head.fd, min(size, head.size - base), base)
            at = 0
            is_end = base + len(text) >= head.size
            while at < len(text):
                reader.begin(text, at)
                while reader.read(len(text), len(text), is_end and head.is_whole):
                    yield [_lines(columns, index) for index in range(len(names))]
                at = reader.next
                if not reader.fault:
                    break
                at = reader.fault_end or text.find(b"\n", at) + 1 or len(text)
            reader.end()
            if is_end:
                return
            base = base + at
            size = size if at else 2 * size


def _lines(columns: Columns, index: int) -> list[str]:
    return columns.text(index).decode(errors="replace").split("\n")[:-1]


def _of_json(source: Input, paths: list[tuple[str, ...]], most: int) -> Iterator[list[list[str]]]:
    from mrcore.formats.json.json_documents import LinesOfDocuments, read_up_to

    with open_start(source, most) as read:
        lines = LinesOfDocuments(read, source.path, is_whole=False)
        rest = b""
        for _ in range(0, most, PIECE_BYTES):
            piece = read_up_to(lines.readinto, PIECE_BYTES)
            *whole, rest = (rest + piece + (b"\n" if len(piece) < PIECE_BYTES else b"")).split(b"\n")
            rows = [_row_of(line) for line in whole]
            yield [[text for row in rows if isinstance(text := _value_in(row, path), str)] for path in paths]
            if len(piece) < PIECE_BYTES:
                return


def _row_of(line: bytes) -> Any:
    try:
        return msgspec.json.decode(line.removeprefix(BOM))
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):
        return None


def _value_in(value: Any, path: tuple[str, ...]) -> Any:
    for key in path:
        value = value.get(key) if isinstance(value, dict) else None
    return value
