"""Rows as kernels take them: batches of columns."""

from __future__ import annotations

import json

from hypothesis import strategies as st

from mrcore.formats.json.json_text import text_in_json
from mrcore.kernels.formats.csv import CsvReader
from mrcore.kernels.formats.json import JsonReader
from mrcore.kernels.values.columns import Columns

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from rows_reference import Row

TYPES = ("int", "float", "string")
FLOATS = st.floats(allow_nan=False, allow_infinity=False) | st.sampled_from([0.1, 1e300, -1e300, 5e-324, 0.0])


def _field(value: object) -> str:
    return "" if value is None else '"' + str(value).replace('"', '""') + '"'


def batches(rows: list[Row]) -> Iterator[Columns]:
    """Rows of TYPES as batches, through the reader of CSV."""
    text = "".join([",".join(map(_field, row)) + "\n" for row in rows]).encode()
    columns = Columns(TYPES)
    reader = CsvReader(columns, 3, (0, 1, 2))
    reader.begin(text)
    while reader.read(len(text), len(text), True):
        yield columns
    assert not reader.fault


def json_batches(rows: list[Row], types: tuple[str, ...]) -> Iterator[Columns]:
    """Rows of the types as batches, through the reader of JSON, which tells an empty string from none."""
    columns = Columns(types)
    reader = JsonReader(columns, [(b"%d" % at,) for at in range(len(types))], [False] * len(types))
    lines = [json.dumps({str(at): value for at, value in enumerate(row)}, default=text_in_json) for row in rows]
    text = "".join([f"{line}\n" for line in lines]).encode()
    reader.begin(text + b"\n" * 600)
    while reader.read(len(text), len(text), True):
        yield columns
    assert not reader.fault, reader.fault
