"""Dates, timestamps and decimals in native code, against Python's own."""

from __future__ import annotations

import datetime
from decimal import Decimal
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from mrcore.formats.csv.csv_header import text_of
from mrcore.kernels.formats.csv import CsvReader
from mrcore.kernels.python.codec import decode_values, encode_values
from mrcore.kernels.values.columns import Columns, LineWriter
from mrcore.kernels.values.value import DECIMALS, counted, read_value, value_of

DECIMAL = st.tuples(st.integers(-(1 << 63), (1 << 63) - 1), st.integers(0, 18)).map(
    lambda pair: (Decimal(f"{pair[0]}e-{pair[1]}"), DECIMALS[pair[1]])
)
VALUES = (
    st.dates().map(lambda value: (value, "date"))
    | st.datetimes().map(lambda value: (value.replace(fold=0), "timestamp"))
    | DECIMAL
)


@given(VALUES)
def test_a_value_comes_back_from_its_number_its_text_and_its_code(pair):
    value, kind = pair
    found = counted(value)
    assert found is not None
    assert found[0] == kind
    (coded,) = decode_values(encode_values([value], None), None)
    for made in (value_of(*found), read_value(kind, text_of(value).encode()), coded):
        assert (type(made), str(made)) == (type(value), str(value))


def test_the_calendar_is_that_of_python():
    first = datetime.date(1, 1, 1)
    for days in (*range(0, 3_652_059, 97), *range(730_000, 732_000), 3_652_058):
        day = first + datetime.timedelta(days)
        number = day.toordinal() - datetime.date(1970, 1, 1).toordinal()
        assert (value_of("date", number), counted(day)) == (day, ("date", number))


@given(VALUES, st.sampled_from(["csv", "jsonl"]))
def test_a_value_is_read_and_written_as_a_column(pair, form):
    value, kind = pair
    columns = Columns([kind, "int"])
    reader = CsvReader(columns, 2, range(2), delimiter=b",", quote=b'"', nulls=[])
    text = text_of(value).encode() + b",1\n,2\n"
    reader.begin(text)
    assert reader.read(len(text), len(text), True) == 2, reader.fault
    assert [str(columns.values(0)[0]), columns.values(0)[1]] == [str(value), None]
    writer = LineWriter(form, ["a", "b"])
    found = b"".join([bytes(part) for part in (*writer.write(columns), *writer.finish())])
    quote = "" if kind in DECIMALS else '"'
    wanted = text if form == "csv" else f'{{"a":{quote}{text_of(value)}{quote},"b":1}}\n{{"a":null,"b":2}}\n'.encode()
    assert found == wanted


@pytest.mark.parametrize(
    ("kind", "text", "wanted"),
    [
        ("timestamp", "2026-01-31", "2026-01-31T00:00:00"),
        ("timestamp", "2026-01-31 10:20", "2026-01-31T10:20:00"),
        ("timestamp", "2026-01-31T10:20:30.1234567Z", "2026-01-31T10:20:30.123456"),
        ("timestamp", "2026-01-01T00:20:30+01:30", "2025-12-31T22:50:30"),
        ("timestamp", "2026-01-01 00:20:30-0200", "2026-01-01T02:20:30"),
        ("timestamp", "2026-01-01T00:20:30.5+02", "2025-12-31T22:20:30.500000"),
        ("decimal(2)", "1", "1.00"),
        ("decimal(2)", "-.5", "-0.50"),
        ("decimal(2)", "+1.500", "1.50"),
        ("bool", "TRUE", "True"),
        ("bool", "f", "False"),
        ("bool", "1", "True"),
    ],
)
def test_alternative_spellings_of_a_value_are_parsed(kind, text, wanted):
    found = read_value(kind, text.encode())
    assert (text_of(found) if kind != "bool" else str(found)) == wanted


@pytest.mark.parametrize(
    ("kind", "text"),
    [
        ("date", "2026-02-29"),
        ("date", "2026-1-32"),
        ("date", "2026-13-01"),
        ("date", "0000-01-01"),
        ("date", ""),
        ("date", "2026-01-31T00:00"),
        ("timestamp", "2026-01-31T24:01"),
        ("timestamp", "2026-01-31T1"),
        ("timestamp", "2026-01-31T10:00:61"),
        ("timestamp", "2026-01-31T10:00:00.Z"),
        ("timestamp", "2026-01-31T10:00+1"),
        ("timestamp", "0001-01-01T00:00+01:00"),
        ("decimal(2)", "1.505"),
        ("decimal(2)", "."),
        ("decimal(2)", "1e3"),
        ("decimal(2)", "92233720368547758.08"),
        ("decimal(0)", "--1"),
        ("bool", "tru"),
        ("bool", "yes"),
        ("bool", ""),
    ],
)
def test_invalid_text_for_a_type_is_refused(kind, text):
    with pytest.raises(ValueError, match="not a valid " + kind.partition("(")[0]):
        read_value(kind, text.encode())


@pytest.mark.parametrize(
    "value",
    [
        Decimal("NaN"),
        Decimal("-0.0"),
        Decimal("1e3"),
        Decimal("1e-19"),
        Decimal("9223372036854775808"),
        datetime.datetime(2026, 1, 1, tzinfo=datetime.UTC),
        datetime.datetime(2026, 1, 1, fold=1),
        1,
        "a",
    ],
)
def test_a_value_without_a_column_type_stays_a_python_object(value: Any):
    import pickle

    assert counted(value) is None
    (found,) = decode_values(encode_values([value], pickle.dumps), pickle.loads)
    assert (type(found), repr(found)) == (type(value), repr(value))


def test_a_date_that_python_lacks_is_an_error():
    with pytest.raises(OverflowError, match="a date out of Python's range"):
        value_of("date", 3_000_000)
