"""Reduce tasks of a cluster begin with a guess of the keys' type, which later map tasks may widen."""

from datetime import date

import mrcore as mr


def test_a_key_type_may_be_known_only_to_a_late_task(cluster, tmp_path):
    keys = [None, ("a",), ("a",), ("a", None), ("a", date.min), None]
    (tmp_path / "in").mkdir()
    for number in range(len(keys)):
        (tmp_path / f"in/{number}.txt").write_text(f"{number}\n")
    there = mr.Cluster(cluster.server.addresses[0], token_file=tmp_path / "token")
    counts = mr.read_text(tmp_path / "in").map(lambda line: keys[int(line)]).count()
    result = counts.write_tsv(tmp_path / "out", split="file", executor=there)
    assert list(result.read()) == [(("a",), 2), (("a", date.min), 1), (("a", None), 1), (None, 2)]
