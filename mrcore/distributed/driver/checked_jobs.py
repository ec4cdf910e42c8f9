"""What is said and asked of a job whose workers check each other's results (:mod:`mrcore.scheduler.verification`)."""

from __future__ import annotations

from mrcore.base.ids import AttemptId
from mrcore.distributed.driver.job_runs import shown_attempt
from mrcore.engine.spec import PartWrite
from mrcore.errors import UsageError
from mrcore.executors.job_events import Noted
from mrcore.scheduler.checkers import agreeing
from mrcore.scheduler.records import AnswerGiven, WorkerEvicted

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.engine.spec import TaskSpec
    from mrcore.executors.job_events import Watcher
    from mrcore.executors.local.attempt_reports import AttemptReports
    from mrcore.executors.local.step_tasks import StepTasks
    from mrcore.scheduler.ledger import JobLedger

CHECKED_BYTES = 128 << 20
"""What a task may hold if nobody says it. It has to be the same on all workers, because with less memory a task writes
more runs, and so other bytes."""
_DIGITS = 16


def told_cost(further: int, workers: int) -> str:
    """Returns what it costs to have results checked, before the job starts.

    Args:
        further: how many further workers run each task.
        workers: how many are there; 0: none has come yet.

    Raises:
        UsageError: there are some, and too few.
    """
    times = further + 1
    if 0 < workers < times:
        who = "is 1 worker" if workers == 1 else f"are {workers} workers"
        raise UsageError(f"--verify-tasks {further} needs {times} workers, and there {who}: start more, or omit it")
    return f"each task runs {times} times, on different workers: the job takes about {times} times the processor time"


def check_targets(tasks: Sequence[TaskSpec]) -> None:
    """Refuses tasks whose attempts write files that differ.

    Raises:
        UsageError: one writes into several folders, and its output lists files by the name of the attempt.
    """
    if any(isinstance(task.target, PartWrite) and task.target.folders for task in tasks):
        raise UsageError("--verify-tasks needs a single output folder: write to one, or remove --verify-tasks")


def hear_checks(
    record: AnswerGiven | WorkerEvicted, tasks: StepTasks, job: JobLedger, reports: AttemptReports, watcher: Watcher
) -> None:
    """Takes what a driver hears of answers, for the job's record and its user.

    Args:
        record: which the ledger ``job`` has already.
        tasks: of the step.
    """
    attempt = AttemptId(record.job, record.stage, record.task, record.attempt)
    if isinstance(record, WorkerEvicted):
        watcher.say(Noted("evicted", told_eviction(record, shown_attempt), shown_attempt(attempt)))
        return
    tasks.last_answer = attempt
    agreed = agreeing(job.stages[record.stage].answers[record.task])[record.digest]
    if len(agreed) <= job.options.verify_tasks:  # otherwise its commit follows
        reports.set_aside(attempt)


def told_eviction(record: WorkerEvicted, shown: Callable[[AttemptId], AttemptId] = lambda attempt: attempt) -> str:
    """Returns the evidence against a worker in one line: attempts, workers, and the beginnings of both digests.

    Args:
        shown: returns the name of an attempt that people see.
    """
    attempt = shown(AttemptId(record.job, record.stage, record.task, record.attempt))
    others = " and ".join([f"{worker} (attempt {number})" for number, worker in record.others])
    return (
        f"worker {record.worker} is evicted: its result of {attempt} is {record.digest.hex()[:_DIGITS]}, and that of "
        f"{others} is {record.others_digest.hex()[:_DIGITS]}"
    )
