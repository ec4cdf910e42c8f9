"""Up to a cut, a log with its rotated files is one partition, as it is in the stream."""

import gzip
import os

import pytest
from watched_streams import SCHEMA, append, counts, cut_behind, start, totals, until

import mrcore as mr

STEPS = {"native": lambda rows: rows, "python": lambda rows: rows.filter(lambda row: True)}


def counted(path, step=STEPS["native"]):
    return counts(step(mr.read_csv(path, schema=SCHEMA, follow=True)).with_time("ts", unit="s", disorder="0s"))


def rotate(log, suffix, *rows):
    append(new := log.parent.parent / "new", *rows)
    log.rename(f"{log}.{suffix}")
    new.rename(log)


def users(dataset):
    return {row["user"]: row["n"] for row in dataset.collect()}


@pytest.mark.sampled(3)
@pytest.mark.parametrize(("step", "name"), [("native", "app.log"), ("python", "app.log"), ("native", "")])
def test_rows_of_the_rotated_file_can_make_a_later_row_late(tmp_path, step, name):
    (tmp_path / "in").mkdir()
    append(log := tmp_path / "in/app.log", (1, "a"), (25, "b"))
    stream = start(dataset := counted(tmp_path / "in" / name, STEPS[step]), tmp_path)
    until(lambda: totals(tmp_path))
    rotate(log, 1, (3, "late"), (26, "c"), (45, "d"))
    until(lambda: "c" in totals(tmp_path))
    cut = stream.cut()
    stream.drain()
    dataset.upto(cut).write_jsonl(tmp_path / "batch", split=1)
    assert users(mr.read_jsonl(tmp_path / "batch")) == totals(tmp_path) == dict.fromkeys("abcd", 1)


def test_the_order_of_files_survives_compression_and_a_restart(tmp_path):
    (tmp_path / "in").mkdir()
    append(log := tmp_path / "in/app.log", (24, "a"), (25, "a"))
    cut_behind(stream := start(counted(log), tmp_path), 2)
    rotate(log, 1, (3, "late"), (45, "b"))
    cut_behind(stream, 4)
    stream.stop()
    old = tmp_path / "in/app.log.1"
    (packed := tmp_path / "in/app.log.1.gz").write_bytes(gzip.compress(old.read_bytes()))
    os.utime(packed, ns=(0, old.stat().st_mtime_ns))
    old.unlink()
    stream = start(counted(log), tmp_path)
    until(lambda: any(one.path == bytes(packed) and one.is_complete for one in stream.cut().files))
    until(lambda: all(one.inner < 0 or one.is_complete for one in stream.cut().files))
    cut = stream.cut()
    stream.stop()
    assert users(counted(log).upto(cut)) == {"a": 2, "b": 1}


def test_rows_that_a_writer_adds_to_the_renamed_file_make_none_of_the_new_one_late(tmp_path):
    (tmp_path / "in").mkdir()
    append(log := tmp_path / "in/app.log", (1, "a"))
    cut_behind(stream := start(counted(log), tmp_path), 1)
    rotate(log, 1, (12, "b"))
    cut_behind(stream, 2)
    append(tmp_path / "in/app.log.1", (45, "c"))
    rows = mr.read_csv(log, schema=SCHEMA, follow=True)
    until(lambda: rows.upto(stream.cut()).size() == 3)
    cut = stream.cut()
    stream.drain()
    assert users(counted(log).upto(cut)) == totals(tmp_path) == dict.fromkeys("abc", 1)
