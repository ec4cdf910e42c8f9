"""The driver's checks and messages for jobs with result verification (:mod:`mrcore.scheduler.verification`)."""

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
"""The default memory budget of a verified task.

It must be the same on all workers, because a task with less memory spills more runs and so writes different bytes.
"""
_DIGITS = 16


def describe_verification_cost(extra_runs: int, workers: int) -> str:
    """Returns a note on the cost of result verification, to show before the job starts.

    Args:
        extra_runs: the number of additional workers that run each task.
        workers: the number of workers in the cluster, or 0 if none has joined yet.

    Raises:
        UsageError: the cluster has workers, but too few.
    """
    times = extra_runs + 1
    if 0 < workers < times:
        available = "is 1 worker" if workers == 1 else f"are {workers} workers"
        raise UsageError(
            f"--verify-tasks {extra_runs} needs {times} workers, but there {available}: start more workers, or omit "
            "the option"
        )
    return f"each task runs {times} times, on different workers: the job takes about {times} times the processor time"


def check_targets(tasks: Sequence[TaskSpec]) -> None:
    """Rejects tasks that cannot be verified because each attempt's output would differ.

    Raises:
        UsageError: a task writes into several directories, so its output lists files by the attempt's name.
    """
    if any(isinstance(task.target, PartWrite) and task.target.folders for task in tasks):
        raise UsageError("--verify-tasks needs a single output directory: write to one, or remove --verify-tasks")


def handle_verification_record(
    record: AnswerGiven | WorkerEvicted, tasks: StepTasks, job: JobLedger, reports: AttemptReports, watcher: Watcher
) -> None:
    """Reports a worker's eviction to the user, or updates the job's record for a result under verification.

    Args:
        record: a journal record that has already been applied to the ledger ``job``.
        tasks: the tasks of the record's step.
    """
    attempt = AttemptId(record.job, record.stage, record.task, record.attempt)
    if isinstance(record, WorkerEvicted):
        watcher.say(Noted("evicted", describe_eviction(record, shown_attempt), shown_attempt(attempt)))
        return
    tasks.last_answer = attempt
    agreeing_answers = agreeing(job.stages[record.stage].answers[record.task])[record.digest]
    if len(agreeing_answers) <= job.options.verify_tasks:  # otherwise its commit follows
        reports.discard_unverified(attempt)


def describe_eviction(record: WorkerEvicted, shown: Callable[[AttemptId], AttemptId] = lambda attempt: attempt) -> str:
    """Returns one line of evidence against an evicted worker: the attempts, workers and digest prefixes.

    Args:
        shown: converts an attempt id to the form that users see.
    """
    attempt = shown(AttemptId(record.job, record.stage, record.task, record.attempt))
    others = " and ".join([f"{worker} (attempt {number})" for number, worker in record.others])
    return (
        f"worker {record.worker} is evicted: its result of {attempt} has digest {record.digest.hex()[:_DIGITS]}, but "
        f"{others} computed {record.others_digest.hex()[:_DIGITS]}"
    )
