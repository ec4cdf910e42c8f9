"""A worker's side of its lease: it counts from what was answered, and says again what may not have been heard."""

from __future__ import annotations

import pytest

from mrcore.base.ids import AttemptId, FailureClass
from mrcore.wire.cluster_messages import AttemptFailed, Heard, Registered
from mrcore.wire.worker_lease import WorkerLease

S = 1_000_000_000
ID = AttemptId("j", 0, 0, 1)


@pytest.fixture
def lease():
    made = WorkerLease()
    made.register(5 * S)
    assert made.grant(Registered(7, 10 * S, 2 * S)) == []
    return made


def end(attempt=ID, generation=7):
    return AttemptFailed(attempt, generation, FailureClass.USER_CODE, "", "")


def test_the_lease_counts_from_when_the_last_answered_message_was_sent(lease):
    assert lease.ends_ns == (5 * S) + (10 * S) * 99 // 100
    assert [lease.beat(second * S) for second in (6, 8, 10)] == [1, 2, 3]
    assert lease.ends_ns < 15 * S, "nobody has answered"
    lease.acknowledge(Heard(7, 2))
    assert lease.ends_ns == (8 * S) + (10 * S) * 99 // 100
    lease.acknowledge(Heard(6, 3))
    assert lease.ends_ns < 18 * S, "an answer to another generation"


def test_a_completion_report_is_kept_until_a_later_heartbeat_is_answered(lease):
    lease.beat(6 * S)
    lease.keep(end())
    lease.beat(7 * S)
    lease.acknowledge(Heard(7, 1))
    assert lease.unacknowledged() == [ID]
    lease.acknowledge(Heard(7, 2))
    assert lease.unacknowledged() == []


def test_unacknowledged_completion_reports_are_resent_under_the_new_generation(lease):
    lease.beat(6 * S)
    other = ID._replace(task=1)
    lease.keep(end())
    lease.keep(end(other))
    lease.drop(other)
    lease.register(9 * S)
    assert lease.grant(Registered(8, 10 * S, 2 * S)) == [end(generation=8)]
    assert lease.unacknowledged() == [ID], "until a heartbeat of the new generation is answered"
    lease.beat(10 * S)
    lease.acknowledge(Heard(8, 1))
    assert lease.unacknowledged() == []


def test_an_abandoned_lease_is_not_revived_by_later_messages(lease):
    lease.beat(6 * S)
    lease.keep(end())
    lease.give_up()
    lease.acknowledge(Heard(7, 1))
    assert (lease.ends_ns, lease.unacknowledged(), lease.generation) == (0, [], 7)
