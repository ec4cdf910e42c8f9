"""A stream reads the next epoch while its sinks commit, and sinks see nothing of that."""

import decimal
import os
import signal
import sqlite3
import sys
import threading
import time
from pathlib import Path

import pytest
from watched_streams import SCHEMA, append, until

import mrcore as mr
from mrcore.connectors import outages
from mrcore.streaming.runner.stored import StoredStream
from mrcore.streaming.sinks import publishing_thread


class Memory(mr.StreamSink):
    """Keeps the times of its rows, and calls a function before each commit."""

    def __init__(self, before=lambda: None, name="memory", group=""):
        self.before = before
        self.name = name
        self.commit_group = group
        self.has_begun = threading.Event()
        self.cursor = None
        self.times = []

    def open(self, stream_id):
        return self.cursor

    def commit(self, epoch, previous, rows):
        self.has_begun.set()
        self.before()
        self.times += [row["ts"] for row in rows]
        self.cursor = mr.SinkCursor(epoch, rows.checksum)


def unavailable():
    raise mr.Unavailable("down")


@pytest.fixture
def log(tmp_path):
    append(tmp_path / "log.csv", (0, "a"))
    return tmp_path / "log.csv"


@pytest.fixture
def start(log):
    streams = []

    def start(*sinks, **options):
        rows = mr.read_csv(log, schema=SCHEMA, follow=True)
        ends = [rows.submit(sink, run=False) for sink in sinks]
        streams.append(mr.submit(ends, state=log.parent / "state", **{"epoch": "5ms"} | options))
        return streams[-1]

    yield start
    for stream in streams:
        stream.cancel()


def queue_an_epoch(stream, sink, log):
    """Returns when one epoch is in flight, and the next is staged."""
    until(sink.has_begun.is_set)
    append(log, (1, "a"))
    until(lambda: stream._loop.ledger.is_queued)


def staged_epochs(log):
    return len(os.listdir(log.parent / "state" / "staged-0"))


@pytest.mark.parametrize("workers", [1, pytest.param(2, marks=pytest.mark.slow)])
def test_an_outage_stops_the_reading_after_one_further_epoch(log, start, monkeypatch, workers):
    monkeypatch.setattr(outages, "STOPPING_S", 0)
    sink = Memory(unavailable)
    stream = start(sink, workers=workers, snapshot="1ms")
    queue_an_epoch(stream, sink, log)
    append(log, (2, "a"))
    assert staged_epochs(log) == 2
    assert [cut.rows for cut in stream.stream.partitions] == [1], "the journal has only the epoch in flight"
    with pytest.raises(mr.Unavailable):
        stream.stop()
    sink.before = lambda: None
    start(sink).drain()
    assert sink.times == [0, 1, 2]


def test_a_stop_commits_the_staged_epoch_and_reads_no_further(log, start):
    gate = threading.Event()
    sink = Memory(lambda: gate.wait(60))
    stream = start(sink)
    queue_an_epoch(stream, sink, log)
    append(log, (2, "a"))
    stream.cancel()
    gate.set()
    assert stream.wait().rows == 2
    assert sink.times == [0, 1]
    assert StoredStream(os.fsencode(log.parent / "state")).snapshot.epoch == sink.cursor.epoch


@pytest.mark.slow
def test_a_worker_death_while_a_sink_reads_its_files_loses_no_rows(log, start):
    gate = threading.Event()
    sink = Memory(lambda: gate.wait(60))
    stream = start(sink, workers=2, snapshot="1ms")
    until(sink.has_begun.is_set)
    os.kill(stream._loop._workers._workers[0].process.pid, signal.SIGKILL)
    until(lambda: stream._loop.losses)
    append(log, (1, "a"))
    gate.set()
    assert stream.drain().rows == 2
    assert sink.times == [0, 1]


def test_a_bad_row_ends_the_stream_after_the_epoch_in_flight(log, start):
    gate = threading.Event()
    sink = Memory(lambda: gate.wait(60))
    stream = start(sink)
    until(sink.has_begun.is_set)
    append(log, (1, "a"), ("no number", "a"))
    until(lambda: stream._loop.ledger.is_queued)
    gate.set()
    with pytest.raises(mr.MrcoreError, match="no number"):
        stream.wait()
    assert sink.times == [0, 1]


@pytest.mark.parametrize("has_function", [False, True])
def test_sinks_share_a_connection_that_is_bound_to_its_thread(start, has_function):
    calls = []

    class Owner(Memory):
        def open(self, stream_id):
            self.database = sqlite3.connect(":memory:")

        def close(self):
            use("close")
            self.database.close()

    def use(name):
        calls.append(owner.database.execute("select ?, ?", [name, decimal.getcontext().prec]).fetchone())

    owner = Owner(lambda: use("first"))
    second = mr.ForEachEpoch(lambda *_: use("second")) if has_function else Memory(lambda: use("second"), "second")
    with decimal.localcontext(prec=7):
        start(owner, second).drain()
    assert calls == [("first", 7), ("second", 7), ("close", 7)]


def test_groups_commit_at_the_same_time_and_each_in_its_order(start):
    both = threading.Barrier(2, timeout=60)
    seen = []
    parent = Memory(both.wait, "parent", "database")
    topic = Memory(both.wait, "topic", "broker")
    child = Memory(lambda: seen.append([*parent.times]), "child", "database")
    last = Memory(lambda: seen.append(topic.times + child.times), "last")
    start(parent, topic, child, last).drain()
    assert seen == [[0], [0, 0]]


def test_a_failed_commit_ends_the_stream_during_the_outage_of_another_server(start, monkeypatch):
    monkeypatch.setattr(publishing_thread, "STOPPING_S", 0)
    with pytest.raises(mr.UserCodeError, match="ZeroDivisionError"):
        start(Memory(unavailable, "a", "a"), Memory(lambda: 1 / 0, "b", "b")).wait(60)
    assert not {"mrcore-publish", "mrcore-commit"} & {thread.name for thread in threading.enumerate()}


def test_the_switch_interval_is_lower_only_during_a_commit(start):
    usual_s = sys.getswitchinterval()
    seen_s = []
    start(Memory(lambda: seen_s.append(sys.getswitchinterval()))).drain()
    assert seen_s[0] < sys.getswitchinterval() == usual_s


def test_a_sink_cannot_wait_for_its_own_stream(start):
    streams = []
    streams.append(start(Memory(lambda: until(lambda: streams) or streams[0].stop())))
    with pytest.raises(mr.UsageError, match="would deadlock"):
        streams[0].wait(60)


@pytest.mark.soak
@pytest.mark.timeout(600)
@pytest.mark.parametrize("workers", [1, 2])
def test_memory_stays_bounded_during_an_outage_of_two_minutes(log, start, workers):
    def resident_bytes(pids):
        return sum(int(Path(f"/proc/{pid}/statm").read_text().split()[1]) for pid in pids) * os.sysconf("SC_PAGESIZE")

    sink = Memory(unavailable)
    stream = start(sink, workers=workers, epoch="250ms")
    queue_an_epoch(stream, sink, log)
    processes = stream._loop._workers._workers if workers > 1 else []
    pids = [os.getpid(), *[worker.process.pid for worker in processes]]
    bytes_before = resident_bytes(pids)
    for first in range(2, 240_002, 2000):
        append(log, *[(ts, "a" * 200) for ts in range(first, first + 2000)])
        time.sleep(1)
        assert staged_epochs(log) <= 2
        assert resident_bytes(pids) < bytes_before + (16 << 20)
    stream.cancel()
    with pytest.raises(mr.Unavailable):
        stream.wait(10)
    sink.before = lambda: None
    start(sink).drain()
    assert sink.times == list(range(240_002))
