"""Indexes of segments and samples of keys, with which several tasks share a partition of a run file."""

import itertools
import os
import random

import pytest

from mrcore.engine.minimum_memory import MERGE_LEAST
from mrcore.engine.shuffle import merging
from mrcore.engine.shuffle.merging import Limits, Merging
from mrcore.engine.spec import KeyRange
from mrcore.errors import CorruptionError
from mrcore.kernels.shuffle.merge import encode_bytes_record, first_columns, key_at
from mrcore.storage.intermediate import run_index
from mrcore.storage.intermediate.runfile import RunReader, RunWriter


def records_of(keys):
    return b"".join(encode_bytes_record(key, b"value") for key in keys)


def write(path, keys, per_block=7, samples=32, seed=0):
    path = os.fsencode(path)
    with RunWriter(path, 2, kind="values", sync=False, samples=samples, seed=seed) as run:
        blocks = [records_of(keys[at : at + per_block]) for at in range(0, len(keys), per_block)]
        run.segment(1, blocks, lambda: len(keys))
    return path, run.samples


def read(paths, keys, **limits):
    with Merging([], Limits(MERGE_LEAST, **limits), paths[0], kind="values") as merge:
        merge.add(paths, 1, keys)
        return b"".join(map(bytes, merge.final("records", None))), merge.bytes_in


@pytest.mark.parametrize("entries_max", [4, 2048])
@pytest.mark.parametrize("prefix", [b"", b"p" * 254])
def test_a_range_has_exactly_its_records(tmp_path, monkeypatch, entries_max, prefix):
    monkeypatch.setattr(run_index, "ENTRIES_MAX", entries_max)
    dice = random.Random(1)
    runs = [
        sorted([prefix + bytes(dice.choices(b"abc", k=dice.randrange(5))) for _ in range(count)])
        for count in (1, 20, 300)
    ]
    paths = [write(tmp_path / f"run{at}", keys)[0] for at, keys in enumerate(runs)]
    bounds = sorted({b"", b"zz", *[key[: run_index.KEY_BYTES_MAX] for key in dice.sample(runs[2], 12)]})
    for start, stop in itertools.combinations([*bounds, None], 2):
        wanted = sorted([key for keys in runs for key in keys if start <= key and (stop is None or key < stop)])
        assert read(paths, KeyRange(1, start, stop), runs=dice.choice([2, 9]))[0] == records_of(wanted)


def test_a_range_reads_only_its_blocks_and_opens_each_file_once(tmp_path, monkeypatch):
    paths = [write(tmp_path / f"run{at}", [b"%04d" % key for key in range(7000)])[0] for at in range(3)]
    opened = []
    monkeypatch.setattr(merging, "RunReader", lambda path: opened.append(path) or RunReader(path))
    _, size = read(paths, KeyRange(1, b"3500", b"3570"))
    assert opened == paths
    assert size < read(paths, None)[1] // 80


def test_samples_are_quantiles_whose_weights_add_up_to_the_file(tmp_path):
    keys = [b"%06d" % key for key in range(60_000)]
    _, samples = write(tmp_path / "run", keys, per_block=1000, samples=20)
    assert 20 <= len(samples) <= 40
    ((partition, weight),) = {(partition, weight) for partition, _, weight in samples}
    assert partition == 1 and abs(weight * len(samples) - len(records_of(keys))) < weight
    gaps = {int(b[1]) - int(a[1]) for a, b in itertools.pairwise(samples)}
    assert max(gaps) - min(gaps) <= 1
    assert write(tmp_path / "other", keys, per_block=1000, samples=20, seed=1)[1] != samples


def test_damage_in_any_byte_of_an_index_is_found(tmp_path):
    path, _ = write(tmp_path / "run", [b"%02d" % key for key in range(21)])
    with RunReader(path) as reader:
        (segment,) = reader.segments(1)
        start = reader.find_blocks(segment, b"", None).stop
    good = (tmp_path / "run").read_bytes()
    for at in range(start, segment.offset + segment.size):
        (tmp_path / "run").write_bytes(good[:at] + bytes([good[at] ^ 1]) + good[at + 1 :])
        with pytest.raises(CorruptionError, match="corrupt run file"):
            read([path], KeyRange(1, b"10"))


def test_a_file_without_indexes_has_version_3_and_no_ranges(tmp_path):
    path, samples = write(tmp_path / "run", [b"a"], samples=0)
    assert samples is None
    with pytest.raises(CorruptionError, match="version 3 has no indexes"):
        read([path], KeyRange(1, b"a"))


def test_the_key_at_a_byte_is_that_of_the_record_around_it():
    block = records_of([b"a", b"bcd"])
    assert [key_at(block, at, 2) for at in range(len(block))] == [b"a"] * 8 + [b"bc"] * 10
    for bad, at in (block, len(block)), (block[:-1], 9), (b"", 0):
        with pytest.raises(CorruptionError, match="no record at byte"):
            key_at(bad, at, 2)


def test_the_first_columns_of_a_truncated_key_are_all_of_it():
    key = b"\x19\x07" + b"\x40a\x00\xffb\x00" + b"\x01"
    assert [first_columns(key, count) for count in range(5)] == [b"", key[:2], key[:-1], key, key]
    assert first_columns(key[:4], 2) == key[:4]
