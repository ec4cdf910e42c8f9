"""Names of datasets and their parts, as users write them."""

import os

import pytest

import mrcore as mr
from mrcore.errors import UsageError


def test_dataset_names_allow_the_cluster_prefix_and_invalid_ones_are_refused(cluster, say, tmp_path, monkeypatch):
    """The prefix that jobs need does no harm. What can be no name is refused, and nothing is written elsewhere."""
    (tmp_path / "a[1].txt").write_text("one\n")
    assert say("put", "cluster:texts", tmp_path / "a[1].txt")[0] == 0
    assert "a[1].txt" in say("ls", "cluster:texts")[1]
    assert say("get", "texts/", tmp_path / "got")[0] == 0
    for words in (("ls", "_tmp"), ("rm", "cluster:zähler"), ("put", "a b", tmp_path / "a[1].txt")):
        assert say(*words)[0] == 2
    monkeypatch.chdir(tmp_path)
    for name in ("cluster:_tmp", "cluster:"):
        with pytest.raises(UsageError, match="invalid dataset name"):
            mr.read_text(tmp_path / "a[1].txt").words().count().write_tsv(name, executor=mr.Cluster())
    assert not [name for name in os.listdir(tmp_path) if name.startswith("cluster:")]
    assert mr.read_text("cluster:texts/a[1].txt").words().count().collect(executor=mr.Cluster()) == [(b"one", 1)]
    assert say("rm", "cluster:texts")[0] == 0
