"""Makes a column of a named ``RangeIndex``, which pandas stores only in the metadata of Parquet and Arrow files.

pandas writes every other index as a column behind the others, so this one goes there too. An index without a name only
numbers the rows, and is left out. So is one whose length is not the file's: programs that filter or partition a table
copy its metadata unchanged, and pandas then ignores it as well.
"""

from __future__ import annotations

import re

from mrcore.base.findings import Kind, report
from mrcore.base.tuples import NamedTuple
from mrcore.errors import shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Collection

KEY = b"pandas"
_UNNAMED = b'"index_columns": [{"kind": "range", "name": null'
_UNNAMED_RANGE = rb'"kind": "range", "name": null, "start": (-?\d+), "stop": (-?\d+), "step": (-?\d+)'
_LEFT_OUT = Kind("", "an index of pandas without a name is left out", "to keep it, write the file after reset_index()")
_PERIODS = Kind(
    "",
    "periods of pandas are read as they are stored, as ints that count from 1970",
    "to get dates, write the file after to_timestamp()",
)
_IF_TAKEN = "__index_level_0__"  # pandas' name for an index that is named like a column
_BLOCK_VALUES = 1 << 30
_DELTA_BINARY_PACKED = 5
_RLE = 3


class RangeIndex(NamedTuple):
    """An index: the name of its column, and its value for each row of the file."""

    name: str
    values: range

    def page(self, first_row: int, rows: int) -> bytes:
        """Returns some values as a Parquet data page, so that the native scan reads them like any other column.

        In the encoding DELTA_BINARY_PACKED, a constant step takes no bits for each value.
        """
        first = self.values[first_row] if rows else 0
        block = _zigzag(self.values.step) + b"\0"  # its least delta, and the bit width of its only miniblock
        body = _varint(_BLOCK_VALUES) + _varint(1) + _varint(rows) + _zigzag(first) + block * -(-rows // _BLOCK_VALUES)
        page_header = _thrift_ints(0, len(body), len(body))  # the type DATA_PAGE, and both sizes
        data_page_header = _thrift_ints(rows, _DELTA_BINARY_PACKED, _RLE, _RLE)
        return page_header + b"\x2c" + data_page_header + b"\0\0" + body  # field 5 is a struct; both structs end


def find_range_index(text: bytes | None, columns: Collection[str], count_rows: Callable[[], int]) -> RangeIndex | None:
    """Returns the index of a file, if it is to be a column.

    Args:
        text: the file's metadata under :data:`KEY`.
        columns: the names of those that the file stores.
    """
    if not text or b'"range"' not in text or _UNNAMED in text:  # nearly always, and then nothing is decoded
        return None
    import json

    try:
        (described,) = json.loads(text)["index_columns"]
        values = range(described["start"], described["stop"], described["step"])
        if described["kind"] != "range" or described["name"] is None or len(values) != count_rows():
            return None
    except (ValueError, KeyError, TypeError, OverflowError, RecursionError):
        return None  # not what pandas writes
    name = _IF_TAKEN if str(described["name"]) in columns else str(described["name"])
    fits_int64 = all(-(1 << 63) <= number < 1 << 63 for number in (*values[:1], *values[-1:], values.step))
    return RangeIndex(name, values) if fits_int64 and name not in columns else None


def report_omissions(text: bytes | None, path: bytes) -> None:
    """Reports what only pandas' metadata says of a file's rows, and is not read."""
    if text and b'"period[' in text:
        report(_PERIODS, 0, shown(path))
    if text and (numbers := re.search(_UNNAMED_RANGE, text)) and numbers.group(1, 3) != (b"0", b"1"):
        report(_LEFT_OUT, 0, f"range({b', '.join(numbers.groups()).decode()}) in {shown(path)}")


def with_stored_index(text: bytes, index: RangeIndex) -> bytes:
    """Returns pandas' metadata for a copy that has the index as a column, whatever rows it keeps."""
    import json

    metadata = json.loads(text)
    column = {
        "name": metadata["index_columns"][0]["name"],
        "field_name": index.name,
        "pandas_type": "int64",
        "numpy_type": "int64",
        "metadata": None,
    }
    columns = [*(metadata.get("columns") or ()), column]
    return json.dumps({**metadata, "index_columns": [index.name], "columns": columns}).encode()


def _thrift_ints(*numbers: int) -> bytes:
    """Returns consecutive fields of type i32, in Thrift's compact protocol."""
    return b"".join([b"\x15" + _zigzag(number) for number in numbers])


def _zigzag(number: int) -> bytes:
    return _varint((number << 1) ^ (number >> 63))


def _varint(number: int) -> bytes:
    encoded = bytearray()
    while number >= 0x80:
        encoded.append(number & 0x7F | 0x80)
        number >>= 7
    return bytes([*encoded, number])
