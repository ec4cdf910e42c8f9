"""Leases: which workers live, as far as the scheduler can know.

A worker that registers gets a lease, which its heartbeats renew, and a generation above all that were ever given. When
the lease is over, the worker is lost. When its process has ended, its attempts are over at once, but the scheduler
waits for the outputs that it holds until the lease is over. When its connection has broken, its attempts go on for as
long as the lease. A message under any generation but the worker's last one changes nothing, and the scheduler answers
that the generation is over (leases: Gray and Cheriton, SOSP 1989; fencing by generations: Burrows, Chubby, OSDI 2006,
section 2.4).
"""

from __future__ import annotations

from mrcore.base.ids import CancelReason, FailureClass
from mrcore.scheduler import attempt as attempts_of
from mrcore.scheduler import failures, losses, resumption
from mrcore.scheduler import worker as workers_of
from mrcore.scheduler.actions import CancelAttempt, GrantLease, RevokeLease
from mrcore.scheduler.events import EndCause
from mrcore.scheduler.worker import LIFE_SHIFT, Worker

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.scheduler.core import Core
    from mrcore.scheduler.events import HeartbeatReceived, WorkerDrained, WorkerEnded, WorkerRegistered

LOST_MAX = 1000
"""How many lost workers are remembered. They serve only to count the heartbeats of zombies."""


def register(core: Core, event: WorkerRegistered) -> None:
    """Gives a worker a lease. It may go on with attempts that it ran under the last one, and the others are over."""
    old = core.workers.get(event.worker)
    if old is not None and old.state == workers_of.LOST:
        old = None
    core.lost.pop(event.worker, None)
    core.generation += 1
    worker = Worker(
        event.worker,
        (core.ledger.life << LIFE_SHIFT) + core.generation,
        event.host,
        event.slots,
        event.memory_bytes,
        event.cpu_milli,
        event.keeps_outputs,
        event.build,
        event.resumes,
    )
    core.workers[event.worker] = worker
    core.actions.append(GrantLease(worker.name, worker.generation, core.config.lease_ns, core.config.heartbeat_ns))
    if old is not None:
        old.state = core.worker.step(old.state, workers_of.REGISTERED)
        resumption.move(core, old, worker, event)
        _retire(core, old)
    resumption.adopt_or_stop(core, worker, event)
    core.renew(worker)
    if worker.free_slots > 0:
        core.free[worker.name] = worker
        core.newly_free.append(worker)
    if worker.name in core.ledger.evicted:
        failures.ban(core, worker)


def await_holder(core: Core, name: str) -> None:
    """Gives a worker that holds outputs the time of a lease to come back after a recovery."""
    worker = Worker(name, 0)
    core.workers[name] = worker
    worker.state = core.worker.step(worker.state, workers_of.ENDED)
    core.renew(worker)


def speaker(core: Core, name: str, generation: int) -> Worker | None:
    """Returns the worker if this is its last generation.

    Otherwise has the sender told that the generation is over, and returns None.
    """
    worker = core.workers.get(name)
    if worker is None or worker.generation != generation or worker.state in workers_of.GONE:
        core.actions.append(RevokeLease(name, generation))
        return None
    return worker


def renew(core: Core, event: HeartbeatReceived) -> None:
    """Handles a heartbeat: renews the worker's lease and notes what it runs."""
    worker = speaker(core, event.worker, event.generation)
    if worker is None:
        known = core.workers.get(event.worker)
        if known is not None and known.generation == event.generation:
            known.state = core.worker.step(known.state, workers_of.HEARD)
        return
    worker.state = core.worker.step(worker.state, workers_of.HEARD)
    core.renew(worker)
    now_ns = core.now_ns
    attempts = worker.attempts
    for name, progress_bytes in event.running:
        attempt = attempts.get(name)
        if attempt is None:
            core.actions.append(CancelAttempt(worker.name, worker.generation, name, CancelReason.UNKNOWN))
            continue
        attempt.listed_ns = now_ns
        if progress_bytes > attempt.progress_bytes:
            attempt.progress_bytes = progress_bytes
            attempt.progress_ns = now_ns
    if any(attempt.listed_ns != now_ns for attempt in attempts.values()):  # counting is not enough: it may list others
        _drop_unlisted(core, worker)


def _drop_unlisted(core: Core, worker: Worker) -> None:
    """Ends attempts that a worker has not listed for the time of a lease, because it cannot be running them."""
    long_ago_ns = core.now_ns - core.config.lease_ns
    for attempt in list(worker.attempts.values()):
        if attempt.listed_ns <= long_ago_ns:
            ran = attempt.state == attempts_of.RUN
            attempt.state = core.attempt.step(attempt.state, attempts_of.VANISHED)
            core.release(attempt)
            if ran:  # the message to start it may still be under way: this one comes after it
                core.put_back(attempt)
                core.actions.append(CancelAttempt(worker.name, worker.generation, attempt.id, CancelReason.UNKNOWN))


def drain(core: Core, event: WorkerDrained) -> None:
    """Gives a worker no new attempts from now on."""
    worker = speaker(core, event.worker, event.generation)
    if worker is not None and worker.state != workers_of.DRAINING:
        worker.state = core.worker.step(worker.state, workers_of.DRAINED)
        core.free.pop(worker.name, None)
        core.avoided.pop(worker.name, None)


def end(core: Core, event: WorkerEnded) -> None:
    """Handles the end of a worker's process or connection. Attempts survive a connection that breaks."""
    worker = core.workers.get(event.worker)
    if worker is None or worker.generation != event.generation or worker.state in (workers_of.ABSENT, workers_of.LOST):
        return
    if event.cause is EndCause.BROKEN:
        if worker.state != workers_of.SUSPENDED:
            worker.state = core.worker.step(worker.state, workers_of.CUT_OFF)
            core.free.pop(worker.name, None)
            core.avoided.pop(worker.name, None)
        return
    worker.state = core.worker.step(worker.state, workers_of.ENDED)
    if event.cause is EndCause.PROCESS_ENDED:
        for attempt in list(worker.attempts.values()):
            if attempt.state == attempts_of.RUN:
                alone = len(worker.attempts) == 1  # with several, nobody knows which one read the record
                attempt.state = core.attempt.step(attempt.state, attempts_of.FAILED)
                core.release(attempt)
                text = event.text or f"the process of worker {worker.name} died"
                failures.fail(core, attempt, FailureClass.LOST_WORKER, text, event.record if alone else b"")
    _retire(core, worker)


def expire(core: Core) -> None:
    """Gives up workers whose lease is over, and the outputs that they hold."""
    leases = core.leases
    lost = set()
    while leases:
        worker = next(iter(leases.values()))
        if worker.expires_ns > core.now_ns:
            break
        del leases[worker.name]
        worker.state = core.worker.step(worker.state, workers_of.SILENT)
        core.lost[worker.name] = worker
        core.lost_count += 1
        if len(core.lost) > LOST_MAX:
            forgotten, _ = core.lost.popitem(last=False)
            del core.workers[forgotten]
        _retire(core, worker)
        lost.add(worker.name)
    if lost:
        losses.lose_all_of(core, lost)


def extend(core: Core, late_ns: int) -> None:
    """Extends leases by the time that this process has slept: what workers said meanwhile is still to be read."""
    latest_ns = core.now_ns + core.config.lease_ns  # for workers that were heard since
    for worker in core.leases.values():
        worker.expires_ns = min(worker.expires_ns + late_ns, latest_ns)
        for attempt in worker.attempts.values():
            attempt.progress_ns += late_ns
    for job in core.jobs.values():
        for stage in job.stages:
            stage.opened_ns += late_ns


def _retire(core: Core, worker: Worker) -> None:
    """Ends the attempts of a generation, by no fault of theirs."""
    core.free.pop(worker.name, None)
    core.avoided.pop(worker.name, None)
    for attempt in list(worker.attempts.values()):
        ran = attempt.state == attempts_of.RUN
        attempt.state = core.attempt.step(attempt.state, attempts_of.LOST)
        core.release(attempt)
        if ran:
            core.put_back(attempt)
