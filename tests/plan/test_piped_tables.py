"""A typed output of a pipe chooses the types of numeric text from all rows."""

import gzip
import os
import subprocess
import sys
import threading

import pytest

import mrcore as mr
from mrcore.formats.discovery import spool

pq = pytest.importorskip("pyarrow.parquet")

ROWS = 300_000  # more than the sample


def text_ending_in(last):
    return b"id,v\n0,NA\n" + b"1,7\n" * ROWS + b"2,%b\n" % last


@pytest.fixture
def pipe_of(tmp_path):
    """Returns a function that makes a named pipe, and writes chunks to it until they end or the reader closes it."""

    def write(chunks):
        try:
            with open(tmp_path / "pipe", "wb") as file:
                file.writelines(chunks)
        except BrokenPipeError:
            pass

    def make(*chunks):
        os.mkfifo(tmp_path / "pipe")
        threading.Thread(target=write, args=(chunks,), daemon=True).start()
        return tmp_path / "pipe"

    return make


@pytest.mark.sampled(2)
@pytest.mark.parametrize(
    ("last", "encode", "workers", "values"),
    [
        (b"12.5", bytes, "1", [None, 7.0, 12.5]),
        (b"12.5", gzip.compress, "2", [None, 7.0, 12.5]),
        (b"12", bytes, "2", [None, 7, 12]),
        (b"many", bytes, "1", ["NA", "7", "many"]),
    ],
)
def test_standard_input_survives_a_late_value(tmp_path, last, encode, workers, values):
    command = [sys.executable, "-P", "-m", "mrcore", "convert", "--workers", workers, "-o", tmp_path / "out.parquet"]
    subprocess.run(command, input=encode(text_ending_in(last)), check=True, capture_output=True)
    written = pq.read_table(tmp_path / "out.parquet")["v"].to_pylist()
    assert len(written) == ROWS + 2
    assert repr([*written[:2], written[-1]]) == repr(values)


def test_a_frame_of_a_named_pipe_survives_a_late_fraction(pipe_of):
    table = mr.read_csv(pipe_of(text_ending_in(b"12.5"))).filter(mr.col("id") != 1).to_arrow(mr.Inline())
    assert table["v"].to_pylist() == [None, 12.5]


def test_a_pipe_that_exceeds_the_free_space_loses_no_row(pipe_of, monkeypatch):
    monkeypatch.setattr(spool, "_FREE_SPACE_SHARE", 0)
    table = mr.read_csv(pipe_of(text_ending_in(b"12"), b"3,1\n" * ROWS)).to_arrow(mr.Inline())
    assert sum(table["v"].to_pylist()[1:]) == 8 * ROWS + 12


def test_a_job_with_a_limit_makes_no_copy(pipe_of, monkeypatch):
    monkeypatch.setattr("mrcore.plan.piped_tables.copy_in_place", None)
    assert mr.read_csv(pipe_of(text_ending_in(b"12"))).head(2).to_arrow(mr.Inline())["v"].to_pylist() == [None, 7]


@pytest.mark.parametrize(("last", "values"), [(b"12.5", [None, 12.5]), (b"12", [None, 12])])
def test_a_pipe_of_json_survives_a_late_fraction(pipe_of, last, values):
    rows = b'{"id":1,"v":7,"text":"%b"}\n' % (b"x" * 100) * 12_000
    pipe = pipe_of(b'{"id":0,"v":"NA"}\n', rows, b'{"id":2,"v":%b}\n' % last)
    table = mr.read_jsonl(pipe).filter(mr.col("id") != 1).to_arrow(mr.Inline())
    assert repr(table["v"].to_pylist()) == repr(values)
