"""The reduce side of the distribution shuffle: order, stability, sums, partial loads and damaged blocks."""

import random
import struct
from collections import Counter

import pytest

from mrcore.engine.text.line_sort import sort_in_memory
from mrcore.errors import CorruptionError, MrcoreError
from mrcore.formats.text.sort_options import line_order
from mrcore.kernels.shuffle.bucket_sort import BucketSorter, lines_of
from mrcore.kernels.shuffle.line_key import LineKeys
from mrcore.kernels.shuffle.merge import decode, encode_record

MIB = 1 << 20
SHAPES = {
    "random": lambda draw, at: draw.randbytes(draw.randrange(20)).replace(b"\n", b""),
    "two letters": lambda draw, at: bytes(draw.choices(b"\0a", k=draw.randrange(30))),
    "long prefix": lambda draw, at: b"p" * 200 + b"%d" % draw.randrange(900),
    "half equal": lambda draw, at: b"the same long key" if at % 2 else b"%x" % draw.getrandbits(60),
    "all equal": lambda draw, at: b"e" * 70,
    "descending": lambda draw, at: b"%09d" % (10**6 - at),
    "rare bytes": lambda draw, at: bytes(draw.choices(b"\0 abcdefgh~\xff", [1, 1, *[999] * 8, 1, 1], k=at % 12)),
    "rare prefixes": lambda draw, at: b"%s%x" % (b"mm" if at % 301 != 7 else draw.choice([b"a", b"mz", b"z"]), at),
    "one giant": lambda draw, at: b"%d" % draw.getrandbits(30) + b"g" * (40_000 if at == 1 else 0),
    "staircase": lambda draw, at: b"a" * (at * 7 % 1500),
}


def chunk(number, pairs):
    records = b"".join(encode_record(*pair) for pair in pairs)
    return struct.pack("<II", number, len(records)) + records


def sorter_of(runs, memory=64 * MIB):
    return BucketSorter(runs, memory, max(len(block) for run in runs for block in run))


def output(sorter, emit="lines", least=None):
    chunks = []
    while sorter.load():
        chunks += map(bytes, sorter.chunks(emit, 500, least))
    return b"".join(chunks)


@pytest.mark.parametrize("count", [2, 40, 41, 1023, 1024, 3000])
@pytest.mark.parametrize("shape", SHAPES)
def test_counts_come_out_sorted_and_added(shape, count):
    draw = random.Random(count)
    pairs = [(SHAPES[shape](draw, at), draw.choice([1, 1, 9, 10**12])) for at in range(count)]
    totals = Counter()
    for key, number in pairs:
        totals[key] += number
    runs = [[chunk(5, pairs[at : at + 100])] for at in range(0, count, 100)]
    expected = sorted(totals.items())
    assert output(sorter_of(runs)) == b"".join(b"%s\t%d\n" % pair for pair in expected)
    assert decode(output(sorter_of(runs), "records", 10)) == [pair for pair in expected if pair[1] >= 10]
    sorter = sorter_of(runs)
    assert (output(sorter, "nothing"), sorter.records_in, sorter.records_out) == (b"", count, len(expected))


@pytest.mark.parametrize("least", [None, 0, 1, 2])
def test_small_counts_of_short_keys_are_written_like_any_others(least):
    draw = random.Random(5)
    counts = [1] * 20 + [-1, 0, 2, 9, 10, 64]
    pairs = [(b"%03d" % at + b"k" * draw.randrange(16), draw.choice(counts)) for at in range(1000)]
    sorter = sorter_of([[chunk(0, draw.sample(pairs, len(pairs)))]])
    expected = [pair for pair in pairs if least is None or pair[1] >= least]
    assert output(sorter, "lines", least) == b"".join(b"%s\t%d\n" % pair for pair in expected)
    assert sorter.records_out == len(expected)


@pytest.mark.sampled(3)
@pytest.mark.parametrize("sort_bytes", [0, 64 * MIB], ids=["merged", "at once"])
@pytest.mark.parametrize("shape", SHAPES)
def test_lines_keep_the_order_of_equal_keys(shape, sort_bytes):
    draw = random.Random(1)
    pairs = [(SHAPES[shape](draw, at).replace(b",", b""), b"%d" % draw.randrange(1000)) for at in range(5000)]
    texts = [b"\n".join(map(b",".join, pairs[:2000])), b"", b"\n".join(map(b",".join, pairs[2000:])) + b"\n"]
    by_key = sorted(pairs, key=lambda pair: pair[0])
    for options, letters, expected in [
        ({"stable": True}, "", by_key),
        ({"stable": True}, "r", sorted(pairs, key=lambda pair: pair[0], reverse=True)),
        ({"unique": True}, "", sorted(dict(reversed(pairs)).items())),
        ({}, "", sorted(pairs)),
        ({}, "r", sorted(pairs, reverse=True)),
    ]:
        order = line_order(["1,1"], letters, separator=",", **options)
        text = b"".join(sort_in_memory(order, texts, sort_bytes))
        assert text == b"".join(b"%s,%s\n" % pair for pair in expected), (options, letters)


def test_ranges_are_sorted_apart_and_may_continue_in_the_next_block():
    first = [chunk(0, [(b"z", 1)]) + chunk(2, [(b"b", 1)]), chunk(2, [(b"a", 1)]) + chunk(9, [(b"c", 1)])]
    assert output(sorter_of([first, [], [chunk(2, [(b"b", 2)])]])) == b"z\t1\na\t1\nb\t3\nc\t1\n"


def test_a_bucket_beyond_the_memory_is_loaded_in_parts():
    sorter = sorter_of([[chunk(0, [(b"%d" % at, 1)] * 50) for at in range(3)] + [chunk(1, [(b"x", 1)])]], 0)
    loads = []
    while sorter.load():
        loads.append((b"".join(map(bytes, sorter.chunks("lines", 100))), sorter.is_partial))
    assert loads == [(b"0\t50\n", True), (b"1\t50\n", True), (b"2\t50\n", False), (b"x\t1\n", False)]


def test_a_sum_beyond_int64_is_an_error():
    with pytest.raises(MrcoreError, match="overflowed"):
        output(sorter_of([[chunk(0, [(b"a", 1 << 62)] * 2)]]))


@pytest.mark.parametrize(
    "block",
    [
        b"\0" * 8,
        chunk(1, [(b"a", 1)]) + chunk(0, [(b"a", 1)]),
        chunk(0, [(b"a", 1)])[:-1],
        chunk(0, [(b"a", 1)]) + b"\0",
        struct.pack("<II", 0, 0) + b"\0",
        struct.pack("<II", 0, 2) + b"\x05a",
        struct.pack("<II", 0, 3) + b"\x01a\x80",
    ],
)
def test_a_malformed_block_is_reported_with_its_run(block):
    with pytest.raises(CorruptionError, match="run 1: a chunk"):
        output(sorter_of([[], [block]]))


@pytest.mark.parametrize("block", [b"\x01a\x01\x02", b"\x01a\x05", b"\x00\x00"])
def test_a_malformed_record_of_a_line_is_reported(block):
    with pytest.raises(CorruptionError, match="does not parse"):
        lines_of(LineKeys(line_order(["1"], "r")), block)
