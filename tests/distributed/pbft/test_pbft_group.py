"""Several coordinators that check each other: jobs go on though one is dead or lies."""

import contextlib
import os
import threading
import time

import pytest
from each import some

import mrcore as mr
from mrcore.distributed.datasets.dataset_finder import copy_dataset
from mrcore.distributed.datasets.dataset_writer import DatasetWriter, PartSource
from mrcore.distributed.pbft import cluster_machine
from mrcore.distributed.pbft.key_files import make_keys
from mrcore.executors.base import Watcher
from mrcore.executors.job_events import AttemptBegan
from tests.distributed.pbft.small_pbft import SmallPbft
from tests.distributed.raft.test_group import run_checked_job, run_job
from tests.distributed.small_cluster import wait_for


class Stopping(Watcher):
    """Stops a coordinator when some attempts have begun."""

    def __init__(self, group, number):
        self.group = group
        self.number = number
        self.begun = 0
        self.thread = None

    def say(self, event):
        self.begun += isinstance(event, AttemptBegan)
        if self.begun == 3 and self.thread is None:
            self.thread = threading.Thread(target=self.group.stop_seat, args=[self.number])
            self.thread.start()


def states(group):
    """What the machines of the coordinators have come to, when all have run the same requests."""

    def look():
        machines = [seat.machine for seat in group.seats.values() if seat is not None]
        return {(len(one._steps), one.output_hash) for one in machines}

    wait_for(lambda: len(look()) == 1)
    return look()


def test_a_job_runs(group, tmp_path):
    run_job(group, tmp_path / "job")
    assert states(group)


@pytest.mark.slow
@pytest.mark.parametrize("number", some([1, 3], 0))
def test_a_job_continues_when_a_coordinator_is_gone(group, tmp_path, number):
    """Number 1 leads first."""
    run_job(group, tmp_path / "first")
    begin = time.monotonic()
    run_job(group, tmp_path / "second", watcher := Stopping(group, number))
    print("took", time.monotonic() - begin)
    watcher.thread.join()
    group.start_seat(number)
    run_job(group, tmp_path / "third")
    assert states(group)


@pytest.mark.slow
def test_workers_check_each_other_through_a_change_of_view(tmp_path):
    with contextlib.closing(SmallPbft(tmp_path, workers=0)) as group:
        run_checked_job(group, tmp_path / "job", lambda: group.stop_seat(1))


@pytest.mark.slow
def test_all_coordinators_may_end_and_begin_again(group, tmp_path):
    run_job(group, tmp_path / "first")
    for number in group.seats:
        group.stop_seat(number)
    for number in group.seats:
        group.start_seat(number)
    run_job(group, tmp_path / "second")
    assert states(group)


@pytest.mark.slow
def test_a_coordinator_that_was_away_gets_the_state_of_the_others(tmp_path, monkeypatch):
    """Meanwhile lives have begun and ended, and what it would need is gone."""
    monkeypatch.setattr(cluster_machine, "EVENTS_BYTES", 10_000)
    with contextlib.closing(SmallPbft(tmp_path, interval=4)) as group:
        run_job(group, tmp_path / "first")
        group.stop_seat(4)
        low = group.seats[2].runner.replica.slots.low
        for number in range(2):
            run_job(group, tmp_path / f"job{number}")
        assert group.seats[2].runner.replica.slots.low > low + 8 and group.seats[2].machine._life.ledger
        group.start_seat(4)
        assert states(group)
        group.stop_seat(1)
        run_job(group, tmp_path / "last")


@pytest.mark.slow
def test_keys_can_be_replaced_while_all_coordinators_are_down(group, tmp_path):
    """Also after one of them has led that is not the first."""
    group.stop_seat(1)
    run_job(group, tmp_path / "first")
    group.start_seat(1)
    group.close_workers()
    for number in group.seats:
        group.stop_seat(number)
    make_keys(os.fsencode(tmp_path / "keys"), group.addresses, replace=True)
    for number in group.seats:
        group.start_seat(number)
    group.workers = [group.start_worker(0)]
    run_job(group, tmp_path / "second")
    assert states(group)


@pytest.mark.slow
@pytest.mark.parametrize("interval", [2, 128], ids=["in a checkpoint", "behind the last one"])
def test_a_dataset_outlasts_the_keys_with_which_it_was_written(tmp_path, interval):
    (tmp_path / "a").write_bytes(b"a part")
    with contextlib.closing(SmallPbft(tmp_path, interval=interval)) as group:
        with DatasetWriter(group.cluster(), "logs", 1, print) as writer:
            writer.write([PartSource("a", os.fsencode(tmp_path / "a"))])
        group.close()
        make_keys(os.fsencode(tmp_path / "keys"), group.addresses, replace=True)
        group.start_server()
        group.workers = [group.start_worker(0)]

        def is_copied():
            with contextlib.suppress(mr.InputError):  # until the worker has registered with its new port
                return copy_dataset(group.cluster(), "logs", os.fsencode(tmp_path / "back"))

        wait_for(is_copied)
        assert (tmp_path / "back" / "a").read_bytes() == b"a part"


@pytest.mark.slow
def test_rows_go_into_several_folders(group, tmp_path):
    """Nobody has signed the names of these, so there is no receipt."""
    (tmp_path / "rows.csv").write_text("land,town\n0,a\n1,b\n0,c\n")
    there = mr.Cluster(str(group.addresses[0]), token_file=tmp_path / "keys" / "driver.keys")
    mr.read_csv(tmp_path / "rows.csv").write_csv(tmp_path / "out", partition_by=["land"], executor=there)
    found = {path.parent.name: path.read_text() for path in (tmp_path / "out").glob("*/*.csv")}
    assert found == {"land=0": "town\na\nc\n", "land=1": "town\nb\n"}
    assert not (tmp_path / "out" / "_receipt.json").exists()


@pytest.mark.slow
def test_the_status_shows_the_view_and_unreachable_coordinators(group, shell, tmp_path):
    where = "--coordinator", str(group.addresses[0]), "--token-file", tmp_path / "keys" / "driver.keys"
    assert b"leads in view" in shell.run("cluster", "show", *where).out
    for number in (2, 4):
        group.stop_seat(number)
    group.workers.append(group.start_worker(1))
    wait_for(lambda: any(f"start {group.addresses[1]}, {group.addresses[3]}" in note for note in group.notes))
