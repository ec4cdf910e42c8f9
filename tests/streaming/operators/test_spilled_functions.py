"""What Python functions keep of a stream's keys goes to disk, and comes back the same, also through snapshots."""

import json
import operator
import pickle
import random

import pytest
from played_operators import COLUMNS, Played, play, story

import mrcore as mr
from mrcore.streaming.operators.row_windows import LateForSessions
from mrcore.streaming.state.changes import Changes
from mrcore.streaming.state.running_values import RunningValues
from mrcore.streaming.state.state_file import write_state
from mrcore.windowing.sessions import Queued
from mrcore.windowing.times import TIME_MAX


class Small(Played):
    """An operator of any program, whose keys and changes have room for a few hundred bytes."""

    def __init__(self, dataset, folder):
        super().__init__(dataset.write_jsonl(folder / "out", run=False), folder)


@pytest.fixture(autouse=True)
def little_room(monkeypatch):
    def with_room(init, room):
        return lambda self, _, *rest, **how: init(self, room, *rest, **how)

    for kind, room in ((RunningValues, 300), (Changes, 100)):
        monkeypatch.setattr(kind, "__init__", with_room(kind.__init__, room))


def rows():
    return mr.testing.stream_source(columns=COLUMNS)


def stories():
    for seed in range(6):
        draw = random.Random(seed)
        steps = story(draw)
        read = sorted([step for step in steps if isinstance(step, tuple) and step[1]], key=lambda step: step[0])
        yield seed, steps, [draw.choice((0, 1)) for _ in steps], [(step[0], row) for step in read for row in step[1]]


@pytest.mark.parametrize("index_bytes", [7, 1000])
def test_values_come_back_from_spills_and_snapshots(tmp_path, monkeypatch, index_bytes):
    monkeypatch.setattr("mrcore.streaming.state.stored_totals.INDEX_BYTES", index_bytes)
    monkeypatch.setattr("mrcore.streaming.state.running_values.BLOCK_SIZE", 10)
    draw = random.Random(1)
    expected = {}
    stored = RunningValues(0, bytes(tmp_path))
    for epoch in range(30):
        changes = [(key, b"%d," % epoch) for key in sorted({b"%d" % draw.randrange(40) for _ in range(9)})]
        expected |= {key: expected.get(key, b"") + new for key, new in changes}
        found = stored.update(changes, lambda key, before, new: (before or b"") + new)
        assert list(found) == [(key, expected[key]) for key, _ in changes]
        assert len(stored._table.values) < 3
        if epoch % 7 == 0:
            runs = [run for run in stored.write(bytes(tmp_path / f"{epoch:012}-0.run")) if run]
            stored = RunningValues(0, bytes(tmp_path))
            for run in runs:
                stored.restore(bytes(tmp_path / run.file), run.segment)


@pytest.mark.parametrize("kind", ["pairs", "groups", "once"])
def test_the_values_of_several_files_stay_in_their_order(tmp_path, kind):
    changed = {
        "pairs": lambda: rows().map(lambda row: (row["user"], [row["ts"]])).reduce_by_key(operator.add),
        "groups": lambda: rows().group_by("user").agg(all=mr.collect("ts")),
        "once": lambda: (
            rows()
            .with_time("ts", unit="ms", disorder="1h")
            .distinct("ts", "user", within="1d")
            .group_by("user")
            .agg(all=mr.collect("ts"))
        ),
    }[kind]().changes()
    for seed, steps, closings, read in stories():
        expected = {}
        events = [(partition, *row[:2]) for partition, row in read]
        for _, time, user in dict.fromkeys(events) if kind == "once" else events:
            expected.setdefault(user, []).append(time)
        found = [row for some in play(Small(changed, tmp_path / str(seed)), steps, closings) for row in some]
        assert dict([row if kind == "pairs" else row.values() for row in found]) == expected, seed


def late_of(source):
    timed = source.with_time("ts", unit="ms", disorder="4ms")
    return timed.window(mr.Sessions("6ms"), grace="2ms").group_by("user").late()


def test_rows_too_late_for_sessions_are_those_of_a_batch_job(tmp_path):
    for seed, steps, closings, read in stories():
        (tmp_path / f"in-{seed}").mkdir()
        for partition, row in read:
            with (tmp_path / f"in-{seed}" / f"{partition}.jsonl").open("a") as file:
                print(json.dumps(dict(zip(COLUMNS, row, strict=True))), file=file)
        expected = late_of(mr.read_jsonl(tmp_path / f"in-{seed}", schema=COLUMNS)).collect(mr.Inline())
        found = [row for some in play(Small(late_of(rows()), tmp_path / str(seed)), steps, closings) for row in some]
        assert sorted(map(json.dumps, found)) == sorted(map(json.dumps, expected)), seed
    assert expected


def test_sessions_and_waiting_rows_resume_from_an_earlier_snapshot(tmp_path):
    old = LateForSessions(6000, 2000)
    played = Small(late_of(rows()), tmp_path / "state")
    old._sessions.take(b"@a", 20_000, 0)
    for position, user in enumerate("ab"):  # only the session of a takes such a row
        old.take(Queued(25_000, f"{0:012}", position, (b"@" + user.encode(), 15_000, {"user": user})))
    write_state(bytes(tmp_path / "1-0.run"), pickle.dumps((old, {})))
    played.graph.restore("late sessions", bytes(tmp_path / "1-0.run"), 0, 25_000)
    assert played.close(TIME_MAX) == [{"user": "b"}]
