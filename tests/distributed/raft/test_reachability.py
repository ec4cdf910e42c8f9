"""A leader steps down if only the other coordinators can reach it, and not because of a single client."""

import pytest

from mrcore.distributed.raft.reachability import PAUSE_S_MAX, Reachability
from mrcore.wire.greetings import Role
from tests.distributed.raft.test_group import run_job
from tests.distributed.raft.test_troubles import on_loop
from tests.distributed.small_cluster import wait_for


def verdicts(times_s, last_heard=lambda now_s: 0.0):
    reachability = Reachability(heartbeat_s=2.0)
    return [reachability.is_cut_off(Role.DRIVER, 100 + now_s, last_heard(100 + now_s)) for now_s in times_s]


def test_redirects_must_be_several_and_outlast_a_heartbeat():
    assert verdicts([0, 2, 4]) == [False, False, True]
    assert not any(verdicts([0, 0.5, 1, 1.5, 2, 3]))
    assert not any(verdicts([0, 10]))


def test_redirects_that_are_far_apart_belong_to_different_clients():
    assert not any(verdicts([number * (PAUSE_S_MAX + 1) for number in range(9)]))


def test_a_leader_that_hears_another_client_of_the_role_stays():
    assert not any(verdicts(range(60), last_heard=lambda now_s: now_s - now_s % 2))


def test_a_client_that_arrives_ends_the_series_of_its_role_only():
    reachability = Reachability(heartbeat_s=2.0)
    for now_s in (1, 3):
        for role in (Role.DRIVER, Role.WORKER):
            reachability.is_cut_off(role, now_s, 0.0)
    reachability.reset(Role.DRIVER)
    assert [reachability.is_cut_off(role, 5, 0.0) for role in (Role.DRIVER, Role.WORKER)] == [False, True]


@pytest.mark.parametrize("workers", ["cut off", pytest.param("connected", marks=pytest.mark.slow)])
def test_a_job_runs_although_only_coordinators_reach_the_leader(group, tmp_path, workers):
    seat = group.seats[group.leader]
    wait_for(lambda: len(seat.links.connected_members) == 3 and seat.server.worker_connections)
    on_loop(seat.loop, seat._listener.close)  # the peers keep the connections that they have
    if workers == "cut off":
        on_loop(seat.server.loop, seat._backend.leave)
    run_job(group, tmp_path / "job")
    assert any(note.startswith("stepping down, because") for note in group.notes)
