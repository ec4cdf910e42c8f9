"""A row exactly one gap after the last joins its session, whatever other keys do to the watermark."""

import datetime
import glob
import json
import random
import time
from pathlib import Path

import pytest

import mrcore as mr
from mrcore.streaming.planner.up_to_cut import with_close_delay
from mrcore.streaming.runner import run

GAP_S = 10
START = datetime.datetime(1970, 1, 1)


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def append(events):
    with open("in.csv", "a") as file:
        file.write(("ts,user\n" if not file.tell() else "") + "".join(f"{second},{user}\n" for second, user in events))


def visits(disorder_s=0, *, in_python=False, follow=False):
    rows = mr.read_csv("in.csv", follow=follow)
    rows = rows.map(dict) if in_python else rows
    return rows.with_time("ts", unit="s", disorder=f"{disorder_s}s").window(mr.Sessions(f"{GAP_S}s")).group_by("user")


def sessions_in(rows):
    def second(bound):
        return (datetime.datetime.fromisoformat(str(bound)) - START).total_seconds()

    return sorted((row["user"], second(row["window_start"]), second(row["window_end"]), row["n"]) for row in rows)


def written():
    texts = [Path(path).read_text() for path in glob.glob("out/epoch-*/part-*")]
    return [json.loads(line) for text in texts for line in text.splitlines()]


def of_each_key_alone(events):
    sessions = []
    for user, second in sorted((user, second) for second, user in events):
        if sessions and sessions[-1][0] == user and second <= sessions[-1][2]:
            _, start, _, count = sessions.pop()
            sessions.append((user, start, second + GAP_S, count + 1))
        else:
            sessions.append((user, second, second + GAP_S, 1))
    return sorted(sessions)


def events_within(disorder_s, seed):
    """Events on a grid of half the gap, so that many touch. None is further behind than the disorder allows."""
    dice = random.Random(seed)
    events = []
    newest = 100
    for _ in range(150):
        newest += dice.choice([0, 0, 5])
        events.append((newest - dice.choice([0, disorder_s]), dice.choice("abcd")))
    return events


def cut_after(stream, row_count):
    deadline = time.monotonic() + 60
    while True:
        cut = stream.cut()
        if mr.read_csv("in.csv", follow=True).upto(cut).size(mr.Inline()) == row_count:
            return cut
        assert time.monotonic() < deadline


@pytest.mark.sampled(3)
@pytest.mark.parametrize("in_python", [False, True])
@pytest.mark.parametrize(("seed", "disorder_s"), [(1, 0), (2, 0), (3, 5), (4, 10), (5, 25)])
def test_the_sessions_of_a_key_do_not_depend_on_other_keys_if_no_row_is_late(seed, disorder_s, in_python):
    events = events_within(disorder_s, seed)
    append(events)
    groups = visits(disorder_s, in_python=in_python)
    assert sessions_in(groups.agg(n=mr.len()).collect(mr.Inline())) == of_each_key_alone(events)
    assert groups.late().collect(mr.Inline()) == []

    source = mr.testing.stream_source(columns={"ts": int, "user": str})
    windows = source.with_time("ts", unit="s", disorder=f"{disorder_s}s").window(mr.Sessions(f"{GAP_S}s"))
    driver = mr.testing.StreamDriver(windows.group_by("user").agg(n=mr.len()))
    for second, user in events:
        driver.push({"ts": second, "user": user})
    driver.finish()
    assert sessions_in(driver.rows()) == of_each_key_alone(events)


@pytest.mark.parametrize(("in_python", "disorder_s"), [(False, 0), (False, 10), (True, 0)])
def test_sessions_do_not_depend_on_other_keys_across_restarts_or_up_to_a_cut(in_python, disorder_s):
    events = events_within(disorder_s, seed=6)
    for count in range(50, 151, 50):
        append(events[count - 50 : count])
        sessions = visits(disorder_s, in_python=in_python, follow=True).agg(n=mr.len())
        stream = mr.submit([sessions.write_jsonl("out/", run=False)], state="state")
        cut = cut_after(stream, count)
        stream.stop() if count < len(events) else stream.drain()
        assert sessions_in(sessions.upto(cut).collect(mr.Inline())) == of_each_key_alone(events[:count])
    assert sessions_in(written()) == of_each_key_alone(events)


def test_a_view_leaves_a_session_that_ends_at_the_watermark_of_the_cut_to_the_stream():
    append([(0, "a"), (0, "b"), (10, "c")])
    sessions = visits(follow=True).agg(n=mr.len())
    stream = sessions.submit(mr.View("visits", at="view"), state="state")
    try:
        sessions.upto(cut_after(stream, 3)).write_view("view", executor=mr.Inline())
        assert mr.serve("view").scan() == []
        append([(10, "a")])
    finally:
        stream.drain()
    assert sessions_in(mr.serve("view").scan()) == [("a", 0, 20, 2), ("b", 0, 10, 1), ("c", 10, 20, 1)]


def test_a_stream_of_late_rows_has_none_that_a_session_takes():
    append([(0, "a"), (20, "b"), (10, "c"), (9, "d")])
    mr.submit([visits(follow=True).late().write_jsonl("out/", run=False)], state="state").drain()
    assert [row["user"] for row in written()] == ["d"]
    assert [row["user"] for row in visits().late().collect(mr.Inline())] == ["d"]
    assert [row["user"] for row in visits().agg(n=mr.len()).collect(mr.Inline())] == ["a", "c", "b"]


@pytest.mark.parametrize("upgrade", [False, True])
def test_a_stream_of_an_earlier_release_keeps_its_sessions_and_so_do_its_cuts(upgrade, monkeypatch, capsys):
    """Else it would publish rows again that are in a session which it has closed."""
    append([(0, "a"), (0, "b"), (10, "b")])
    sessions = visits(follow=True).agg(n=mr.len())
    with monkeypatch.context() as earlier_release:
        earlier_release.setattr(run, "VERSION", 4)
        old_sessions = mr.Dataset(with_close_delay(sessions.plan, 0))
        stream = mr.submit([old_sessions.write_jsonl("out/", run=False)], state="state")
        cut_after(stream, 3)
        stream.stop()
    append([(10, "a"), (20, "b"), (20, "a")])
    stream = mr.submit([sessions.write_jsonl("out/", run=False)], state="state", upgrade=upgrade)
    cut = cut_after(stream, 6)
    stream.drain()
    split = [("a", 0, 10, 1), ("a", 10, 20, 1), ("a", 20, 30, 1), ("b", 0, 30, 3)]
    assert sessions_in(written()) == sessions_in(sessions.upto(cut).collect(mr.Inline())) == split
    assert "keeps the session rule" in capsys.readouterr().err
