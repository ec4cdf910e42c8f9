"""The as-of join finds the partners that the reference finds, for left rows in any order."""

import itertools
import random

import over_reference
import pytest
from each import each
from over_kernels import assert_same, draw_rows, run_join

from mrcore.engine.analytic.steps import Asof, SingleJoin
from mrcore.kernels.analytic.asof_join import STRATEGIES


def check(left, right, types, by, asof):
    right = [row | {"n": number} for number, row in enumerate(right) if asof is None or row["t"] is not None]
    step = SingleJoin(("t",), by, by, (("partner", "n"),), asof)
    left = [row | {"n": 0} for row in left]
    assert_same(run_join(step, left, right, types | {"n": "int"}), over_reference.apply_step(step, left, right))


@pytest.mark.parametrize("kind", ["int", "float", "string"])
@each(("strategy", "allows_equal"), itertools.product(STRATEGIES, [True, False]))
def test_partners_are_those_of_the_reference(kind, strategy, allows_equal):
    if (kind, strategy) == ("string", "nearest"):
        return
    rng = random.Random(strategy)
    types = {"k": "string", "t": kind}
    for right_count, by in itertools.product([0, 1, 6, 40], [(), ("k",)]):
        tolerance = None if kind == "string" else rng.choice([None, 0, 2])
        asof = Asof("t", "t", strategy, allows_equal, tolerance)
        check(draw_rows(rng, types, 30), draw_rows(rng, types, right_count), types, by, asof)


@each("strategy", STRATEGIES)
def test_sorted_rows_continue_the_last_search(strategy):
    rng = random.Random(3)
    left = [{"t": time} for time in itertools.accumulate(rng.choices([0, 1, 15, 16, 17, 18, 40], k=30))]
    check(left, [{"t": time} for time in range(400)], {"t": "int"}, (), Asof("t", "t", strategy))


def test_distances_of_ints_do_not_overflow():
    ends = [{"t": -(2**63)}, {"t": 2**63 - 1}]
    for tolerance in (None, 2**63, 2**64 - 1):
        check([*ends, {"t": 0}, {"t": -1}], ends, {"t": "int"}, (), Asof("t", "t", "nearest", False, tolerance))


@each("count", [0, 1, 1025])
def test_without_times_the_key_decides_and_null_equals_null(count):
    rng = random.Random(count)
    types = {"k": "float", "t": "int"}
    for by in ((), ("k",), ("k", "t")):
        check(draw_rows(rng, types, count), draw_rows(rng, types, 30), types, by, None)
