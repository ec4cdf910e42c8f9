"""A resumable job pauses where another one fails, and goes on with the tasks of its next submission."""

import pytest

from mrcore.scheduler import actions as do
from mrcore.scheduler import events as of
from mrcore.scheduler.spec import JobOptions, StageSpec

GIB = 1 << 30


def submit(scheduler, stage, payload=b"", **options):
    options = {"hold": True, "is_resumable": True, "attempts_max": 2} | options
    scheduler.tell(of.JobSubmitted("j", (stage,), JobOptions(**options), payload))


def ledger(scheduler):
    return scheduler.scheduler.ledger.jobs["j"]


def fail_until_paused(scheduler, failure, record=b""):
    """Fails each attempt that starts, and returns how many that were."""
    for count in range(1, 10):
        scheduler.fail(*scheduler.running, failure, record)
        if scheduler.said(do.InterruptJob):
            return count
        scheduler.wait(3)
    raise AssertionError("the job goes on")


@pytest.mark.parametrize("is_recovered", [False, True])
@pytest.mark.parametrize(
    ("failure", "attempts"),
    [(of.FailureClass.USER_CODE, 2), (of.FailureClass.LOST_WORKER, 2), (of.FailureClass.BAD_INPUT, 1)],
)
def test_a_failed_task_gets_all_its_attempts_again_and_a_finished_one_none(told, failure, attempts, is_recovered):
    told.worker("a")
    submit(told, StageSpec(2), b"old")
    told.finish(*told.running)
    assert fail_until_paused(told, failure) == attempts
    told.wait(70)
    assert (told.running, ledger(told).outcome) == ({}, "")
    if is_recovered:
        told.recover()
        told.worker("a")
    submit(told, StageSpec(2), b"new")
    assert (told.placed(), ledger(told).payload) == ([("a", 0, 1)], b"new")
    assert fail_until_paused(told, failure) == attempts


def test_an_unfinished_task_forgets_the_records_that_it_skipped(told):
    told.worker("a")
    submit(told, StageSpec(1), skip_bad_max=1)
    for _ in range(2):
        told.fail(*told.running, of.FailureClass.LOST_WORKER, b"large")
        told.wait(3)
    assert ledger(told).skipped == 1
    fail_until_paused(told, of.FailureClass.LOST_WORKER, b"larger")
    submit(told, StageSpec(1), skip_bad_max=1)
    told.wait(3)
    assert ([start.skip for start in told.running.values()], ledger(told).skipped) == ([()], 0)


def test_a_stopping_attempt_returns_the_memory_that_it_took_before_the_job_asked_for_more(told):
    told.worker("a", slots=2, memory_bytes=4 * GIB)
    submit(told, StageSpec(2, memory_bytes=GIB))
    failing, stopping = told.running
    told.fail(failing, of.FailureClass.BAD_INPUT)
    submit(told, StageSpec(2, memory_bytes=3 * GIB))
    told.fail(stopping, of.FailureClass.CANCELLED)
    assert [start.memory_bytes for start in told.running.values()] == [3 * GIB]
    assert told.scheduler.workers()[0].free_memory_bytes == GIB


def test_a_submission_with_other_tasks_does_not_replace_those_of_the_job(told):
    told.worker("a")
    submit(told, StageSpec(2), b"old")
    fail_until_paused(told, of.FailureClass.BAD_INPUT)
    submit(told, StageSpec(3), b"new")
    assert (ledger(told).specs, ledger(told).payload) == ((StageSpec(2),), b"old")
