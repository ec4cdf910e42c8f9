"""Random chains of sorts, joins and other steps on pairs give what the same steps give on a list."""

import itertools
import operator
import random

import pytest

import mrcore as mr
from mrcore.plan.physical import partitions

first = operator.itemgetter(0)
second = operator.itemgetter(1)


def groups_of(pairs):
    return [(key, list(map(second, group))) for key, group in itertools.groupby(sorted(pairs, key=first), first)]


def as_rows(pairs):
    return pairs.named(k=int, v=int)


def as_pairs(rows):
    return rows.map(operator.itemgetter("k", "v"))


STEPS = {  # on a dataset, and on a list
    "sort": (lambda d: d.sort(key=second), lambda xs: sorted(xs, key=second)),
    "reverse": (lambda d: d.sort(key=first, reverse=True), lambda xs: sorted(xs, key=first, reverse=True)),
    "top": (lambda d: d.top(30, key=second), lambda xs: sorted(xs, key=second, reverse=True)[:30]),
    "limit": (lambda d: d.limit(40), lambda xs: xs[:40]),
    "filter": (lambda d: d.filter(lambda p: p[0] % 5), lambda xs: [p for p in xs if p[0] % 5]),
    "map_values": (lambda d: d.map_values(lambda v: v % 3), lambda xs: [(k, v % 3) for k, v in xs]),
    "sum": (lambda d: d.reduce_by_key(mr.Sum()), lambda xs: [(k, sum(vs)) for k, vs in groups_of(xs)]),
    "partition": (
        lambda d: d.reduce_by_key(mr.Max()).partition_by(3),
        lambda xs: [(k, max(vs)) for k, vs in groups_of(xs)],
    ),
    "index": (lambda d: d.keys().with_index(), lambda xs: list(enumerate(map(first, xs)))),
    "union": (lambda d: d.union(d.bottom(3)), lambda xs: xs + sorted(xs)[:3]),
    "cache": (lambda d: d.cache(), list),
    "checkpoint": (lambda d: d.checkpoint(), list),
    "cogroup": (
        lambda d: d.cogroup(d.limit(5)).map_values(lambda sides: sum(sides[0]) + len(sides[1])),
        lambda xs: [(k, sum(vs) + [*map(first, xs[:5])].count(k)) for k, vs in groups_of(xs)],
    ),
    "join": (
        lambda d: d.sort(key=second).join(d.top(9, key=first), how="anti"),
        lambda xs: sorted(p for p in xs if p[0] not in sorted(map(first, xs))[-9:]),
    ),
    "rows": (
        lambda d: as_pairs(as_rows(d).sort(key=lambda row: row["v"]).filter(mr.col("k") != 3).tail(50)),
        lambda xs: [p for p in sorted(xs, key=second) if p[0] != 3][-50:],
    ),
    "groups of rows": (
        lambda d: as_pairs(as_rows(d).sort(key=lambda row: -row["k"]).group_by("k").agg(v=mr.last("v"))),
        lambda xs: [(k, vs[-1]) for k, vs in groups_of(xs)],
    ),
}


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(60))
def test_a_chain_gives_what_it_gives_on_a_list(seed, monkeypatch, tmp_path):
    monkeypatch.setattr(partitions, "FEW_BYTES", 0)
    draw = random.Random(seed)
    expected = [(draw.randrange(40), draw.randrange(6)) for _ in range(draw.choice([0, 90, 90, 90]))]
    pairs = mr.from_items(expected)
    names = draw.choices(list(STEPS), k=4)
    for name in names:
        pairs = STEPS[name][0](pairs)
        expected = STEPS[name][1](expected)
    ends = [
        pairs.collect(run=False),
        pairs.reduce(operator.add, run=False),
        pairs.sort(key=second).write_tsv(tmp_path / "out", reducers=3, run=False),
    ]
    collected, reduced, written = mr.run(ends, executor=mr.Local(2) if seed % 4 == 0 else mr.Inline())
    assert collected.elements == expected, names
    assert reduced.elements == ([sum(expected, ())] if expected else []), names
    assert list(written.read()) == sorted(expected, key=second), names
    assert pairs.take(7, mr.Inline()) == expected[:7], names
