"""Verification: the output of a task counts when G + 1 different workers have given the same answer.

A job asks for it with ``JobOptions.verify_tasks``, which is G. An answer is all that an attempt says of its task: a
digest of the output, its size, the counters and the result. Each answer is a record, so that nobody can change his own
after a crash, and its output is removed. Then another worker runs the task (:mod:`mrcore.scheduler.checkers`). The
attempt whose answer makes it G + 1 is committed, so the holder of an output is always one that agrees.

If two answers differ, somebody is wrong, or the task gives another result each time. These are told apart by counting.
Assume that the function is deterministic and that at most G workers are wrong. Then one answer is right, and whoever
gave another one is wrong. If that makes more than G wrong workers whichever answer is right, together with those that
this job has evicted already, the assumption does not hold: the job fails with a line that names the task, and the
workers that it has evicted get work again. It follows that G workers can neither have a wrong output committed nor make
the job fail in this way, and that 2 G + 1 answers always decide.

Otherwise, a worker that gave another answer than G + 1 others is evicted: it gets no work of any job any more. The
record has both answers. What it holds stays valid, because others have agreed to it, and readers check what they get.
"""

from __future__ import annotations

import hashlib

import msgspec

from mrcore.base.ids import CancelReason
from mrcore.scheduler import attempt as attempts_of
from mrcore.scheduler import failures, speculation
from mrcore.scheduler.checkers import agreeing, draw_lot
from mrcore.scheduler.lifecycle import doom
from mrcore.scheduler.records import AnswerGiven, WorkerEvicted, WorkerReadmitted

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.scheduler.attempt import Attempt
    from mrcore.scheduler.core import Core
    from mrcore.scheduler.events import AttemptFinished


def digest_of(event: AttemptFinished) -> bytes:
    """Returns the digest of an answer: 32 bytes, BLAKE2b of all that counts of it."""
    counters = sorted(event.counters.items())
    said = (event.output_bytes, event.output_check, event.output_digest, counters, event.result)
    return hashlib.blake2b(msgspec.msgpack.encode(said), digest_size=32).digest()


def hear(core: Core, attempt: Attempt, event: AttemptFinished) -> bool:
    """Takes the answer of an attempt that has finished; returns whether its output may be committed."""
    (name, index, task, number) = attempt.id
    worker = attempt.worker
    ledger = core.ledger
    said = digest_of(event)
    lot = draw_lot(ledger.lot, core.now_ns)
    core.journal(AnswerGiven(name, index, task, number, worker.name, worker.host, said, event.output_digest, lot))
    answers = agreeing(attempt.stage.ledger.answers[task])
    further = attempt.stage.job.ledger.options.verify_tasks
    right = next((digest for digest, workers in answers.items() if len(workers) > further), None)
    evicted = [one for one, record in ledger.evicted.items() if record.job == name]
    wrong = [[*evicted, *_differing(answers, digest)] for digest in (answers if right is None else [right])]
    if min(len(dict.fromkeys(some)) for some in wrong) > further:
        _set_aside(core, attempt)
        _give_up(core, attempt, answers, evicted)
        return False
    if right is not None:
        for one, (digest, number) in _differing(answers, right).items():
            others = tuple([(number, other) for other, number in answers[right].items()])
            _evict(core, WorkerEvicted(one, name, index, task, number, digest, right, others))
    if said != right:
        _set_aside(core, attempt)
    return said == right


def _differing(answers: dict[bytes, dict[str, int]], right: bytes) -> dict[str, tuple[bytes, int]]:
    """Returns the workers that gave another answer than ``right``, with that answer and the attempt."""
    return {
        worker: (digest, number)
        for digest, workers in answers.items()
        if digest != right
        for worker, number in workers.items()
    }


def _set_aside(core: Core, attempt: Attempt) -> None:
    """Has a task run again whose answer is noted. The output is not needed: the last one that agrees has another."""
    stage = attempt.stage
    task = attempt.id.task
    for twin in [one for one in stage.running[task] if one is not attempt]:
        core.forget(twin)
        core.cancel(twin, CancelReason.TWIN_COMMITTED)
    attempt.worker.failures.clear()
    stage.durations.append(core.now_ns - speculation.begun(attempt))
    core.put_back(attempt)
    core.discard(attempt)


def _evict(core: Core, record: WorkerEvicted) -> None:
    """Gives a worker no work any more, and has others do what it does now."""
    if record.worker in core.ledger.evicted:
        return
    core.journal(record)
    worker = core.workers.get(record.worker)
    for attempt in list(worker.attempts.values()) if worker is not None else ():
        if attempt.state == attempts_of.RUN:
            core.put_back(attempt)
            core.cancel(attempt, CancelReason.MOVED)
    if worker is not None:
        failures.ban(core, worker)


def _give_up(core: Core, attempt: Attempt, answers: dict[bytes, dict[str, int]], evicted: list[str]) -> None:
    """Fails a job whose task gives another result each time, and gives work again to those who were blamed for it."""
    job = attempt.stage.job
    for one in evicted:
        core.journal(WorkerReadmitted(one, job.ledger.name))
        if (worker := core.workers.get(one)) is not None:
            failures.pardon(core, worker)
    who = ", ".join(dict.fromkeys([one for workers in answers.values() for one in workers]))
    before = f", and {', '.join(evicted)} had differed before" if evicted else ""
    text = (
        f"gives another result each time: {who} do not agree{before}: make its function deterministic, or run the job "
        "without --verify-tasks; if it is, more workers are wrong than "
        f"--verify-tasks {job.ledger.options.verify_tasks} protects from"
    )
    doom(core, job, text, attempt.id)
