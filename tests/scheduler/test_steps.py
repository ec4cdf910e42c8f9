"""Jobs that read outputs of other jobs, final outputs on disks of workers, and holders that nobody can reach.

``transcripts/step_reads_step``, ``final_output_held`` and ``black_port`` tell the stories; here are their edges.
"""

import pytest

from mrcore.base.ids import AttemptId, LossReason
from mrcore.scheduler import actions as do
from mrcore.scheduler import events as of
from mrcore.scheduler.ledger import decode_ledger
from mrcore.scheduler.spec import StageSpec

S = 1_000_000_000
READS_FIRST = StageSpec(1, reads_steps=(("first", 0),))


def finish_all(told):
    while told.running:
        told.finish(next(iter(told.running)))


def miss(told, reader, output, reason=LossReason.UNREACHABLE):
    return told.tell(of.FetchFailed(reader, told.workers.get(reader, 0), output, reason))


def two_steps(told):
    """A step that has read another one, whose only output is then lost."""
    told.worker("w", keeps_outputs=True)
    told.submit(StageSpec(1), job="first", hold=True)
    finish_all(told)
    told.submit(READS_FIRST, job="second", hold=True)
    finish_all(told)
    miss(told, "w", AttemptId("first", 0, 0, 0), LossReason.MISSING)
    assert told.running == {}, "nobody has to read it"


@pytest.mark.parametrize("recovers", [False, True])
def test_an_output_that_is_lost_unread_is_made_again_when_its_reader_runs_again(told, recovers):
    two_steps(told)
    if recovers:
        told.recover()
        assert told.running == {}
        told.worker("w", keeps_outputs=True)
    told.tell(of.FetchFailed("", 0, AttemptId("second", 0, 0, 0), LossReason.CORRUPT))
    assert [attempt.job for attempt in told.running] == ["first"]
    told.finish(next(iter(told.running)))
    (start,) = told.said(do.StartAttempt)
    assert start.attempt.job == "second"
    assert {output.attempt.job for each in start.inputs for output in told.scheduler.outputs(each)} == {"first"}


def test_a_lost_output_is_made_again_when_the_client_asks_for_it_or_holds_the_job_no_longer(told):
    two_steps(told)
    miss(told, "", AttemptId("first", 0, 0, 0))
    assert [attempt.job for attempt in told.running] == ["first"]
    finish_all(told)
    miss(told, "w", AttemptId("first", 0, 0, 1), LossReason.MISSING)
    assert told.running == {}
    told.submit(StageSpec(1), job="first", hold=False)
    finish_all(told)
    assert not told.said(do.EndJob), "its output is on a worker's disk alone"
    told.tell(of.OutputPublished(AttemptId("first", 0, 0, 2)))
    assert [end.outcome for end in told.said(do.EndJob)] == ["succeeded"]


def test_a_step_is_no_longer_held_and_cannot_make_again_what_it_lost(told):
    two_steps(told)
    told.submit(StageSpec(1, reads_steps=(("second", 0),)), job="third", hold=True)
    finish_all(told)
    told.tell(of.JobCancelled("first"))
    miss(told, "w", AttemptId("second", 0, 0, 0), LossReason.MISSING)
    assert not told.said(do.EndJob)
    told.submit(READS_FIRST, job="second", hold=False)
    assert [(end.job, end.outcome) for end in told.said(do.EndJob)] == [("second", "failed")]
    told.worker("v")
    assert told.running == {}


def test_a_step_that_lost_an_output_and_what_it_was_made_from_fails(told):
    two_steps(told)
    told.tell(of.JobCancelled("first"))
    assert [end.job for end in told.said(do.EndJob)] == ["first"], "the other one has read it"
    miss(told, "", AttemptId("second", 0, 0, 0))
    for _ in range(8):
        assert not told.said(do.EndJob)
        miss(told, "", AttemptId("second", 0, 0, 0))
    (end,) = told.said(do.EndJob)
    assert end.outcome == "failed" and "cannot be made again: it reads job first, which has ended" in end.error


@pytest.mark.parametrize(
    ("reads", "why"),
    [((("first", 1),), "has 1 stages"), ((("j", 0),), "nobody has submitted"), ((("first", 0),) * 2, "once")],
    ids=str,
)
def test_stages_that_cannot_be_read_are_refused(told, reads, why):
    told.submit(StageSpec(1), job="first")
    told.submit(StageSpec(1, reads_steps=reads))
    (end,) = told.actions
    assert end.outcome == "failed" and why in end.error


def test_a_published_output_has_no_holder_after_a_restart_and_readers_learn_its_place(told):
    told.worker("w", keeps_outputs=True)
    told.submit(StageSpec(1), job="first", hold=True)
    finish_all(told)
    output = AttemptId("first", 0, 0, 0)
    told.submit(READS_FIRST, job="second")
    assert told.scheduler.output(output).holder == "w"
    told.tell(of.OutputPublished(output))
    (added,) = told.said(do.AddInputs)
    assert [found.holder for each in added.inputs for found in told.scheduler.outputs(each)] == [""]
    assert told.tell(of.OutputPublished(output)) == []
    told.recover()
    assert told.scheduler.output(output).holder == ""
    assert decode_ledger(told.scheduler.snapshot()).jobs["first"].stages[0].holders[0] == -1
    other = AttemptId("first", 0, 0, 1)
    assert told.scheduler.output(other) is None
    assert told.scheduler.committed(other).attempt == output
    assert told.scheduler.committed(AttemptId("first", 0, 1, 0)) is None


def test_an_output_without_a_file_needs_no_holder(told):
    told.worker("w", keeps_outputs=True)
    told.submit(StageSpec(1))
    told.finish(next(iter(told.running)), output_bytes=0, result=b"7")
    assert [end.outcome for end in told.said(do.EndJob)] == ["succeeded"]


@pytest.mark.parametrize(
    ("readers", "is_dark"),
    [
        (["a", "a", "b"], True),  # on two hosts
        (["a", "a", "c"], False),  # on one
        (["a"] * 8, False),
        (["a"] * 9, True),
        (["a", "a", 61, "b"], False),  # seconds between
    ],
    ids=str,
)
def test_a_holder_counts_as_unreachable_after_several_or_repeated_reports(told, readers, is_dark):
    told.worker("w", slots=12, keeps_outputs=True)  # holds all outputs
    told.submit(StageSpec(12), hold=True)
    finish_all(told)
    for name, host in ("a", "red"), ("b", "blue"), ("c", "red"):
        told.worker(name, host=host)
    outputs = [AttemptId("j", 0, task, 0) for task in range(12)]
    for reader in readers:
        if isinstance(reader, int):
            told.wait(reader)
        else:
            miss(told, reader, outputs.pop(0))
    assert len(told.said(do.AppendJournal)) == (12 if is_dark else 0)
    assert ("w" in told.scheduler._core.avoided) == is_dark


def test_an_isolated_reader_causes_the_loss_of_at_most_one_holder(told):
    for name in "wvr":
        told.worker(name, slots=9, keeps_outputs=True)
    told.submit(StageSpec(27), hold=True)
    holders = {attempt: start.worker for attempt, start in told.running.items()}
    finish_all(told)
    for attempt, holder in sorted(holders.items(), key=lambda each: each[1]):
        if holder != "r":
            miss(told, "r", attempt)
    assert list(told.scheduler._core.avoided) == ["v"]


def test_a_holder_that_neither_a_reader_nor_the_coordinator_reaches_is_given_up_at_once(told):
    told.worker("dark", slots=2, keeps_outputs=True)
    told.submit(StageSpec(2), StageSpec(1, reads=(0,)))
    maps = [attempt for attempt in list(told.running) if attempt.stage == 0]
    for attempt in maps:
        told.finish(attempt)
    told.worker("reader", keeps_outputs=True)
    output = maps[0]
    miss(told, "reader", output)
    assert not told.said(do.DiscardOutput), "the reader alone may be cut off itself"
    told.tell(of.FetchFailed("", 0, output, LossReason.UNREACHABLE, is_sure=True))
    again = [start for start in told.said(do.StartAttempt) if start.attempt.stage == 0]
    assert {start.worker for start in again} == {"reader"}
