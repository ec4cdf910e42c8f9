"""No kind of job brings its result to the driver of a cluster, neither from the store nor from the workers."""

import json
import random

import pytest

from tests.stores.driver_keys import by_worker
from tests.stores.store_jobs import python
from tests.stores.test_executors import cluster, driver  # noqa: F401 - fixtures

PROGRAM = """\
import json, sys, mrcore as mr
url, address, token = sys.argv[1:]
on = {"executor": mr.Cluster(address, token_file=token)}
how = {"reducers": 3, **on}
rows = mr.read_csv(f"{url}/rows.csv")
lines = mr.read_text(f"{url}/rows.csv")
pairs = lines.map(lambda line: (line, 1))
groups = rows.group_by("key").agg(total=mr.col("n").sum())

class Count(mr.MapReduce):
    def map(self, line, ctx):
        yield line, 1

    def reduce(self, line, ones, ctx):
        yield line, sum(ones)

def streaming(to):
    from mrcore.cli.main import main
    words = ["streaming", "-input", f"{url}/rows.csv", "-output", to, "-mapper", "cat", "-reducer", "cat"]
    assert not main([*words, "--coordinator", address, "--token-file", token])

jobs = {
    "streaming": streaming,
    "map-reduce": lambda to: lines.map_reduce(Count).write_tsv(to, **how),
    "lines-sorted": lambda to: lines.sort().write_text(to, **how),
    "lines-sorted-one": lambda to: lines.sort().write_text(to, **on),
    "lines-mapped-sorted": lambda to: lines.map(bytes.upper).sort().write_text(to, **how),
    "lines-sorted-by-function": lambda to: lines.sort_by(lambda line: line[::-1]).write_text(to, **how),
    "lines-sorted-by-function-one": lambda to: lines.sort_by(lambda line: line[::-1]).write_text(to, **on),
    "lines-distinct": lambda to: lines.distinct().write_text(to, **how),
    "rows-sorted": lambda to: rows.sort("key").write_csv(to, **how),
    "rows-sorted-parquet": lambda to: rows.sort("key").write_parquet(to, **how),
    "rows-sorted-mapped": lambda to: rows.sort("key").map(str).write_text(to, **how),
    "rows-distinct": lambda to: rows.distinct().write_jsonl(to, **how),
    "groups": lambda to: groups.write_csv(to, **how),
    "groups-sorted": lambda to: groups.sort("total").write_csv(to, **how),
    "groups-compressed": lambda to: groups.write_csv(to, compression="gzip", reducers=1, **on),
    "groups-numbered": lambda to: groups.with_row_index().write_csv(to, **on),
    "groups-limited": lambda to: groups.limit(35_000).write_csv(to, **on),
    "join": lambda to: rows.join(groups, on="key").write_parquet(to, **how),
    "join-sorted": lambda to: rows.join(groups, on="key").sort("n").write_csv(to, **how),
    "window": lambda to: rows.with_columns(s=mr.col("n").sum().over("key")).write_csv(to, **on),
    "folders": lambda to: rows.write_parquet(to, partition_by=["kind"], **on),
    "reversed": lambda to: rows.reverse().write_csv(to, **how),
    "reduced": lambda to: pairs.reduce_by_key(lambda a, b: a + b).write_tsv(to, **how),
    "reduced-limited": lambda to: pairs.reduce_by_key(lambda a, b: a + b).limit(35_000).write_tsv(to, **on),
    "words": lambda to: lines.words().count().write_tsv(to, **how),
    "mapped-words": lambda to: lines.map(bytes.upper).words().count().write_tsv(to, **how),
    "several": lambda to: mr.run([rows.write_csv(to + "a/", run=False), groups.write_csv(to + "b/", run=False)], **on),
}

def written():
    with open("/proc/self/io") as file:
        return int(file.read().split()[3])

fetched = {}
for name, job in jobs.items():
    before = written()
    job(f"{url}/out/{name}/")
    fetched[name] = written() - before
print(json.dumps(fetched))
"""


@pytest.mark.soak
@pytest.mark.parametrize("server", ["minio"], indirect=True)
def test_the_driver_moves_no_result(driver, cluster, server, proxy):  # noqa: F811
    generator = random.Random(1)
    lines = [f"k{generator.getrandbits(400):x},{number},{number % 3}\n" for number in range(40_000)]
    server.put("rows.csv", "".join(["key,n,kind\n", *lines]).encode())
    for _ in range(2):
        cluster.add_worker(driver.own_keys)
    driver.env["PYTHONDONTWRITEBYTECODE"] = "1"
    fetched = json.loads(python(driver, PROGRAM, server.url, cluster.words[3], cluster.words[5]))
    for name, fetched_bytes in fetched.items():
        requests = [request for request in proxy.requests if f"/out/{name}/" in request.path]
        of_workers = sum(request.bytes_up for request in requests if by_worker(request))
        of_driver = sum(request.bytes_up + request.bytes_down for request in requests if not by_worker(request))
        print(name, of_workers, of_driver, fetched_bytes)
        assert of_driver < of_workers / 100, name
        assert fetched_bytes < 100_000, name  # the driver also writes its journal and its history
