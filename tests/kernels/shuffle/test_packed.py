"""Packed records come back grouped by bucket, in the order in which they were added."""

import collections
import random

import pytest
from corpus_reference import MemoryRuns

from mrcore.kernels.shuffle.packed import RECORD_MAX, PackedWriter


@pytest.mark.parametrize("seed", range(12))
def test_random_records_keep_their_buckets_and_their_order(seed):
    chance = random.Random(seed)
    partitions = [(3, range(7, 7 + 5 * chance.choice([1, 9, 900]), 5)), (0, range(0)), (1, range(2**63, 2**63 + 3))]
    buckets = [(partition, key) for partition, keys in partitions for key in keys]
    runs = MemoryRuns()
    writer = PackedWriter(runs, partitions, chance.choice([0, 200_000, 4 << 20]))
    wanted = collections.defaultdict(bytes)
    for _ in range(2000):
        number = chance.choice([0, chance.randrange(len(buckets))])
        record = chance.randbytes(chance.choice([1, 28, 28, 28, 127, 128, 129, chance.randint(1, RECORD_MAX)]))
        writer.append(number, record)
        wanted[buckets[number]] += record
    writer.flush()

    found = collections.defaultdict(bytes)
    for partition in 0, 1, 3:
        for key, value in runs.records(partition):
            found[partition, int.from_bytes(key, "big")] += value
    assert list(found.items()) == sorted(wanted.items())
    assert writer.records == 2000


def test_a_full_buffer_is_written_as_a_run():
    writer = PackedWriter(MemoryRuns(), [(0, range(100))], 256 << 10)
    for number in range(30_000):
        writer.append(number % 100, b"x" * 28)
    assert writer.spills >= 4 and writer.memory_peak <= 256 << 10


@pytest.mark.parametrize(("bucket", "size"), [(2, 1), (0, 0), (0, RECORD_MAX + 1)])
def test_a_record_without_a_bucket_or_of_a_wrong_size_is_refused(bucket, size):
    with pytest.raises(ValueError, match="record"):
        PackedWriter(MemoryRuns(), [(0, range(2))], 0).append(bucket, b"x" * size)
