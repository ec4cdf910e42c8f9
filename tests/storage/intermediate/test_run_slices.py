"""A slice of a run file is a run file that has one partition's records, byte for byte as they were stored."""

import os
import random

import pytest
from apart import copy_slice
from reference import encode_records

from mrcore.errors import CorruptionError
from mrcore.kernels.shuffle.merge import decode
from mrcore.storage.intermediate.run_slices import slice_of
from mrcore.storage.intermediate.runfile import RunReader, RunWriter

PARTITIONS = 5


def blocks_of(reader, partition):
    """The blocks of a partition, run by run."""
    return [[bytes(block) for block in reader.blocks(segment)] for segment in reader.segments(partition)]


@pytest.fixture
def path(tmp_path):
    """A file of two runs. Partition 3 is empty, and so is the second run of partition 1."""
    path, rng = os.fsencode(tmp_path / "run"), random.Random(3)
    with RunWriter(path, PARTITIONS) as run:
        for number in range(2):
            for partition in range(PARTITIONS):
                keys = sorted({b"%d-%x" % (number, rng.randrange(1 << 40)) for _ in range(2000)})
                pairs = [] if partition == 3 or (partition, number) == (1, 1) else [(key, 1) for key in keys]
                blocks = [encode_records(pairs[at : at + 700]) for at in range(0, len(pairs), 700)]
                run.segment(partition, blocks, pairs.__len__)
    return path


def test_each_slice_has_its_partition_and_no_other(path, tmp_path):
    with RunReader(path) as whole:
        for partition in range(PARTITIONS):
            target = os.fsencode(tmp_path / f"slice-{partition}")
            copy_slice(path, partition, target)
            with RunReader(target) as part:
                assert (part.partitions, part.kind, part.version) == (whole.partitions, whole.kind, whole.version)
                assert blocks_of(part, partition) == blocks_of(whole, partition)
                assert len(part.check_footer()) == len(whole.segments(partition)) == (2, 1, 2, 0, 2)[partition]
                assert all(decode(block) for run in blocks_of(part, partition) for block in run)


def test_segments_that_follow_each_other_are_sent_as_one_piece(tmp_path):
    path = os.fsencode(tmp_path / "run")
    with RunWriter(path, 2) as run:
        for key in (b"a", b"b"):
            run.segment(0, [encode_records([(key, 1)])], lambda: 1)
        run.segment(1, [encode_records([(b"c", 1)])], lambda: 1)
    with RunReader(path) as reader:
        (piece,) = slice_of(reader, 0).ranges
        assert piece == (len(reader.head), sum(segment.size for segment in reader.segments(0)))


def test_damage_in_a_slice_is_found(path, tmp_path):
    target = tmp_path / "slice"
    copy_slice(path, 0, os.fsencode(target))
    data = bytearray(target.read_bytes())
    data[len(data) // 2] ^= 1
    target.write_bytes(data)
    with pytest.raises(CorruptionError, match="slice, byte"), RunReader(os.fsencode(target)) as part:
        blocks_of(part, 0)
