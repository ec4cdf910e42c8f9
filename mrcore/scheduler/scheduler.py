"""The scheduler: a state machine that turns events into actions.

It accepts every event in every state, and raises an exception only on an internal bug. It is also deterministic: its
actions depend only on the events and timestamps that it was given, so any run can be replayed. The caller

1. recovers the scheduler from the journal's snapshot and records, or from an empty ledger;
2. passes it each event with the current time, and ``TimePassed`` every ``config.tick_ns``;
3. executes the returned actions in order, and executes no action after an ``AppendJournal`` until that record is
   durable;
4. stops permanently if a journal write fails, because the scheduler's state is then ahead of the durable state;
5. may replace the journal with :meth:`Scheduler.snapshot` once all actions so far have been executed.

Receivers must tolerate duplicates, because the scheduler repeats actions after recovery. Each action names a unique
attempt or job.

Tasks are opaque to the scheduler. The worker that is assigned an attempt receives the task's spec and passes it to
:func:`mrcore.engine.task.run_task`, which calls ``run`` in the ``tasks.py`` for that kind of stage.
"""

from __future__ import annotations

import heapq
from typing import Any

from mrcore.base.ids import AttemptId, CancelReason, FailureClass
from mrcore.base.tuples import NamedTuple
from mrcore.scheduler import attempt as attempts_of
from mrcore.scheduler import (
    checkers,
    events,
    failures,
    leases,
    lifecycle,
    local_faults,
    losses,
    placement,
    speculation,
    verification,
    waiting,
)
from mrcore.scheduler import worker as workers_of
from mrcore.scheduler.actions import PublishOutput
from mrcore.scheduler.core import Core
from mrcore.scheduler.ledger import encode_ledger
from mrcore.scheduler.records import AttemptCommitted, LifeBegan
from mrcore.scheduler.stage_ledger import NO_ATTEMPT, SHARED
from mrcore.scheduler.task import COMMIT, RELEASED, WAITING

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from mrcore.base.states import Machine
    from mrcore.scheduler.actions import Action, InputRange
    from mrcore.scheduler.attempt import Attempt
    from mrcore.scheduler.config import SchedulerConfig
    from mrcore.scheduler.ledger import Ledger
    from mrcore.scheduler.records import ExternalRecord
    from mrcore.scheduler.stage import Stage
    from mrcore.scheduler.worker import Worker


COUNTERS_MAX = 10_000
"""The maximum number of distinct counters in a stage. Each counter takes an array with one entry per task."""
COUNTERS_GUARANTEED = 100  # the distinct counters that a stage may have regardless of its number of tasks
COLUMNS_MAX = 1 << 27
"""Limits the counter arrays of a very large stage to 1 GiB.

The stage may have ``COUNTERS_GUARANTEED`` counters, plus as many as fit in this many array entries.
"""


class Output(NamedTuple):
    """A committed output that is currently available."""

    attempt: AttemptId
    size_bytes: int
    check: int  # XXH3-64 of its bytes
    holder: str  # the worker that stores it, or empty for shared storage
    digest: bytes = b""  # digest of its bytes, if workers have agreed on one


class Scheduler:
    """The scheduler of one cluster. Create it with :meth:`recover`.

    An event takes about 10 us, regardless of the number of tasks (see ``docs/benchmarks.md``).

    Attributes:
        config: the settings.
        ledger: the durable state. Callers must not modify it.
        machines: the state machines by name. They count how often each transition was taken.
        is_torn: whether an exception interrupted an event and left the state inconsistent. The scheduler must then be
            replaced.
    """

    def __init__(self, config: SchedulerConfig, ledger: Ledger) -> None:
        self.config = config
        self.ledger = ledger
        self.is_torn = False
        core = Core(config, ledger)
        self._core = core
        self.machines: dict[str, Machine] = {
            machine.table.name: machine for machine in (core.job, core.stage, core.task, core.attempt, core.worker)
        }
        self._handlers: dict[type, Callable[[Core, Any], None]] = {
            events.AttemptFinished: _on_attempt_finished,
            events.HeartbeatReceived: leases.renew,
            events.TimePassed: _on_tick,
            events.AttemptFailed: _on_attempt_failed,
            events.FetchFailed: _on_fetch_failed,
            events.OutputPublished: lifecycle.share,
            events.WorkerRegistered: leases.register,
            events.WorkerEnded: leases.end,
            events.WorkerDrained: leases.drain,
            events.JobSubmitted: lifecycle.submit,
            events.JobCancelled: lifecycle.cancel,
        }

    @classmethod
    def recover(cls, config: SchedulerConfig, ledger: Ledger, now_ns: int) -> tuple[Scheduler, list[Action]]:
        """Creates a scheduler that resumes from a ledger. Returns it with the actions to execute first.

        Running attempts are not restored, because workers register again. The scheduler waits for the workers that
        store outputs, and republishes the outputs of final stages.

        Args:
            config: the settings, which may differ from the previous scheduler's.
            ledger: the recovered ledger. The new scheduler takes ownership of it.
            now_ns: the current time.
        """
        scheduler = cls(config, ledger)
        core = scheduler._core
        core.now_ns = now_ns
        core.journal(LifeBegan(ledger.life + 1))
        jobs = list(ledger.jobs.values())
        for job in jobs:
            lifecycle.publish_again(core, job)
        lifecycle.begin(core, [job for job in jobs if not job.outcome])
        for holder in losses.holders(core):
            leases.await_holder(core, holder)
        return scheduler, scheduler._take_actions()

    def handle(self, event: events.Event, now_ns: int) -> list[Action]:
        """Handles an event and returns the actions to execute. ``now_ns`` is clamped so that time never decreases."""
        core = self._core
        if now_ns > core.now_ns:
            core.now_ns = now_ns
        # The flag stays set if a handler raises an exception.
        self.is_torn = True
        self._handlers[type(event)](core, event)
        if core.has_new_pending or core.newly_free:
            placement.place(core)
        if core.completed:
            core.completed = False
            placement.send_new_inputs(core)
        self.is_torn = False
        return self._take_actions()

    def keep(self, record: ExternalRecord) -> list[Action]:
        """Journals a record that does not affect scheduling. Returns the actions that make it durable."""
        self._core.journal(record)
        return self._take_actions()

    def snapshot(self) -> bytes:
        """Returns the serialized ledger. A scheduler that recovers from it has an identical ledger."""
        return encode_ledger(self.ledger)

    def outputs(self, inputs: InputRange, holder: str | None = None) -> list[Output]:
        """Returns the available outputs in a range of a stage's commit log, optionally only those on ``holder``.

        For a task that was recomputed, the new output is returned.
        """
        job = self._core.jobs.get(inputs.job)
        holder_number = None if holder is None else self.ledger.holder_number(holder)
        if job is None or (holder_number is None and holder is not None):
            return []
        stage = job.stages[inputs.stage]
        ledger = stage.ledger
        return [
            self._output(stage, task)
            for task in stage.log[inputs.start : inputs.stop]
            if ledger.attempts[task] != NO_ATTEMPT and (holder_number is None or ledger.holders[task] == holder_number)
        ]

    def output(self, attempt: AttemptId) -> Output | None:
        """Returns an attempt's output, or None if it is not the task's committed output or the job has ended."""
        stage = self._core.stage_of(attempt)
        if stage is None or attempt.attempt == NO_ATTEMPT or stage.ledger.attempts[attempt.task] != attempt.attempt:
            return None
        return self._output(stage, attempt.task)

    def committed(self, attempt: AttemptId) -> Output | None:
        """Returns the committed output of the task that ``attempt`` belongs to, or None if there is none at present."""
        stage = self._core.stage_of(attempt)
        if stage is None or stage.ledger.attempts[attempt.task] == NO_ATTEMPT:
            return None
        return self._output(stage, attempt.task)

    def is_done(self, attempt: AttemptId) -> bool:
        """Whether all tasks of the stage to which an attempt belongs have an output, or its job has ended."""
        stage = self._core.stage_of(attempt)
        return stage is None or stage.is_done

    def _output(self, stage: Stage, task: int) -> Output:
        """Returns the ledger's description of a committed task's output."""
        ledger = stage.ledger
        holder = stage.ledger.holders[task]
        return Output(
            AttemptId(stage.job.ledger.name, stage.index, task, ledger.attempts[task]),
            ledger.sizes[task],
            ledger.checks[task],
            "" if holder == SHARED else self.ledger.holders[holder],
            ledger.digests.get(task, b""),
        )

    def why_waiting(self, job: str) -> str:
        """Explains why no worker can run any pending task of a job. Returns an empty string if some worker can.

        The text names the worker that comes closest. This is cheap enough to call every second.
        """
        return waiting.why_waiting(self._core, job)

    def count_pending(self) -> int:
        """Returns how many tasks could start now if there were slots for them."""
        return sum(stage.pending for job in self._core.jobs.values() for stage in job.stages if stage.is_active)

    def slots(self, build: str) -> int:
        """Returns the total slots of the available workers that have ``build``. An empty build matches all workers."""
        unavailable_states = (workers_of.ABSENT, workers_of.LOST)
        available = [worker for worker in self._core.workers.values() if worker.state not in unavailable_states]
        return sum(worker.slots for worker in available if build in ("", worker.build))

    def count_workers(self, build: str) -> int:
        """Returns how many available, non-evicted workers have ``build``. An empty build matches all workers."""
        unavailable_states = (workers_of.ABSENT, workers_of.LOST)
        evicted = self.ledger.evicted
        available = [
            worker
            for worker in self._core.workers.values()
            if worker.state not in unavailable_states and worker.name not in evicted
        ]
        return sum(build in ("", worker.build) for worker in available)

    def hosts(self) -> dict[str, str]:
        """Returns a map from each host with a live worker to the name of one such worker."""
        return {worker.host: worker.name for worker in self._core.workers.values() if worker.state == workers_of.LIVE}

    def workers(self) -> list[Worker]:
        """Returns all known workers, sorted by name. Callers must not modify them."""
        return sorted(self._core.workers.values(), key=lambda worker: worker.name)

    def runs(self, is_wanted: Callable[[str], bool]) -> bool:
        """Whether any job whose name satisfies ``is_wanted`` has an attempt on a worker, even a cancelled one."""
        return any(is_wanted(attempt.job) for worker in self._core.workers.values() for attempt in worker.attempts)

    def next_retry_delay_s(self, now_ns: int, max_s: float) -> float:
        """Returns the seconds until the next retry back-off ends, capped at ``max_s``.

        The caller should send :class:`mrcore.scheduler.events.TimePassed` after that time.
        """
        paused = self._core.paused
        return min(max_s, max(0, paused[0][0] - now_ns) / 1e9) if paused else max_s

    def has(self, worker: str, attempt: AttemptId) -> bool:
        """Whether an attempt is assigned to a worker and has not ended."""
        worker_state = self._core.workers.get(worker)
        return worker_state is not None and attempt in worker_state.attempts

    def is_lost(self, worker: str) -> bool:
        """Whether a worker's lease has expired and the worker has not registered again."""
        return worker in self._core.lost

    @property
    def lost_count(self) -> int:
        """The number of leases that have expired since this coordinator started."""
        return self._core.lost_count

    def _take_actions(self) -> list[Action]:
        """Returns the accumulated actions and clears the list."""
        actions = self._core.actions
        self._core.actions = []
        return actions


def _on_attempt_finished(core: Core, event: events.AttemptFinished) -> None:
    """Frees a finished attempt's slot and commits its output, or discards the output if the attempt was cancelled."""
    worker = leases.validate_sender(core, event.worker, event.generation)
    attempt = worker.attempts.get(event.attempt) if worker is not None else None
    if attempt is None:
        return  # a duplicate or stale message
    was_running = attempt.state == attempts_of.RUN
    attempt.state = core.attempt.step(attempt.state, attempts_of.FINISHED)
    core.release(attempt)
    if was_running:
        _commit(core, attempt, event)
    else:
        core.discard(attempt)


def _commit(core: Core, attempt: Attempt, event: events.AttemptFinished) -> None:
    """Commits a finished attempt, cancels the task's other attempts, and advances the stage and its readers.

    If the job verifies tasks, the attempt is committed only if enough other workers have reported the same result.
    """
    stage = attempt.stage
    worker = attempt.worker
    (job_name, stage_index, task, attempt_number) = attempt.id
    if stage.job.ledger.options.verify_tasks and not verification.record_and_verify_answer(core, attempt, event):
        return
    exceeded_limit = _exceeded_counter_limit(stage, event.counters) if event.counters else 0
    has_file = event.output_bytes or event.output_check  # otherwise the output is just a number in the result
    holder = worker.name if worker.keeps_outputs and has_file else ""
    counters = {} if exceeded_limit else event.counters
    core.journal(
        AttemptCommitted(
            job_name,
            stage_index,
            task,
            attempt_number,
            holder,
            event.output_bytes,
            event.output_check,
            counters,
            event.result,
            event.output_digest,
        )
    )
    stage.tasks[task] = core.task.step(stage.tasks[task], COMMIT)
    task_attempts = stage.running.pop(task)
    if len(task_attempts) > 1:
        for sibling in task_attempts:
            if sibling is not attempt:
                core.cancel(sibling, CancelReason.TWIN_COMMITTED)
    if worker.failures:  # only consecutive failures count against a worker
        worker.failures.clear()
    if stage.excluded:
        stage.excluded.pop(worker.name, None)
    stage.failed_on.pop(task, None)
    stage.committed += 1
    stage.log.append(task)
    stage.durations.append(core.now_ns - speculation.effective_start_ns(attempt))
    if exceeded_limit:
        lifecycle.fail_job(core, stage.job, f"more than {exceeded_limit} names of counters: use fewer", attempt.id)
        return
    if stage.is_final:
        stage.job.unpublished += bool(holder)
        core.actions.append(PublishOutput(attempt.id))
    if stage.readers and not stage.pending:  # readers need no slots while this stage has tasks waiting for one
        for reader in stage.readers.copy():  # copied, because ending a job removes its stages from this list
            lifecycle.check(core, reader)
    if stage.is_done:
        lifecycle.complete(core, stage)


def _exceeded_counter_limit(stage: Stage, counters: Mapping[str, int]) -> int:
    """Returns the stage's limit on distinct counter names if adding ``counters`` would exceed it, and otherwise 0."""
    existing = stage.ledger.counters
    limit = min(COUNTERS_MAX, COUNTERS_GUARANTEED + COLUMNS_MAX // stage.spec.tasks)
    return limit if len(existing) + sum(name not in existing for name in counters) > limit else 0


def _on_attempt_failed(core: Core, event: events.AttemptFailed) -> None:
    """Frees a failed attempt's slot and, unless the attempt was cancelled, applies the policy for its failure."""
    worker = leases.validate_sender(core, event.worker, event.generation)
    attempt = worker.attempts.get(event.attempt) if worker is not None else None
    if attempt is None:
        return
    was_running = attempt.state == attempts_of.RUN
    attempt.state = core.attempt.step(attempt.state, attempts_of.FAILED)
    core.release(attempt)
    if was_running and event.is_local_fault and event.failure is FailureClass.DISK_FULL:
        local_faults.fail_on_full_disk(core, attempt, event.text)
    elif was_running and event.is_local_fault:
        local_faults.fail(core, attempt, event.text)
    elif was_running:
        failures.fail(core, attempt, event.failure, event.text, event.record)


def _on_fetch_failed(core: Core, event: events.FetchFailed) -> None:
    """Handles a fetch failure reported by the coordinator or by a worker's current generation."""
    if not event.worker or leases.validate_sender(core, event.worker, event.generation) is not None:
        losses.report(core, event)


def _on_tick(core: Core, event: events.TimePassed) -> None:
    """Runs the periodic work: lease expiry, retries, timeouts, speculation and preemption."""
    # A late tick means that the coordinator itself stalled, which must not expire the workers' leases.
    late_ns = core.now_ns - core.ticked_ns - core.config.tick_ns
    if late_ns > core.config.tick_ns and core.ticked_ns:
        leases.extend(core, late_ns)
    core.ticked_ns = core.now_ns
    leases.expire(core)
    failures.readmit(core)
    checkers.reassign(core)
    _release_paused(core)
    if core.free:  # retry tasks that were temporarily barred from a worker or did not fit
        core.has_new_pending = True
        placement.place(core)
    if core.now_ns - core.speculated_ns >= core.config.speculation_interval_ns:
        core.speculated_ns = core.now_ns
        failures.time_out(core)
        speculation.speculate(core)
    placement.preempt_waiting_attempts(core)
    placement.send_new_inputs(core)


def _release_paused(core: Core) -> None:
    """Requeues the tasks whose retry back-off has elapsed."""
    paused = core.paused
    by_number = {job.number: job for job in core.jobs.values()} if paused else {}
    while paused and paused[0][0] <= core.now_ns:
        _, number, index, task = heapq.heappop(paused)
        job = by_number.get(number)
        if job is not None:
            stage = job.stages[index]
            assert stage.tasks[task] == WAITING
            stage.tasks[task] = core.task.step(stage.tasks[task], RELEASED)
            core.requeue(stage, task)
