"""Outputs in a store are those of a local run, replace only their own objects, and leave nothing behind."""

import json
import os
import random
import signal

import pytest

from tests.stores.store_jobs import Running, is_copy, is_upload, local, python, rows, stored, succeed

on_minio = pytest.mark.parametrize("server", ["minio"], indirect=True)
on_both = pytest.mark.parametrize("server", ["minio", "azurite"], indirect=True)
on_minio_and_soak = pytest.mark.parametrize(
    "server", ["minio", pytest.param("azurite", marks=pytest.mark.soak)], indirect=True
)
ODD = ["a b", "a/b", "%2F", "a+b", "#?", "*", "é", "=", "..", "", "x\ty", "[1]{2}~^|\\"]


@pytest.fixture
def sh(server, shell):
    """A shell that reaches the server, with a table ``in.csv``."""
    shell.env |= server.env
    shell.write("in.csv", rows(3000))
    return shell


@pytest.fixture
def proxied(sh, proxy):
    sh.env["AWS_ENDPOINT_URL"] = proxy.endpoint
    return sh


def same_output(shell, server, *words):
    """Writes ``out`` here and in the store; returns what both have."""
    for output in "out", f"{server.url}/out":
        succeed(shell, *words, "-o", output)
    found = stored(server, "out")
    assert found == local(shell.folder / "out") and "_SUCCESS" in found
    return found


def parts(output):
    return [name for name in output if "part-" in name]


@on_both
def test_parts_are_those_of_a_local_run_and_replace_the_earlier_ones(sh, server):
    assert len(parts(same_output(sh, server, "wordcount", "in.csv", "-R", "40", "-j", "1"))) == 40
    assert sh.run("wordcount", "in.csv", "-o", f"{server.url}/out").failed(4, "output exists", "--overwrite")
    foreign = {"out/notes.txt": b"1", "out/sub/part-00000": b"2", "out/_work/own": b"3", "out2/part-00000": b"4"}
    for key, content in foreign.items():
        server.put(key, content)
    for words in ["--partition-by", "k"], ["--to", "parquet"]:
        for output in "out", f"{server.url}/out":
            succeed(sh, "convert", "in.csv", "--overwrite", *words, "-o", output)
        wanted = {f"out/{name}": content for name, content in local(sh.folder / "out").items()}
        assert {key: server.get(key) for key in server.keys("") if key != "out/_identity"} == wanted | foreign


@on_minio_and_soak
def test_partition_values_that_need_escapes_are_written_as_locally(sh, server):
    lines = [json.dumps({"k": value, "n": number}) for number, value in enumerate([*ODD, None])]
    sh.write("odd.jsonl", "\n".join(lines).encode())
    words = "convert", "odd.jsonl", "--partition-by", "k", "--overwrite"
    same_output(sh, server, *words)
    assert len(parts(same_output(sh, server, *words, "--to", "parquet"))) >= len(ODD)
    here, there = [succeed(sh, "convert", place, "--to", "jsonl").out for place in ("out", f"{server.url}/out")]
    assert here == there and here.count(b"\n") == len(lines)


@on_minio
@pytest.mark.parametrize(
    "words",
    [
        ("wordcount", "empty"),
        ("convert", "header.csv", "--partition-by", "k"),
        ("wordcount", "in.csv", "--top", "3"),
        ("index", "in.csv", "-R", "2", "--output-compression", "gzip"),
        ("convert", "bad.csv", "--skip-bad", "1"),
    ],
    ids=["empty", "no partitions", "top", "compressed", "skipped rows"],
)
def test_other_kinds_of_results_match_their_local_output(sh, server, words):
    sh.write("empty", b""), sh.write("header.csv", b"k,n\n"), sh.write("bad.csv", rows(50) + b"a,1,2\n")
    assert (b'"skipped": 1' in same_output(sh, server, *words)["_manifest.json"]) == ("bad.csv" in words)


@on_minio_and_soak
def test_single_file_outputs_match_local_ones(sh, server):
    sh.write("large", (random.Random(1).randbytes(1 << 15).hex().encode() + b"\n") * 170)
    jobs = dict.fromkeys(("one.csv", "one.jsonl.gz", "one.parquet"), ("convert", "in.csv"))
    for name, words in (jobs | {"large.txt": ("sort", "large")}).items():
        for output in name, f"{server.url}/{name}":
            succeed(sh, *words, "-o", output)
        assert server.get(name) == (sh.folder / name).read_bytes()
    sh.write("in.csv", rows(2))
    assert sh.run("convert", "in.csv", "-o", f"{server.url}/one.csv").failed(4, "output exists", "--overwrite")
    succeed(sh, "convert", "in.csv", "-o", f"{server.url}/one.csv", "--overwrite")
    assert server.get("one.csv") == rows(2) and len(server.keys()) == 4


@on_minio
def test_conflicting_output_locations_are_refused(sh, server):
    url = server.url
    objects = {"in/a.csv": rows(3), "file": b"1", "spark/part-00000": b"2", "d.csv/x": b"3"}
    for key, content in objects.items():
        server.put(key, content)
    for source, output, said in [
        (f"{url}/in", f"{url}/in/out", "output is inside the input"),
        (f"{url}/in/*.csv", f"{url}/in", "input is inside the output"),
        (f"{url}/in/a.csv", f"{url}/in/a.csv", "input file is output file"),
        ("in.csv", f"{url}/file", "output is an object"),
        ("in.csv", f"{url}/d.csv", "prefix of other objects"),
        ("in.csv", f"{url}/spark", "no mrcore manifest lists it"),
        ("in.csv", "s3://absent/out", "no such bucket"),
    ]:
        assert sh.run("convert", source, "-o", output, "--overwrite").failed(4, said)
    assert {key: server.get(key) for key in server.keys("")} == objects


@on_minio
def test_output_may_go_to_a_bucket_root_or_a_prefix_with_folder_markers(sh, server):
    bucket = server.prefix.rstrip("/")
    server.client.create_bucket(Bucket=bucket)
    for flags in (), ("--overwrite",), ("--resume",):
        succeed(sh, "convert", "in.csv", "-o", f"s3://{bucket}", *flags)
    found = [one["Key"] for one in server.client.list_objects_v2(Bucket=bucket)["Contents"]]
    assert found == ["_SUCCESS", "_identity", "_manifest.json", "part-00000"]
    server.put("out/", b""), server.put("out/_work/", b"")
    succeed(sh, "convert", "in.csv", "-o", f"{server.url}/out/")
    assert succeed(sh, "convert", f"{server.url}/out").out == rows(3000)
    assert "out/" in server.keys("")


@on_minio
def test_resume_notices_what_has_changed(proxied, server, proxy):
    for number in range(3):
        server.put(f"in/{number}.csv", rows(10, 10 * number + 10))
    words = "convert", f"{server.url}/in", "-j", "1", "--resume", "-o", f"{server.url}/out"
    held = proxy.stall(when=is_copy, times=None)
    with Running(proxied, *words) as running:
        assert held.fired.wait(60)
        running.signal(signal.SIGINT)
        assert running.wait().status == 130
    held.release()
    for is_finished in False, True:
        assert ("out/_SUCCESS" in server.keys("")) == is_finished
        server.put("in/2.csv", rows(10, 50))
        assert proxied.run(*words).failed(4, "cannot resume", "in/2.csv", "another version")
        server.delete("in/2.csv")
        assert proxied.run(*words).failed(4, "cannot resume", "in/2.csv")
        server.put("in/2.csv", rows(10, 30))
        proxy.reset()
        succeed(proxied, *words)
        assert not any(map(is_upload, proxy.requests))
    assert {request.method for request in proxy.requests} <= {"GET", "HEAD"}
    assert succeed(proxied, "convert", f"{server.url}/out").out == rows(30, 10)
    server.delete("out/part-00000")
    assert proxied.run(*words).failed(4, "output was changed", "--overwrite")


RETRIED = """\
import os, time, mrcore as mr

class Job(mr.MapReduce):
    def map(self, record, ctx):
        yield record, 1
    def reduce(self, key, values, ctx):
        if os.path.exists("faults") and not os.path.exists(mark := f"faults/{ctx.task}"):
            open(mark, "w").close()
            if ctx.task == 1:
                os._exit(1)
        yield key, sum(values)
"""


@pytest.mark.soak  # it waits until an attempt counts as slow
@on_minio
def test_retried_and_speculative_attempts_give_each_row_once(proxied, server, proxy):
    proxied.write("job.py", RETRIED.encode())
    words = "run", "job.py:Job", "in.csv", "-j", "2", "-R", "6", "--overwrite", "-o"
    succeed(proxied, *words, "out")
    succeed(proxied, "wordcount", "in.csv", "-R", "8", "-o", f"{server.url}/out")
    (proxied.folder / "faults").mkdir()
    proxy.reset()
    straggler = proxy.stall(0, when=is_upload, skip=4)  # the store has its object, and the task gets no answer
    never = proxy.stall(when=is_upload, skip=4)
    succeed(proxied, *words, f"{server.url}/out", "--store", f"{server.url},read_timeout=600")
    assert stored(server, "out") == local(proxied.folder / "out")
    assert straggler.hits == never.hits == 1 and sum(map(is_upload, proxy.requests)) > 6


@on_minio
def test_a_failed_job_leaves_the_earlier_output_and_nothing_else(sh, server):
    before = same_output(sh, server, "convert", "in.csv")
    sh.write("bad.csv", rows(5) + b"a,1,2\n")
    for output in "out", "new", "new.csv":
        words = "convert", "in.csv", "bad.csv", "--split", "file", "-j", "1", "--overwrite"
        assert sh.run(*words, "-o", f"{server.url}/{output}").failed(3, "bad.csv")
    assert stored(server, "out") == before and server.keys("new") == []


IN_PYTHON = """\
import sys, mrcore as mr
from mrcore.storage.stores.s3 import S3
S3.copy_bytes_max = 100
url, rows, how = sys.argv[1], mr.read_csv("in.csv"), {"run": False}
counts = rows.group_by("k").agg(n=mr.count())
for workers in 0, 2:
    results = mr.run([
        rows.write_csv(f"rows-{workers}", **how), rows.write_csv(f"{url}/rows-{workers}", **how),
        counts.write_parquet(f"counts-{workers}", reducers=2, **how),
        counts.write_parquet(f"{url}/counts-{workers}", reducers=2, **how),
        counts.write_jsonl(f"{workers}.jsonl", **how), counts.write_jsonl(f"{url}/{workers}.jsonl", **how),
    ], executor=mr.Local(workers=workers))
    for here, there in zip(results[::2], results[1::2]):
        assert [f"{url}/{path}" for path in here.outputs] == list(there.outputs)
        assert list(here.read()) == list(there.read()) != []
        assert here.counters == there.counters, (here.counters, there.counters)
"""


@on_minio
def test_large_parts_of_several_sinks_are_copied_in_ranges(proxied, server, proxy):
    python(proxied, IN_PYTHON, server.url)
    for name in "rows-0", "rows-2", "counts-0", "counts-2":
        assert stored(server, name) == local(proxied.folder / name) != {}
    assert server.get("2.jsonl") == (proxied.folder / "2.jsonl").read_bytes()
    assert {"uploadId" in request.query for request in proxy.requests if is_copy(request)} == {True}


LARGE_UPLOAD = """\
import sys
from mrcore.engine.minimum_memory import UPLOAD_BYTES
from mrcore.engine.store_tasks import FolderPart, upload_part

def peak_after(size):
    with open("part", "wb") as file:
        file.truncate(size)
    upload_part(b"part", FolderPart(b"", "", 0, size, ""), sys.argv[1])
    return int(open("/proc/self/status").read().partition("VmHWM:")[2].split()[0]) << 10

small = peak_after(1)
print((peak_after(150 << 20) - small) / UPLOAD_BYTES)
"""


@pytest.mark.soak
@on_minio
def test_a_large_upload_takes_the_memory_that_is_planned_for_it(sh, server):
    assert float(python(sh, LARGE_UPLOAD, f"{server.url}/")) < 1.25


OTHER_READERS = """\
import duckdb, polars, pyarrow.dataset
folder, pattern = "copy", "copy/**/*.parquet"
print(pyarrow.dataset.dataset(folder, partitioning="hive").count_rows())
print(duckdb.sql(f"select count(*) from '{pattern}'").fetchall()[0][0])
print(len(polars.read_parquet(pattern)))
"""


@pytest.mark.soak  # DuckDB and Polars are in the extra of that name
@on_minio
def test_other_readers_count_each_row_once_beside_staged_parts(proxied, server, proxy):
    words = "convert", "in.csv", "--to", "parquet", "--partition-by", "k", "-j", "1", "--overwrite"
    succeed(proxied, *words, "-o", f"{server.url}/out")
    held = proxy.stall(when=lambda request: request.method in ("POST", "DELETE"))
    with Running(proxied, *words, "-o", f"{server.url}/out") as running:
        assert held.fired.wait(60)
        found = stored(server, "out")
        held.release()
        assert running.wait().status == 0
    assert sum(name.endswith(".tmp") for name in found) > 3
    for name, content in found.items():
        os.makedirs((proxied.folder / "copy" / name).parent, exist_ok=True)
        proxied.write(f"copy/{name}", content)
    assert python(proxied, OTHER_READERS).split() == ["3000"] * 3


@on_minio
def test_a_single_object_follows_its_name_and_has_its_formulas_escaped(sh, server):
    sh.write("cells.csv", b"k\n=A1\n@ann\n")
    assert b"escaped 1 cell " in sh.run("convert", "cells.csv", "-o", f"{server.url}/one/out.tsv").err
    assert sh.run("convert", "cells.csv", "-o", f"{server.url}/one/out.xlsx").failed(2, "name it *.csv")
    assert stored(server, "one") == {"out.tsv": b"k\n'=A1\n@ann\n"}
