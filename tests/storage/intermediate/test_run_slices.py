"""A slice of a run file is a run file that has one partition's records, byte for byte as they were stored."""

import contextlib
import itertools
import os
import random

import pytest
from apart import copy_slice
from reference import encode_records

from mrcore.engine.shuffle.merging import Limits, Merging
from mrcore.engine.spec import KeyRange
from mrcore.errors import CorruptionError
from mrcore.kernels.shuffle.buckets import BucketWriter
from mrcore.kernels.shuffle.merge import chunks_in_range, decode
from mrcore.storage.intermediate import run_index, run_slices
from mrcore.storage.intermediate.run_slices import slice_of
from mrcore.storage.intermediate.runfile import RunReader, RunWriter

PARTITIONS = 5


def blocks_of(reader, partition):
    """The blocks of a partition, run by run."""
    return [[bytes(block) for block in reader.blocks(segment)] for segment in reader.segments(partition)]


@pytest.fixture
def path(tmp_path):
    """A file of two runs. Partition 3 is empty, and so is the second run of partition 1."""
    path = os.fsencode(tmp_path / "run")
    rng = random.Random(3)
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


def write_runs(path, kind, runs, *, compress):
    """Writes one partition, with a run for each list of keys."""
    with RunWriter(path, 1, kind=kind, samples=8, compress=compress) as file:
        for keys in runs:
            if kind == "buckets":
                pairs = [(key, b"%d" % number) for number, key in enumerate(keys)]
                writer = BucketWriter((1, 1 << 20))
                writer.begin(file)
                for pair in pairs:
                    writer.append(*pair)
                writer.finish()
            else:
                pairs = [(key, len(key)) for key in sorted(set(keys))]
                blocks = [encode_records(pairs[at : at + 50]) for at in range(0, len(pairs), 50)]
                file.segment(0, blocks, pairs.__len__)


def merged(path, kind, keys):
    """Returns what a reduce task reads of a range."""
    with Merging([], Limits(64 << 20), path + b".merge", kind=kind) as merging:
        merging.add([path], 0, keys)
        if not merging.runs:
            return b""
        return b"".join(map(bytes, merging.sorted_buckets() if kind == "buckets" else merging.final("records", None)))


@pytest.mark.sampled(3)
@pytest.mark.parametrize("kind", ["sum", "buckets"])
@pytest.mark.parametrize("seed", range(6))
def test_the_slices_of_ranges_have_each_record_once(tmp_path, monkeypatch, kind, seed):
    rng = random.Random(seed)
    monkeypatch.setattr(run_index, "ENTRIES_MAX", rng.choice([4, 2048]))
    has_room = seed != 5
    monkeypatch.setattr(run_slices, "CUT_BYTES_MAX", 4 << 20 if has_room else 3000)

    def key():  # some are longer than the keys of an index, one is frequent, and one fills a chunk
        return rng.choice([b"%x" % rng.randrange(1 << 20)] * 20 + [b"8" * 300 + b"%d" % rng.randrange(99), b"55"])

    path = os.fsencode(tmp_path / "run")
    runs = [[key() for _ in range(rng.choice([1, 9000, 20_000]))] + [b"c" * 30_000] for _ in range(3)]
    write_runs(path, kind, runs, compress=seed % 2)
    bounds = [b"", *sorted({key()[:256] for _ in range(rng.choice([2, 60]))}), None]
    sent = 0
    with RunReader(path) as whole, open(path, "rb") as file:
        content = file.read()
        for number, (start, stop) in enumerate(itertools.pairwise(bounds)):
            part = slice_of(whole, 0, (start, stop))
            pieces = [one if isinstance(one, bytes) else content[one[0] : sum(one)] for one in part.ranges]
            (target := tmp_path / f"slice-{number}").write_bytes(b"".join([part.head, *pieces, part.tail]))
            with RunReader(bytes(target)) as reader:
                sent += sum(segment.raw_bytes for segment in reader.check_footer())
            assert part.size == target.stat().st_size
            assert merged(bytes(target), kind, KeyRange(0, start, stop)) == merged(path, kind, KeyRange(0, start, stop))
        raw_bytes = sum(segment.raw_bytes for segment in whole.segments(0))
    assert raw_bytes <= sent and (sent <= 1.02 * raw_bytes or not has_room)  # a chunk's bound may be sent twice


def test_a_damaged_chunk_is_refused_or_cut_within_its_block():
    rng = random.Random(1)
    records = b"\x01a\x011\x01c\x012"
    block = b"\x01a\x09\x02" + records + b"\x01d\x03\x00\x013"
    assert chunks_in_range(block, b"b", None) == b"\x01a\x05\x01" + records[4:] + block[12:]
    for _ in range(3000):
        damaged = bytearray(block[: rng.randrange(len(block) + 1)] if rng.random() < 0.2 else block)
        if damaged:
            damaged[rng.randrange(len(damaged))] = rng.choice([0, 1, 2, 9, 127, 128, 255])
        with contextlib.suppress(CorruptionError):
            assert len(chunks_in_range(bytes(damaged), b"", b"z")) <= len(damaged)
