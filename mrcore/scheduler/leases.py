"""Leases: how the scheduler determines which workers are alive.

A worker that registers gets a lease, which its heartbeats renew, and a generation number greater than any issued
before.

- When the lease expires, the worker is lost.
- When the worker's process exits, its attempts end at once, but its outputs are not declared lost until the lease
  expires.
- When its connection breaks, its attempts continue for as long as the lease lasts.

A message with any generation but the worker's latest is ignored, and answered with ``RevokeLease``. For leases, see
Gray and Cheriton, SOSP 1989. For fencing by generations, see Burrows, Chubby, OSDI 2006, section 2.4.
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
"""The maximum number of lost workers to remember. They are kept only to count heartbeats from expired leases."""


def register(core: Core, event: WorkerRegistered) -> None:
    """Grants a worker a lease and a new generation.

    The worker may resume attempts from its previous generation. The attempts that it does not resume are ended.
    """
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
    """After a recovery, gives a worker that holds outputs one lease period to register again."""
    worker = Worker(name, 0)
    core.workers[name] = worker
    worker.state = core.worker.step(worker.state, workers_of.ENDED)
    core.renew(worker)


def validate_sender(core: Core, name: str, generation: int) -> Worker | None:
    """Returns the worker that sent a message, if ``generation`` is its current generation.

    Otherwise queues a ``RevokeLease`` for the sender, and returns None.
    """
    worker = core.workers.get(name)
    if worker is None or worker.generation != generation or worker.state in workers_of.GONE:
        core.actions.append(RevokeLease(name, generation))
        return None
    return worker


def renew(core: Core, event: HeartbeatReceived) -> None:
    """Handles a heartbeat: renews the worker's lease, and reconciles the attempts that it lists."""
    worker = validate_sender(core, event.worker, event.generation)
    if worker is None:
        stale_worker = core.workers.get(event.worker)
        if stale_worker is not None and stale_worker.generation == event.generation:
            stale_worker.state = core.worker.step(stale_worker.state, workers_of.HEARD)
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
    # Comparing counts would not suffice, because the heartbeat may list unknown attempts.
    if any(attempt.listed_ns != now_ns for attempt in attempts.values()):
        _drop_unlisted(core, worker)


def _drop_unlisted(core: Core, worker: Worker) -> None:
    """Ends the attempts that a worker has not listed for a whole lease period, since it cannot be running them."""
    cutoff_ns = core.now_ns - core.config.lease_ns
    for attempt in list(worker.attempts.values()):
        if attempt.listed_ns <= cutoff_ns:
            was_running = attempt.state == attempts_of.RUN
            attempt.state = core.attempt.step(attempt.state, attempts_of.VANISHED)
            core.release(attempt)
            if was_running:  # the start message may still be in transit, and this cancellation will follow it
                core.put_back(attempt)
                core.actions.append(CancelAttempt(worker.name, worker.generation, attempt.id, CancelReason.UNKNOWN))


def drain(core: Core, event: WorkerDrained) -> None:
    """Gives a worker no new attempts from now on."""
    worker = validate_sender(core, event.worker, event.generation)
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
                # With several attempts, it is unknown which was reading the record.
                is_only_attempt = len(worker.attempts) == 1
                attempt.state = core.attempt.step(attempt.state, attempts_of.FAILED)
                core.release(attempt)
                text = event.text or f"the process of worker {worker.name} died"
                failures.fail(core, attempt, FailureClass.LOST_WORKER, text, event.record if is_only_attempt else b"")
    _retire(core, worker)


def expire(core: Core) -> None:
    """Declares the workers with expired leases lost, along with the outputs that they hold."""
    leases = core.leases
    lost_names = set()
    while leases:
        worker = next(iter(leases.values()))
        if worker.expires_ns > core.now_ns:
            break
        del leases[worker.name]
        worker.state = core.worker.step(worker.state, workers_of.SILENT)
        core.lost[worker.name] = worker
        core.lost_count += 1
        if len(core.lost) > LOST_MAX:
            oldest_name, _ = core.lost.popitem(last=False)
            del core.workers[oldest_name]
        _retire(core, worker)
        lost_names.add(worker.name)
    if lost_names:
        losses.lose_all_of(core, lost_names)


def extend(core: Core, late_ns: int) -> None:
    """Extends leases and timeouts by ``late_ns``, the time for which this process was suspended.

    The heartbeats that workers sent in the meantime have not been read yet.
    """
    latest_ns = core.now_ns + core.config.lease_ns  # caps the leases that were renewed after the suspension
    for worker in core.leases.values():
        worker.expires_ns = min(worker.expires_ns + late_ns, latest_ns)
        for attempt in worker.attempts.values():
            attempt.progress_ns += late_ns
    for job in core.jobs.values():
        for stage in job.stages:
            stage.opened_ns += late_ns


def _retire(core: Core, worker: Worker) -> None:
    """Ends all attempts of a worker that is gone or has registered again; requeues their tasks without penalty."""
    core.free.pop(worker.name, None)
    core.avoided.pop(worker.name, None)
    for attempt in list(worker.attempts.values()):
        was_running = attempt.state == attempts_of.RUN
        attempt.state = core.attempt.step(attempt.state, attempts_of.LOST)
        core.release(attempt)
        if was_running:
            core.put_back(attempt)
