"""The division of records by the hash of their keys, against plain Python."""

import pytest
from hypothesis import given
from hypothesis import strategies as st
from xxhash import xxh3_64_intdigest

from mrcore.errors import CorruptionError
from mrcore.kernels.shuffle.merge import divide, encode_bytes_record
from mrcore.kernels.values.columns import encode_key

VALUES = [None, 0, -1, 300, -(2**63), 2**63 - 1, 0.0, -1.5, "", "a", "a\0b", "\0", "\0\xff", "é" * 40]
keys = st.lists(st.sampled_from(VALUES), min_size=3, max_size=3)


def encode_apart(values):
    """A key that goes on behind its columns, whose last one therefore has an end, too."""
    return encode_key([*values, 0])[: -len(encode_key([0]))]


@given(st.lists(st.tuples(keys, st.binary(max_size=200)), max_size=40), st.sampled_from([1, 2, 3, 256]))
def test_records_are_divided_by_their_keys(records, parts):
    expected = [b""] * parts
    for values, value in records:
        expected[xxh3_64_intdigest(encode_key(values)) % parts] += encode_bytes_record(encode_key(values), value)
    block = b"".join([encode_bytes_record(encode_key(values), value) for values, value in records])
    assert divide(block, parts) == (b"".join(expected), list(map(len, expected)))


@given(st.lists(keys, max_size=40), st.sampled_from([1, 2, 3, 256]))
def test_records_are_divided_by_the_first_columns_of_their_keys(records, parts):
    expected = [b""] * parts
    block = b""
    for values in records:
        group = encode_apart(values[:2])
        record = encode_bytes_record(group + encode_key(values[2:]), b"v")
        expected[xxh3_64_intdigest(group) % parts] += record
        block += record
    assert divide(block, parts, 2) == (b"".join(expected), list(map(len, expected)))


@pytest.mark.parametrize("key", [b"", b"@no end", b"\x30abc", b"\x1aa"])
def test_keys_with_too_few_columns_are_corruption(key):
    with pytest.raises(CorruptionError, match="a record does not parse"):
        divide(encode_bytes_record(key, b""), 2, 1)


def test_malformed_records_are_corruption():
    with pytest.raises(CorruptionError, match="a record does not parse"):
        divide(b"\x05abc", 2)


@pytest.mark.parametrize("parts", [0, 257])
def test_a_part_count_out_of_range_is_refused(parts):
    with pytest.raises(ValueError, match="must be from 1 to 256"):
        divide(b"", parts)
