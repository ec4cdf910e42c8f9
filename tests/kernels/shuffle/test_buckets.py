"""Runs of unsorted buckets give the records of each partition as a stable sort does."""

import os
import random

import pytest
from xxhash import xxh3_64_intdigest

from mrcore.engine.shuffle.merging import Limits, Merging
from mrcore.engine.spec import KeyRange
from mrcore.errors import CorruptionError
from mrcore.kernels.python.pairs import RecordTooLarge
from mrcore.kernels.shuffle.buckets import BucketReader, BucketWriter
from mrcore.kernels.shuffle.merge import encode_bytes_record
from mrcore.storage.intermediate.runfile import RunReader, RunWriter

KEYS = {
    "random": lambda rng, at: rng.randbytes(rng.randrange(12)),
    "ascending": lambda rng, at: at.to_bytes(4, "big"),
    "descending": lambda rng, at: (~at & 0xFFFFFF).to_bytes(4, "big"),
    "equal": lambda rng, at: b"same",
    "skewed": lambda rng, at: b"%d" % int(rng.paretovariate(0.7)),
    "common prefix": lambda rng, at: b"x" * 300 + b"%d" % rng.randrange(3000),
    "wide": lambda rng, at: b"%d" % rng.randrange(50) * (40_000 if at % 997 == 0 else 1),
}


def written(tmp_path, records, partitions=1, files=2, memory=400_000):
    writer = BucketWriter((partitions, memory))
    paths = []
    size = -(-len(records) // files)
    for number in range(files):
        paths.append(os.fsencode(tmp_path / f"run-{number}"))
        with RunWriter(paths[-1], partitions, kind="buckets", sync=False) as run:
            writer.begin(run)
            for key, value in records[number * size : (number + 1) * size]:
                writer.append(key, value)
            writer.finish()
    return paths


def read(paths, partition=0, keys=None, runs=512):
    with Merging([], Limits(8 << 20, runs=runs), paths[0], kind="buckets") as merging:
        merging.add(paths, partition, keys)
        return b"".join(map(bytes, merging.sorted_buckets())), merging.passes


def in_order(records):
    return b"".join([encode_bytes_record(*record) for record in sorted(records, key=lambda record: record[0])])


def records_of(name, count=20_000):
    rng = random.Random(name)
    return [(KEYS[name](rng, at), b"%d" % at * (9000 if at % 4999 == 0 else at % 3)) for at in range(count)]


@pytest.mark.parametrize("name", KEYS)
def test_partitions_are_sorted_stably(tmp_path, name):
    records = records_of(name)
    paths = written(tmp_path, records, 3)
    for partition in range(3):
        wanted = in_order([record for record in records if xxh3_64_intdigest(record[0]) % 3 == partition])
        assert read(paths, partition)[0] == wanted


@pytest.mark.parametrize("name", KEYS)
def test_key_ranges_are_sorted_in_one_or_several_passes(tmp_path, name):
    records = records_of(name)
    paths = written(tmp_path, records)
    keys = sorted([key[:200] for key, _ in records])
    for start, stop, runs in (b"", keys[7000], 512), (keys[7000], keys[15000], 3), (keys[15000], None, 512):
        wanted = [record for record in records if start <= record[0] and (stop is None or record[0] < stop)]
        assert read(paths, 0, KeyRange(0, start, stop), runs)[0] == in_order(wanted)
    whole, passes = read(paths, runs=3)
    assert passes > 1 and whole == in_order(records)


@pytest.mark.parametrize("count", [0, 1, 2])
def test_buckets_with_few_records_are_read_back(tmp_path, count):
    assert read(written(tmp_path, [(b"", b"")] * count, files=1))[0] == bytes(2 * count)


def test_record_beyond_the_memory_is_refused(tmp_path):
    with pytest.raises(RecordTooLarge):
        written(tmp_path, [(b"key", bytes(200_000))])


def test_damaged_blocks_are_refused_or_sorted(tmp_path):
    with RunReader(written(tmp_path, records_of("random", 600)[1:], files=1)[0]) as reader:
        (block,) = map(bytes, reader.blocks(reader.segment(0)))
    rng = random.Random(1)
    refused = 0
    for _ in range(300):
        damaged = bytearray(block[: rng.choice([len(block), rng.randrange(1, len(block))])])
        damaged[rng.randrange(len(damaged))] = rng.choice([0, 0x7F, 0x80, 0xFF])
        try:
            for _ in BucketReader([[damaged], [block]], len(block), 4096, 4096):
                pass
        except CorruptionError:
            refused += 1
    assert refused > 100
