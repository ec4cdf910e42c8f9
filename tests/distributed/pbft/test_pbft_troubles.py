"""A coordinator that checks others has a full disk, is stopped for a while, or goes while a job is submitted."""

import contextlib
import errno
import os
import threading

import msgspec
import pytest
from each import some

from mrcore.cluster.pbft.messages import Kind
from mrcore.cluster.pbft.slots import SlotRecord
from mrcore.distributed.pbft.pbft_disk import PbftDisk
from mrcore.distributed.pbft.quorum_files import QuorumFiles
from mrcore.net.reconnecting import ReplicaConnection
from mrcore.storage.journals.disk import RealDisk, RealFile
from tests.distributed.pbft.small_pbft import SmallPbft
from tests.distributed.pbft.test_pbft_group import states
from tests.distributed.raft.test_group import run_job
from tests.distributed.small_cluster import wait_for


def is_kept(vote, kept):
    name = f"slot/{vote.sequence}"
    record = msgspec.msgpack.decode(kept[name], type=SlotRecord) if name in kept else SlotRecord({}, None)
    if vote.kind is Kind.COMMIT:
        return record.prepared is not None and record.prepared[0] >= vote.view
    return record.pre_prepared.get(vote.digest, -1) >= vote.view


@pytest.mark.slow
@pytest.mark.parametrize("number", some([1, 2], 0), ids=["primary", "backup"])
def test_a_coordinator_with_a_full_disk_exits_and_sends_no_unpersisted_vote(tmp_path, number):
    with contextlib.closing(SmallPbft(tmp_path, interval=2048)) as group:  # no checkpoint takes votes off the disk
        seat = group.seats[number]
        votes = []
        write = RealFile.write
        folder = os.path.join(seat._options.folder, b"pbft")
        send = seat.send

        def watch(to, message):
            if message.kind in (Kind.PRE_PREPARE, Kind.PREPARE, Kind.COMMIT) and message.sender == seat.number:
                votes.append(message)
            send(to, message)

        def fail(file, offset, data):
            if len(votes) > 10 and os.readlink(b"/proc/self/fd/%d" % file._fd).startswith(folder):
                write(file, offset, data[:5])
                raise OSError(errno.ENOSPC, "No space left on device")
            write(file, offset, data)

        seat.send = watch
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(RealFile, "write", fail)
            run_job(group, tmp_path / "first")
            wait_for(lambda: not seat.is_alive)
        assert any("no space left" in note for note in group.notes)
        group.stop_seat(number)
        seat.runner._disk._journal.abandon()  # as the end of its process would
        with contextlib.closing(PbftDisk(RealDisk(folder), 1)) as disk:
            assert [vote for vote in votes if not is_kept(vote, disk.kept)] == []
        group.start_seat(number)
        run_job(group, tmp_path / "second")
        assert states(group)


@pytest.mark.slow
def test_a_primary_that_was_stopped_continues_as_a_backup(group, tmp_path):
    seat = group.seats[1]
    is_stopped = threading.Event()
    goes_on = threading.Event()
    seat.loop.soon(lambda: (is_stopped.set(), goes_on.wait()))
    try:
        is_stopped.wait()
        run_job(group, tmp_path / "first")
    finally:
        goes_on.set()
    wait_for(lambda: seat.runner.replica.views.view)
    group.stop_seat(4)  # so nothing is decided without it
    run_job(group, tmp_path / "second")
    assert states(group)


@pytest.mark.slow
@pytest.mark.parametrize("moment", ["before", "between", "after"])
def test_a_primary_may_fail_at_any_time_during_job_submission(group, tmp_path, monkeypatch, moment):
    """Before a quorum has the job's files, when it has them and not the job, and when it has both."""
    seats = list(group.seats.values())
    spread = QuorumFiles.replicate_blobs
    settle = group.seats[1].fetch_missing_blobs
    holders = []
    stopping = threading.Thread(target=group.stop_seat, args=[1])

    def stop(now):
        if now == moment and stopping.ident is None:
            stopping.start()
            if now != "after":  # then this is the coordinator's own thread
                stopping.join()

    def spread_and_stop(files, step, blobs, told):
        def submit():
            holders.append(sum(all(blob.name in seat.blobs for blob in blobs) for seat in seats))
            stop("between")
            told()

        assert blobs
        stop("before")
        spread(files, step, blobs, submit)

    monkeypatch.setattr(QuorumFiles, "replicate_blobs", spread_and_stop)
    seats[0].fetch_missing_blobs = lambda step, blobs: (settle(step, blobs), stop("after"))
    run_job(group, tmp_path / "job")
    wait_for(lambda: stopping.ident)
    stopping.join()
    assert min(holders) >= 3, "with three of four, two honest ones have them"


@pytest.mark.slow
def test_a_coordinator_that_the_driver_gives_no_files_gets_them_from_the_others(group, tmp_path):
    seat = group.seats[4]
    wanted = []
    settle = seat.fetch_missing_blobs
    seat.take_blobs = lambda client, message: None
    seat.fetch_missing_blobs = lambda step, blobs: (wanted.extend(blobs), settle(step, blobs))
    run_job(group, tmp_path / "job")
    wait_for(lambda: wanted and all(blob.name in seat.blobs for blob in wanted))


@pytest.mark.slow
def test_a_worker_thread_never_sees_a_half_initialized_link(group, tmp_path, monkeypatch):
    make = ReplicaConnection.__init__
    ran = []

    def make_and_linger(link, loop, *more):
        make(link, loop, *more)
        has_run = threading.Event()
        loop.soon(has_run.set)
        ran.append(has_run.wait(0.05))

    with monkeypatch.context() as patch:
        patch.setattr(ReplicaConnection, "__init__", make_and_linger)
        group.workers.append(group.start_worker(1))
    assert ran == [False] * 4
    run_job(group, tmp_path / "job")
