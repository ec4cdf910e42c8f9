"""Programs that were written for the ``StreamDriver`` of mrcore 0.10.0 get the same answers from each call.

Sessions of several partitions have two exceptions, in which the driver now does what a stream does. Early rows do not
wait for other partitions, and rows of partitions with equal watermarks all wait until the watermark moves. Then the
results are the same in the end.
"""

import random

import pytest
from each import thinned
from reference_driver import ReferenceDriver

import mrcore as mr

SEEDS = 6  # of stories for each program
COLUMNS = {"ts": int, "user": str, "v": int}
WINDOWS = {
    "tumbling": mr.Tumbling("10ms"),
    "sliding": mr.Sliding("12ms", every="5ms"),
    "sessions": mr.Sessions("6ms"),
}
OPTIONS = {"plain": {}, "grace": {"grace": "9ms"}, "early": {"early": "1s"}, "both": {"grace": "9ms", "early": "1s"}}


def timed(rows, disorder="4ms", **options):
    return rows.with_time("ts", unit="ms", disorder=disorder, **options)


def totals(windows):
    return windows.group_by("user").agg(n=mr.count(), s=mr.sum("v"), first=mr.first("v"), all=mr.collect("v"))


def with_earlier(row):
    return [row, {**row, "ts": row["ts"] and row["ts"] - 7, "v": 9}]


PROGRAMS = {
    "totals": lambda rows, window: totals(window(timed(rows))),
    "no key": lambda rows, window: window(timed(rows, "0s")).agg(n=mr.count(), mean=mr.mean("v")),
    "no watermark": lambda rows, window: totals(window(timed(rows, None))),
    "future": lambda rows, window: totals(window(timed(rows, future="8ms"))),
    "expressions": lambda rows, window: (
        totals(window(timed(rows.where(mr.col("user") != "c")).where(mr.col("v") != 2).with_columns(v=mr.col("v") * 2)))
        .where(mr.col("n") > 1)
        .select("user", half=mr.col("s") / 2)
    ),
    "distinct": lambda rows, window: totals(window(timed(rows).distinct("user", "v", within="15ms"))),
    "filter": lambda rows, window: totals(window(timed(rows.filter(lambda row: row["v"] != 2)))),
    "map": lambda rows, window: totals(window(timed(rows.map(lambda row: {**row, "user": row["v"] or 0})))),
    "flat_map": lambda rows, window: totals(window(timed(rows.flat_map(with_earlier)))),
    "flat_map and distinct": lambda rows, window: totals(
        window(timed(rows.flat_map(with_earlier)).distinct("user", "v", within="15ms"))
    ),
    "map and expressions": lambda rows, window: totals(
        window(timed(rows.map(dict)).where(mr.col("user") != "c").with_columns(v=mr.col("v") * 2))
    ),
    "named": lambda rows, window: totals(window(timed(rows.flat_map(with_earlier).named(**COLUMNS)))),
    "functions behind": lambda rows, window: totals(window(timed(rows))).flat_map(
        lambda row: [{"user": row["user"], "v": v} for v in row["all"]]
    ),
}
WITHOUT_BOUNDS = ("expressions", "functions behind")  # whose rows do not say which ones they replace


def calls(draw, partitions):
    """Yields the name, the arguments and the options of each call of a story."""
    now = draw.randrange(20)
    for _ in range(draw.randrange(20, 80)):
        now += draw.choice((0, 0, 1, 1, 2, 9))
        partition = draw.randrange(partitions)
        time = now - draw.choice((0, 0, 0, 1, 3, 8, 30))
        row = {"user": draw.choice("abc"), "v": draw.choice((None, 1, 2, 3))}
        yield draw.choices(
            [
                ("push", [{**row, "ts": time}], {"partition": partition}),
                ("push", [row], {"partition": partition, "time": 1000 * time + draw.choice((0, 999))}),
                ("push", [{**row, "ts": None}], {"partition": partition}),
                ("advance", [partition], {"to": 1000 * time - draw.randrange(2)}),
                ("idle", [partition], {"silence": draw.choice(("0s", "3ms", "20ms"))}),
            ],
            [20, 6, 1, 3, 2],
        )[0]
        for name in ("rows", "late"):
            if draw.random() < 0.4:
                yield name, [], {}
    for name in ("finish", "rows", "late"):
        yield name, [], {}


def final(rows):
    """Returns the last row of each session, without those that others replace."""
    table = {}
    for row in rows:
        for bounds in row.get("replaces", ()):
            del table[row.get("user"), *bounds]
        values = {name: value for name, value in row.items() if name not in ("pane", "replaces")}
        table[row.get("user"), row["window_start"], row["window_end"]] = values
    return table


def check_same(program, windows, options, seeds):
    source = mr.testing.stream_source(columns=COLUMNS)
    dataset = PROGRAMS[program](source, lambda rows: rows.window(WINDOWS[windows], **OPTIONS[options]))
    compared = set()
    for seed in seeds:
        partitions = 1 + seed % 3
        driver = mr.testing.StreamDriver(dataset)
        reference = ReferenceDriver(dataset)
        is_in_step = not (windows == "sessions" and "early" in OPTIONS[options] and partitions > 1)
        answers = {"rows": ([], []), "late": ([], [])}
        for number, (name, arguments, how) in enumerate(calls(random.Random(seed), partitions)):
            found, wanted = [getattr(one, name)(*arguments, **how) for one in (driver, reference)]
            is_in_step &= not reference.has_tie
            if is_in_step and (found or wanted):
                assert found == wanted, (seed, number, name)
                compared.add(name)
            for so_far, answer in zip(answers.get(name, ()), (found, wanted), strict=False):
                so_far += answer
        assert sorted(answers["late"][0], key=str) == sorted(answers["late"][1], key=str), seed
        if not is_in_step and program not in WITHOUT_BOUNDS:
            assert final(answers["rows"][0]) == final(answers["rows"][1]), seed
    assert compared == {"rows", "late"}


@pytest.mark.sampled(4)
@pytest.mark.parametrize(("program", "windows", "options"), thinned(PROGRAMS, WINDOWS, OPTIONS))
def test_each_driver_call_matches_the_reference(program, windows, options):
    check_same(program, windows, options, range(SEEDS))
