"""Sorts, joins and folds of Python elements on a cluster, where the driver has to fetch what it merges and divides."""

import operator

import pytest

import mrcore as mr


@pytest.mark.slow
def test_the_results_are_those_of_one_process(cluster, tmp_path):
    (tmp_path / "in").mkdir()
    for number in range(3):
        (tmp_path / f"in/{number}.txt").write_text(";".join(str(n * 37 % 101) for n in range(number, 90)))
    there = mr.Cluster(cluster.server.addresses[0], token_file=tmp_path / "token")
    counts = mr.read_text(tmp_path / "in", delimiter=";").map(int).count().partition_by(3)
    sizes = mr.read_whole_files(tmp_path / "in").values().map(len).key_by(lambda size: size % 101)
    outcomes = []
    for name, executor in ("here", mr.Inline()), ("there", there):
        ordered = counts.join(sizes, how="left").sort(key=operator.itemgetter(1))
        ordered.write_tsv(tmp_path / name, reducers=2, split="file", executor=executor)
        parts = [path.read_bytes() for path in sorted((tmp_path / name).glob("part-*"))]
        outcomes.append((parts, counts.reduce(operator.add, executor=executor)))
    assert outcomes[0] == outcomes[1]
    assert [part.count(b"\n") for part in outcomes[0][0]] == [45, 45]
