"""Task verification: an output is committed only when G + 1 different workers have given the same answer.

G is ``JobOptions.verify_tasks``. An *answer* is everything that an attempt reports: the output's digest and size, the
counters and the result. Each answer is journaled, so that a worker cannot change it after a crash. Until the quorum of
G + 1 is reached, the output is discarded and another worker runs the task (:mod:`mrcore.scheduler.checkers`). The
attempt that completes the quorum is committed, so an output is always stored on a worker of the quorum.

If two answers differ, either a worker is faulty or the task is nondeterministic. Counting distinguishes the two cases.
Assume that the task is deterministic and that at most G workers are faulty. Then one answer is correct, and every
worker that gave a different answer is faulty. If every choice of the correct answer implies more than G faulty workers,
including those that this job has already evicted, the assumption is false: the job fails with a message that names the
task, and the workers that it evicted are readmitted. It follows that G workers can neither get a wrong output committed
nor fail the job in this way, and that 2 G + 1 answers always decide.

Otherwise, a worker that disagrees with a quorum is evicted and gets no more tasks of any job. The eviction record
contains both answers. The outputs stored on that worker stay valid, because other workers agreed on them and readers
verify the bytes that they fetch.

Workers must agree on everything that a task reports: the output's digest and size, the user's counters, and the results
used to plan later tasks. If only a checksum of the output were compared, a worker could forge the rest.
"""

from __future__ import annotations

import hashlib

import msgspec

from mrcore.base.ids import CancelReason
from mrcore.scheduler import attempt as attempts_of
from mrcore.scheduler import failures, speculation
from mrcore.scheduler.checkers import agreeing, draw_lot
from mrcore.scheduler.lifecycle import fail_job
from mrcore.scheduler.records import AnswerGiven, WorkerEvicted, WorkerReadmitted

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.scheduler.attempt import Attempt
    from mrcore.scheduler.core import Core
    from mrcore.scheduler.events import AttemptFinished


def digest_of(event: AttemptFinished) -> bytes:
    """Returns a 32-byte BLAKE2b digest of an attempt's output size, checksums, counters and result."""
    counters = sorted(event.counters.items())
    fields = (event.output_bytes, event.output_check, event.output_digest, counters, event.result)
    return hashlib.blake2b(msgspec.msgpack.encode(fields), digest_size=32).digest()


def record_and_verify_answer(core: Core, attempt: Attempt, event: AttemptFinished) -> bool:
    """Journals a finished attempt's result and compares it with the results of other workers.

    Returns True if a quorum agrees with the result, so that the attempt may be committed. Otherwise the task is
    requeued, or the job fails if the task appears to be nondeterministic. Workers that contradict a quorum are evicted.
    """
    (job_name, stage_index, task, number) = attempt.id
    worker = attempt.worker
    ledger = core.ledger
    answer_digest = digest_of(event)
    seed = draw_lot(ledger.lot, core.now_ns)
    core.journal(
        AnswerGiven(
            job_name, stage_index, task, number, worker.name, worker.host, answer_digest, event.output_digest, seed
        )
    )
    answers = agreeing(attempt.stage.ledger.answers[task])
    faulty_max = attempt.stage.job.ledger.options.verify_tasks
    quorum_digest = next((digest for digest, workers in answers.items() if len(workers) > faulty_max), None)
    evicted = [worker_name for worker_name, record in ledger.evicted.items() if record.job == job_name]
    # For each answer that could be correct, count the workers that would then be faulty.
    candidates = list(answers) if quorum_digest is None else [quorum_digest]
    faulty_counts = [len(dict.fromkeys([*evicted, *_dissenting_workers(answers, digest)])) for digest in candidates]
    if min(faulty_counts) > faulty_max:
        _requeue_for_verification(core, attempt)
        _fail_nondeterministic_job(core, attempt, answers, evicted)
        return False
    if quorum_digest is not None:
        for dissenter, (digest, number) in _dissenting_workers(answers, quorum_digest).items():
            quorum = tuple([(number, member) for member, number in answers[quorum_digest].items()])
            _evict(core, WorkerEvicted(dissenter, job_name, stage_index, task, number, digest, quorum_digest, quorum))
    if answer_digest != quorum_digest:
        _requeue_for_verification(core, attempt)
    return answer_digest == quorum_digest


def _dissenting_workers(answers: dict[bytes, dict[str, int]], expected_digest: bytes) -> dict[str, tuple[bytes, int]]:
    """Returns (digest, attempt number) for each worker whose result digest differs from ``expected_digest``."""
    return {
        worker: (digest, number)
        for digest, workers in answers.items()
        if digest != expected_digest
        for worker, number in workers.items()
    }


def _requeue_for_verification(core: Core, attempt: Attempt) -> None:
    """Requeues a task whose result is not confirmed yet, and cancels its other attempts.

    The output is discarded, because the attempt that completes the quorum produces its own.
    """
    stage = attempt.stage
    task = attempt.id.task
    for sibling in [running for running in stage.running[task] if running is not attempt]:
        core.forget(sibling)
        core.cancel(sibling, CancelReason.TWIN_COMMITTED)
    attempt.worker.failures.clear()
    stage.durations.append(core.now_ns - speculation.effective_start_ns(attempt))
    core.put_back(attempt)
    core.discard(attempt)


def _evict(core: Core, record: WorkerEvicted) -> None:
    """Journals an eviction, bans the worker and requeues its running attempts."""
    if record.worker in core.ledger.evicted:
        return
    core.journal(record)
    worker = core.workers.get(record.worker)
    if worker is None:
        return
    for attempt in list(worker.attempts.values()):
        if attempt.state == attempts_of.RUN:
            core.put_back(attempt)
            core.cancel(attempt, CancelReason.MOVED)
    failures.ban(core, worker)


def _fail_nondeterministic_job(
    core: Core, attempt: Attempt, answers: dict[bytes, dict[str, int]], evicted: list[str]
) -> None:
    """Fails a job whose task is nondeterministic, and readmits the workers that the job has evicted."""
    job = attempt.stage.job
    for worker_name in evicted:
        core.journal(WorkerReadmitted(worker_name, job.ledger.name))
        if (worker := core.workers.get(worker_name)) is not None:
            failures.pardon(core, worker)
    worker_names = ", ".join(dict.fromkeys([worker_name for workers in answers.values() for worker_name in workers]))
    evicted_note = f", and {', '.join(evicted)} had differed before" if evicted else ""
    # The driver puts the task's name in front of this text.
    text = (
        f"gives another result each time: {worker_names} do not agree{evicted_note}: make its function deterministic, "
        "or run the job without --verify-tasks; if it is, more workers are wrong than "
        f"--verify-tasks {job.ledger.options.verify_tasks} protects from"
    )
    fail_job(core, job, text, attempt.id)
