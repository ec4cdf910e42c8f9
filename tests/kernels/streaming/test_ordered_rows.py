"""Rows whose keys ascend are searched as a sorted list would be."""

import bisect
import datetime

import pytest

from mrcore.formats.csv.csv_header import encode_row
from mrcore.kernels.formats.csv import CsvReader
from mrcore.kernels.streaming.ordered_rows import OrderedRows
from mrcore.kernels.values.columns import Columns, encode_key

TYPES = ("int", "timestamp", "string", "date", "float", "bool")
WHEN = datetime.datetime(1969, 12, 31, 23, 59, 59, 5)
DAY = datetime.date(2026, 3, 2)


def field(value):
    if value is None:
        return b""
    return encode_row([str(value).lower() if type(value) is bool else str(value)])[:-1]


def read(rows):
    """Returns what finds rows of an end and a key, how many it took of those that were read at once, and their text."""
    text = b"".join([b",".join(map(field, row)) + b"\n" for row in rows])
    columns = Columns(TYPES)
    found = OrderedRows(range(1, len(TYPES)), 0)
    taken = 0
    reader = CsvReader(columns, len(TYPES), range(len(TYPES)))
    reader.begin(text)
    while reader.read(len(text), len(text), True):
        added = found.add(columns, reader.offsets())
        taken += added
        if added < columns.rows:
            break
    return found, taken, text


def rows_of(count):
    return [(7, WHEN, f"key\0{at:05},", DAY, at / 3, at % 2 == 0) for at in range(count)]


def keys_of(rows):
    return [encode_key([*row[1:], None])[:-1] for row in rows]


@pytest.mark.parametrize("count", [1, 2, 1023, 1024, 1025, 3000])
def test_keys_are_those_of_single_rows(count):
    rows = rows_of(count)
    found, taken, text = read(rows)
    keys = keys_of(rows)
    assert (taken, len(found), found.end, found.stop) == (count, count, 7, len(text))
    assert [found.key(at) for at in range(count)] == keys
    assert b"".join([text[slice(*found.span(at))] for at in range(count)]) == text
    for key in (*keys[::97], b"", keys[-1] + b"\0", keys[0][:-1], keys[count // 2][:9]):
        assert found.find(key) == bisect.bisect_left(keys, key)


@pytest.mark.parametrize(
    ("row", "why"),
    [
        ((8, WHEN, "z", DAY, 1, True), "another window"),
        ((7, WHEN, "a", DAY, 1, True), "a key before the last one"),
        (rows_of(5)[4], "the same key again"),
        ((None, WHEN, "z", DAY, 1, True), "no window"),
    ],
)
def test_reading_stops_at_the_first_unsuitable_row(row, why):
    found, taken, _ = read([*rows_of(5), row, *rows_of(1)])
    assert taken == len(found) == (0 if row[0] is None else 5), why


def test_nulls_come_first():
    rows = [(7, WHEN, "a", None, 1.5, True), (7, WHEN, "a", DAY, None, False), (7, WHEN, "a", DAY, 0.0, None)]
    found, taken, _ = read(rows)
    assert taken == 3
    assert [found.key(at) for at in range(3)] == keys_of(rows) == sorted(keys_of(rows))


def test_a_missing_row_or_column_is_an_index_error():
    found, _, _ = read(rows_of(2))
    for ask in (found.key, found.span):
        with pytest.raises(IndexError, match="row 2 of 2"):
            ask(2)
    columns = Columns(("int",))
    with pytest.raises(IndexError, match="1 columns"):
        found.add(columns, memoryview(bytes(8)).cast("Q"))
