"""Batches of column files, against a decoder in plain Python."""

import array
import itertools
import random
import struct
import tracemalloc

import pytest
from xxhash import xxh3_64_intdigest

from mrcore.engine.scan.csv_pieces import CsvPieces
from mrcore.formats.csv.csv_header import encode_row
from mrcore.kernels.formats.chunks import BatchDecoder, BatchEncoder
from mrcore.kernels.values.columns import Columns

TYPES = ("int", "string", "float")


def batches_of(rows, step=1024):
    for first in range(0, len(rows), step):
        yield from CsvPieces(TYPES).read_all([b"".join(map(encode_row, rows[first : first + step]))])


def encoded(rows, step=1024, partitions=1):
    found = []
    encoder = BatchEncoder(TYPES, lambda at, count, data: found.append((at, count, bytes(data))), partitions, [0])
    for columns in batches_of(rows, step):
        encoder.add(columns)
    encoder.finish()
    assert (encoder.rows, encoder.raw_bytes) == (len(rows), sum(24 + len((row[1] or "").encode()) for row in rows))
    return found


def reference(data, rows):
    ends = struct.unpack_from("<3Q", data)
    found = []
    for number, (kind, start, end) in enumerate(zip(TYPES, (24, *ends), ends, strict=False)):
        check, width, has_nulls, base = struct.unpack_from("<IBBQ", data, start)
        assert check == (xxh3_64_intdigest(data[start + 4 : end]) + number) % 2**32
        at = start + 14 + ((rows + 7) // 8 if has_nulls else 0)
        nulls = int.from_bytes(data[start + 14 : at], "little")
        deltas = [int.from_bytes(data[at + row * width : at + (row + 1) * width], "little") for row in range(rows)]
        values = [(base + delta) % 2**64 for delta in deltas]
        if kind == "string":
            offsets = itertools.accumulate(values, initial=at + rows * width)
            values = [data[a:b].decode() for a, b in itertools.pairwise(offsets)]
        else:
            values = array.array("q" if kind == "int" else "d", array.array("Q", values).tobytes())
        found.append([None if nulls >> row & 1 else value for row, value in enumerate(values)])
    return list(zip(*found, strict=True))


def decoded(data, rows, wanted=(0, 1, 2)):
    columns = Columns([TYPES[at] for at in wanted])
    if not BatchDecoder(columns, len(TYPES), wanted).decode(data, 0, len(data), rows):
        return None
    return list(zip(*map(columns.values, range(len(wanted))), strict=True))


def some_rows(count, least=0, span=1000, nulls=0.1, longest=40):
    rng = random.Random(count)
    made = [
        (least + rng.choice((0, span, rng.randint(0, span))), "é" * rng.randrange(longest), rng.random())
        for _ in range(count)
    ]
    return [tuple(None if rng.random() < nulls else value for value in row) for row in made]


@pytest.mark.parametrize(("count", "nulls"), [(0, 0), (1, 0), (7, 1), (9, 0.3), (1023, 0), (1024, 0.1), (2049, 0.001)])
def test_rows_come_back(count, nulls):
    rows = some_rows(count, nulls=nulls)
    batches = encoded(rows, 300)
    assert [row for _, some, data in batches for row in reference(data, some)] == rows
    assert [row for _, some, data in batches for row in decoded(data, some, (2, 1))] == [row[:0:-1] for row in rows]


@pytest.mark.parametrize(
    ("span", "width"), [(0, 0), (255, 1), (256, 2), (65535, 2), (65536, 4), (2**32 - 1, 4), (2**32, 8), (2**64 - 1, 8)]
)
def test_ints_take_the_bytes_that_their_range_needs(span, width):
    for least in -(2**63), 2**63 - 1 - span:
        rows = some_rows(50, least, span, nulls=0)
        ((_, count, data),) = encoded(rows)
        assert (data[28], decoded(data, count)) == (width, rows)


@pytest.mark.parametrize("longest", [5, 700])
def test_bytes_depend_only_on_the_rows(longest):
    rows = some_rows(1500, longest=longest)
    assert encoded(rows, 1024) == encoded(rows, 77)
    assert max(len(data) for _, _, data in encoded(rows)) < 300 << 10


def test_each_partition_keeps_the_order_of_its_rows():
    rows = some_rows(5000, span=50_000)
    batches = encoded(rows, partitions=3)
    for partition in range(3):
        found = [row for number, some, data in batches if number == partition for row in decoded(data, some)]
        assert found == [row for row in rows if (row[0] or 0) // 4096 % 3 == partition]


def test_damage_is_found_and_forged_checksums_do_no_harm():
    ((_, count, data),) = encoded(some_rows(12, longest=4))
    ends = struct.unpack_from("<3Q", data)
    for at in range(len(data)):
        assert at == 0 or decoded(data[:at], count) is None
        for bits in 1, 0x80:
            changed = bytearray(data)
            changed[at] ^= bits
            assert decoded(changed, count) is None
            for number, (start, end) in enumerate(itertools.pairwise((24, *ends))):
                struct.pack_into("<I", changed, start, (xxh3_64_intdigest(changed[start + 4 : end]) + number) % 2**32)
            columns = Columns(("int", "binary", "float"))
            if BatchDecoder(columns, 3, range(3)).decode(changed, 0, len(changed), count):
                assert sum(len(value or b"") for value in columns.values(1)) < len(changed)


def test_partitions_do_not_keep_the_memory_of_long_strings():
    encoder = BatchEncoder(TYPES, lambda *batch: None, 256, [0])
    tracemalloc.start()
    try:
        for columns in batches_of([(number << 12, "x" * 100_000, 0.0) for number in range(100)], 1):
            encoder.add(columns)
        held, _ = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert encoder.rows == 100 and held < 3_000_000


@pytest.mark.parametrize("count", [1, 1024])
def test_a_further_column_gets_the_numbers_of_the_rows(count):
    ((_, rows, data),) = encoded([(None, "a", 0.5)] * count)
    columns = Columns(["string", "int"])
    decoder = BatchDecoder(columns, len(TYPES), [1], True)
    assert decoder.decode(data, 0, len(data), rows)
    decoder.number(2**40)
    assert (columns.values(0), columns.values(1)) == (["a"] * count, list(range(2**40, 2**40 + count)))
    with pytest.raises(ValueError, match="for row numbers"):
        BatchDecoder(Columns(["string"]), len(TYPES), [], True)
    with pytest.raises(ValueError, match="for row numbers"):
        BatchDecoder(Columns(["int"]), len(TYPES), [0]).number(0)
