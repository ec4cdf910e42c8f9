"""Splits a whole CSV file into chunks of complete rows, for schema inference from all rows."""

from __future__ import annotations

from mrcore.formats.codecs.decompression import open_text
from mrcore.formats.csv.csv_header import reader_of
from mrcore.formats.json.json_documents import read_up_to
from mrcore.kernels.values.columns import Columns

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from mrcore.formats.csv.csv_header import Header
    from mrcore.formats.discovery.inputs import Input
    from mrcore.formats.row_form import Csv

PIECE_BYTES = 1 << 20
ROW_BYTES_MAX = 16 << 20  # a longer row more likely has an unclosed quote, which would pull the whole file into memory


def row_pieces(source: Input, form: Csv, header: Header) -> Iterator[bytes | None]:
    """Yields the rows below the header in chunks. If a row is too long to buffer, yields None and stops.

    Raises:
        InputError: the file cannot be read, or its compressed data is damaged.
    """
    reader = reader_of(form, header, Columns(()), ())
    with open_text(source, form.encoding) as read:
        read_up_to(read, header.end)
        rest = b""
        while more := read_up_to(read, max(PIECE_BYTES, len(rest))):
            text = rest + more
            reader.begin(text)
            end = reader.skip(len(text), len(text), False)
            reader.end()
            yield text[:end]
            rest = text[end:]
            if len(rest) > ROW_BYTES_MAX:
                yield None
                return
        yield rest
