"""Batches of columns: their lines read back, and keys of Python values sort and group as those of native code."""

from __future__ import annotations

import csv
import functools
import io
import json
import math
import random
from base64 import b64encode

import pytest
from hypothesis import given
from hypothesis import strategies as st
from row_batches import json_batches

from mrcore.engine.functions.native_lines import read_lines, read_row
from mrcore.formats.csv.csv_header import encode_row
from mrcore.kernels.formats.csv import CsvReader
from mrcore.kernels.values.columns import Columns, LineWriter, encode_key

VALUES = {
    "int": st.none() | st.integers(-(1 << 63), (1 << 63) - 1),
    "float": st.none() | st.floats(allow_nan=False),
    "string": st.none() | st.text(max_size=12) | st.sampled_from(["", "a,b", 'q"', "\t\\\n\r", "\\N", "\0"]),
    "binary": st.none() | st.binary(max_size=12) | st.sampled_from([b"", b"a,b", b"\t\\\n\r", b"\\N", b"\0\xff"]),
}
ROWS = st.lists(st.tuples(*VALUES.values()), max_size=20)
NAMES = tuple(VALUES)


def shown(value: object) -> str:
    if isinstance(value, bytes):
        return value.decode(errors="surrogateescape")
    return "" if value is None else value if isinstance(value, str) else repr(value)


def field(value: object) -> str:
    return "" if value is None else '"' + shown(value).replace('"', '""') + '"'


def columns_of(rows: list[tuple]) -> Columns:
    """A batch with these rows."""
    text = "".join(",".join(map(field, row)) + "\n" for row in rows).encode(errors="surrogateescape")
    columns = Columns(NAMES)
    reader = CsvReader(columns, 4, range(4))
    reader.begin(text)
    assert reader.read(len(text), len(text), True) == len(rows)
    return columns


def lines_of(columns: Columns, **style) -> bytes:
    writer = LineWriter(**style)
    return b"".join([bytes(chunk) for part in (writer.write(columns), writer.finish()) for chunk in part])


@given(ROWS, st.sets(st.integers(0, 19)))
def test_keep_retains_only_the_given_rows(rows, wanted):
    columns = columns_of(rows)
    kept = sorted(row for row in wanted if row < len(rows))
    columns.keep(kept)
    assert [list(row) for row in zip(*map(columns.values, range(4)), strict=True)] == [list(rows[row]) for row in kept]
    with pytest.raises(IndexError, match="of "):
        columns.keep([len(kept)])


@given(ROWS)
def test_lines_of_csv_are_read_back_by_the_standard_library(rows):
    columns = columns_of(rows)
    assert columns.dicts(NAMES) == [dict(zip(NAMES, row, strict=True)) for row in rows]
    text = lines_of(columns, room=50).decode(errors="surrogateescape")
    assert list(csv.reader(io.StringIO(text, newline=""))) == [list(map(shown, row)) for row in rows]


@given(ROWS)
def test_lines_with_escapes_keep_every_value(rows):
    lines = lines_of(columns_of(rows), form="tsv").split(b"\n")[:-1]
    types = tuple(zip(NAMES, NAMES, strict=True))
    assert [tuple(read_row(types, line).values()) for line in lines] == rows
    read = functools.partial(read_row, types)
    assert read_lines(read, [line + b"\n" for line in lines]) == [read(line) for line in lines]


@given(ROWS)
def test_lines_of_json_are_those_of_the_standard_library(rows):
    found = lines_of(columns_of(rows), form="jsonl", names=NAMES, room=50)
    rows = [[None if value in (math.inf, -math.inf) else value for value in row] for row in rows]
    encoder = json.JSONEncoder(ensure_ascii=False, separators=(",", ":"), default=lambda one: b64encode(one).decode())
    wanted = [encoder.encode(dict(zip(NAMES, row, strict=True))) for row in rows]
    assert found.decode() == "".join(f"{line}\n" for line in wanted)


def test_empty_string_and_null_differ_in_every_form():
    columns = columns_of([(None, None, "", b""), (None, None, None, None)])
    assert lines_of(columns) == b',,"",""\n,,,\n'
    assert lines_of(columns, form="tsv") == b"\\N\t\\N\t\t\n\\N\t\\N\t\\N\t\\N\n"
    assert lines_of(columns_of([(1, 2.0, "a;b", b";")]), delimiter=b";", quote=b"'") == b"1;2.0;'a;b';';'\n"


@given(ROWS)
def test_python_writes_rows_as_native_code_does(rows):
    assert b"".join(map(encode_row, rows)) == lines_of(columns_of(rows))


@pytest.mark.parametrize("room", [50, 1 << 18])
@pytest.mark.parametrize("digits", [1, 7, 8, 9, 18])
def test_columns_of_numbers_are_written_as_single_ones_are(room, digits):
    rng = random.Random(digits)
    low = -(10**digits) if digits > 8 else 0
    odd = [0.0, -0.0, 1e-4, 9.9e-5, 1e7, 9999999.99999999, 0.1 + 0.2, math.inf, None]
    rows = [
        (
            rng.randrange(low, 10**digits),
            round(rng.uniform(-1, 1) * 10 ** rng.randrange(9), rng.randrange(10)),
            "x" * rng.randrange(40) + (rng.choice(["", "", ",", '"']) if at > 300 else ""),
            b"y",
        )
        for at in range(450)
    ] + [(None, value, None, None) for value in odd]
    assert lines_of(columns_of(rows), room=room) == b"".join(map(encode_row, rows))


def rank(value: object) -> tuple:
    return (0,) if value is None else (1, value.encode()) if isinstance(value, str) else (1, value)


@given(
    st.one_of(
        [st.lists(st.tuples(of, other), min_size=2, max_size=2) for of in VALUES.values() for other in VALUES.values()]
    )
)
def test_keys_sort_as_their_values(pair):
    first, second = pair
    keys = encode_key(list(first)), encode_key(list(second))
    ranks = [tuple(map(rank, values)) for values in pair]
    assert (keys[0] < keys[1], keys[0] == keys[1]) == (ranks[0] < ranks[1], ranks[0] == ranks[1])


def test_there_is_one_zero_and_one_nan_in_keys():
    assert encode_key([-0.0]) == encode_key([0.0])
    assert encode_key([math.nan]) == encode_key([-math.nan]) > encode_key([math.inf])


@pytest.mark.parametrize("value", [bytearray(b"a"), (1,), 1 << 63])
def test_values_of_other_types_have_no_key(value):
    with pytest.raises((TypeError, OverflowError)):
        encode_key([value])


def test_a_range_of_rows_is_copied_with_its_nulls():
    rows = [(1, None), (None, "a"), (3, "b"), (4, None)]
    source = next(json_batches(rows, ("int", "string")))
    copy = Columns(("int", "string"))
    for start, stop in ((0, 4), (1, 3), (2, 3), (4, 4)):
        copy.copy_rows(source, start, stop)
        assert list(zip(copy.values(0), copy.values(1), strict=True)) == rows[start:stop]
    with pytest.raises(ValueError, match="rows 2 to 5 of 4"):
        copy.copy_rows(source, 2, 5)
