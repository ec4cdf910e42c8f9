"""Documents become the streams of a shard and the lines of its map; damaged records are refused."""

import array
import itertools
import random
import struct

import pytest
from corpus_reference import partitions_of, shuffled

from mrcore.errors import CorruptionError
from mrcore.kernels.corpus.documents import send
from mrcore.kernels.corpus.shards import IDS, LENGTHS, ORIGINS, BlockWriter, MapReader, send_documents

FILES = [(0, 1, b"a"), (1000, 51, b"b")]
CELLS = {b'"x y"': b"x y", b'""': b"", b"17": b"17", b"": b"", b'"a,b"': b'<"a,b">', b"-1": b"<-1>"}


def streams_of(records, sizes):
    def write(to):
        sizes.append(BlockWriter(to, 0, 2, b"SS", b"EE", FILES, lambda written: b"<%b>" % written).write(records))

    streams = []
    for stream in partitions_of(write, 3):
        blocks = itertools.groupby(stream, lambda record: record[0])
        streams.append([b"".join([piece for _, piece in pieces]) for _, pieces in blocks])
    return streams


def test_documents_come_in_the_order_of_their_keys():
    chance = random.Random(1)
    count = 2000
    keys = [chance.getrandbits(8) << 56 for _ in range(count)]  # many are equal
    names = chance.choices(list(CELLS), k=count)
    encoded = [chance.randbytes(2 * chance.choices([1, 100, 40_000], [50, 50, 1])[0]) for _ in range(count)]
    reasons = chance.choices([None, b"why"], [9, 1], k=count)
    records = shuffled(lambda to: send_documents(to, 0, 1, reasons, keys, list(range(count)), names, encoded))
    sizes = []
    streams = streams_of(records, sizes)
    order = sorted([number for number in range(count) if reasons[number] is None], key=keys.__getitem__)
    lengths = [len(encoded[number]) // 2 + 2 for number in order]
    assert sizes == [(len(order), sum(lengths))] and len(streams[IDS]) > 2
    assert b"".join(streams[IDS]) == b"".join([b"SS%bEE" % encoded[number] for number in order])
    assert array.array("I", b"".join(streams[LENGTHS])).tolist() == lengths
    reader = MapReader(iter(streams[ORIGINS]))
    reader.skip(700)
    lines = []
    found = array.array("I", [0] * (len(order) - 700))
    assert reader.write(lines.append, found) == sum(lengths[700:]) and found.tolist() == lengths[700:]
    bounds = itertools.pairwise(itertools.accumulate(lengths[700:], initial=0))
    places = [b"a,%d" % (number + 1) if number < 1000 else b"b,%d" % (number - 949) for number in range(count)]
    assert b"".join(lines).splitlines() == [
        b"%d,%d,%b,%b" % (*bound, CELLS[names[number]], places[number])
        for bound, number in zip(bounds, order[700:], strict=True)
    ]
    with pytest.raises(CorruptionError):
        reader.skip(1)


@pytest.mark.parametrize(
    "record",
    [
        b"short",
        struct.pack("<QIQ", 0, 9, 0),
        struct.pack("<QIQ", 0, 0, 4) + b"ab",
        struct.pack("<QIQ", 0, 0, 0) + b"ab",
    ],
)
def test_a_damaged_document_is_refused(record):
    with pytest.raises(CorruptionError):
        streams_of(shuffled(lambda to: send(to, 0, 0, record)), [])


@pytest.mark.parametrize("block", [b"abc", struct.pack("<II", 1, 4) + b"abc"])
def test_a_damaged_origin_is_refused(block):
    with pytest.raises(CorruptionError):
        MapReader(iter([block])).skip(1)
