"""Checking and merging streams of sorted lines, against Python's stable sort."""

import itertools
import random
import tracemalloc

import pytest

from mrcore.errors import BadRecordError
from mrcore.formats.text.sort_options import line_order
from mrcore.kernels.shuffle.line_key import LineKeys
from mrcore.kernels.shuffle.line_merge import first_disorder, merge_streams

ORDERS = {
    "whole": line_order(),
    "reversed unique": line_order(letters="r", unique=True),
    "key": line_order(["2,2n"], "r"),
    "stable": line_order(["1,1f"], stable=True, zero_terminated=True),
    "unique key": line_order(["1,1n"], unique=True),
    "records": line_order(record_size=5, record_keys=["1:2"], stable=True),
}


def blocks_of(text, size):
    """Cuts text into blocks, with empty ones between. They share a buffer, which cannot be resized while it is held."""
    buffer = bytearray()
    for start in range(0, len(text), size):
        buffer[:] = text[start : start + size]
        yield buffer
        buffer.clear()
        yield buffer


def sorted_text(order, lines):
    key = LineKeys(order).full_key
    lines = sorted(lines, key=key)
    if order.unique:
        lines = [next(group) for _, group in itertools.groupby(lines, key)]
    return b"".join(line + bytes([order.terminator] if not order.record_size else []) for line in lines)


@pytest.mark.parametrize("order", ORDERS.values(), ids=ORDERS)
def test_a_merge_equals_a_stable_sort_wherever_blocks_end(order):
    draw = random.Random(1)
    alphabet = bytes(byte for byte in b"aA 12-\0\n\xff" if order.record_size or byte != order.terminator)
    for count, size in itertools.product([0, 1, 2, 3, 9], [1, 2, 5, 7, 1000]):
        inputs = [
            [bytes(draw.choices(alphabet, k=order.record_size or draw.randrange(6))) for _ in range(draw.randrange(20))]
            for _ in range(count)
        ]
        merged = b"".join(merge_streams(order, [blocks_of(sorted_text(order, lines), size) for lines in inputs]))
        assert merged == sorted_text(order, [line for lines in inputs for line in lines])
        assert first_disorder(order, blocks_of(merged, size)) is None


@pytest.mark.parametrize("size", [1, 3, 100])
def test_the_first_disorder_has_its_number_and_text(size):
    text = b"\n1 b\n1 a\0\n1 a\0\n0"
    assert first_disorder(line_order(), blocks_of(text, size)) == (3, b"1 a\0")
    assert first_disorder(line_order(["1,1"], stable=True), blocks_of(text, size)) == (5, b"0")
    assert first_disorder(line_order(["1,1"], unique=True), blocks_of(text, size)) == (3, b"1 a\0")
    assert first_disorder(line_order(unique=True), blocks_of(b"\n\n", size)) == (2, b"")


def test_a_last_line_gets_a_terminator_but_a_last_record_must_be_whole():
    assert b"".join(merge_streams(line_order(), [[b"a\nc"], [], [b"b"]])) == b"a\nb\nc\n"
    with pytest.raises(BadRecordError, match="input 2 ends with an incomplete record of 2 bytes"):
        list(merge_streams(ORDERS["records"], [[b"12345"], [b"1234567"]]))


def test_a_merge_of_endless_streams_writes_as_it_reads():
    streams = [(b"%09d\n" % number for number in itertools.count(first, 2)) for first in (0, 1)]
    assert list(itertools.islice(merge_streams(line_order(), streams), 5)) == [b"%09d\n" % n for n in range(5)]


@pytest.mark.parametrize("size", [(256 << 10) - 1, 256 << 10, (256 << 10) + 1, 4 << 20])
def test_a_long_line_is_held_once_and_written_in_blocks(size):
    order = line_order(["1,1n", "1,1", "2,2V"], unique=True)
    long = b"2 x " + b"y" * (size - 4)
    inputs = [b"1\n" + long + b"\n3", b"2 x\n2 y\n"]
    assert b"".join(merge_streams(order, [blocks_of(text, 50_000) for text in inputs])) == b"1\n%s\n2 y\n3\n" % long
    tracemalloc.start()
    try:
        largest = max(map(len, merge_streams(order, [blocks_of(text, 50_000) for text in inputs])))
        assert tracemalloc.get_traced_memory()[1] < 2 * size + (2 << 20)  # a buffer that grows by doubling
    finally:
        tracemalloc.stop()
    assert largest <= (256 << 10) + 1
