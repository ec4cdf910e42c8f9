"""Streams of compressed files have the rows of a batch job, and say which file is damaged."""

import gzip
import os
import signal
import time

import pytest
from killed_streams import clicks, lines_of, make_inputs, start, stop_on_the_way

import mrcore as mr
from mrcore.connectors.files.compressed_file import DecompressorPool
from tests.formats.codecs.test_compressed import MAKERS

SCHEMA = {"ts": int, "user": str}


@pytest.fixture
def folder(tmp_path):
    (tmp_path / "in").mkdir()
    return tmp_path / "in"


def text_of(partition, rows=3000):
    return "ts,user\n" + "".join([f"{row // 3},u{(row + partition) % 7}\n" for row in range(rows)])


def put(folder, name, *members, kind="gz"):
    (folder / f"{name}.{kind}").write_bytes(b"".join([MAKERS[kind](text.encode()) for text in members]))


def counts(folder, **how):
    rows = mr.read_csv(folder, schema=SCHEMA, **how).with_time("ts", unit="s")
    return rows.window(mr.Tumbling("1m")).group_by("user").agg(n=mr.count())


def stream(folder, workers=0):
    sink = counts(folder, follow=True).write_csv(folder.parent / "out", run=False)
    return mr.submit([sink], state=folder.parent / "state", epoch="1ms", executor=mr.Local(workers=workers))


@pytest.mark.sampled(4)
@pytest.mark.parametrize("kind", sorted({*MAKERS} - {"lzma"}))
def test_a_stream_reads_a_folder_of_compressed_files(folder, monkeypatch, kind):
    """There is memory for one decompressor alone, so files are begun again when it is their turn."""
    monkeypatch.setattr("mrcore.streaming.worker.followed_rows.WINDOW", 2048)
    monkeypatch.setattr(DecompressorPool.__init__, "__defaults__", (1,))
    for partition in range(3):
        text = text_of(partition)
        put(folder, f"{partition}.csv", text[:5001], text[5001:], "", kind=kind)
    (folder / "plain.csv").write_text(text_of(3))
    stop_on_the_way(stream(folder))
    assert stream(folder, workers=2).drain().is_drained
    counts(folder).write_csv(folder.parent / "batch", executor=mr.Inline())
    assert lines_of(folder.parent / "out") == lines_of(folder.parent / "batch") != []


@pytest.mark.slow
@pytest.mark.parametrize("count", [2, 5])
def test_a_stream_killed_within_a_compressed_file_resumes(tmp_path, count):
    make_inputs(tmp_path, 2000)
    for path in tmp_path.glob("in*.csv"):
        put(tmp_path, path.name, path.read_text())
        path.unlink()
    _, status = os.waitpid(start(tmp_path, kill=("Publish", "before", count), drains=True), 0)
    assert os.waitstatus_to_exitcode(status) == -signal.SIGKILL
    assert os.waitpid(start(tmp_path, drains=True), 0)[1] == 0
    clicks(tmp_path).write_csv(tmp_path / "batch", executor=mr.Inline())
    assert lines_of(tmp_path / "out") == lines_of(tmp_path / "batch") != []


def test_a_compressed_file_that_is_still_being_written_is_read_completely(folder):
    data = gzip.compress(text_of(0).encode())
    path = folder / "a.csv.gz"
    path.write_bytes(data[:-100])
    running = stream(path)
    while (now := running.describe()) is None or not now.partitions:
        time.sleep(0.01)
    with path.open("ab") as file:
        file.write(data[-100:])
    running.drain()
    assert sum(int(line.split(",")[-1]) for line in lines_of(folder / "out")) == 3000


@pytest.mark.parametrize(
    ("data", "said"),
    [
        (gzip.compress(text_of(0).encode())[:-100], r"truncated gzip data: .*a\.csv\.gz, in the [\d,]+ bytes"),
        (gzip.compress(text_of(0).encode())[:-5] + b"12345", r"damaged gzip data: .*a\.csv\.gz, in the [\d,]+ bytes"),
        (gzip.compress(text_of(0).encode() + b"three,cat\n"), r"a\.csv\.gz, row 3001, byte 20678, column ts"),
        (gzip.compress(text_of(0).encode() + b"three,cat"), r"a\.csv\.gz, row 3001, byte 20678, column ts"),
    ],
)
def test_a_damaged_file_is_named(folder, monkeypatch, data, said):
    monkeypatch.setattr("mrcore.streaming.worker.followed_rows.WINDOW", 2048)
    (folder / "a.csv.gz").write_bytes(data)
    with pytest.raises(mr.InputError, match=said):
        stream(folder).drain()


def test_a_stream_reads_lines_of_compressed_text(folder):
    put(folder, "a.log", "the cat ", "and the dog\nthe end")
    words = mr.read_text(folder, follow=True).words().count().changes()
    mr.submit([words.write_tsv(folder.parent / "out", run=False)], state=folder.parent / "state").drain()
    assert "the\t3" in lines_of(folder.parent / "out", head=0)
