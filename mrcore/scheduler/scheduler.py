"""The scheduler: events in, actions out.

It is total: it answers every event in every state, and raises an error only for a defect of its own. It is pure: its
answers follow from the events and times that it was given, and from nothing else, so a story can be played again. The
driver

1. recovers it from the journal's snapshot and records, or from nothing;
2. tells it each event with the time, and ``TimePassed`` every ``config.tick_ns``;
3. carries out the actions of each answer in their order, and nothing behind an ``AppendJournal`` before that record is
   durable;
4. stops for good if the journal fails, because the scheduler then knows more than is durable;
5. may replace the journal by :meth:`Scheduler.snapshot` when all actions so far have been carried out.

Receivers must tolerate duplicates: after a recovery the scheduler repeats actions, and each names a unique attempt or
job.

The scheduler never looks into a task. The worker to which it assigns an attempt gets the task's spec, and passes it to
:func:`mrcore.engine.task.run_task`, which calls ``run`` in the ``tasks.py`` of its kind of stage.
"""

from __future__ import annotations

import heapq
from typing import Any

from mrcore.base.ids import AttemptId, CancelReason, FailureClass
from mrcore.base.tuples import NamedTuple
from mrcore.scheduler import attempt as attempts_of
from mrcore.scheduler import (
    checkers,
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
from mrcore.scheduler import events as of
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
    from mrcore.scheduler.records import Loose
    from mrcore.scheduler.stage import Stage
    from mrcore.scheduler.worker import Worker


COUNTERS_MAX = 10_000
"""How many names of counters a stage may have, because each is a column over all tasks."""
COUNTERS_LEAST = 100
COLUMNS_MAX = 1 << 27
"""A stage of very many tasks may have fewer names: 100, and so many more that their columns have 1 GiB."""


class Output(NamedTuple):
    """A committed output that is there."""

    attempt: AttemptId
    size_bytes: int
    check: int  # XXH3-64 of its bytes
    holder: str  # the worker on whose disk it is; empty: the disk that all share
    digest: bytes = b""  # of its bytes, if workers have agreed on it


class Scheduler:
    """The scheduler of one cluster; made by :meth:`recover`.

    Cost: some 10 us an event, whatever the number of tasks; ``docs/benchmarks.md`` has the figures.

    Attributes:
        config: as given.
        ledger: what is durable; to be read only.
        machines: by name; they count how often each row of their tables fired.
        is_torn: whether an error came out of the middle of an event. Only a new scheduler can go on then.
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
            of.AttemptFinished: _finish,
            of.HeartbeatReceived: leases.renew,
            of.TimePassed: _pass_time,
            of.AttemptFailed: _fail,
            of.FetchFailed: _miss,
            of.OutputPublished: lifecycle.share,
            of.WorkerRegistered: leases.register,
            of.WorkerEnded: leases.end,
            of.WorkerDrained: leases.drain,
            of.JobSubmitted: lifecycle.submit,
            of.JobCancelled: lifecycle.cancel,
        }

    @classmethod
    def recover(cls, config: SchedulerConfig, ledger: Ledger, now_ns: int) -> tuple[Scheduler, list[Action]]:
        """Makes a scheduler that goes on from a ledger; returns it and the actions to carry out first.

        It forgets what was running, because workers register anew. It waits for the workers that hold outputs, and
        publishes once more the outputs of stages that no other stage reads.

        Args:
            config: settings; they may differ from those before.
            ledger: what the one before has left. It belongs to this one from now on.
            now_ns: the time.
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
        return scheduler, scheduler._answer()

    def handle(self, event: of.Event, now_ns: int) -> list[Action]:
        """Returns what is to be done about an event. A time before the last one counts as the last one."""
        core = self._core
        if now_ns > core.now_ns:
            core.now_ns = now_ns
        self.is_torn = True
        self._handlers[type(event)](core, event)
        if core.has_new_pending or core.newly_free:
            placement.place(core)
        if core.completed:
            core.completed = False
            placement.tell_inputs(core)
        self.is_torn = False
        return self._answer()

    def keep(self, record: Loose) -> list[Action]:
        """Returns what is to be done so that a record is durable on which nothing here depends."""
        self._core.journal(record)
        return self._answer()

    def snapshot(self) -> bytes:
        """Returns what is durable, in bytes; a scheduler that recovers from it has the same ledger."""
        return encode_ledger(self.ledger)

    def outputs(self, inputs: InputRange, holder: str | None = None) -> list[Output]:
        """Returns the outputs of a range that are there now: all, or those of one holder.

        Of an output that was made again it returns the new one.
        """
        running = self._core.jobs.get(inputs.job)
        number = None if holder is None else self.ledger.holder_number(holder)
        if running is None or (number is None and holder is not None):
            return []
        stage = running.stages[inputs.stage]
        ledger = stage.ledger
        return [
            self._output(stage, task)
            for task in stage.log[inputs.start : inputs.stop]
            if ledger.attempts[task] != NO_ATTEMPT and (number is None or ledger.holders[task] == number)
        ]

    def output(self, attempt: AttemptId) -> Output | None:
        """Returns the output of an attempt; None if it is not that of its task, or if the job has ended."""
        stage = self._core.stage_of(attempt)
        if stage is None or attempt.attempt == NO_ATTEMPT or stage.ledger.attempts[attempt.task] != attempt.attempt:
            return None
        return self._output(stage, attempt.task)

    def committed(self, attempt: AttemptId) -> Output | None:
        """Returns the output that counts of a task, by any of its attempts; None if there is none now."""
        stage = self._core.stage_of(attempt)
        if stage is None or stage.ledger.attempts[attempt.task] == NO_ATTEMPT:
            return None
        return self._output(stage, attempt.task)

    def is_done(self, attempt: AttemptId) -> bool:
        """Whether all tasks of the stage to which an attempt belongs have an output, or its job has ended."""
        stage = self._core.stage_of(attempt)
        return stage is None or stage.is_done

    def _output(self, stage: Stage, task: int) -> Output:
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
        """Returns why no worker can take any pending task of a running job, with the nearest miss; empty if one could.

        It may be asked each second.
        """
        return waiting.why_waiting(self._core, job)

    def count_pending(self) -> int:
        """Returns how many tasks could start now if there were slots for them."""
        return sum(stage.pending for job in self._core.jobs.values() for stage in job.stages if stage.is_active)

    def slots(self, build: str) -> int:
        """Returns how many attempts of a job that wants a build can run at a time, as far as workers are here."""
        gone = (workers_of.ABSENT, workers_of.LOST)
        here = [worker for worker in self._core.workers.values() if worker.state not in gone]
        return sum(worker.slots for worker in here if build in ("", worker.build))

    def count_workers(self, build: str) -> int:
        """Returns how many workers may get attempts of a job that wants a build, as far as they are here."""
        gone = (workers_of.ABSENT, workers_of.LOST)
        evicted = self.ledger.evicted
        here = [one for one in self._core.workers.values() if one.state not in gone and one.name not in evicted]
        return sum(build in ("", worker.build) for worker in here)

    def hosts(self) -> dict[str, str]:
        """Returns the hosts with live workers, and one of these for each."""
        return {one.host: one.name for one in self._core.workers.values() if one.state == workers_of.LIVE}

    def workers(self) -> list[Worker]:
        """Returns the workers that are known, by name; to be read only."""
        return sorted(self._core.workers.values(), key=lambda worker: worker.name)

    def runs(self, is_wanted: Callable[[str], bool]) -> bool:
        """Whether a worker runs an attempt of a job with a wanted name, also one that it was told to stop."""
        return any(is_wanted(attempt.job) for worker in self._core.workers.values() for attempt in worker.attempts)

    def quiet_s(self, now_ns: int, most_s: float) -> float:
        """Returns for how many seconds no task will be ready to be tried again after a failure, and ``most_s`` at most.

        Then somebody should say that time has passed (:class:`mrcore.scheduler.events.TimePassed`).
        """
        paused = self._core.paused
        return min(most_s, max(0, paused[0][0] - now_ns) / 1e9) if paused else most_s

    def has(self, worker: str, attempt: AttemptId) -> bool:
        """Whether a worker was told to run an attempt that has not ended."""
        known = self._core.workers.get(worker)
        return known is not None and attempt in known.attempts

    def is_lost(self, worker: str) -> bool:
        """Whether a worker's lease has run out and the worker has not come back."""
        return worker in self._core.lost

    @property
    def lost_count(self) -> int:
        """How many leases have run out in this life."""
        return self._core.lost_count

    def _answer(self) -> list[Action]:
        actions = self._core.actions
        self._core.actions = []
        return actions


def _finish(core: Core, event: of.AttemptFinished) -> None:
    worker = leases.speaker(core, event.worker, event.generation)
    attempt = worker.attempts.get(event.attempt) if worker is not None else None
    if attempt is None:
        return  # said twice, or too late to count
    was_running = attempt.state == attempts_of.RUN
    attempt.state = core.attempt.step(attempt.state, attempts_of.FINISHED)
    core.release(attempt)
    if was_running:
        _commit(core, attempt, event)
    else:
        core.discard(attempt)


def _commit(core: Core, attempt: Attempt, event: of.AttemptFinished) -> None:
    """Commits the first attempt of a task that has finished: its output is the task's output from now on.

    If results are checked, it is the first whose answer enough others have given.
    """
    stage = attempt.stage
    worker = attempt.worker
    (name, index, task, number) = attempt.id
    if stage.job.ledger.options.verify_tasks and not verification.hear(core, attempt, event):
        return
    too_many = _names_beyond(stage, event.counters) if event.counters else 0
    has_file = event.output_bytes or event.output_check  # else the output is a number in the result
    holder = worker.name if worker.keeps_outputs and has_file else ""
    counters = {} if too_many else event.counters
    core.journal(
        AttemptCommitted(
            name,
            index,
            task,
            number,
            holder,
            event.output_bytes,
            event.output_check,
            counters,
            event.result,
            event.output_digest,
        )
    )
    stage.tasks[task] = core.task.step(stage.tasks[task], COMMIT)
    twins = stage.running.pop(task)
    if len(twins) > 1:
        for twin in twins:
            if twin is not attempt:
                core.cancel(twin, CancelReason.TWIN_COMMITTED)
    if worker.failures:  # only failures in a row count against a worker
        worker.failures.clear()
    if stage.excluded:
        stage.excluded.pop(worker.name, None)
    stage.failed_on.pop(task, None)
    stage.committed += 1
    stage.log.append(task)
    stage.durations.append(core.now_ns - speculation.begun(attempt))
    if too_many:
        lifecycle.doom(core, stage.job, f"more than {too_many} names of counters: use fewer", attempt.id)
        return
    if stage.is_final:
        stage.job.unpublished += bool(holder)
        core.actions.append(PublishOutput(attempt.id))
    if stage.readers and not stage.pending:  # as long as tasks here wait for slots, readers need none
        for reader in stage.readers.copy():  # jobs that end leave it
            lifecycle.check(core, reader)
    if stage.is_done:
        lifecycle.complete(core, stage)


def _names_beyond(stage: Stage, counters: Mapping[str, int]) -> int:
    """Returns how many names of counters a stage may have if these would be more; else 0."""
    known = stage.ledger.counters
    most = min(COUNTERS_MAX, COUNTERS_LEAST + COLUMNS_MAX // stage.spec.tasks)
    return most if len(known) + sum(name not in known for name in counters) > most else 0


def _fail(core: Core, event: of.AttemptFailed) -> None:
    worker = leases.speaker(core, event.worker, event.generation)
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


def _miss(core: Core, event: of.FetchFailed) -> None:
    if not event.worker or leases.speaker(core, event.worker, event.generation) is not None:
        losses.report(core, event)


def _pass_time(core: Core, event: of.TimePassed) -> None:
    late_ns = core.now_ns - core.ticked_ns - core.config.tick_ns
    if late_ns > core.config.tick_ns and core.ticked_ns:
        leases.extend(core, late_ns)
    core.ticked_ns = core.now_ns
    leases.expire(core)
    failures.readmit(core)
    checkers.reassign(core)
    _release_paused(core)
    if core.free:  # tasks that were kept from a worker for a while, or had no room
        core.has_new_pending = True
        placement.place(core)
    if core.now_ns - core.speculated_ns >= core.config.speculation_interval_ns:
        core.speculated_ns = core.now_ns
        failures.time_out(core)
        speculation.speculate(core)
    placement.yield_slots(core)
    placement.tell_inputs(core)


def _release_paused(core: Core) -> None:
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
