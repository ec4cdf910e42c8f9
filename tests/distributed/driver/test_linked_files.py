"""Files that a driver sends, and that it does not see under a name of their own."""

import sys

import pytest

import mrcore as mr


@pytest.fixture
def linked(tmp_path):
    """A link to a file of text."""
    (tmp_path / "text").write_text("a b a\n")
    (tmp_path / "link").symlink_to("text")
    return tmp_path / "link"


def test_input_may_be_a_link(cluster, tmp_path, linked):
    there = mr.Cluster(cluster.server.addresses[0], token_file=tmp_path / "token")
    assert mr.read_text(linked).words().count().collect(executor=there) == [(b"a", 2), (b"b", 1)]


def test_a_module_may_be_a_link(cluster, tmp_path, monkeypatch):
    (tmp_path / "real.py").write_text("def twice(number):\n    return 2 * number\n")
    (tmp_path / "modules").mkdir()
    (tmp_path / "modules/linked_module.py").symlink_to("../real.py")
    monkeypatch.syspath_prepend(tmp_path / "modules")
    import linked_module

    there = mr.Cluster(cluster.server.addresses[0], token_file=tmp_path / "token")
    try:
        assert mr.from_items([1]).map(linked_module.twice).collect(executor=there) == [2]
    finally:
        del sys.modules["linked_module"]


def test_standard_input_may_come_from_a_file(cluster, tmp_path, linked, shell):
    where = "--executor", "cluster", "--coordinator", cluster.server.addresses[0], "--token-file", tmp_path / "token"
    with open(linked, "rb") as file:
        done = shell.run("wordcount", *where, stdin=file)
    assert (done.status, done.out) == (0, b"a\t2\nb\t1\n"), done
