"""Whole jobs have the same output on one machine and on a cluster, whichever workers run their tasks."""

import contextlib

import pytest
from compared_jobs import JOBS, digests, write_jobs

from tests.distributed.small_cluster import SmallCluster


def run(shell, name, *where):
    """Runs all jobs, each with more than one map task; digests of their outputs."""
    for number, job in enumerate(JOBS.values()):
        done = shell.run(*job, "-o", f"{name}-{number}", "-R", str(number + 2), "--split", "60KB", *where)
        assert (done.status, done.err) == (0, b"")
        yield digests(shell.folder / f"{name}-{number}")


@pytest.mark.slow
def test_a_cluster_writes_the_bytes_that_one_machine_writes(shell, tmp_path):
    write_jobs(shell.folder)
    text = (shell.folder / "in").read_bytes()
    here = list(run(shell, "here", "-j", "2"))
    assert [len(files) for files in here] == [4, 5, 6]  # the parts, _SUCCESS and _manifest.json
    with contextlib.closing(SmallCluster(tmp_path, workers=1)) as cluster:
        there = "--executor", "cluster", "--coordinator", cluster.server.addresses[0], "--token-file", "../token"
        assert list(run(shell, "one worker", *there)) == here
        with open(shell.folder / "in", "rb") as file:  # no worker has our standard input
            assert shell.run("index", *there, stdin=file).out == shell.run("index", stdin_bytes=text).out
        cluster.workers += [cluster.start_worker(number) for number in (1, 2)]
        assert list(run(shell, "three workers", *there)) == here
