"""A mr.StreamSink gets each row once: through outages and crashes, or its stream says why it cannot go on."""

import collections
import contextlib
import itertools
import os
import re
import shutil
import signal
import subprocess
import sys
import threading

import pytest
import sqlite_sink
from dying_worker import DEATH
from sqlite_sink import SqliteSink, add_input, followed, query, stored_ids, wait_for

import mrcore as mr


class Crash(Exception):
    """Ends a stream without a checkpoint."""


def failing(error, *counted):
    """Returns a hook that raises at these events, such as ``("committed", 2)`` for the second commit."""
    seen = collections.Counter()

    def hook(event):
        seen[event] += 1
        if (event, seen[event]) in counted:
            raise error

    return hook


def start(folder, sink=None, state="state", rows=None, **options):
    rows = followed(folder) if rows is None else rows
    return rows.submit(sink or SqliteSink(folder / "db"), state=folder / state, **{"epoch": "1ms"} | options)


def run(folder, numbers, sink=None, **options):
    """Adds rows, and runs the stream until it has written them."""
    add_input(folder, numbers)
    stream = start(folder, sink, **options)
    wait_for(lambda: numbers[-1] in stored_ids(folder / "db"), stream)
    return stream.stop()


def crash(folder, numbers, event, count=1, options=None, **attributes):
    add_input(folder, numbers)
    with pytest.raises(mr.UserCodeError, match=r"Crash.*: epoch \d+, in sqlite"):
        start(folder, SqliteSink(folder / "db", failing(Crash, (event, count)), **attributes), **options or {}).wait()


@pytest.mark.parametrize("event", ["open", "begin", "rows", "committed"])
@pytest.mark.parametrize("part_rows", [None, 3])
def test_an_outage_repeats_and_loses_nothing(tmp_path, event, part_rows):
    class Down(mr.Unavailable):
        pass

    add_input(tmp_path, range(10))
    sink = SqliteSink(tmp_path / "db", failing(Down("down"), (event, 1), (event, 3)), part_rows=part_rows)
    assert start(tmp_path, sink).drain().rows == 10
    assert stored_ids(tmp_path / "db") == list(range(10))


@pytest.mark.parametrize("event", ["rows", "committed"])
def test_a_restart_resumes_after_the_cursor(tmp_path, event):
    run(tmp_path, range(5))
    crash(tmp_path, range(5, 15), event, 2, part_rows=4)
    run(tmp_path, range(15, 20))
    assert stored_ids(tmp_path / "db") == list(range(20))


def test_a_stop_ends_an_outage(tmp_path, monkeypatch):
    monkeypatch.setattr("mrcore.connectors.outages.STOPPING_S", 0)
    is_down = threading.Event()

    def hook(event):
        if event == "begin":
            is_down.set()
            raise mr.Unavailable("down")

    add_input(tmp_path, range(5))
    stream = start(tmp_path, SqliteSink(tmp_path / "db", hook))
    wait_for(is_down.is_set, stream)
    with pytest.raises(mr.Unavailable, match="down"):
        stream.stop()
    run(tmp_path, range(5, 8))
    assert stored_ids(tmp_path / "db") == list(range(8))


def test_an_old_copy_of_the_state_is_refused(tmp_path):
    run(tmp_path, range(5))
    shutil.copytree(tmp_path / "state", tmp_path / "old")
    run(tmp_path, range(5, 10))
    with pytest.raises(mr.UsageError, match=r"ahead of the state: sqlite has epoch \d+, but .*old has .* up to \d+"):
        start(tmp_path, state="old").drain()
    assert stored_ids(tmp_path / "db") == list(range(10))


def test_a_restored_database_is_refused_and_the_remedy_works(tmp_path):
    run(tmp_path, range(5))
    shutil.copy(tmp_path / "db", tmp_path / "backup")
    run(tmp_path, range(5, 10))
    shutil.copy(tmp_path / "backup", tmp_path / "db")
    (tmp_path / "state" / "done-0").unlink()  # as on the machine of a standby
    with pytest.raises(mr.UsageError, match=r"lost rows: sqlite has epoch \d+, but .* after \d+") as raised:
        start(tmp_path).drain()
    found = re.search(r"cursor of (\S+) to epoch (\d+) and checksum (\w+)", str(raised.value))
    statement = f"update cursors set epoch = {found[2]}, checksum = '{found[3]}' where stream = '{found[1]}'"
    query(tmp_path / "db", statement)
    run(tmp_path, range(10, 12))
    assert stored_ids(tmp_path / "db") == [*range(5), 10, 11]


def test_a_database_that_loses_epochs_after_the_checkpoint_gets_them_again(tmp_path):
    run(tmp_path, range(5))
    shutil.copy(tmp_path / "db", tmp_path / "backup")
    add_input(tmp_path, range(5, 10))
    stream = start(tmp_path, snapshot="1h")
    wait_for(lambda: 9 in stored_ids(tmp_path / "db"), stream)
    with contextlib.closing(sqlite_sink.connect(tmp_path / "backup")) as backup:
        backup.backup(target := sqlite_sink.connect(tmp_path / "db"))
        target.close()
    add_input(tmp_path, range(10, 15))
    with pytest.raises(mr.UsageError, match=r"had committed epoch \d+ .*: start the stream again"):
        stream.drain()
    start(tmp_path).drain()
    assert stored_ids(tmp_path / "db") == list(range(15))


@pytest.mark.parametrize(
    ("change", "message"),
    [
        ("update cursors set checksum = 'other'", r"not match .* with checksum other, but .* has checksum \w{16}"),
        ("delete from cursors", "lost rows: sqlite has no epoch"),
    ],
)
def test_a_foreign_cursor_is_refused(tmp_path, change, message):
    run(tmp_path, range(5))
    query(tmp_path / "db", change)
    with pytest.raises(mr.UsageError, match=message):
        start(tmp_path).drain()


def test_an_expired_cursor_is_stored_again(tmp_path):
    run(tmp_path, range(5), SqliteSink(tmp_path / "db", cursor_kind="expiring"))
    query(tmp_path / "db", "delete from cursors")
    (tmp_path / "state" / "done-0").unlink()
    run(tmp_path, range(5, 10), SqliteSink(tmp_path / "db", cursor_kind="expiring"))
    assert stored_ids(tmp_path / "db") == list(range(10))


def test_a_crash_in_the_first_commit_leaves_no_doubt(tmp_path):
    crash(tmp_path, range(5), "rows", cursor_kind="expiring")
    start(tmp_path, SqliteSink(tmp_path / "db", cursor_kind="expiring")).drain()
    assert stored_ids(tmp_path / "db") == list(range(5))


@pytest.mark.parametrize(("event", "choice"), [("rows", 1), ("committed", 3)])
def test_an_expired_cursor_with_an_epoch_in_doubt_needs_a_decision(tmp_path, event, choice):
    sink = SqliteSink(tmp_path / "db", cursor_kind="expiring")
    run(tmp_path, range(5), sink)
    crash(tmp_path, range(5, 10), event, cursor_kind="expiring")
    query(tmp_path / "db", "delete from cursors")
    for _ in range(2):
        with pytest.raises(mr.UsageError, match="cursor has expired") as raised:
            start(tmp_path, sink).drain()
    found = re.search(r"write (\d+) into (\S+)\. To skip .* write (\d+) into", str(raised.value))
    with open(found[2], "x") as file:
        print(found[choice], file=file)
    start(tmp_path, sink).drain()
    assert stored_ids(tmp_path / "db") == list(range(10))
    assert not os.path.exists(found[2])


def test_an_expiring_cursor_is_renewed_without_rows(tmp_path):
    add_input(tmp_path, range(5))
    hook = failing(mr.Unavailable("down"), ("stored", 3))
    stream = start(tmp_path, SqliteSink(tmp_path / "db", hook, cursor_kind="expiring", refresh_seconds=0.01))
    wait_for(lambda: stored_ids(tmp_path / "db"), stream)
    cursors = query(tmp_path / "db", "select * from cursors")
    for _ in range(4):
        query(tmp_path / "db", "delete from cursors")
        wait_for(lambda: query(tmp_path / "db", "select * from cursors") == cursors, stream)
    stream.stop()


def test_a_sink_without_a_cursor_repeats_only_the_epoch_in_doubt(tmp_path):
    run(tmp_path, range(2), SqliteSink(tmp_path / "db", cursor_kind="none"))
    crash(tmp_path, range(2, 4), "committed", cursor_kind="none")
    start(tmp_path, SqliteSink(tmp_path / "db", cursor_kind="none")).drain()
    assert stored_ids(tmp_path / "db") == [0, 1, 2, 2, 3, 3]


def test_a_recreated_destination_is_refused(tmp_path):
    run(tmp_path, range(2), SqliteSink(tmp_path / "db", cursor_kind="none", destination_id="first"))
    second = SqliteSink(tmp_path / "db", cursor_kind="none", destination_id="second")
    for _ in range(2):
        with pytest.raises(mr.UsageError, match="has the ID second, but the stream has written to first"):
            start(tmp_path, second).drain()
        (tmp_path / "state" / "destination-0").unlink(missing_ok=True)  # the checkpoint has it, too
    (tmp_path / "state" / "destination-0").write_text("second\n")
    run(tmp_path, range(2, 4), second)


def test_an_upgrade_after_a_crash_writes_nothing_twice(tmp_path):
    crash(tmp_path, range(10), "committed", part_rows=4)
    run(tmp_path, range(10, 20), rows=followed(tmp_path).filter(mr.col("id") % 2 == 1), upgrade=True)
    assert stored_ids(tmp_path / "db") == [*range(10), 11, 13, 15, 17, 19]


def test_a_replay_that_is_not_checked_keeps_the_cursor_valid(tmp_path):
    def changing():
        return followed(tmp_path).with_columns(text=random_text)

    def random_text(row) -> str:
        import secrets

        return secrets.token_hex(4)

    add_input(tmp_path, range(5))
    crash(tmp_path, range(5), "rows", options={"rows": changing()})
    crash(tmp_path, range(5, 8), "committed", options={"rows": changing(), "upgrade": True})
    run(tmp_path, range(8, 10), rows=changing(), upgrade=True)
    run(tmp_path, range(10, 12), rows=changing())
    assert stored_ids(tmp_path / "db") == list(range(12))


def test_each_sink_of_a_stream_has_its_own_id(tmp_path):
    add_input(tmp_path, range(3))
    sinks = [followed(tmp_path).submit(SqliteSink(tmp_path / "db", name=name), run=False) for name in "ab"]
    mr.submit(sinks, state=tmp_path / "state").drain()
    assert stored_ids(tmp_path / "db") == [0, 0, 1, 1, 2, 2]


def test_a_single_sink_needs_no_list(tmp_path):
    add_input(tmp_path, range(3))
    sink = followed(tmp_path).submit(SqliteSink(tmp_path / "db"), run=False)
    with pytest.raises(mr.UsageError, match=r"unbounded: run it with mr.submit"):
        mr.run(sink)
    mr.submit(sink, state=tmp_path / "state").drain()
    assert stored_ids(tmp_path / "db") == [0, 1, 2]


@pytest.mark.parametrize(
    ("attributes", "message"),
    [
        ({"name": ""}, "name is ''"),
        ({"format": "xml"}, "format is 'xml'"),
        ({"cursor_kind": None}, "cursor_kind is"),
        ({"open": lambda stream_id: (1, "a")}, r"open\(\) returned \(1, 'a'\)"),
    ],
)
def test_a_faulty_sink_is_explained(tmp_path, attributes, message):
    add_input(tmp_path, range(3))
    with pytest.raises(mr.UsageError, match=message):
        start(tmp_path, SqliteSink(tmp_path / "db", **attributes)).drain()
    assert not (tmp_path / "state").exists()


@pytest.mark.parametrize("event", ["rows", "committed"])
@pytest.mark.parametrize("part_rows", [None, 3])
def test_a_batch_job_commits_once(tmp_path, event, part_rows):
    add_input(tmp_path, range(10))
    sink = SqliteSink(tmp_path / "db", failing(mr.Unavailable("down"), (event, 1)), part_rows=part_rows)
    mr.run([mr.read_csv(tmp_path / "in").submit(sink, run=False)])
    assert stored_ids(tmp_path / "db") == list(range(10))
    assert query(tmp_path / "db", "select * from cursors") == []


def test_a_job_that_is_resumed_after_its_end_writes_nothing_twice(tmp_path):
    add_input(tmp_path, range(3))
    rows = mr.read_csv(tmp_path / "in")
    sink = rows.submit(SqliteSink(tmp_path / "db"), run=False)
    sinks = [rows.write_csv(tmp_path / "out", resume=True, run=False), sink]
    mr.run(sinks)
    with pytest.raises(mr.OutputExistsError, match="may not have received its rows"):
        mr.run(sinks)
    assert stored_ids(tmp_path / "db") == [0, 1, 2]


def test_a_failed_commit_of_a_batch_job_takes_back_its_other_outputs(tmp_path):
    add_input(tmp_path, range(10))
    rows = mr.read_csv(tmp_path / "in")
    sink = rows.submit(SqliteSink(tmp_path / "db", failing(Crash, ("rows", 1))), run=False)
    with pytest.raises(mr.UserCodeError):
        mr.run([rows.write_csv(tmp_path / "out", run=False), sink, rows.write_csv(tmp_path / "one.csv", run=False)])
    assert not [*tmp_path.glob("out/_SUCCESS"), *tmp_path.glob("out/part-*"), *tmp_path.glob("one.csv")]


@pytest.mark.slow
@pytest.mark.parametrize(("before", "after"), [(3, 1), (1, 2), (2, 3)])
@pytest.mark.parametrize("is_grouped", [False, True])
def test_an_epoch_has_the_same_order_with_other_workers(tmp_path, before, after, is_grouped):
    for first in range(0, 4000, 1000):
        add_input(tmp_path, range(first, first + 1000))
    rows = followed(tmp_path)
    rows = rows.group_by("id").agg(text=mr.max("text")).changes(every="1ms") if is_grouped else rows
    seen = collections.defaultdict(list)

    class Noting(SqliteSink):
        def commit(self, epoch, previous, rows):
            seen[epoch].append((rows.start, [row["id"] for row in rows]))
            super().commit(epoch, previous, rows)

    sink = Noting(tmp_path / "db", failing(Crash, ("committed", 1)), part_rows=333)
    with pytest.raises(mr.UserCodeError):
        start(tmp_path, sink, rows=rows, epoch="1h", executor=mr.Local(workers=before)).drain()
    start(tmp_path, sink, rows=rows, executor=mr.Local(workers=after)).drain()
    (_, whole), resumed = seen[min(seen)]
    assert resumed == (333, whole[333:])
    assert stored_ids(tmp_path / "db") == list(range(4000))


@pytest.mark.slow
def test_the_death_of_a_worker_repeats_no_commit(tmp_path, monkeypatch, small_reads):
    monkeypatch.setenv(DEATH, f"1 Close before 4 {tmp_path / 'died'}")
    add_input(tmp_path, range(1))
    stream = start(tmp_path, executor=mr.Local(workers=2), snapshot="1h")
    for number in range(1, 6):
        wait_for(lambda: number - 1 in stored_ids(tmp_path / "db"), stream)  # noqa: B023
        add_input(tmp_path, [number])
    assert stream.drain().counters["workers_lost"] == 1
    assert stored_ids(tmp_path / "db") == list(range(6))


KILLED = """
import itertools, os, pathlib, sys
sys.path.append(sys.argv[1])
from sqlite_sink import *
folder, calls = pathlib.Path(sys.argv[2]), itertools.count()
hook = lambda event: next(calls) == int(sys.argv[3]) and os.kill(os.getpid(), 9)
sink = SqliteSink(folder / "db", hook, part_rows=3, cursor_kind=sys.argv[4], refresh_seconds=1e6)
stream = followed(folder).submit(sink, state=folder / "state", epoch="1ms", snapshot="1ms")
wait_for(lambda: 4 in stored_ids(folder / "db"), stream)
add_input(folder, range(5, 10))
stream.drain()
"""


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["durable", "expiring"])
def test_a_kill_at_each_call_repeats_and_loses_nothing(tmp_path, kind):
    for call in itertools.count():
        folder = tmp_path / str(call)
        folder.mkdir()
        add_input(folder, range(5))
        arguments = [os.path.dirname(sqlite_sink.__file__), folder, str(call), kind]
        status = subprocess.run([sys.executable, "-P", "-c", KILLED, *arguments], timeout=120, check=False).returncode
        if not status:
            break
        assert status == -signal.SIGKILL
        if not (folder / "in" / "00000005.csv").exists():
            add_input(folder, range(5, 10))
        if not list(folder.glob("*/finished-0")):  # else it was killed while it closed the sink
            start(folder, SqliteSink(folder / "db", cursor_kind=kind)).drain()
        assert stored_ids(folder / "db") == list(range(10)), call
    assert call >= 14
