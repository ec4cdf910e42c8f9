"""Rows of functions in native windows give the rows that Python's own windows give, whatever their types."""

import datetime
import random
from decimal import Decimal

import pytest
from each import thinned
from played_operators import (
    AGGREGATES,
    COLUMNS,
    WINDOWS,
    Converted,
    Played,
    PlayedInPython,
    both_played,
    by_text,
    play,
    story,
)

import mrcore as mr

SEEDS = 4
VALUES = {
    "ints": [0, 1, 2, -3, 1 << 55, (1 << 55) + 1],
    "mixed": [0, 0.0, 1, 1.0, 2.5, -0.0],
    "floats": [0.1, 1e300, -0.0, float("nan"), 2.5, 7.0],
    "decimals": [Decimal("1.50"), Decimal("1.5"), Decimal("-2"), Decimal("0.125"), Decimal(7), Decimal("3.25")],
    "texts": ["", "a", "a\0", "é", "b", "ab"],
    "times": [datetime.datetime(2026, 1, day) for day in (3, 1, 4, 1, 5, 9)],
    "tuples": [(1, "a"), (1, "b"), (0, "z"), (2, "a"), (1, "a"), (3, "")],
    "truths": [True, False, True, True, False, True],
}
OF_ANY = {
    "n": mr.count(),
    "k": mr.count("v"),
    "least": mr.min("v"),
    "most": mr.max("v"),
    "f": mr.first("v"),
    "l": mr.last("v"),
    "all": mr.collect("v"),
    "top": mr.top_k("v", 2),
    "q": mr.quantile("v", 0.6),
    "d": mr.distinct("v"),
}
OF_NUMBERS = {
    "s": mr.sum("v"),
    "mean": mr.mean("v"),
    "var": mr.var("v"),
    "std": mr.std("v"),
    "m": mr.median("v"),
    "about": mr.quantile("v", 0.8, approx=True),
}
FUNCTIONS = {
    "filter": lambda rows: rows.filter(lambda row: row["v"] != 2).with_columns(v=mr.col("v") * 2),
    "map": lambda rows: rows.map(lambda row: {**row, "user": {"a": 1, "b": "b"}.get(row["user"])}),
    "flat_map": lambda rows: rows.flat_map(lambda row: [{**row, "v": v} for v in range(row["v"] or 0)]),
    "named": lambda rows: rows.flat_map(lambda row: [row, {**row, "v": 9}]).named(ts=int, user=str, v=int),
}


def source():
    return mr.testing.stream_source(columns=COLUMNS)


def timed(rows):
    return rows.with_time("ts", unit="ms", disorder="4ms")


def check_same(groups, folder, seeds=3):
    sink = groups.write_jsonl(folder / "out", run=False)
    for seed in range(seeds):
        draw = random.Random(seed)
        steps = story(draw)
        closings = [draw.choice((0, 1)) for _ in steps]
        native, python = both_played(sink, folder, seed)
        for number, found in enumerate(zip(play(native, steps, closings), play(python, steps, closings), strict=True)):
            assert by_text(found[0]) == by_text(found[1]), (seed, number)
        assert native.late == python.late, seed
    return native.code.program.named["window"]


@pytest.mark.sampled(4)
@pytest.mark.parametrize(("function", "windows", "grace"), thinned(FUNCTIONS, WINDOWS, ["0s", "9ms"]))
def test_each_kind_of_function_feeds_each_kind_of_window(tmp_path, function, windows, grace):
    rows = timed(FUNCTIONS[function](source())).where(mr.col("ts") % 7 != 3)
    aggregates = AGGREGATES["numbers"] | AGGREGATES["ends"]
    window = check_same(rows.window(WINDOWS[windows], grace=grace).group_by("user").agg(**aggregates), tmp_path)
    assert ("user" in window.by) == (function in ("filter", "named")), "known types need no hidden columns"


@pytest.mark.sampled(4)
@pytest.mark.parametrize("kind", VALUES)
def test_values_of_undeclared_types_give_what_python_makes_of_them(tmp_path, kind):
    rows = source().map(lambda row: {**row, "v": row["v"] and VALUES[kind][(row["v"] + row["ts"]) % 6]})
    aggregates = OF_ANY | (OF_NUMBERS if kind in ("ints", "mixed", "floats", "decimals") else {})
    if kind not in ("mixed", "tuples"):  # an estimate of several types may differ
        aggregates["e"] = mr.distinct("v", approx=True)
    if kind in ("mixed", "floats"):
        aggregates["c"] = mr.corr("v", "ts")
    check_same(timed(rows).window(mr.Tumbling("30ms")).group_by("user").agg(**aggregates), tmp_path)


@pytest.mark.parametrize("function", ["filter", "map"])
def test_duplicate_events_are_dropped_after_functions(tmp_path, function):
    rows = timed(FUNCTIONS[function](source())).distinct("user", "v", within="20ms")
    check_same(rows.window(WINDOWS["tumbling"]).agg(n=mr.count(), s=mr.sum("v")), tmp_path)


def upsert(table, rows):
    for row in rows:
        for start, end in row.get("replaces", ()):
            del table[row["user"], start, end]
        table[row["user"], row["window_start"], row["window_end"]] = row["n"], row["all"]


@pytest.mark.slow
@pytest.mark.parametrize("how", [{}, {"grace": "9ms"}, {"early": "1s"}, {"grace": "9ms", "early": "1s"}], ids=str)
@pytest.mark.parametrize("windows", WINDOWS)
def test_a_snapshot_of_python_windows_resumes_in_native_windows(tmp_path, windows, how):
    rows = timed(source().flat_map(lambda row: [row, {**row, "v": 7}] if row["v"] == 1 else [row]))
    rows = rows.distinct("ts", "user", within="5ms") if "grace" in how else rows
    groups = rows.window(WINDOWS[windows], **how).group_by("user").agg(n=mr.count(), all=mr.collect("v"))
    sink = groups.write_jsonl(tmp_path / "out", run=False)
    for seed in range(SEEDS):
        draw = random.Random(seed)
        steps = story(draw)
        closings = [draw.choice((0, 1, 2)) for _ in steps]
        at = draw.randrange(len(steps))
        moved = Converted(sink, tmp_path / f"{seed}-moved")
        python = PlayedInPython(sink, tmp_path / f"{seed}-python")
        steps[at:at] = ["restart"]
        closings[at:at] = [0]
        plays = [play(one, steps, closings, early="early" in how) for one in (moved, python)]
        before = sum(steps[one] == "restart" or bool(steps[one] and closings[one]) for one in range(at))
        tables = {}, {}
        for number, found in enumerate(zip(*plays, strict=True)):
            if windows != "sessions" or "early" not in how:  # early rows of native sessions wait for no other file
                assert by_text(found[0]) == by_text(found[1]), (seed, number, before)
            for table, rows in zip(tables, found, strict=True):
                upsert(table, rows)
            if number == before:
                moved.converts = True
        assert tables[0] == tables[1], seed
        assert (type(moved.played), moved.late) == (Played, python.late), seed


def halve(row):
    row["n"] /= 2
    return True


@pytest.mark.parametrize("keeps", [halve, lambda row: halve(row), lambda row: not row.update(n=row["n"] / 2)])
def test_a_filter_may_change_the_type_of_a_value(tmp_path, keeps):
    (tmp_path / "a.csv").write_text("t,n\n1,1\n2,2\n")
    rows = mr.read_csv(tmp_path / "a.csv", follow=True).filter(keeps).with_time("t", unit="s")
    sums = rows.window(mr.Tumbling("10s")).agg(total=mr.sum("n"))
    mr.submit([sums.write_jsonl(tmp_path / "out", run=False)], state=tmp_path / "state").drain()
    assert [row["total"] for row in mr.read_jsonl(tmp_path / "out").collect()] == [1.5]
