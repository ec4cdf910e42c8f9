"""The map side of the distribution shuffle, against a model of its buckets."""

import bisect
import mmap
import random
import struct
from collections import Counter

import pytest
from xxhash import xxh3_64_intdigest

from mrcore.engine.spec import Buckets
from mrcore.formats.text.sort_options import line_order
from mrcore.kernels.base import cpu
from mrcore.kernels.base.fault import TruncatedError
from mrcore.kernels.shuffle.combiner import CountTable
from mrcore.kernels.shuffle.distribute import Distributor
from mrcore.kernels.shuffle.line_key import LineKeys
from mrcore.kernels.shuffle.merge import decode, encode_record

MIB = 1 << 20
ONE = Buckets(1, (), (), (), MIB)


def chunks_of(block):
    at = 0
    block = bytes(block)
    while at < len(block):
        number, size = struct.unpack_from("<II", block, at)
        yield number, block[at + 8 : at + 8 + size]
        at += 8 + size


def drain(buckets):
    """Yields partition, range and the bytes of each chunk, and empties the buckets."""
    for partition in range(buckets.partitions):
        chunks = [chunk for block in buckets.blocks(partition) for chunk in chunks_of(block)]
        assert [number for number, _ in chunks] == sorted(number for number, _ in chunks)
        yield from ((partition, *chunk) for chunk in chunks)
    buckets.clear()


def fed(buckets, text, step=1 << 30):
    at = 0
    until = step
    while at < len(text):
        stop = min(until, len(text))
        at = buckets.feed(text, at, stop, stop == len(text))
        assert not buckets.long_size
        if buckets.full:
            yield from drain(buckets)
        else:
            until += step
    yield from drain(buckets)


def keys_with_prefixes(draw, count):
    """Keys in nested groups, whose common prefixes are deeper than the levels of the search."""
    stems = [draw.choice([b"", b"p" * 7, b"common" * 40])]
    for _ in range(12):
        stems.append(draw.choice(stems[-3:]) + bytes(draw.choices(b"\0ab\xff", k=draw.choice([1, 6, 7, 8, 20]))))
    return [draw.choice(stems) + bytes(draw.choices(b"\0ab\xff", k=draw.randrange(10))) or b"a" for _ in range(count)]


@pytest.mark.parametrize("seed", range(30))
def test_each_key_is_in_the_bucket_of_its_hash_and_its_range(seed):
    draw = random.Random(seed)
    keys = keys_with_prefixes(draw, 1500)
    splitters = sorted(draw.choices(keys, k=draw.choice([0, 1, 2, 7, 8, 300])))
    keys += [b"\0", b"\xff" * 9, *[key[: draw.randrange(1, len(key) + 1)] for key in splitters]]
    hashed = draw.choice([1, 3, 4])
    cuts = sorted(draw.choices(range(len(splitters) + 2), k=draw.randrange(4)))
    buckets = Distributor(MIB, Buckets(hashed, tuple(splitters), (), tuple(cuts), 1 << 16))

    def place(key):
        number = bisect.bisect_right(splitters, key)
        return xxh3_64_intdigest(key) % hashed * (len(cuts) + 1) + bisect.bisect_right(cuts, number), number

    text = b" ".join(keys)
    table = CountTable()
    table.feed(text, 0, len(text), True)
    chunks = list(fed(buckets, text, draw.choice([100, 5000, 1 << 30])))
    while True:
        buckets.take(table)
        is_full = buckets.full
        chunks += drain(buckets)
        if not is_full:
            break
    for key in keys[::50]:
        partition, block = buckets.block_of(key, encode_record(key, 1))
        chunks += [(partition, *chunk) for chunk in chunks_of(block)]
    counts = Counter()
    for partition, number, records in chunks:
        for key, count in decode(records):
            assert (partition, number) == place(key), key
            counts[key] += count
    assert counts == Counter(2 * keys + keys[::50])


@pytest.mark.parametrize("level", cpu.available())
@pytest.mark.parametrize("ranges", [1, 7, 300])
def test_hash_ranges_give_a_key_one_prefix_however_it_arrives(ranges, level):
    draw = random.Random(ranges)
    keys = [draw.randbytes(size).replace(b"\n", b" ") for size in range(400)]
    text = b"\n".join(keys * 2)
    cut = ranges // 2
    with cpu.forced(level):
        buckets = Distributor(MIB, Buckets(1, (), (), (cut,), 1 << 16, ranges), tokenizer="lines")
        table = CountTable("lines")
        table.feed(text, 0, len(text), True)
        chunks = list(fed(buckets, text, 5000))
        is_full = True
        while is_full:
            buckets.take(table)
            is_full = buckets.full
            chunks += drain(buckets)
    expected = {}
    for key in keys:
        partition, block = buckets.block_of(key, encode_record(key, 1))
        chunks += [(partition, *chunk) for chunk in chunks_of(block)]
        prefix = xxh3_64_intdigest(key) >> 32
        number = prefix * ranges >> 32
        expected[int(number >= cut), number, prefix.to_bytes(4, "big") + key] = 5
    counts = Counter()
    for partition, number, records in chunks:
        for key, count in decode(records):
            counts[partition, number, key] += count
    assert counts == expected


@pytest.mark.parametrize("level", cpu.available())
@pytest.mark.parametrize("tokenizer", ["whitespace", "ascii", "lines"])
def test_tokens_are_those_of_the_table(tokenizer, level):
    draw = random.Random(7)
    text = b"".join(draw.choices([b"Ab", b"Z_", b" ", b"\n", b"\n\n", b"-", b"\xc3", b"x" * 200], k=20000))
    table = CountTable(tokenizer, True)
    counts = Counter()
    table.feed(text, 0, len(text), True)
    with cpu.forced(level):
        for _, _, records in fed(Distributor(MIB, ONE, tokenizer=tokenizer, lower=True), text, 10_000):
            counts.update(key for key, _ in decode(records))
    assert counts == dict(table.items())


def test_a_token_longer_than_a_block_is_left_to_the_table():
    buckets = Distributor(MIB, ONE)
    text = b"a b " + b"x" * 5000 + b" c"
    assert buckets.feed(text, 0, len(text), True) == 4
    assert (buckets.long_size, buckets.full, buckets.tokens) == (4096, False, 2)


def test_equal_lines_are_divided_by_their_position():
    positions = ((0, 4), (1, 0), (1, 6))
    buckets = Distributor(MIB, Buckets(1, (b"k",) * 3, positions, (1, 2, 3), MIB), lines=LineKeys(line_order()))
    for document in range(2):
        buckets.locate(document, 0)
        buckets.feed(b"k\n" * 5, 0, 10, True)
    sizes = []
    for partition in range(4):
        list(buckets.blocks(partition))
        sizes.append((buckets.records, buckets.text_bytes))
    assert sizes == [(2, 4), (3, 6), (3, 6), (2, 4)]


@pytest.mark.parametrize("options", [{}, {"zero_terminated": True}, {"record_size": 5}, {"stable": True}])
@pytest.mark.parametrize("letters", ["", "r", "f", "rf"])
def test_the_key_of_a_record_is_the_one_that_the_sample_has(letters, options):
    order = line_order((), letters, **options)
    line = b"a\x01\t\x0b\xff" if options.get("zero_terminated") else b"a\0\t\x0b\xff"
    keys = LineKeys(order)
    ((_, _, record),) = fed(Distributor(MIB, ONE, lines=keys), line)
    assert record[1 : 1 + record[0]] == keys.full_key(line)


def test_a_long_line_enlarges_the_pool_only_until_it_is_written():
    buckets = Distributor(MIB, Buckets(1, (), (), (), 1 << 16), lines=LineKeys(line_order()), line_max=3 * MIB)
    text = b"a\n" + b"x" * MIB + b"\nb\n"
    assert [len(records) for _, _, records in fed(buckets, text)][:1] == [3]
    assert buckets.memory_bytes < MIB // 2
    assert buckets.feed(b"a\n" + b"x" * 2 * 3 * MIB, 0, 6 * MIB, True) == 2
    assert buckets.long_size > 3 * MIB and not buckets.full


def test_align_finds_the_start_of_the_next_line():
    buckets = Distributor(MIB, ONE, lines=LineKeys(line_order(zero_terminated=True)))
    assert [buckets.align(b"a\n\0\0bc", start) for start in range(8)] == [0, 3, 3, 3, 4, 6, 6, 6]


@pytest.mark.parametrize("lines", [None, LineKeys(line_order())], ids=["tokens", "lines"])
def test_a_mapped_file_that_shrinks_is_an_error(tmp_path, lines):
    with open(tmp_path / "text", "w+b") as file:
        file.write(b"word\n" * 10_000)
        file.flush()
        data = mmap.mmap(file.fileno(), 0)
        file.truncate(0)
        with pytest.raises(TruncatedError):
            Distributor(MIB, ONE, lines=lines).feed(data, 0, len(data), True)


@pytest.mark.parametrize(
    "buckets", [(1, (b"b", b"a"), (), ()), (0, (), (), ()), (1, (b"a",), (), (3,)), (1, (b"a",), ((0, 0),) * 2, ())]
)
def test_invalid_buckets_are_refused(buckets):
    with pytest.raises(ValueError, match=r"ascend|zip|too few"):
        Distributor(MIB, Buckets(*buckets, MIB))
