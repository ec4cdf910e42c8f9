"""Troubles after which a group must neither have two leaders nor none, and forgets nothing."""

import contextlib
import random
import shutil
import threading
import time

import pytest
from each import some

from mrcore.distributed.coordinator import state_folder
from mrcore.distributed.coordinator.blob_copies import BlobCopies
from mrcore.distributed.coordinator.server import ClusterServer
from mrcore.distributed.raft import raft_backend, raft_coordinator
from mrcore.errors import MrcoreError
from mrcore.executors.base import Step
from mrcore.scheduler.records import DriverLeft
from mrcore.testing.executor_work import Work, lines_of
from tests.distributed.raft.small_group import SmallGroup, free_addresses
from tests.distributed.raft.test_group import run_job
from tests.distributed.small_cluster import wait_for


def on_loop(loop, call):
    """Makes a call on a thread, and waits for it."""
    done = threading.Event()
    loop.soon(lambda: (call(), done.set()))
    done.wait()


def depose(group):
    """Has the leader step down as after a second without the others; returns who leads next."""
    seat = group.seats[group.leader]

    def down():
        node = seat.runner.node
        node.now_ns = time.monotonic_ns()
        node.follow(node.term)
        seat.runner._execute_actions(node._take_actions())

    on_loop(seat.loop, down)
    return group.leader


@pytest.mark.slow
def test_new_coordinators_that_do_not_say_that_they_join_form_no_group_of_their_own(tmp_path):
    """Otherwise the old one would give up what was final."""
    with contextlib.closing(SmallGroup(tmp_path, workers=0, size=1)) as group:
        server = group.server
        on_loop(server.loop, lambda: server.coordinator.keep(DriverLeft("kept", waits=True)))
        wait_for(lambda: not server.coordinator.has_work and not server._journal.is_writing)
        group.stop_seat(1)
        group.addresses = (*group.addresses, *free_addresses(2))
        for number in (2, 3):
            group.start_seat(number)
        wait_for(lambda: any(note.endswith("waiting for 1") for note in group.notes))
        group.start_seat(1)
        wait_for(lambda: any("start this one with --join" in note for note in group.notes))
        assert "kept" in group.server._ledger.waiting
        for number in (2, 3):
            group.stop_seat(number)
            group.start_seat(number, joins=True)
        wait_for(lambda: len(group.seats[1].runner.node.log.group.voters) == 3)


@pytest.mark.slow
def test_a_returning_coordinator_gets_the_job_files(group, tmp_path):
    """One was away when the job came, and another one has lost its disk: then the only one goes that had the files."""
    leader = group.leader
    one, two = [number for number in group.seats if number != leader]
    group.stop_seat(one)
    work = Work(tmp_path / "job")

    def run():
        with contextlib.suppress(MrcoreError), group.executor(work.folder) as executor:
            list(executor.run(Step("map", [work.endless_spec(0)], None)))

    thread = threading.Thread(target=run, daemon=True)
    thread.start()
    wait_for(lambda: any(not job.outcome for job in group.server._ledger.jobs.values()))
    files = list(group.seats[leader].blobs._sizes)
    wait_for(lambda: group.seats[two].blobs._sizes)
    group.start_seat(one)
    wait_for(lambda: all(name in group.seats[one].blobs for name in files))
    group.stop_seat(two)
    shutil.rmtree(group.path(two, b""))
    group.start_seat(two, joins=True)
    group.await_all_voting()
    group.stop_seat(leader)
    while thread.is_alive():  # a driver that reconnects late submits its step again
        for step in list(group.server._ledger.jobs):
            group.server.loop.soon(lambda step=step: group.server.end_step(step))
        thread.join(0.2)


@pytest.mark.slow
def test_an_old_server_writes_nothing_when_its_coordinator_leads_again(group):
    """Its thread is busy while others lead."""
    old = group.leader
    server = group.server
    free = threading.Event()
    others = 0
    server.loop.soon(lambda: (free.wait(), server.coordinator.keep(DriverLeft("ghost", waits=True))))
    while (leader := depose(group)) != old or not others:
        others += leader != old
    free.set()
    wait_for(lambda: server._is_over)
    depose(group)  # what the old one has wanted comes before this
    log = group.seats[old].runner.node.log
    assert not any(b"ghost" in one.data for one in log.entries(log.snapshot.index + 1, log.last + 1))


@pytest.mark.slow
def test_a_clock_that_was_an_hour_ahead_does_not_block_leadership(group, tmp_path, monkeypatch):
    class Clock:
        monotonic = time.monotonic
        time_ns = staticmethod(lambda: time.time_ns() + 3600 * 10**9)

    monkeypatch.setattr(raft_backend, "time", Clock)
    run_job(group, tmp_path / "job")
    monkeypatch.undo()
    group.stop_seat(group.leader)
    assert group.leader


@pytest.mark.slow
@pytest.mark.parametrize("error", some([MrcoreError("no room for a thread"), OSError(24, "Too many open files")], 1))
def test_a_leader_retries_a_failed_server_start(group, monkeypatch, error):
    real = ClusterServer.__init__
    errors = [error]

    def init(*how):
        if errors:
            raise errors.pop()
        real(*how)

    monkeypatch.setattr(ClusterServer, "__init__", init)
    group.stop_seat(group.leader)
    assert group.leader and not errors


@pytest.mark.slow
def test_peers_may_connect_while_a_coordinator_starts(tmp_path, monkeypatch):
    class Slow(BlobCopies):
        def __init__(self, *how):
            time.sleep(0.3)  # the others are there, and answer at once
            super().__init__(*how)

    monkeypatch.setattr(raft_coordinator, "BlobCopies", Slow)
    with contextlib.closing(SmallGroup(tmp_path)) as group:
        run_job(group, tmp_path / "job")
        assert all(seat.is_alive for seat in group.seats.values())


@pytest.mark.slow
def test_a_coordinator_ends_if_what_it_runs_has_a_defect(group):
    seat = group.seats[group.leader]
    server = group.server
    server.loop.soon(lambda: 1 / 0)
    wait_for(lambda: not seat.is_alive)
    wait_for(lambda: group.server is not server)


@pytest.mark.slow
def test_files_of_jobs_that_have_ended_make_room(tmp_path, monkeypatch):
    monkeypatch.setattr(state_folder, "BLOB_BYTES_MAX", 1_000_000)
    rng = random.Random(1)
    with contextlib.closing(SmallGroup(tmp_path)) as group:
        for number in range(6):
            work = Work(tmp_path / f"job{number}")
            work.text = b" ".join([b"%x" % rng.randrange(2000) for _ in range(60_000)])
            with open(work.path, "wb") as file:
                file.write(work.text)
            with group.executor(work.folder) as executor:
                parts = [one.output for half, one in executor.run(work.count_step(2)) if half == 1]
            assert lines_of(parts) == work.answer()


def test_a_leader_that_is_closed_while_its_server_starts_closes_that_server_first(tmp_path, monkeypatch):
    has_started = threading.Event()
    is_stopping = threading.Event()
    closed = []

    class SlowServer(ClusterServer):
        def __init__(self, *arguments):
            super().__init__(*arguments)
            has_started.set()
            is_stopping.wait()
            time.sleep(0.05)  # so that the caller of close() is waiting for this thread

        def close(self):
            time.sleep(0.1)
            super().close()
            closed.append(threading.current_thread().name)

    monkeypatch.setattr(raft_coordinator, "ClusterServer", SlowServer)
    group = SmallGroup(tmp_path, workers=0, size=1)
    has_started.wait()
    is_stopping.set()
    group.close()
    assert closed == ["mrcore-end"]
