"""Each window function gives the values of the reference, down to the bits of floats."""

import random

import over_reference
import pytest
from each import each
from over_kernels import VALUES, assert_same, draw_rows, run_window

from mrcore.engine.analytic.steps import Over, SortKey, WindowFunction
from mrcore.errors import UserCodeError
from mrcore.kernels.analytic.over_functions import FUNCTIONS
from mrcore.kernels.base import cpu


def check(rows, types, partition_by, functions):
    step = Over((), partition_by, tuple(functions))
    assert_same(run_window(step, rows, types, memory=len(rows) % 2 << 30), over_reference.apply_step(step, rows))


def functions_of(kind, prefix):
    names = [name for name in FUNCTIONS if name.startswith(prefix)]
    return [name for name in names if kind != "string" or not name.endswith(("sum", "mean"))]


@pytest.mark.parametrize("kind", VALUES)
@each(("count", "null_share"), [(0, 0), (1, 0), (2, 1), (65, 0), (300, 0.3)])
def test_window_functions_over_rows_match_the_reference(kind, count, null_share):
    rng = random.Random(count)
    types = {"k": "decimal(2)", "v": kind}
    functions = []
    for name in functions_of(kind, ""):
        for variant in range(2):
            order = (SortKey("v", bool(variant), bool(variant)),) if name.startswith("rank") else ()
            size = rng.choice([1, 2, 3, 7, 40])
            is_reversed = bool(variant) and not name.startswith(("rank", "rolling"))
            min_count = rng.randint(1, 3)
            functions.append(WindowFunction(f"{name} {variant}", name, "v", order, is_reversed, size, min_count))
    rows = draw_rows(rng, types, count, null_share)
    check(rows, types, ("k",), functions)
    check(rows, types, (), functions)


@pytest.mark.parametrize("kind", VALUES)
@each("closed", ["right", "left", "both", "none"])
def test_rolling_time_frames_match_the_reference(kind, closed):
    rng = random.Random(closed)
    types = {"v": kind, "t": "int", "start": "int"}
    rows = draw_rows(rng, types, 90)
    for row in rows:
        row["t"] = rng.choice([None, -(2**63), *range(100)])
        row["start"] = None if row["t"] is None else max(-(2**63), row["t"] - 1 - row["t"] * 7 % 11)  # not ascending
    frame = {"order": (SortKey("t"),), "times": "t", "closed": closed}
    functions = []
    for name in functions_of(kind, "rolling"):
        functions.append(WindowFunction(name, name, "v", size=4, min_count=rng.randrange(3), **frame))
        functions.append(WindowFunction(f"{name} of starts", name, "v", frame_starts="start", **frame))
    check(rows, types, (), functions)


@pytest.mark.parametrize("level", cpu.available())
@each("frames", [0, 1, 15, 16, 17, 31, 32, 33, 63, 64, 65, 130])
def test_floats_in_a_frame_are_added_from_left_to_right(level, frames):
    rng = random.Random(frames)
    rows = [{"v": rng.random() * 10.0 ** rng.randrange(17)} for _ in range(frames + 4)]
    with cpu.forced(level):
        check(rows, {"v": "float"}, (), [WindowFunction("sum", "rolling_sum", "v", size=5, min_count=1)])


def test_only_frames_beyond_the_limit_of_rows_have_exact_sums():
    rows = [{"v": value} for value in (1e16, 1.0, 1.0, -1e16)]
    functions = [WindowFunction(str(size), "rolling_sum", "v", size=size, min_count=1) for size in (10_000, 10_001)]
    step = Over((), (), (WindowFunction("cum", "cum_sum", "v"), *functions))
    assert run_window(step, rows, {"v": "float"})[-1] == {"cum": 0.0, "10000": 0.0, "10001": 2.0}


@each("kind", ["int", "decimal(2)"])
def test_only_a_result_can_overflow(kind):
    large = 2**62 if kind == "int" else VALUES[kind][-1] * 500
    rows = [{"v": value} for value in (large, large, -large, -large, large)]
    frames = [WindowFunction("sum", "rolling_sum", "v", size=4, min_count=4)]
    check(rows, {"v": kind}, (), [*frames, WindowFunction("mean", "rolling_mean", "v", size=2, min_count=2)])
    with pytest.raises(UserCodeError, match=r"total is out of int64 range: .*cast\(float\)"):
        run_window(Over((), (), (WindowFunction("total", "cum_sum", "v"),)), rows, {"v": kind})
