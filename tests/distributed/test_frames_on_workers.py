"""The temporary file of a frame reaches the workers of a cluster, which number its rows."""

import pytest

import mrcore as mr


def test_a_frame_is_sorted_and_numbered_on_a_cluster(cluster, tmp_path):
    pytest.importorskip("pyarrow")
    there = mr.Cluster(cluster.server.addresses[0], token_file=tmp_path / "token")
    rows = mr.from_dict({"a": [3, 1, 2]}).sort_by("a").with_row_index()
    assert rows.collect(there) == [{"index": at, "a": at + 1} for at in range(3)]
