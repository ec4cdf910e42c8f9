"""Several workers have the rows of one, whoever dies, and however many there are the next time."""

import itertools
import json
import os
import random
import resource
import signal
import time

import pytest
from dying_worker import DEATH
from each import some, thinned
from killed_streams import (
    SAME,
    GrowingInputs,
    Killer,
    changes_in_files,
    clicks,
    ended,
    files_of,
    lines_of,
    make_inputs,
    sessions_in_files,
    start,
    visits,
)

import mrcore as mr
from mrcore import resources
from mrcore.streaming.epochs.events import Lost, Sealed
from mrcore.streaming.runner.replay import replay_epoch
from mrcore.streaming.runner.stored import StoredStream
from mrcore.streaming.runner.worker_processes import WorkerProcesses
from tests.streaming.planner.test_programs import PROGRAMS, csv, last_values, make_files

HOW = {"epoch": "0s", "snapshot": "10ms", "sync": "none"}


pytestmark = pytest.mark.usefixtures("small_reads")


def check(folder, observer, ends=files_of):
    """Compares what has come out with a batch job over the same files."""
    observer.finish()
    assert observer.wrong == []
    if ends is files_of:
        clicks(folder).write_csv(folder / "batch", executor=mr.Inline())
        assert lines_of(folder / "out") == lines_of(folder / "batch") != []
    else:
        windows = mr.Sessions("300ms") if ends is sessions_in_files else mr.Sliding("2s", every="1s")
        visits(folder, windows).write_jsonl(folder / "batch", executor=mr.Inline())
        wanted = sorted(map(json.loads, lines_of(folder / "batch", head=0)), key=str)
        assert last_values(folder / "out", ["user"]) == wanted != []


@pytest.mark.slow
@pytest.mark.parametrize("name", some(["counts", "all rows", "lists", "sessions", "sessions of all rows"], 0, 2, 3))
def test_a_stream_resumes_with_any_other_number_of_workers(tmp_path, name):
    make_files(tmp_path)
    sink = PROGRAMS[name](csv(tmp_path, follow=True)).write_csv(tmp_path / "out", run=False)
    for workers in (2, 1, 7):  # which is more than there are partitions
        mr.submit([sink], state=tmp_path / "state", executor=mr.Local(workers=workers), **HOW).stop()
    mr.submit([sink], state=tmp_path / "state", executor=mr.Local(workers=3), **HOW).drain()
    PROGRAMS[name](csv(tmp_path)).write_csv(tmp_path / "batch", executor=mr.Inline())
    assert lines_of(tmp_path / "out") == lines_of(tmp_path / "batch") != []


@pytest.mark.slow
@pytest.mark.parametrize(
    ("message", "where"), thinned(["PartitionAssignment", "Cut", "Close", "Merge", "Seal"], ["before", "behind"])
)
def test_a_stream_survives_the_death_of_a_worker(tmp_path, monkeypatch, observer, message, where):
    make_inputs(tmp_path, 2000)
    count = 2 if where == "behind" and message != "PartitionAssignment" else 1
    monkeypatch.setenv(DEATH, f"1 {message} {where} {count} {tmp_path / 'died'}")
    stream = mr.submit(
        [clicks(tmp_path, follow=True).write_csv(tmp_path / "out", run=False)],
        state=tmp_path / "state",
        executor=mr.Local(workers=2),
        **HOW,
    )
    result = stream.drain()
    assert result.counters["workers_lost"] == 1
    check(tmp_path, observer)
    assert result.rows == len(lines_of(tmp_path / "out"))


@pytest.mark.slow
def test_workers_that_keep_dying_in_one_epoch_fail_the_stream(tmp_path, monkeypatch):
    make_inputs(tmp_path, 100)
    monkeypatch.setenv(DEATH, "0 Cut before 1")
    stream = mr.submit(
        [clicks(tmp_path, follow=True).write_csv(tmp_path / "out", run=False)],
        state=tmp_path / "state",
        executor=mr.Local(workers=2),
        **HOW,
    )
    with pytest.raises(mr.WorkerLostError, match="5 workers died in a row, all in epoch 1: check their output"):
        stream.drain()


@pytest.mark.sampled(2)
@pytest.mark.parametrize("ends", [files_of, sessions_in_files])
def test_one_worker_can_replay_an_epoch_of_several_workers(tmp_path, ends):
    make_inputs(tmp_path, 500)
    pid = start(tmp_path, workers=2, snapshot="1h", ends=ends)
    writer = GrowingInputs(tmp_path)
    writer.start()
    while len(list((tmp_path / "out").glob("epoch-*"))) < 3:
        time.sleep(0.01)
    os.kill(pid, signal.SIGKILL)
    ended(pid)
    writer.finish()
    stored = StoredStream(os.fsencode(tmp_path / "state"))
    for record in [record for record in stored.epochs if record.outputs][:3]:
        folder = tmp_path / f"again{record.epoch}"
        folder.mkdir()
        assert replay_epoch(stored, record.epoch, os.fsencode(folder), 1 << 28) == record.outputs
        for output in record.outputs:
            assert (folder / "0" / output.name).read_bytes() == (tmp_path / "out" / output.name).read_bytes()
    assert max(len(record.outputs) for record in stored.epochs) == 2


def test_a_program_with_functions_has_all_workers(tmp_path):
    make_inputs(tmp_path, 100)
    rows = mr.read_csv(tmp_path / "in0.csv", types={"ts": int}, follow=True).map(dict).with_time("ts", unit="ms")
    sink = rows.window(mr.Tumbling("1s")).agg(n=mr.count()).write_jsonl(tmp_path / "out", run=False)
    stream = mr.submit([sink], state=tmp_path / "state", executor=mr.Local(workers=2))
    assert stream.workers == 2
    assert stream.drain().is_drained


def play(folder, observer, draw, rounds, ends):
    """Kills workers and coordinators at random while the input grows, and then compares all that came out.

    Args:
        rounds: how many workers there are in each run of the stream.
        ends: of the stream.
    """
    make_inputs(folder)
    killer = Killer(folder, draw, ends)
    writer = GrowingInputs(folder)
    writer.start()
    try:
        for workers in rounds:
            killer.run(workers, deaths=2 if workers > 1 else 0)
    finally:
        writer.finish()
    assert ended(start(folder, drains=True, workers=2, ends=ends)) == 0
    check(folder, observer, ends)
    return killer.kills


@pytest.mark.slow
@pytest.mark.parametrize(
    ("turns", "ends"), some(itertools.product([1, 4], [files_of, sessions_in_files, changes_in_files]), 0, 2)
)
def test_a_stream_survives_random_kills_of_workers_and_coordinators(tmp_path, observer, ends, turns):
    assert play(tmp_path, observer, random.Random(15), turns * (2, 4, 1), ends) == 7 * turns


@pytest.mark.soak
@pytest.mark.timeout(7200)
@pytest.mark.parametrize("ends", [files_of, sessions_in_files, changes_in_files])
def test_a_stream_survives_a_long_run_of_random_kills(tmp_path, observer, record_property, ends):
    seconds = float(os.environ.get("MRCORE_SOAK_S", "600"))
    end = time.monotonic() + seconds
    rounds = itertools.takewhile(lambda _: time.monotonic() < end, itertools.cycle((2, 4, 1, 3)))
    kills = play(tmp_path, observer, random.Random(16), rounds, ends)
    record_property("soak", f"{kills} kills of workers and streams while the input grew: {SAME}")


@pytest.mark.slow
@pytest.mark.parametrize("rests", [False, True])
def test_a_stopped_worker_is_not_idle(tmp_path, rests):
    """Its rows are not late, although the other partition has gone on for several idle times.

    If the worker rests before, its partition is idle, until rows come while it is stopped.
    """
    paths = [tmp_path / "a.csv", tmp_path / "b.csv"]
    for path in paths:
        path.write_text("ts\n")
    rows = mr.read_csv(paths, types={"ts": int}, follow=True).with_time("ts", unit="s", idle="200ms")
    counts = rows.window(mr.Tumbling("10s")).agg(n=mr.count()).write_csv(tmp_path / "out", run=False)
    stream = mr.submit([counts], state=tmp_path / "state", executor=mr.Local(workers=2), **HOW)

    def add(path, *times):
        with open(path, "a") as file:
            file.writelines([f"{one}\n" for one in times])

    second = 0
    while not list((tmp_path / "out").glob("epoch-*")):  # until both read
        second += 1
        for path in paths:
            add(path, second)
        time.sleep(0.01)
    time.sleep(0.5 * rests)
    pid = stream._loop._workers._workers[1].process.pid
    os.kill(pid, signal.SIGSTOP)
    for later in range(10):
        add(paths[0], second + 100 * later)
        time.sleep(0.1)
    add(paths[1], second, second + 1)
    os.kill(pid, signal.SIGCONT)
    assert "rows_late" not in stream.drain().counters


TOTALS = {
    "words": lambda folder, **how: mr.read_text(sorted(folder.glob("*.log")), **how).words().count(),
    "groups": lambda folder, **how: (
        mr.read_csv(sorted(folder.glob("*.log")), types={"a b": str}, **how).group_by("a b").agg(n=mr.count())
    ),
}


def add_words(folder, draw):
    for path in (folder / "0.log", folder / "1.log"):
        with open(path, "a") as file:
            file.writelines([f"{draw.randrange(500)} b\n" for _ in range(400)])


@pytest.mark.slow
@pytest.mark.parametrize("name", TOTALS)
def test_totals_belong_to_other_workers_after_a_stop_and_after_a_crash(tmp_path, name):
    draw = random.Random(3)
    for path in (tmp_path / "0.log", tmp_path / "1.log"):
        path.write_text("a b\n")
    add_words(tmp_path, draw)
    changes = TOTALS[name](tmp_path, follow=True).changes(every="1ms")
    sink = changes.write_tsv(tmp_path / "out", run=False)

    def run(workers, snapshot="10ms"):
        how = {"epoch": "0s", "sync": "none", "snapshot": snapshot}
        return mr.submit([sink], state=tmp_path / "state", executor=mr.Local(workers=workers), **how)

    run(2).stop()
    pid = os.fork()
    if not pid:
        run(3, snapshot="1h").wait()
    for _ in range(3):  # which the journal has, as three parts each
        before = len(list((tmp_path / "out").glob("epoch-*")))
        add_words(tmp_path, draw)
        while len(list((tmp_path / "out").glob("epoch-*"))) == before:
            time.sleep(0.01)
    os.kill(pid, signal.SIGKILL)
    assert ended(pid) == -signal.SIGKILL
    for workers in (4, 2, 1):
        add_words(tmp_path, draw)
        run(workers).stop()
    run(3).drain()
    last = {}
    for path in sorted((tmp_path / "out").glob("epoch-*/part-*")):
        last |= dict(line.rsplit("\t", 1) for line in path.read_text().splitlines() if line != "a b\tn")
    TOTALS[name](tmp_path).write_tsv(tmp_path / "batch", executor=mr.Inline())
    lines = [line for path in (tmp_path / "batch").glob("part-*") for line in path.read_text().splitlines()]
    assert last == dict(line.rsplit("\t", 1) for line in lines if line != "a b\tn")


def test_logs_that_are_rotated_are_read_by_the_worker_that_had_them(tmp_path):
    logs = [tmp_path / "a.log", tmp_path / "b.log"]

    def write(log, first):
        with open(log, "a") as file:
            file.write("ts\n" + "".join([f"{first + row}\n" for row in range(100)]))

    def wait_for(rows):
        while sum(cut.rows for cut in stream.stream.partitions) < rows:
            time.sleep(0.01)

    for log in logs:
        write(log, 0)
    rows = mr.read_csv(logs, types={"ts": int}, follow=True).with_time("ts", unit="s")
    sink = rows.window(mr.Tumbling("10s")).agg(n=mr.count()).write_jsonl(tmp_path / "out", run=False)
    stream = mr.submit([sink], state=tmp_path / "state", executor=mr.Local(workers=2), **HOW)
    while stream.describe() is None:
        time.sleep(0.01)
    wait_for(200)
    logs[0].rename(tmp_path / "a.log.1")
    write(logs[0], 100)
    (tmp_path / "b.log.1").write_bytes(logs[1].read_bytes())
    os.truncate(logs[1], 0)
    write(logs[1], 100)
    wait_for(300)  # how long the end of a renamed log is waited for, drain() decides
    stream.drain()
    assert sum(json.loads(line)["n"] for line in lines_of(tmp_path / "out", head=0)) == 400


@pytest.mark.slow
def test_copytruncate_is_handled_while_the_reader_is_busy_with_another_log(tmp_path):
    """The coordinator finds the copy, and must know how far the log was read."""
    sizes = {"a.log": 3000, "b.log": 1, "c.log": 60_000}
    for name, rows in sizes.items():  # c.log has the same reader as a.log, and comes behind it
        (tmp_path / name).write_text(
            "ts\n" + "".join([f"{(10000 if name == 'c.log' else 0) + row}\n" for row in range(rows)])
        )
    rows = mr.read_csv(tmp_path / "*.log*", types={"ts": int}, follow=True).with_time("ts", unit="s")
    sink = rows.window(mr.Tumbling("1h")).agg(n=mr.count()).write_jsonl(tmp_path / "out", run=False)
    stream = mr.submit([sink], state=tmp_path / "state", executor=mr.Local(workers=2), **HOW)
    while stream.describe() is None or all(cut.rows < 3000 for cut in stream.stream.partitions):
        time.sleep(0.001)
    (tmp_path / "a.log.1").write_bytes((tmp_path / "a.log").read_bytes())
    os.truncate(tmp_path / "a.log", 0)
    time.sleep(1.2)
    stream.drain()
    assert sum(json.loads(line)["n"] for line in lines_of(tmp_path / "out", head=0)) == sum(sizes.values())


@pytest.mark.slow
@pytest.mark.parametrize("workers", [1, 2])
def test_a_stream_reads_more_files_than_may_be_open_at_once(tmp_path, workers):
    """No window closes before the rows of files that wait."""
    folder = tmp_path / "logs"
    folder.mkdir()
    for number in range(300 * workers):
        (folder / f"{number}.csv").write_text(f"ts,user\n{number * 7 % 100},ann\n{100 + number % 9},bob\n")

    def counts(**how):
        rows = mr.read_csv(folder, types={"ts": int, "user": str}, **how).with_time("ts", unit="s")
        return rows.window(mr.Tumbling("10s")).group_by("user").agg(n=mr.count())

    if not (pid := os.fork()):
        limit = max(resources.open_files()) + 240  # whatever tests before this one have left open
        resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit))
        sink = counts(follow=True).write_csv(tmp_path / "out", run=False)
        try:
            mr.submit([sink], state=tmp_path / "state", executor=mr.Local(workers=workers)).drain()
            os._exit(0)
        finally:
            os._exit(1)
    assert ended(pid) == 0
    counts().write_csv(tmp_path / "batch", executor=mr.Inline())
    assert lines_of(tmp_path / "out") == lines_of(tmp_path / "batch") != []


def test_a_worker_death_after_the_last_epoch_is_harmless(tmp_path, monkeypatch):
    hear = WorkerProcesses.poll_events
    sealed = []

    def hear_of_a_death(workers):
        events = hear(workers)
        sealed.extend([one for one in events if isinstance(one, Sealed)])
        return [*events, Lost(1)] if len(sealed) == 2 else events

    monkeypatch.setattr(WorkerProcesses, "poll_events", hear_of_a_death)
    make_inputs(tmp_path, 100)
    sink = clicks(tmp_path, follow=True).write_csv(tmp_path / "out", run=False)
    mr.submit([sink], state=tmp_path / "state", executor=mr.Local(workers=2), snapshot="1h").stop()
    assert len(sealed) == 2
