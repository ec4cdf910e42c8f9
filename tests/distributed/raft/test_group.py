"""Several coordinators of one cluster: jobs go on whoever leads, and who must not take part is told why."""

import contextlib
import errno
import json
import os
import shutil
import threading
import time
from unittest import mock

import pytest

from mrcore.distributed.coordinator.server import ClusterServer, ServerOptions
from mrcore.distributed.driver import opening
from mrcore.distributed.raft import raft_coordinator
from mrcore.distributed.raft.peer_links import Group
from mrcore.distributed.raft.raft_backend import RaftBackend
from mrcore.errors import UsageError
from mrcore.executors.base import Watcher
from mrcore.executors.job_events import AttemptBegan
from mrcore.net.addresses import Address
from mrcore.storage.journals.disk import RealFile
from mrcore.testing.executor_work import EventRecorder, Work, lines_of
from tests.distributed.raft.small_group import SmallGroup, free_addresses
from tests.distributed.small_cluster import wait_for


def run_job(group, folder, watcher=None):
    """Runs a job of six map tasks, and checks its answer."""
    work = Work(folder)
    with group.executor(work.folder) as executor:
        more = () if watcher is None else (watcher,)
        parts = [result.output for half, result in executor.run(work.count_step(6), *more) if half == 1]
        assert lines_of(parts) == work.answer()


def run_checked_job(group, folder, stop):
    """Starts two workers that check each other's results in a job, and calls ``stop`` when the first one is there."""
    work = Work(folder)
    notes = EventRecorder()
    with mock.patch.object(opening, "SETTLE_S", 0), group.executor(work.folder, verify_tasks=1) as executor:
        group.workers = [group.start_worker(number) for number in range(2)]  # only now: one alone would be too few
        results = executor.run(work.count_step(6), notes)
        found = [next(results)]
        stop()
        found += results
        assert lines_of([result.output for half, result in found if half == 1]) == work.answer()
    assert len(notes.of(AttemptBegan)) >= 2 * len(found)
    assert not any("evicted" in note for note in group.notes)


def images(group):
    """What the coordinators that do not lead know, when all know the same."""

    def look():
        seats = [seat for seat in group.seats.values() if seat is not None and seat.replica is not None]
        return {seat.replica.encode() for seat in seats}, len(seats)

    wait_for(lambda: len(look()[0]) == 1)
    return look()


class Stopping(Watcher):
    """Stops the coordinator that leads when some attempts have begun."""

    def __init__(self, group):
        self.group = group
        self.begun = 0
        self.thread = None

    def say(self, event):
        self.begun += isinstance(event, AttemptBegan)
        if self.begun == 3 and self.thread is None:
            self.thread = threading.Thread(target=self.group.stop_seat, args=[self.group.leader])
            self.thread.start()


@pytest.mark.slow
def test_a_job_continues_when_its_leader_is_gone(group, tmp_path):
    run_job(group, tmp_path / "first")
    before = group.leader
    secret = group.server.backend.secret
    run_job(group, tmp_path / "second", watcher := Stopping(group))
    watcher.thread.join()
    assert group.leader != before and group.server.backend.secret == secret
    group.start_seat(before)
    assert images(group)[1] == 2


@pytest.mark.slow
@pytest.mark.parametrize("moment", ["before", "between", "after"])
def test_a_leader_may_fail_at_any_time_during_job_submission(group, tmp_path, monkeypatch, moment):
    """Before a quorum has the job's files, when it has them and not the job, and when it has both."""
    leader = group.leader
    spread = RaftBackend.replicate_blobs
    submit = ClusterServer.submit
    stopping = threading.Thread(target=group.stop_seat, args=[leader])

    def stop():
        if stopping.ident is None:
            stopping.start()
            return True
        return False

    def spread_or_stop(backend, step, blobs, told):
        if moment != "before" or not stop():
            spread(backend, step, blobs, lambda: None if moment == "between" and stop() else told())

    def submit_and_stop(server, *job):
        submit(server, *job)
        if moment == "after":
            server.coordinator.flush(time.monotonic_ns())
            stop()

    monkeypatch.setattr(RaftBackend, "replicate_blobs", spread_or_stop)
    monkeypatch.setattr(ClusterServer, "submit", submit_and_stop)
    run_job(group, tmp_path / "job")
    stopping.join()
    assert group.leader != leader


@pytest.mark.slow
def test_workers_check_each_other_through_a_change_of_leader(tmp_path):
    with contextlib.closing(SmallGroup(tmp_path, workers=0)) as group:
        run_checked_job(group, tmp_path / "job", lambda: group.stop_seat(group.leader))


@pytest.mark.slow
def test_a_returning_coordinator_catches_up_from_a_snapshot(group, tmp_path, monkeypatch):
    monkeypatch.setattr(raft_coordinator, "COMPACT_BYTES", 100)
    leader = group.leader
    away = next(number for number in group.seats if number != leader)
    group.stop_seat(away)
    coordinator = group.server.coordinator
    coordinator._settings.compact_bytes = 100
    run_job(group, tmp_path / "job")
    wait_for(lambda: group.seats[leader].runner.node.log.snapshot.index)
    assert group.start_seat(away).runner.node.log.snapshot.index < group.seats[leader].runner.node.log.snapshot.index
    run_job(group, tmp_path / "another")
    assert images(group)[1] == 2


@pytest.mark.slow
def test_a_coordinator_whose_disk_fails_ends_and_the_others_continue(group, tmp_path, monkeypatch):
    seat = group.seats[group.leader]
    sync = RealFile.sync

    def fail(file):
        if os.readlink(f"/proc/self/fd/{file._fd}").startswith(os.fsdecode(seat._options.folder)):
            raise OSError(errno.ENOSPC, "No space left on device")
        sync(file)

    monkeypatch.setattr(RealFile, "sync", fail)
    run_job(group, tmp_path / "job")
    assert not seat.is_alive and any("no space left" in note for note in group.notes)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("how", "why"),
    [("another list", "--peers"), ("another number", "--id"), ("an empty directory", "may have forgotten a vote")],
)
def test_a_wiped_or_misconfigured_voter_is_refused(group, tmp_path, how, why):
    number = next(number for number in group.seats if number != group.leader)
    group.stop_seat(number)
    if how == "an empty directory":
        shutil.rmtree(group.path(number, b""))
        group.start_seat(number)
    elif how == "another list":
        group.start_seat(number, peers=(*group.addresses[1:], Address("127.0.0.1", 1)))
    else:
        group.start_seat(number, says=number % 3 + 1)
    wait_for(lambda: any(why in note for note in group.notes))
    run_job(group, tmp_path / "job")


@pytest.mark.slow
def test_a_coordinator_that_has_lost_its_disk_joins_anew(group, tmp_path):
    """It is another voter then. Its old directory does not come back."""
    number = next(number for number in group.seats if number != group.leader)
    group.stop_seat(number)
    shutil.move(group.path(number, b""), tmp_path / "lost")
    group.start_seat(number, joins=True)

    def voters():
        return group.seats[group.leader].runner.node.log.group.voters

    wait_for(lambda: any(name.startswith(f"{number}.") for name in voters()))
    assert len(voters()) == 3 and str(number) not in voters()
    group.await_all_voting()
    group.stop_seat(number)
    group.start_seat(number)  # it knows its name
    group.stop_seat(next(other for other in group.seats if other not in (number, group.leader)))
    run_job(group, tmp_path / "job")
    group.stop_seat(number)
    shutil.rmtree(group.path(number, b""))
    shutil.move(tmp_path / "lost", group.path(number, b""))
    group.start_seat(number)
    wait_for(lambda: any("may have forgotten a vote" in note for note in group.notes))


@pytest.mark.slow
def test_a_group_of_one_grows(tmp_path):
    group = SmallGroup(tmp_path, workers=0, size=1)
    try:
        addresses = (*group.addresses, *free_addresses(2))
        group.stop_seat(1)
        group.addresses = addresses
        group.start_seat(1)
        for number in (2, 3):
            group.start_seat(number, joins=True)
        group.await_all_voting()
        group.workers = [group.start_worker(0)]
        group.stop_seat(1)
        run_job(group, tmp_path / "job")
    finally:
        group.close()


@pytest.mark.slow
def test_a_coordinator_that_was_alone_founds_a_group(tmp_path):
    """What it knows comes with it, and it does not go back to its old log."""
    group = SmallGroup(tmp_path, workers=0, size=1)
    group.stop_seat(1)
    state = group.path(1, b"")
    notes = group.notes.append
    shutil.rmtree(state)
    options = ServerOptions(state, group.addresses, group.tokens, notes)
    alone = ClusterServer(options)
    secret = alone.backend.secret
    done = threading.Event()
    alone.loop.soon(lambda: (alone.detach("j1", is_detached=True), done.set()))
    done.wait()
    alone.close()
    try:
        with pytest.raises(UsageError, match="only its own address"):
            group.start_seat(1, peers=(*group.addresses, *free_addresses(1)))
        group.start_seat(1)
        assert group.server.backend.secret == secret
        assert list(group.server.coordinator.scheduler.ledger.waiting) == ["j1"]
        group.stop_seat(1)
        with pytest.raises(UsageError, match="--log raft"):
            ClusterServer(options)
    finally:
        group.close()


def test_a_group_needs_a_number_and_different_addresses(group):
    for number in (0, 4):
        with pytest.raises(UsageError, match="has the number"):
            Group(group.addresses, number)
    with pytest.raises(UsageError, match="twice"):
        Group(group.addresses[:1] * 3, 1)


@pytest.mark.slow
def test_a_driver_sees_who_has_the_log_and_what_its_job_depends_on(group, shell, tmp_path):
    where = "--coordinator", ",".join(map(str, group.addresses)), "--token-file", tmp_path / "token"
    (tmp_path / "text").write_text("a b a\n")
    shell.run("wordcount", "--executor", "cluster", *where, "-o", tmp_path / "out", tmp_path / "text")
    assert "safe          while at most 1 of 3 coordinators are down" in shell.run("jobs", "show", "last").out.decode()
    leader = group.leader
    group.stop_seat(leader % 3 + 1)
    wait_for(lambda: b"does not answer" in shell.run("cluster", "show", *where).out)
    seen = json.loads(shell.run("cluster", "show", "--json", *where).out)
    assert [one["leads"] for one in seen["coordinators"]] == [number == leader for number in (1, 2, 3)]
