"""The clocks of all coordinators were fast, and have been set right."""

import time
from types import SimpleNamespace

import pytest

from mrcore.cluster.pbft.batch_clock import BatchClock
from mrcore.distributed.pbft import pbft_runner
from tests.distributed.raft.test_group import run_job
from tests.distributed.small_cluster import wait_for

SECOND = 10**9


@pytest.mark.slow
def test_jobs_run_although_consensus_time_is_an_hour_ahead(group, tmp_path, monkeypatch):
    fast = SimpleNamespace(monotonic_ns=time.monotonic_ns, time_ns=lambda: time.time_ns() + 3600 * SECOND)
    with monkeypatch.context() as patch:
        patch.setattr(pbft_runner, "time", fast)
        executions = [seat.runner.replica.execution for seat in group.seats.values()]
        wait_for(lambda: all(one.time_ns > time.time_ns() + 3000 * SECOND for one in executions))
        for number in group.seats:
            group.stop_seat(number)
    group.notes.clear()
    group.start_server()
    run_job(group, tmp_path / "job")
    wait_for(lambda: any("ahead of the clock here" in note for note in group.notes))


def test_time_passes_at_half_the_speed_until_the_clock_has_caught_up():
    clock = BatchClock(2)
    assert clock.read(0, 1000, 1002) == 1000
    assert [clock.read(now, 1000 + now, 1102) for now in (0, 10, 200, 300)] == [1100, 1105, 1200, 1300]


def test_a_primary_cannot_push_the_time_on():
    """It proposes the latest time that two of three others accept, again and again."""
    clocks = {wall: BatchClock(2) for wall in (1000, 1001, 1002)}
    order = 0
    for _ in range(10):
        order = sorted(clock.read(0, wall, order) for wall, clock in clocks.items())[1] + 2
    assert order == 1003
