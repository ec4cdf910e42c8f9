"""From store to store, the result of a corpus job does not pass through the driver."""

import contextlib

import pytest
from corpus_reference import lines_of
from crawl_reference import write_tokenizer

from tests.stores.driver_keys import KEYS, by_worker, temporary_keys
from tests.stores.executor_jobs import results
from tests.stores.store_jobs import local, stored, succeed
from tests.stores.test_executors import Cluster

pytestmark = pytest.mark.parametrize("server", ["minio"], indirect=True)


@pytest.mark.parametrize("job", ["dedup", "shuffle", "tokenize"])
def test_the_driver_moves_at_most_a_hundredth(server, shell, proxy, tmp_path, monkeypatch, job):
    monkeypatch.chdir(shell.folder)
    (shell.folder / "in").mkdir()
    for number in range(12):  # a large file among small ones; half of it is duplicates
        rows = [{"id": at, "text": f"{number % 6} {at // 2} " * 20} for at in range(8000 if number == 4 else 50)]
        shell.write(f"in/{number}.jsonl", lines_of(rows))
        server.put(f"in/{number}.jsonl", lines_of(rows))
    words = {
        "dedup": ["dedup", "--report", "{}why/"],  # by default, the report goes to the driver's history
        "shuffle": ["shuffle"],
        "tokenize": ["tokenize", "--tokenizer", str(write_tokenizer()) if job == "tokenize" else ""],
    }[job] + ["{}in/", "-o", "{}out/"]
    succeed(shell, *[word.format("") for word in words], "--split", "file")
    shell.env |= server.env | {"AWS_ENDPOINT_URL": proxy.endpoint} | temporary_keys(server)
    (tmp_path / "cluster").mkdir()
    with contextlib.ExitStack() as stack:
        cluster = Cluster(shell, tmp_path / "cluster", stack)
        for _ in range(2):
            cluster.add_worker({name: server.env[name] for name in KEYS[:2]})
        succeed(shell, *[word.format(f"{server.url}/") for word in words], "--split", "300K", *cluster.words)
    for folder in "out", "why":
        assert results(stored(server, folder)) == results(local(shell.folder / folder))
    staged = [request for request in proxy.requests if len(request.path.rpartition("/")[2]) == 36]
    moved = sum(request.bytes_up + request.bytes_down for request in staged if not by_worker(request))
    assert staged and moved <= sum(map(len, stored(server, "out").values())) / 100 and shell.gone(60)
