"""A worker's fault is blamed on that worker, and no output is made again without an end."""

import pytest

from mrcore.base.ids import LossReason
from mrcore.scheduler import actions as do
from mrcore.scheduler import events as of
from mrcore.scheduler.records import AttemptCharged, decode_record
from mrcore.scheduler.spec import StageSpec


def fail_locally(told, attempt):
    start = told.running.pop(attempt)
    failure = of.FailureClass.BAD_INPUT
    told.tell(of.AttemptFailed(start.worker, start.generation, attempt, failure, "no such file", is_local_fault=True))


def on(told, worker):
    return [attempt for attempt, start in told.running.items() if start.worker == worker]


def outcome(told):
    return told.scheduler.ledger.jobs["j"].outcome


def test_a_worker_that_lacks_the_input_is_avoided_and_nothing_is_charged(told):
    for name in ("lacks", "has"):
        told.worker(name, keeps_outputs=True)
    told.submit(StageSpec(5))
    fail_locally(told, *on(told, "lacks"))
    for _ in range(5):
        told.wait(1)
        assert on(told, "lacks") == []
        told.finish(*on(told, "has"))
    assert not any(isinstance(decode_record(record), AttemptCharged) for record in told.records)
    assert min(told.scheduler.ledger.jobs["j"].stages[0].attempts) >= 0


def test_a_fault_of_all_workers_interrupts_the_job_and_keeps_its_outputs(told):
    for name in ("a", "b"):
        told.worker(name, keeps_outputs=True)
    told.submit(StageSpec(3))
    told.finish(*on(told, "a"))
    fail_locally(told, *on(told, "a"))
    assert told.said(do.InterruptJob) == []
    fail_locally(told, *on(told, "b"))
    assert len(told.said(do.InterruptJob)) == 1 and not outcome(told)
    told.wait(3)
    assert told.running == {}
    told.submit(StageSpec(3))
    told.wait(1)
    assert sorted(attempt.task for attempt in told.running) == [1, 2]


@pytest.mark.parametrize(
    ("reason", "said"),
    [(LossReason.MISSING, "it was missing on worker w"), (LossReason.UNREACHABLE, "the driver cannot reach worker w")],
)
def test_an_output_that_is_lost_again_and_again_ends_its_job_with_the_reason(told_with, reason, said):
    told = told_with(recomputations_max=3)
    told.worker("w", keeps_outputs=True)
    told.submit(StageSpec(1))
    made = 0
    actions = []
    for _ in range(2000):
        for attempt in list(told.running):
            told.finish(attempt)
            made += 1
            actions += told.tell(of.FetchFailed("", 0, attempt, reason, is_sure=True))
        if outcome(told):
            break
        told.wait(1)
    assert made == 4
    assert "was lost 4 times" in repr(actions) and said in repr(actions)


def test_a_reader_that_reaches_no_holder_loses_its_attempt(told):
    for name in ("a", "b"):
        told.worker(name, host=name, keeps_outputs=True, memory_bytes=100)
    told.worker("cut-off", host="cut-off", keeps_outputs=True, memory_bytes=1000, cpu_milli=1000)
    told.submit(StageSpec(1, cpu_milli=2000), StageSpec(1, (0,), memory_bytes=500))
    holders = []
    for _ in range(200):
        for attempt in [attempt for attempt in told.running if attempt.stage == 0]:
            holders.append(told.running[attempt].worker)
            output = attempt
            told.finish(attempt)
            if len(holders) == 2:
                told.worker("sound", host="sound", keeps_outputs=True, memory_bytes=1000, cpu_milli=1000)
        told.tell(of.FetchFailed("cut-off", told.workers["cut-off"], output, LossReason.UNREACHABLE))
        if cancels := told.said(do.CancelAttempt):
            break
        told.wait(1)
    assert sorted(holders) == ["a", "b"]
    assert [(cancel.worker, cancel.attempt.stage) for cancel in cancels] == [("cut-off", 1)]
    assert not outcome(told)


def test_full_disks_interrupt_the_job_and_are_retried_when_it_resumes(told):
    for name in ("a", "b"):
        told.worker(name, keeps_outputs=True)
    told.submit(StageSpec(1))
    workers = set()
    for _ in range(2):
        assert told.said(do.InterruptJob) == []
        told.wait(3)
        attempt, start = told.running.popitem()
        workers.add(start.worker)
        full = of.FailureClass.DISK_FULL
        told.tell(of.AttemptFailed(start.worker, start.generation, attempt, full, "no space", is_local_fault=True))
    assert workers == {"a", "b"} and len(told.said(do.InterruptJob)) == 1 and not outcome(told)
    told.submit(StageSpec(1))
    assert len(told.running) == 1
