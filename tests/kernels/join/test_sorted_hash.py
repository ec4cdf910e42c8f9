"""The sorted hash join, against a join of Python lists."""

import itertools
import random

import pytest
from each import each
from row_batches import TYPES, batches

from mrcore.kernels.join.sorted_hash import JoinTooLarge, SortedHashJoin
from mrcore.plan.joins import HOWS


def random_rows(rng, count):
    keys = [*[None] * 20, *range(-400, 400)]
    return [(rng.choice(keys), n / 2, rng.choice([None, "", "x" * (n % 300)])) for n in range(count)]


def reference(left, right, how):
    groups = {}
    for side, rows in enumerate((right, left)):
        for row in rows:
            groups.setdefault((side, 0) if row[0] is None else (2, row[0]), ([], []))[side].append(row)
    joined = []
    for _, (rights, lefts) in sorted(groups.items()):
        if how in ("semi", "anti"):
            joined += lefts if bool(rights) == (how == "semi") else []
        elif not rights and how in ("left", "outer"):
            joined += [(*row, None, None) for row in lefts]
        elif not lefts and how in ("right", "outer"):
            joined += [(row[0], None, None, *row[1:]) for row in rights]
        else:
            joined += [(*row, *partner[1:]) for row in lefts for partner in rights]
    return joined


def loaded(how, build, build_rows, probe_rows, bytes_max=1 << 30):
    join = SortedHashJoin(
        (TYPES, TYPES, how, () if how in ("semi", "anti") else (1, 2), [(0, 0)]), build, bytes_max, 1500
    )
    for batch in batches(build_rows):
        join.add_build(batch)
    for batch in batches(probe_rows):
        join.add_probe(batch)
    return join, join.sort(1)


def rows_in(results):
    return [row for batch in results for row in zip(*map(batch.values, range(batch.count)), strict=True)]


@each("how, build, counts", [*itertools.product(HOWS, (0, 1), [(0, 0), (0, 1024), (1023, 1), (1025, 600)])])
def test_rows_come_in_key_order_whole_and_by_ranges(how, build, counts):
    rng = random.Random(1)
    inputs = [random_rows(rng, count) for count in counts]
    expected = reference(inputs[1], inputs[0], how)
    join, sizes = loaded(how, build, inputs[build], inputs[1 - build])
    assert rows_in(join.joined_rows(0, len(sizes))) == expected
    probe = rows_in(join.probe_rows())
    by_ranges = []
    for first, stop in itertools.pairwise(sorted({0, 1, len(sizes) // 2, len(sizes)})):
        part, _ = loaded(how, build, inputs[build], probe[sum(sizes[:first]) : sum(sizes[:stop])])
        by_ranges += rows_in(part.joined_rows(first, stop))
    assert by_ranges == expected


def test_rows_beyond_the_memory_are_refused():
    with pytest.raises(JoinTooLarge):
        loaded("left", 0, [], [(1, 0.0, "x" * 1000)] * 2000, bytes_max=1 << 20)


def test_many_unmatched_keys_are_refused_unless_they_repeat():
    loaded("left", 0, [], [(n // 5, 0.0, "") for n in range(10_000)])
    with pytest.raises(JoinTooLarge):
        loaded("left", 0, [], [(n, 0.0, "") for n in range(4000)])
