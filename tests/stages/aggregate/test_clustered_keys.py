"""A table of clustered keys is emptied early, but not one of scattered keys, or of keys that all come again."""

import collections
import random

import pytest

import mrcore as mr
from mrcore.stages.aggregate import clustered_keys, group_distributor
from mrcore.stages.aggregate.clustered_keys import ClusterTrial

ROWS = 40_000
KEYS = {  # and how often the table is emptied early
    "clustered": (lambda rng, row: row // 3, range(15, 40)),
    "clustered, and repeated": (lambda rng, row: row // 3 % 2500, range(1, 10)),
    "scattered": (lambda rng, row: rng.randrange(3000), [0]),
}


@pytest.mark.parametrize("name", KEYS)
def test_group_tables_are_emptied_as_often_as_the_key_pattern_calls_for(tmp_path, monkeypatch, name):
    key, times = KEYS[name]
    for constant in ("TRIAL_ROWS", "CACHED_GROUPS", "COMPARED_GROUPS_MIN"):
        monkeypatch.setattr(clustered_keys, constant, getattr(clustered_keys, constant) // 64)
    monkeypatch.setattr(group_distributor, "TRIAL_ROWS", clustered_keys.TRIAL_ROWS)
    emptied = collections.Counter()
    should_empty = ClusterTrial.should_empty

    def counted(self, rows, groups):
        verdict = should_empty(self, rows, groups)
        emptied[self] += verdict
        return verdict

    monkeypatch.setattr(ClusterTrial, "should_empty", counted)
    rng = random.Random(2)
    rows = [(f"key {key(rng, row)}", row // 6 % 2, row) for row in range(ROWS)]
    (tmp_path / "rows.csv").write_text("key,value,row\n" + "".join(f"{a},{b},{c}\n" for a, b, c in rows))
    groups = mr.read_csv(tmp_path / "rows.csv").group_by("key")
    found = groups.agg(n=mr.count(), values=mr.distinct("value"), last=mr.last("row")).collect(mr.Inline())

    expected = collections.defaultdict(list)
    for text, value, row in rows:
        expected[text].append((value, row))
    assert found == [
        {"key": text, "n": len(pairs), "values": len(dict(pairs)), "last": pairs[-1][1]}
        for text, pairs in sorted(expected.items())
    ]
    assert len(emptied) == 2
    assert all(count in times for count in emptied.values())
