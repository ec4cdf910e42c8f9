"""Progress follows the records that functions have processed, and a slow function in few tasks gets advice."""

import gzip
import re

import pytest

import mrcore as mr
from mrcore.runtime.progress.meter import ProgressMeter

COUNT = 2000
NUMBERS = [f"{number:05}" for number in range(10_000, 10_000 + COUNT)]
LINES = "".join(f"{number}\n" for number in NUMBERS)
JSON = "".join(f'{{"n": {number}, "text": "{"a b " * 20}"}}\n' for number in NUMBERS)


@pytest.fixture(autouse=True)
def files(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "in.txt").write_text(LINES)
    (tmp_path / "in.csv").write_text("n\n" + LINES)
    (tmp_path / "in.txt.gz").write_bytes(gzip.compress(LINES.encode()))
    (tmp_path / "in.jsonl.gz").write_bytes(gzip.compress(JSON.encode()))
    half = len(JSON) // 2
    (tmp_path / "part0.jsonl.gz").write_bytes(gzip.compress(JSON[:half].encode()))
    (tmp_path / "part1.jsonl.gz").write_bytes(gzip.compress(JSON[half:].encode()))
    read = ProgressMeter.read

    def read_and_publish(meter, event):
        read(meter, event)
        ProgressMeter.last = meter

    monkeypatch.setattr(ProgressMeter, "last", None, raising=False)
    monkeypatch.setattr(ProgressMeter, "read", read_and_publish)


def share(_):
    return ProgressMeter.last.now().share


def shares(batch):
    return {"share": [share(None)] * batch.num_rows}


def parquet():
    pytest.importorskip("pyarrow")
    mr.read_csv("in.csv").write_parquet("in.parquet", single=True, executor=mr.Inline())
    return mr.read_parquet("in.parquet")


def in_batches(rows):
    pytest.importorskip("pyarrow")
    return rows.map_batches(shares, batch_rows=20, schema={"share": float}).map(lambda row: row["share"])


JOBS = {
    "lines": lambda: mr.read_text("in.txt").map(share),
    "lenient lines": lambda: mr.read_text("in.txt", encoding="utf-8", errors="replace").map(share),
    "unicode words": lambda: mr.read_text("in.txt").words(tokenizer="unicode").map(share),
    "compressed lines": lambda: mr.read_text("in.txt.gz").map(share),
    "csv": lambda: mr.read_csv("in.csv").map(share),
    "csv behind a native filter": lambda: mr.read_csv("in.csv").where(mr.col("n") > 0).map(share),
    "compressed json": lambda: mr.read_jsonl("in.jsonl.gz").map(share),
    "two compressed files": lambda: mr.read_jsonl("part*.jsonl.gz").map(share),
    "parquet": lambda: parquet().map(share),
    "batches of csv": lambda: in_batches(mr.read_csv("in.csv")),
    "batches of parquet": lambda: in_batches(parquet()),
}


@pytest.mark.parametrize("job", JOBS)
def test_progress_is_the_fraction_of_records_already_processed(job):
    seen = JOBS[job]().collect(mr.Inline())
    assert len(seen) == COUNT
    assert max(abs(share - index / COUNT) for index, share in enumerate(seen)) < 0.03


def test_a_compressed_file_that_several_tasks_read_has_the_size_of_a_sample():
    seen = mr.read_jsonl("in.jsonl.gz").map(share).run(split="4KiB", executor=mr.Inline()).elements
    assert max(abs(share - index / COUNT) for index, share in enumerate(seen)) < 0.03


SLOW = """
import mrcore as mr
from mrcore.engine.python import record_progress

record_progress.SLOW_S = -1.0

class Job(mr.MapReduce):
    combine = mr.Sum()

    def map(self, record, ctx):
        yield ctx.task, 1
"""


def test_a_slow_function_on_a_small_file_gets_a_split_size_that_uses_all_workers(shell):
    shell.write("job.py", SLOW.encode())
    shell.write("small.txt", LINES.encode())
    assert shell.run("run", "job.py", "small.txt", "-j", "2").err == b""
    del shell.env["MRCORE_SPLIT_ADVICE"]
    done = shell.run("run", "job.py", "small.txt", "-j", "2")
    (size,) = re.findall(rb"mrcore: note: a slow function runs in only 1 task.* --split (\w+)", done.err)
    assert done.out == b"0\t%d\n" % COUNT
    done = shell.run("run", "job.py", "small.txt", "-j", "2", "--split", size)
    assert (len(done.out.splitlines()) >= 2, done.err) == (True, b"")
