"""A stream that is killed anywhere gives the rows of a batch job, each once, and nothing that was seen changes."""

import functools
import itertools
import json
import os
import random
import signal
import threading
import time

import pytest
from each import some, thinned
from killed_streams import (
    ACTIONS,
    SAME,
    GrowingInputs,
    Observer,
    clicks,
    die_at_the_end,
    die_in,
    ended,
    lines_of,
    make_inputs,
    rows_of,
    start,
)
from senders import send

import mrcore as mr
from mrcore.streaming.runner.state_folder import StateFolder
from tests.simulation.planted import planted

SCHEMA = {"ts": int}
POINTS = list(itertools.product(ACTIONS, ("before", "behind")))
RARE = ("Mark", "Seal", "Compact", "End")
"""A short stream may do these once."""


def check(folder, observer, least=6):
    """Drains the stream unless that has happened, and compares what came out with a batch job over the same files.

    Args:
        least: how many files the observer must have seen.
    """
    if not (folder / "out" / "_SUCCESS").exists():
        assert ended(start(folder, drains=True)) == 0
    observer.finish()
    assert observer.wrong == []
    clicks(folder).write_csv(folder / "batch", executor=mr.Inline())
    assert lines_of(folder / "out") == lines_of(folder / "batch")
    assert len(observer.seen) >= least


@pytest.mark.slow
@pytest.mark.parametrize(
    ("point", "count"),
    [
        *thinned([point for point in POINTS if point[0] not in RARE], [1, 2, 7]),
        *[case for point in POINTS if point[0] in RARE for case in some([(point, 1), (point, 2), (point, 7)], 0)],
    ],
    ids=str,
)
def test_a_stream_recovers_from_a_crash_at_any_action(tmp_path, observer, point, count):
    make_inputs(tmp_path, 2000)
    status = ended(start(tmp_path, kill=(*point, count), drains=True, snapshot="1ms"))
    assert status == -signal.SIGKILL or (count > 1 and status == 0)  # some actions may come once
    check(tmp_path, observer)


def die_twice(folder, first, second, snapshot):
    """Kills a stream at a point, and again at another one while it recovers. Returns the number of kills.

    They are fewer than two if the stream does not come there: it has one end, and few snapshots in an hour.
    """
    folder.mkdir()
    make_inputs(folder, 1500)
    observer = Observer(folder / "out")
    kills = 0
    observer.start()
    for point, count in ((first, 1 if first[0] in RARE else 2), (second, 1)):
        if not (folder / "out" / "_SUCCESS").exists():
            kills += ended(start(folder, kill=(*point, count), drains=True, snapshot=snapshot)) == -signal.SIGKILL
    check(folder, observer, least=1)
    return kills


def test_a_stream_recovers_from_a_second_crash_during_recovery(tmp_path):
    assert die_twice(tmp_path / "a", ("Publish", "before"), ("Publish", "behind"), "1h") == 2
    assert die_twice(tmp_path / "b", ("Compact", "behind"), ("Assign", "before"), "1ms") == 2


@pytest.mark.slow
def test_a_stream_recovers_from_a_crash_between_its_journal_end_and_its_last_rows(tmp_path, observer):
    make_inputs(tmp_path, 2000)
    assert ended(start(tmp_path, kill=lambda: die_at_the_end("behind"), drains=True)) == -signal.SIGKILL
    assert not (tmp_path / "out" / "_SUCCESS").exists()
    check(tmp_path, observer)


@pytest.mark.slow
@pytest.mark.parametrize("where", ["before", "behind"])
@pytest.mark.parametrize("method", ["_compact", "_sweep"])
def test_a_stream_recovers_from_a_crash_while_it_removes_old_state(tmp_path, observer, method, where):
    make_inputs(tmp_path, 6000)
    kill = functools.partial(die_in, StateFolder, method, where, 2)
    assert ended(start(tmp_path, kill=kill, drains=True, snapshot="1ms")) == -signal.SIGKILL
    check(tmp_path, observer)


def die_before_rows_are_journaled():
    append = StateFolder.append

    def killed(state, record):
        if record.outputs:
            os.kill(os.getpid(), signal.SIGKILL)
        append(state, record)

    StateFolder.append = killed


@pytest.mark.slow
def test_an_observer_sees_rows_that_came_before_their_journal(tmp_path, observer):
    """Else it would prove nothing about the others. The input grows, so another run makes other rows."""
    make_inputs(tmp_path, 100)
    writer = GrowingInputs(tmp_path)
    writer.start()
    old = "actions.append(Publish(self.epoch, record.outputs, journalled))"
    new = "actions.insert(0, Publish(self.epoch, record.outputs, journalled))"
    with planted("streaming/epochs/ledger.py", old, new):
        assert ended(start(tmp_path, kill=die_before_rows_are_journaled)) == -signal.SIGKILL
        time.sleep(0.1)
        writer.finish()
        ended(start(tmp_path, drains=True))
    observer.finish()
    assert observer.wrong != []


def test_an_observer_notes_an_epoch_that_vanishes_while_it_looks(tmp_path):
    (tmp_path / "epoch-1").symlink_to(tmp_path / "gone")  # is listed, and cannot be opened
    observer = Observer(tmp_path)
    observer.look()
    assert observer.wrong == ["epoch-1 has vanished"]


@pytest.mark.soak
@pytest.mark.timeout(7200)
def test_a_stream_recovers_from_crashes_at_each_pair_of_actions(tmp_path, record_property):
    """``MRCORE_SOAK_S`` ends it earlier."""
    draw = random.Random(1)
    end = time.monotonic() + float(os.environ.get("MRCORE_SOAK_S", "inf"))
    pairs = list(itertools.product(POINTS, POINTS))
    draw.shuffle(pairs)
    kills = []
    for pair in itertools.takewhile(lambda _: time.monotonic() < end, pairs):
        has_snapshots = {"Seal", "Compact"} & {name for name, _ in pair} or draw.random() < 0.5
        kills.append(die_twice(tmp_path / str(len(kills)), *pair, "10ms" if has_snapshots else "1h"))
    places = f"at the pairs of {len(POINTS)} points"
    record_property("soak", f"{sum(kills)} kills of {len(kills)} streams, {places}: {SAME}")


@pytest.mark.slow
@pytest.mark.parametrize("action", ["Close", "Publish", "Compact"])
def test_sessions_are_correct_after_a_crash(tmp_path, observer, monkeypatch, action):
    def visits(folder, **how):
        rows = mr.read_csv(sorted(folder.glob("in*.csv")), types={"ts": int, "user": str}, **how)
        windows = rows.with_time("ts", unit="ms", disorder="500ms").window(mr.Sessions("80ms"))
        return windows.group_by("user").agg(n=mr.count(), all=mr.collect("ts"))

    monkeypatch.setattr("killed_streams.clicks", visits)
    monkeypatch.setitem(globals(), "clicks", visits)
    make_inputs(tmp_path, 2000)
    assert ended(start(tmp_path, kill=(action, "behind", 1), drains=True, snapshot="1us")) == -signal.SIGKILL
    check(tmp_path, observer, least=1)  # sessions close less often if that takes long


@pytest.mark.slow
@pytest.mark.parametrize("snapshot", ["1s", "1h"])  # whether its state or its journal says that all was read
@pytest.mark.parametrize("source", ["files", "listen"])
def test_a_stream_killed_before_its_last_epoch_resumes(tmp_path, monkeypatch, source, snapshot):
    monkeypatch.chdir(tmp_path)  # because the path of a socket must be short
    (tmp_path / "in.jsonl").touch()

    def begin():
        if source == "listen":
            rows = mr.listen("unix:s", spool="spool", schema=SCHEMA)
        else:
            rows = mr.read_jsonl("in.jsonl", types=SCHEMA, follow=True)
        counts = rows.with_time("ts", unit="s").window(mr.Tumbling("1h")).agg(n=mr.count())
        return mr.submit([counts.write_jsonl("out", run=False)], state="state", snapshot=snapshot)

    def add(rows):
        text = b'{"ts": 1}\n' * rows
        if source == "listen":
            send("unix:s", text)
        else:
            with open("in.jsonl", "ab") as file:
                file.write(text)

    pid = os.fork()
    if not pid:
        try:
            die_at_the_end()
            stream = begin()
            add(3)
            stream.drain()
        finally:
            os._exit(1)
    assert ended(pid) == -signal.SIGKILL
    stream = begin()
    add(4)
    stream.drain()
    assert [json.loads(line)["n"] for line in lines_of(tmp_path / "out", head=0)] == [7]


@pytest.mark.soak
def test_a_stream_survives_random_kills_while_its_input_grows(tmp_path, observer):
    make_inputs(tmp_path)
    draw = random.Random(15)
    kills = 0
    writers = [threading.Thread(target=rows_of, args=(tmp_path / f"in{one}.csv", one, 30_000)) for one in range(2)]
    for thread in writers:
        thread.start()
    while any(writer.is_alive() for writer in writers) or kills < 25:
        pid = start(tmp_path)
        time.sleep(draw.uniform(0.02, 0.2))
        os.kill(pid, signal.SIGKILL)
        assert ended(pid) == -signal.SIGKILL
        kills += 1
    check(tmp_path, observer)
