"""Which attempts a worker goes on with when it comes back: the rare cases; ``transcripts/`` has the usual ones."""

import pytest

from mrcore.scheduler import actions as do
from mrcore.scheduler import events as of
from mrcore.scheduler.spec import StageSpec

S = 1_000_000_000


def resumed(told):
    return [action.attempt for action in told.said(do.ResumeAttempt)]


def stopped(told):
    return [action.attempt for action in told.said(do.CancelAttempt)]


def test_a_worker_that_missed_its_new_generation_resumes_from_the_old_one(told):
    told.worker("w")
    told.submit(StageSpec(1))
    (attempt,) = told.running
    first = told.workers["w"]
    for _ in range(3):
        told.come_back("w", attempt, generation=first)
        assert resumed(told) == [attempt]
    told.come_back("w", attempt, generation=first - 1)
    assert stopped(told) == [attempt], "another process has this name"


def test_a_worker_that_rejoins_with_less_capacity_starts_over(told):
    told.worker("w", slots=2)
    told.submit(StageSpec(2))
    told.come_back("w", *told.running, slots=1)
    assert (resumed(told), len(stopped(told)), len(told.placed())) == ([], 2, 1)


@pytest.mark.parametrize("keeps_outputs", [False, True])
def test_a_repeated_completion_report_leaves_a_committed_output_alone(told, keeps_outputs):
    told.worker("w", keeps_outputs=keeps_outputs)
    told.submit(StageSpec(1), StageSpec(1, (0,)))
    (attempt,) = told.running
    told.finish(attempt)
    told.come_back("w", attempt, keeps_outputs=keeps_outputs)
    assert (resumed(told), stopped(told)) == ([], [])
    generation = told.workers["w"]
    told.recover()
    told.come_back("w", attempt, generation=generation, keeps_outputs=keeps_outputs)
    assert (resumed(told), stopped(told)) == ([], [])


def test_a_new_coordinator_adopts_no_more_than_there_is_room_for(told):
    told.worker("w", slots=2)
    told.submit(StageSpec(2))
    first, second = told.running
    generation = told.workers["w"]
    told.recover()
    told.come_back("w", first, second, generation=generation)
    assert (resumed(told), stopped(told), told.placed()) == ([first], [second], [])


def test_a_repeated_completion_report_does_not_restore_a_lost_output(told):
    told.worker("w")
    told.submit(StageSpec(1), StageSpec(1, (0,)))
    (attempt,) = told.running
    told.finish(attempt)
    told.tell(of.FetchFailed("", 0, attempt, of.LossReason.CORRUPT))
    generation = told.workers["w"]
    told.recover()
    told.come_back("w", attempt, generation=generation)
    assert (resumed(told), stopped(told)) == ([], [attempt])


def test_outputs_of_a_job_that_has_succeeded_may_have_to_stay(told):
    told.worker("w")
    told.submit(StageSpec(1))
    (attempt,) = told.running
    told.finish(attempt)
    told.come_back("w", attempt, attempt._replace(task=1), attempt._replace(job="unknown"))
    assert [name.job for name in stopped(told)] == ["j", "unknown"]


def test_time_without_a_connection_is_not_the_silence_of_an_attempt(told):
    told.worker("w")
    told.submit(StageSpec(1), timeout_ns=4 * S)
    (attempt,) = told.running
    told.wait(3)
    told.tell(of.WorkerEnded("w", told.workers["w"], of.EndCause.BROKEN))
    for _ in range(5):
        told.now_ns += S
        assert told.tell(of.TimePassed()) == []
    told.come_back("w", attempt)
    assert told.wait(1) == []
    told.wait(1)
    assert stopped(told) == [attempt]
