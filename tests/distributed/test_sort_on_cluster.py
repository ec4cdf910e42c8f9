"""A sort on a cluster has the bytes of one on this machine, in each kind of output."""

import contextlib
import gzip

import pytest
from compared_jobs import digests, write_jobs

from tests.distributed.small_cluster import SmallCluster


@pytest.mark.slow
def test_a_cluster_sorts_files_and_datasets(shell, tmp_path):
    write_jobs(shell.folder)
    text = (shell.folder / "in").read_bytes()
    shell.write("in.gz", gzip.compress(text))
    sort = "sort", "-sk2,2n", "--split", "60KB"
    expected = shell.run(*sort, "in", "in", "in").out
    assert expected.count(b"\n") == 60_000
    assert shell.run(*sort, "-o", "here/", "--reducers", "3", "in", "in.gz", "in").status == 0
    with contextlib.closing(SmallCluster(tmp_path, workers=2)) as cluster:
        sort += "--executor", "cluster", "--coordinator", cluster.server.addresses[0], "--token-file", "../token"
        with open(shell.folder / "in", "rb") as file:
            assert shell.run(*sort, "in", "-", "in", stdin=file)[:3] == (0, expected, b"")
        assert shell.run(*sort, stdin_bytes=b"a").failed(2, "cannot read a pipe")
        assert shell.run(*sort, "-o", "there/", "--reducers", "3", "in", "in.gz", "in")[:3] == (0, b"", b"")
        assert digests(shell.folder / "there") == digests(shell.folder / "here")
        assert shell.run(*sort, "-o", "cluster:sorted", "--reducers", "2", "in", "in", "in")[:3] == (0, b"", b"")
        assert shell.run(*sort, "-o", "in", "cluster:sorted")[:3] == (0, b"", b"")
        assert (shell.folder / "in").read_bytes() == expected
