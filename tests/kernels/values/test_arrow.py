"""Columns from buffers as Apache Arrow lays them out: here NumPy makes them, from the lists that come out again."""

from __future__ import annotations

import struct
from typing import Any

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from mrcore.kernels.values.arrow import LAYOUTS, ArrowReader
from mrcore.kernels.values.columns import BATCH, Columns

VALUES = {
    "int": st.integers(-(1 << 63), (1 << 63) - 1),
    "float": st.floats(allow_nan=False),
    "bool": st.booleans(),
    "string": st.text(max_size=9),
    "binary": st.binary(max_size=9),
}
DTYPES = {"int": np.int64, "float": np.float64}
STRINGS = {"string": st.text(max_size=14), "binary": st.binary(max_size=14)}


def encoded(value: str | bytes) -> bytes:
    return value if isinstance(value, bytes) else value.encode()


def columns_of(**sizes: int) -> st.SearchStrategy[tuple[str, list[Any]]]:
    """A type of strings, and values of a column."""
    return st.sampled_from(sorted(STRINGS)).flatmap(
        lambda kind: st.tuples(st.just(kind), st.lists(st.none() | STRINGS[kind], **sizes))
    )


def buffers_of(kind: str, values: list[Any], offset: int) -> tuple[tuple[int, int, int, int], list[np.ndarray]]:
    """The addresses of buffers that hold these values behind ``offset`` others, and the buffers."""
    null = np.array([True] * offset + [value is None for value in values] + [False])
    found = [np.packbits(~null, bitorder="little")]
    if kind in DTYPES:
        found.append(np.array([7] * offset + [3 if value is None else value for value in values] + [0], DTYPES[kind]))
    elif kind == "bool":
        found.append(np.packbits([True] * offset + [value is not False for value in values] + [0], bitorder="little"))
    else:
        texts = [b"zz"] * offset + [b"hidden" if value is None else encoded(value) for value in values]
        found.append(np.cumsum([0, *map(len, texts)], dtype=np.int32))
        found.append(np.frombuffer(b"".join(texts) + b"\0", np.uint8))
    addresses = [buffer.ctypes.data for buffer in found]
    has_nulls = None in values
    return (offset, addresses[0] if has_nulls else 0, addresses[1], addresses[2] if len(found) > 2 else 0), found


@pytest.mark.slow
@given(
    st.sampled_from(sorted(VALUES)).flatmap(
        lambda kind: st.tuples(st.just(kind), st.lists(st.none() | VALUES[kind], max_size=30))
    ),
    st.integers(0, 20),
)
def test_the_reader_returns_the_values_of_arrow_buffers(column, offset):
    kind, values = column
    columns = Columns((kind,))
    reader = ArrowReader(columns)
    array, owner = buffers_of(kind, values, offset)
    reader.begin(len(values), [array], owner)
    assert reader.read() == len(values)
    assert columns.values(0) == values
    assert reader.read() == 0


def test_ints_of_32_bits_are_read():
    values = [7, -1, None, (1 << 31) - 1, -(1 << 31)]
    data = np.array([0 if value is None else value for value in values], np.int32)
    valid = np.packbits([value is not None for value in values], bitorder="little")
    reader = ArrowReader(columns := Columns(("int",)))
    for array, expected in (((1, valid.ctypes.data), values[1:]), ((0, 0), [value or 0 for value in values])):
        reader.begin(len(expected), [(*array, data.ctypes.data, 0, True)], [data, valid])
        assert (reader.read(), columns.values(0)) == (len(expected), expected)


@given(columns_of(max_size=30), st.integers(0, 5), st.booleans())
def test_large_strings_and_string_views_are_read(column, offset, are_views):
    kind, values = column
    texts = [b"zz"] * offset + [b"hidden in a null" if value is None else encoded(value) for value in values]
    valid = np.packbits([True] * offset + [value is not None for value in values] + [True], bitorder="little")
    ends = np.cumsum([0, *map(len, texts)], dtype=np.int64)
    text = np.frombuffer(b"".join(texts) + b"\0", np.uint8)
    data = ends
    place = text.ctypes.data
    if are_views:  # long ones are in the second buffer
        made = zip(texts, ends.tolist(), strict=False)
        views = [
            struct.pack("<i12s", len(one), one) if len(one) < 13 else struct.pack("<i4sii", len(one), one[:4], 1, start)
            for one, start in made
        ]
        data = np.frombuffer(b"".join(views) + b"\0", np.uint8)
        lists = np.array([0, text.ctypes.data], np.uint64)
        place = lists.ctypes.data
    reader = ArrowReader(columns := Columns((kind,)))
    array = (offset, valid.ctypes.data, data.ctypes.data, place, LAYOUTS.index("views" if are_views else "large"))
    reader.begin(len(values), [array], [data, text, valid])
    assert (reader.read(), columns.values(0)) == (len(values), values)


def test_many_rows_are_read_in_several_batches():
    columns = Columns(("int", "string", "json"))
    reader = ArrowReader(columns)
    for count in (3 * BATCH + 5, 10):
        values = list(range(count))
        texts = [None if value % 3 else str(value) for value in values]
        made = [buffers_of("int", values, 3), buffers_of("string", texts, 0), buffers_of("string", texts, 0)]
        reader.begin(count, [array for array, _ in made], [owner for _, owner in made])
        found: list[list[Any]] = [[], [], []]
        while reader.read():
            for index in range(3):
                found[index] += columns.values(index)
        assert found == [values, texts, [text and int(text) for text in texts]]


def test_text_that_is_not_utf8_is_named():
    reader = ArrowReader(Columns(("int", "string")))
    offsets = np.array([0, 1, 3], np.int32)
    text = np.frombuffer(b"a\xffb", np.uint8)
    numbers, owner = buffers_of("int", [1, 2], 0)
    reader.begin(2, [numbers, (0, 0, offsets.ctypes.data, text.ctypes.data)], owner)
    with pytest.raises(ValueError) as raised:
        reader.read()
    assert raised.value.args == (1, 1)


@given(columns_of(min_size=1, max_size=9), st.lists(st.none() | st.integers(0, 8), max_size=40), st.integers(0, 9))
def test_dictionary_encoded_strings_are_read(column, places, offset):
    kind, texts = column
    texts = [value for value in texts if value is not None] or [{"string": "", "binary": b""}[kind]]
    places = [None if place is None else place % len(texts) for place in places]
    (_, _, starts, text), owner = buffers_of(kind, texts, 0)
    codes = np.array([9**9] * offset + [9**9 if place is None else place for place in places] + [0], np.int32)
    valid = np.packbits([True] * offset + [place is not None for place in places] + [True], bitorder="little")
    reader = ArrowReader(columns := Columns((kind,)))
    array = (offset, valid.ctypes.data if None in places else 0, starts, text, codes.ctypes.data, len(texts))
    reader.begin(len(places), [array], [owner, codes, valid])
    assert reader.read() == len(places)
    assert columns.values(0) == [None if place is None else texts[place] for place in places]


def test_a_row_with_invalid_utf8_in_a_dictionary_is_named():
    reader = ArrowReader(columns := Columns(("string",)))
    offsets = np.array([0, 1, 2], np.int32)
    text = np.frombuffer(b"a\xff", np.uint8)
    codes = np.array([0, 0, 1, 0], np.int32)
    for rows in (2, 4):  # the first two have other text
        reader.begin(rows, [(0, 0, offsets.ctypes.data, text.ctypes.data, codes.ctypes.data, 2)], codes)
        if rows == 2:
            assert (reader.read(), columns.values(0)) == (2, ["a", "a"])
            continue
        with pytest.raises(ValueError) as raised:
            reader.read()
        assert raised.value.args == (0, 2)
