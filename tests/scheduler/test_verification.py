"""Results that are checked: who runs a task again, what counts as an answer, and who is blamed."""

import pytest

from mrcore.base.ids import LossReason
from mrcore.scheduler import actions as do
from mrcore.scheduler import events as of
from mrcore.scheduler.checkers import agreeing
from mrcore.scheduler.ledger import decode_ledger, encode_ledger
from mrcore.scheduler.records import AnswerGiven
from mrcore.scheduler.spec import StageSpec

S = 1_000_000_000


def begin(told, hosts="abc", tasks=1, slots=1, **options):
    """Workers, each on the host of its name's first letter, and a job whose results are checked."""
    for name in hosts if isinstance(hosts, (list, tuple)) else list(hosts):
        told.worker(name, slots, host=name[0], keeps_outputs=True)
    told.submit(StageSpec(tasks), **({"verify_tasks": 1, "hold": True} | options))


def running(told, task=0):
    """The attempt of a task that runs, and its worker."""
    return next((attempt, start.worker) for attempt, start in told.running.items() if attempt.task == task)


def answer(told, said, task=0):
    """The attempt of a task that runs finishes with an answer; returns its worker."""
    attempt, worker = running(told, task)
    told.finish(attempt, output_digest=said)
    return worker


def committed(told, task=0):
    return told.scheduler.ledger.jobs["j"].stages[0].attempts[task] >= 0


def test_an_output_counts_when_two_workers_agree_and_its_holder_is_one_of_them(told):
    begin(told)
    first = answer(told, b"a")
    assert not committed(told)
    assert [action.holder for action in told.said(do.DiscardOutput)] == [first]
    second = answer(told, b"a")
    assert committed(told) and second != first
    assert told.scheduler.committed(told.said(do.PublishOutput)[0].attempt).holder == second


@pytest.mark.parametrize(
    "more",
    [{"counters": {"n": 2}}, {"result": b"r"}, {"output_bytes": 2}, {"output_check": 3}, {"output_digest": b"b"}],
)
def test_every_result_field_of_an_attempt_is_compared(told, more):
    begin(told)
    same = {"counters": {"n": 1}, "result": b"", "output_bytes": 1, "output_check": 1, "output_digest": b"a"}
    told.finish(running(told)[0], **same)
    told.finish(running(told)[0], **same | more)
    assert not committed(told)
    told.finish(running(told)[0], **same)
    assert committed(told)


def test_the_same_answer_twice_from_one_worker_counts_once():
    said = [AnswerGiven("j", 0, 0, attempt, "a", host, b"x", b"", 0) for attempt, host in enumerate("ab")]
    assert agreeing(said) == {b"x": {"a": 0}}


def test_the_checker_follows_from_events_and_times_and_not_from_what_workers_say(told_with):
    def checkers(now_ns, said=b"x"):
        told = told_with()
        begin(told, "abcdefgh", 4, slots=4)
        told.now_ns = now_ns
        return [(answer(told, said, task), running(told, task)[1])[1] for task in (0, 1)]

    assert checkers(5) == checkers(5) == checkers(5, b"another answer")
    assert len({tuple(checkers(now_ns)) for now_ns in range(30)}) > 10


def test_workers_on_other_hosts_check_first(told):
    begin(told, ("a1", "a2", "a3", "a4", "b1"))
    told.now_ns = 0
    assert answer(told, b"x")[0] != running(told)[1][0]


def test_on_one_host_another_worker_checks(told):
    begin(told, ("a1", "a2"))
    assert answer(told, b"x") != answer(told, b"x")
    assert committed(told)


def test_a_job_reports_that_no_worker_can_check_its_results(told):
    begin(told, "a")
    answer(told, b"x")
    told.wait(5)
    assert not told.running
    why = "task 0/0 needs one more worker that has not run it, to check its result: a ran it"
    assert told.scheduler.why_waiting("j") == why
    told.worker("b")
    told.wait(1)
    answer(told, b"y")
    assert told.scheduler.why_waiting("j").endswith("a, b gave different results")


def test_an_idle_worker_takes_over_a_check_that_waits_for_a_slow_one(told):
    begin(told, "abcd", 4, speculate=False)
    slow = running(told, 3)[1]
    for _ in range(40):
        told.now_ns += S // 2
        for attempt, start in list(told.running.items()):
            if start.worker != slow:
                told.finish(attempt)
        told.beat()
    assert all(committed(told, task) for task in range(3))


def test_a_checker_that_is_lost_is_replaced(told):
    begin(told)
    answer(told, b"x")
    attempt, worker = running(told)
    del told.running[attempt]
    told.tell(of.WorkerEnded(worker, told.workers.pop(worker), of.EndCause.DISCONNECTED))
    told.wait(1)
    assert running(told)[1] != worker
    answer(told, b"x")
    assert committed(told)


def test_a_dissenting_worker_is_evicted_for_all_jobs_with_both_answers_as_evidence(told):
    begin(told)
    liar = answer(told, b"lie")
    second = answer(told, b"x")
    third = answer(told, b"x")
    ledger = told.scheduler.ledger
    record = ledger.evicted[liar]
    assert (record.attempt, record.others) == (0, ((1, second), (2, third)))
    assert record.digest != record.others_digest
    assert decode_ledger(encode_ledger(ledger)).evicted == {liar: record}
    told.recover()
    for name in "abc":
        told.worker(name, slots=9)
    told.submit(StageSpec(5), job="other")
    assert liar not in {start.worker for start in told.running.values()}


def test_a_nondeterministic_function_fails_its_job_and_no_worker_is_blamed(told):
    begin(told, "abcd", 2, slots=2)
    first = answer(told, b"1", 0)
    answer(told, b"2", 0)
    answer(told, b"2", 0)
    assert list(told.scheduler.ledger.evicted) == [first]
    answer(told, b"1", 1)
    answer(told, b"2", 1)
    (end,) = told.said(do.EndJob)
    assert end.attempt[1:3] == (0, 1)
    assert end.error.startswith("gives another result each time: ") and "\n" not in end.error
    assert not told.scheduler.ledger.evicted
    told.submit(StageSpec(4), job="next")
    assert {start.worker for start in told.running.values() if start.attempt.job == "next"} == set("abcd")


def test_three_answers_that_all_differ_fail_a_job(told):
    begin(told)
    for said in (b"1", b"2", b"3"):
        answer(told, said)
    assert told.scheduler.ledger.jobs["j"].outcome == "failed"


def test_an_output_that_was_lost_later_needs_one_more_attempt(told):
    begin(told)
    answer(told, b"x")
    attempt, _ = running(told)
    answer(told, b"x")
    told.tell(of.FetchFailed("", 0, attempt, LossReason.CORRUPT))
    assert not committed(told)
    answer(told, b"x")
    assert committed(told)
    assert not told.running


def test_a_holder_that_gives_readers_other_bytes_does_not_make_the_output_again(told):
    begin(told, "abcdef", slots=3)
    answer(told, b"x")
    for _ in range(5):
        attempt, holder = running(told)
        answer(told, b"x")
        told.now_ns += 1
        told.tell(of.FetchFailed("", 0, attempt, LossReason.CORRUPT))
        assert running(told)[1] != holder


def test_a_worker_that_contradicts_what_was_agreed_is_evicted(told):
    begin(told)
    answer(told, b"x")
    attempt, _ = running(told)
    answer(told, b"x")
    told.tell(of.FetchFailed("", 0, attempt, LossReason.CORRUPT))
    liar = answer(told, b"lie")
    assert list(told.scheduler.ledger.evicted) == [liar]
    assert running(told)[1] != liar


def test_with_two_further_workers_three_have_to_agree(told):
    begin(told, "abcde", verify_tasks=2)
    for said in (b"x", b"lie", b"x", b"lie"):
        answer(told, said)
        assert not committed(told)
    answer(told, b"x")
    assert committed(told)
    assert len(told.scheduler.ledger.evicted) == 2


def test_a_slow_check_gets_a_second_attempt_where_the_task_was_not_answered(told):
    begin(told, "abcd", 12)
    slow = running(told, 3)[1]
    for _ in range(200):
        told.now_ns += S // 2
        for attempt, start in list(told.running.items()):
            if start.worker != slow and attempt in told.running:
                told.finish(attempt)
        told.beat()
    assert all(committed(told, task) for task in range(12))


def test_too_many_checks_are_refused(told):
    told.submit(StageSpec(1), verify_tasks=6)
    error = told.said(do.EndJob)[0].error
    assert "verify_tasks is 6" in error and "0 to 5" in error
