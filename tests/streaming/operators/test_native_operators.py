"""Native operators and Python functions give the same rows at each moment, in whatever order files are read."""

import random

import pytest
from each import thinned
from played_operators import AGGREGATES, COLUMNS, WINDOWS, Played, both_played, by_text, play, story

import mrcore as mr
from mrcore.streaming.state.kept_groups import KeptGroups
from mrcore.streaming.state.sorted_runs import SpillableRuns
from mrcore.windowing.times import TIME_MAX

SEEDS = 12  # of stories for each program


def several(row):
    """What a user may write behind groups."""
    return [{**row, "long": str(row["window_end"] - row["window_start"]), "one": one} for one in row["most"]]


def program(windows, aggregates, grace, early="0s"):
    source = mr.testing.stream_source(columns=COLUMNS).with_time("ts", unit="ms", disorder="4ms")
    how = {"early": early} if early != "0s" else {}
    made = source.window(WINDOWS[windows], grace=grace, **how).group_by("user").agg(**AGGREGATES[aggregates])
    if aggregates == "functions":
        return made.where(mr.col("n") > 1).flat_map(several).filter(lambda row: row["one"] != 3)
    return made.where(mr.col("n") > 1).with_columns(twice=mr.col("n") * 2) if aggregates == "numbers" else made


@pytest.mark.slow
@pytest.mark.parametrize(("windows", "aggregates", "grace"), thinned(WINDOWS, AGGREGATES, ["0s", "9ms"]))
def test_native_and_python_operators_give_the_same_rows_at_each_step(tmp_path, windows, grace, aggregates):
    sink = program(windows, aggregates, grace).write_jsonl(tmp_path / "out", run=False)
    for seed in range(SEEDS):
        draw = random.Random(seed)
        steps = story(draw)
        closings = [draw.choice((0, 1)) for _ in steps]
        native, python = both_played(sink, tmp_path, seed)
        for number, found in enumerate(zip(play(native, steps, closings), play(python, steps, closings), strict=True)):
            assert by_text(found[0]) == by_text(found[1]), (seed, number)
        assert native.late == python.late, seed


def test_a_session_lists_the_sessions_it_replaces_in_order(tmp_path):
    sink = program("sessions", "lists", "1s").write_jsonl(tmp_path / "out", run=False)
    for played in both_played(sink, tmp_path):
        for first, time in enumerate((10, 20, 34)):
            played.close(played.take([(time, "a", 1)] * 2, 0, 2 * first))
        watermark = played.take([(16, "a", 1), (26, "a", 1)], 0, 6)
        assert played.close(watermark) == []  # both sessions have become one, which is open again
        (row,) = [row for row in played.close(TIME_MAX) if row["replaces"]]
        assert [start[-7:] for start, _ in row["replaces"]] == [".010000", ".020000"]


@pytest.mark.parametrize("windows", WINDOWS)
def test_state_beyond_the_memory_is_spilled_and_leaves_no_files(tmp_path, monkeypatch, windows):
    in_memory = SpillableRuns.__init__
    kept = KeptGroups.__init__
    monkeypatch.setattr(SpillableRuns, "__init__", lambda runs, _, path: in_memory(runs, 0, path))
    monkeypatch.setattr(KeptGroups, "__init__", lambda groups, states, _, path: kept(groups, states, 0, path))
    sink = program(windows, "lists", "9ms").write_jsonl(tmp_path / "out", run=False)
    for seed in range(SEEDS // 3):
        draw = random.Random(seed)
        steps = story(draw)
        native, python = both_played(sink, tmp_path, seed)
        for found in zip(play(native, steps, [1] * len(steps)), play(python, steps, [1] * len(steps)), strict=True):
            assert by_text(found[0]) == by_text(found[1]), seed
    assert not list(tmp_path.glob("*/999*"))


def table_of(closings):
    """The last row of each window and key, without those that others replace."""
    found = {}
    for row in [row for rows in closings for row in rows]:
        for bounds in row.pop("replaces", None) or ():
            found.pop((*bounds, row["user"]), None)
        row.pop("pane")
        found[row["window_start"], row["window_end"], row["user"]] = row
    return found


@pytest.mark.sampled(3)
@pytest.mark.parametrize("windows", WINDOWS)
def test_early_rows_are_replaced_by_the_rows_of_a_run_without_early_output(tmp_path, windows):
    sinks = [program(windows, "lists", "9ms", early).write_jsonl(tmp_path / "out", run=False) for early in ("1s", "0s")]
    for seed in range(SEEDS):
        draw = random.Random(seed)
        steps = story(draw)
        closings = [draw.choice((0, 1, 2)) for _ in steps]
        early, plain = [Played(sink, tmp_path / f"{seed}-{at}") for at, sink in enumerate(sinks)]
        assert table_of(play(early, steps, closings, early=True)) == table_of(play(plain, steps, closings)), seed


def test_windows_that_have_given_early_rows_are_still_due(tmp_path):
    sink = program("tumbling", "numbers", "0s", "1s").write_jsonl(tmp_path / "out", run=False)
    for played in both_played(sink, tmp_path):
        watermark = played.take([(1, "a", 1), (2, "a", 1)], 0, 0)
        assert [row["pane"] for row in played.close(watermark, early=True)] == ["early"]
        assert played.due <= 9999  # microseconds, although no other row comes
        assert [row["pane"] for row in played.close(9999)] == ["on_time"]
        assert played.due == TIME_MAX


def test_closed_windows_stay_closed_after_a_restart(tmp_path):
    played = Played(program("tumbling", "lists", "1s", "1s").write_jsonl(tmp_path / "out", run=False), tmp_path / "a")
    watermark = played.take([(time, "a", 1) for time in range(30)], 0, 0)
    assert [row["pane"] for row in played.close(watermark, early=True)] == ["on_time", "on_time", "early"]
    played.restart(watermark)
    assert played.close(watermark, early=True) == []
