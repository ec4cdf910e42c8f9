"""Sums and means against exact fractions, at every size of number and in every way that the values come together."""

import fractions
import math
import random

import pytest
from each import each

import mrcore as mr
from mrcore.kernels.python.fold import fold_values

EDGE = [2**53, 2**53 + 1, 2**53 + 3, -(2**53) - 1, 2**63 - 1, -(2**63), 2**63, 2**64 + 1, -(2**200) - 1, 10**400]
LARGEST = 1.7976931348623157e308
REAL = [0.1, -2.5, 5e-324, -5e-324, 2.2250738585072014e-308, 1e16, 1e308, LARGEST, -LARGEST, -0.0]


def nearest(number):
    """The float nearest to a fraction."""
    try:
        return number.numerator / number.denominator  # Python rounds the quotient of ints once
    except OverflowError:
        return math.inf if number > 0 else -math.inf


def exact_mean(values):
    return nearest(sum(map(fractions.Fraction, values)) / len(values))


def exact_sum(values):
    total = sum(map(fractions.Fraction, values))
    return nearest(total) if any(type(value) is float for value in values) else int(total)


def drawn(rng):
    """A few numbers of one kind or of several."""
    kinds = rng.sample(
        [
            lambda: rng.choice(EDGE),
            lambda: rng.choice(REAL),
            lambda: rng.randrange(-9, 9),
            lambda: rng.getrandbits(62),
            lambda: -rng.getrandbits(63),
            lambda: rng.getrandbits(90),
            lambda: rng.uniform(-1e18, 1e18),
            lambda: math.ldexp(rng.random() - 0.5, rng.randrange(-1074, 1024)),
            lambda: 2**53 + rng.randrange(-3, 4),
        ],
        rng.randrange(1, 4),
    )
    return [rng.choice(kinds)() for _ in range(rng.randrange(1, 9))]


CASES = [[2**53 + 1, 0, 0], [2**53 + 3, 0, 0], [2**63 - 1] * 2, [2**63 - 1, 1], [5e-324, 0, 0], [5e-324, 5e-324, 0.0]]
CASES += [[LARGEST, LARGEST, 2**53 + 1], [2**1024, -1.0], [10**400, -(10**400), 0.1], [2**53 + 1, 0.0, 0]]
CASES += [drawn(random.Random(seed)) for seed in range(400)]


def test_folds_of_values_and_of_states_are_exact():
    for values in CASES:
        for cut in range(len(values)):
            for kind, exact in (("mean", exact_mean), ("sum", exact_sum)):
                found = fold_values(kind, values, None, None, cut)
                assert (type(found), found) == (type(exact(values)), exact(values)), (kind, values, cut)


def collected(pairs, aggregate, how):
    """A dictionary of the aggregate of each key, in one of the ways that a job may run."""
    data = mr.from_items(pairs)
    if how == "behind a shuffle":
        data = data.partition_by(3)
    executor = mr.Local(workers=2) if how == "workers" else mr.Inline()
    return dict(data.reduce_by_key(aggregate).collect(executor))


@each("how", ["inline", "behind a shuffle", "workers"])
def test_jobs_give_exact_numeric_results(how):
    pairs = [(key, value) for key, values in enumerate(CASES) for value in values]
    random.Random(3).shuffle(pairs)
    assert collected(pairs, mr.Mean(), how) == {key: exact_mean(values) for key, values in enumerate(CASES)}
    assert collected(pairs, mr.Sum(), how) == {key: exact_sum(values) for key, values in enumerate(CASES)}


class MeanOfLines(mr.MapReduce):
    """Each line a number, by its length."""

    combine = mr.Mean()

    def map(self, record, ctx):
        yield len(record), int(record)


class MeanOfBatches(MeanOfLines):
    """The same in batches of arrays."""

    def map_batches(self, data, offsets):
        import numpy as np

        lines = [bytes(data[start:stop]) for start, stop in offsets.tolist()]
        yield np.array([len(line) for line in lines]), np.array([int(line) for line in lines])


@pytest.mark.parametrize("job", [MeanOfLines, MeanOfBatches])
def test_means_stay_exact_through_many_spills(tmp_path, job):
    rng = random.Random(8)
    lines = [str(rng.getrandbits(rng.choice([8, 54, 60, 62]))) for _ in range(12_000)]
    (tmp_path / "in").write_text("\n".join(lines))
    groups = {}
    for line in lines:
        groups.setdefault(len(line), []).append(int(line))
    result = mr.run(job, tmp_path / "in", split="4KiB", executor=mr.Inline(memory="9MiB"))
    assert dict(result.read()) == {size: exact_mean(values) for size, values in groups.items()}
