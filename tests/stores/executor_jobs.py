"""Jobs from store to store that every executor must run to the bytes of a local run, with a worker killed."""

import gzip
import io
import json
import os
import re

import pyarrow as pa
import pyarrow.parquet as pq
from corpus_reference import lines_of, near_copies

from tests.conftest import make_text
from tests.stores.driver_keys import by_worker
from tests.stores.store_jobs import Running, is_upload, local, stored, succeed

JOBS = {
    "words": ("wordcount", "{}text", "--split", "file", "-R", "3"),
    "join": ("join", "--on", "k", "{}left", "{}right", "--to", "parquet", "--split", "file", "-R", "3"),
    "sort": ("sort", *[f"{{}}lines/{number}.txt" for number in range(3)], "--split", "file", "--reducers", "3"),
    "dedup": ("dedup", "--near", "{}docs", "--split", "file"),
}
"""Arguments of the command; the URL of the inputs goes into the braces."""


def _parquet(**columns):
    file = io.BytesIO()
    pq.write_table(pa.table(columns), file)
    return file.getvalue()


def put_inputs(server, folder):
    """Writes the inputs of :data:`JOBS` into the store, and into a folder."""
    files = {"right/0.parquet": _parquet(k=range(500), name=[f"name {number}" for number in range(500)])}
    for number in range(3):
        files[f"text/{number}.txt"] = make_text(5_000, number).replace(b"\0", b"0")[:5000] * 100
        files[f"lines/{number}.txt"] = b"".join(b"%x\n" % ((7919 * line + number) % 9973) for line in range(2000))
        files[f"left/{number}.parquet"] = _parquet(k=[row % 600 for row in range(2000)], n=[number] * 2000)
        files[f"docs/{number}.jsonl.gz"] = gzip.compress(lines_of({"text": one} for one in near_copies(90)[number::3]))
    for name, content in files.items():
        server.put(name, content)
        (folder / name).parent.mkdir(exist_ok=True)
        (folder / name).write_bytes(content)


def results(output):
    """Returns the parts, and what the manifest says about them."""
    return {name: json.loads(data)["parts"] if name == "_manifest.json" else data for name, data in output.items()}


def run_with_a_kill(shell, server, proxy, job, where, kill):
    """Runs a job, calls ``kill`` while a part is uploaded, and compares the output with that of a local run."""
    succeed(shell, *[word.format("") for word in JOBS[job]], "-j", "2", "-o", f"{job}-here/")
    proxy.reset()
    held = proxy.stall(when=is_upload, skip=1, times=None)
    words = [word.format(f"{server.url}/") for word in JOBS[job]]
    with Running(shell, *words, *where, "-o", f"{server.url}/{job}/") as running:
        while not held.fired.wait(0.05):
            assert os.path.exists(f"/proc/{running.pid}"), running.wait()
        kill(running)
        held.release()
        assert running.wait().status == 0, running.wait()
    wanted = local(shell.folder / f"{job}-here")
    assert results(stored(server, job)) == results(wanted) and len(wanted) == (8 if job == "dedup" else 5)


def check_that_workers_move_the_data(server, proxy, job):
    """The driver has other keys than the workers: it has moved no part, and only sampled the large input."""
    driver = [request for request in proxy.requests if not by_worker(request)]
    assert any(request.copy_source for request in driver)
    if job == "dedup":  # it uploads the report and the list of the parts
        assert sum(map(is_upload, driver)) == 2
    else:
        assert all(one.copy_source for one in driver if re.search(r"/part-|/[0-9a-f]{32}\.tmp", one.path))
    assert sum(map(is_upload, proxy.requests)) >= 3
    assert any(by_worker(request) and request.range for request in proxy.requests)
    sampled, read = [sum(one.bytes_down for one in some if "/text/" in one.path) for some in (driver, proxy.requests)]
    assert sampled <= read / 5
