"""The ledger: the part of the scheduler's state that survives a crash.

The ledger is derived from the journal records alone. Only :meth:`Ledger.apply` changes it, both in normal operation and
during recovery, so a recovered ledger equals the original by construction. It does not record which attempts run where,
which workers are alive or which attempts are slow: a new coordinator rediscovers that.

Task state is stored in parallel arrays: about 29 bytes per task, plus 8 per counter. A snapshot stores these arrays in
little-endian order and everything else as msgpack (see ``_Image``). The five arrays of a stage are the committed
attempt (i32, -1 for none), the index of the holder, which is the worker that stores the output (i32, -1 for shared
storage), the output size in bytes (i64), the output checksum (u64) and the number of failures charged to the task
(u16). Each counter is an array of i64.
"""

from __future__ import annotations

import sys
from array import array
from typing import Any

import msgspec

from mrcore.base.ids import AttemptId
from mrcore.scheduler.records import (
    AnswerGiven,
    AttemptCharged,
    AttemptCommitted,
    DatasetRemoved,
    DatasetWritten,
    DriverLeft,
    JobAdmitted,
    JobEnded,
    LifeBegan,
    OptionsChanged,
    OutputLost,
    OutputShared,
    Record,
    RecordSkipped,
    WorkerEvicted,
    WorkerReadmitted,
)
from mrcore.scheduler.spec import JobOptions, StageSpec
from mrcore.scheduler.stage_ledger import NO_ATTEMPT, SHARED, StageLedger

ENDED_MAX = 1000
"""How many ended jobs, and how many removed datasets, are remembered in order to recognize duplicate requests."""
EVICTED_MAX = 1000
"""How many evicted workers are remembered."""


class JobLedger:
    """The durable state of a job.

    Attributes:
        name: the job's name.
        specs: the specification of each stage.
        stages: the ledger of each stage, in the same order; empty once the job has ended.
        options: the most recently submitted options.
        payload: opaque bytes supplied by the driver.
        counters: counter totals over all tasks.
        skipped: the total number of bad input records that the tasks skip.
        outcome: the job's final state, or empty while it runs.
        error: the error message if the job failed.
        published: for a successful job, the committed attempt numbers of each final stage, whose outputs have their
            final names. Snapshots omit this.
    """

    __slots__ = (
        "counters", "error", "name", "options", "outcome", "payload", "published", "skipped", "specs", "stages",
    )  # fmt: skip

    def __init__(self, name: str, specs: tuple[StageSpec, ...], options: JobOptions, payload: bytes) -> None:
        self.name = name
        self.specs = specs
        self.options = options
        self.payload = payload
        self.stages = [StageLedger(spec.tasks) for spec in specs]
        self.counters: dict[str, int] = {}
        self.skipped = 0
        self.outcome = ""
        self.error = ""
        self.published: dict[int, array[int]] = {}

    def finals(self) -> list[int]:
        """Returns the indexes of the final stages, which no other stage of the job reads."""
        source_indexes = {index for spec in self.specs for index in spec.reads}
        return [index for index in range(len(self.specs)) if index not in source_indexes]


class Ledger:
    """The scheduler's durable state: jobs, their committed attempts, datasets and evicted workers.

    Attributes:
        life: the coordinator's incarnation number, which is how many times a coordinator has started.
        jobs: the running and recently ended jobs, by name. Ended jobs are in the order in which they ended.
        holders: the names of workers that store outputs, indexed by holder number; cleared when no job is running.
        datasets: the existing datasets, by name.
        waiting: the names of jobs whose driver has left and that wait indefinitely for another driver.
        past: the ids of recently removed datasets. A request to write one of these ids again is a stale retry.
        evicted: the eviction record, with its evidence, of each worker that no longer gets attempts, by worker name.
        lot: the seed for choosing verifying workers, from the latest ``AnswerGiven`` record.
    """

    __slots__ = (
        "_appliers", "_ended", "_numbers", "datasets", "evicted", "holders", "jobs", "life", "lot", "past", "waiting",
    )  # fmt: skip

    def __init__(self) -> None:
        self.life = 0
        self.lot = 0
        self.jobs: dict[str, JobLedger] = {}
        self.holders: list[str] = []
        self.datasets: dict[str, DatasetWritten] = {}
        self.waiting: dict[str, None] = {}
        self.past: dict[str, None] = {}
        self.evicted: dict[str, WorkerEvicted] = {}
        self._numbers: dict[str, int] = {"": SHARED}
        self._ended = 0  # number of ended jobs in self.jobs
        self._appliers: dict[type, Any] = {
            AttemptCommitted: self._apply_attempt_committed,
            AttemptCharged: self._apply_attempt_charged,
            OutputLost: self._apply_output_lost,
            OutputShared: self._apply_output_shared,
            RecordSkipped: self._apply_record_skipped,
            JobAdmitted: self._apply_job_admitted,
            JobEnded: self._apply_job_ended,
            LifeBegan: self._apply_life_began,
            OptionsChanged: self._apply_options_changed,
            DatasetWritten: self._apply_dataset_written,
            DatasetRemoved: self._apply_dataset_removed,
            DriverLeft: self._apply_driver_left,
            AnswerGiven: self._apply_answer_given,
            WorkerEvicted: self._apply_worker_evicted,
            WorkerReadmitted: self._apply_worker_readmitted,
        }

    def apply(self, record: Record) -> None:
        """Applies a journal record. A record that contradicts the ledger is a bug and raises an exception."""
        self._appliers[type(record)](record)

    def holder_number(self, name: str) -> int | None:
        """Returns a worker's index in ``holders``, or None if it has not stored any output."""
        return self._numbers.get(name)

    def is_holder(self, worker: str, job: str) -> bool:
        """Whether a worker stores any output of a job. Scans all tasks, at a few nanoseconds each."""
        number = self._numbers.get(worker)
        return number is not None and any(number in stage.holders for stage in self.jobs[job].stages)

    def may_have_output(self, attempt: AttemptId) -> bool:
        """Whether an attempt's output may still be in use, because it is the committed output of its task.

        For a job that has succeeded, this refers to its final outputs. If those are no longer known, returns True.
        """
        job = self.jobs.get(attempt.job)
        if job is None:
            return False
        if job.outcome == "succeeded" and not job.published:
            return True  # restored from a snapshot, which omits job.published
        stages = {index: stage.attempts for index, stage in enumerate(job.stages)} or job.published
        attempts = stages.get(attempt.stage, ())
        return 0 <= attempt.task < len(attempts) and attempts[attempt.task] == attempt.attempt != NO_ATTEMPT

    def _apply_life_began(self, record: LifeBegan) -> None:
        assert record.life > self.life
        self.life = record.life

    def _apply_job_admitted(self, record: JobAdmitted) -> None:
        assert record.job not in self.jobs
        self.jobs[record.job] = JobLedger(record.job, record.stages, record.options, record.payload)

    def _apply_options_changed(self, record: OptionsChanged) -> None:
        job = self.jobs[record.job]
        job.options = record.options
        if record.stages:
            job.specs = record.stages
            job.payload = record.payload
            job.skipped -= sum([stage.forget_failures() for stage in job.stages])

    def _apply_attempt_committed(self, record: AttemptCommitted) -> None:
        """Stores a committed attempt's output metadata and result, and updates the job's counter totals."""
        job = self.jobs[record.job]
        stage = job.stages[record.stage]
        task = record.task
        assert stage.attempts[task] == NO_ATTEMPT
        stage.attempts[task] = record.attempt
        if record.holder:
            stage.holders[task] = self._intern_holder(record.holder)
        stage.sizes[task] = record.output_bytes
        stage.checks[task] = record.output_check
        # A recomputed task replaces its earlier counter values, so add only the difference to the totals.
        totals = job.counters
        counters = record.counters
        for name, count in counters.items():
            column = stage.column(name)
            totals[name] = totals.get(name, 0) + count - column[task]
            column[task] = count
        if len(counters) < len(stage.counters):
            for name, column in stage.counters.items():
                if column[task] and name not in counters:  # left by an attempt whose output was lost
                    totals[name] -= column[task]
                    column[task] = 0
        if record.result:
            stage.results[task] = record.result
        if record.output_digest:
            stage.digests[task] = record.output_digest
        if stage.answers:
            stage.settle(task, record.attempt)

    def _apply_output_lost(self, record: OutputLost) -> None:
        """Clears a task's committed output, and records that its attempt can never be committed again."""
        stage = self.jobs[record.job].stages[record.stage]
        task = record.task
        assert stage.attempts[task] == record.attempt
        stage.attempts[task] = NO_ATTEMPT
        stage.holders[task] = SHARED
        stage.sizes[task] = 0
        stage.checks[task] = 0
        stage.digests.pop(task, None)
        stage.results.pop(task, None)  # keep the counters, since the task may never run again
        stage.spent.setdefault(task, []).append(record.attempt)

    def _apply_output_shared(self, record: OutputShared) -> None:
        stage = self.jobs[record.job].stages[record.stage]
        assert stage.attempts[record.task] == record.attempt
        stage.holders[record.task] = SHARED

    def _apply_attempt_charged(self, record: AttemptCharged) -> None:
        """Counts a failure against a task, and against the input record that caused it if that is known."""
        stage = self.jobs[record.job].stages[record.stage]
        stage.failures[record.task] += 1
        stage.spent.setdefault(record.task, []).append(record.attempt)
        if record.record:
            key = (record.task, record.record)
            stage.charged[key] = stage.charged.get(key, 0) + 1

    def _apply_record_skipped(self, record: RecordSkipped) -> None:
        job = self.jobs[record.job]
        stage = job.stages[record.stage]
        stage.skipped.setdefault(record.task, []).append(record.record)
        stage.charged.pop((record.task, record.record), None)
        stage.failures[record.task] = 0  # the bad record is skipped from now on, so the task gets all its retries back
        job.skipped += 1

    def _apply_job_ended(self, record: JobEnded) -> None:
        """Records a job's outcome, frees its per-task state, and drops the oldest ended job if too many are kept."""
        # Reinsert the job to keep ended jobs in the order in which they ended.
        job = self.jobs.pop(record.job)
        self.jobs[record.job] = job
        job.outcome = record.outcome
        job.error = record.error
        if record.outcome == "succeeded":
            job.published = {index: job.stages[index].attempts for index in job.finals()}
        job.stages = []
        # Drop the input sizes and locations: they take about 200 bytes per task, and many ended jobs are kept.
        job.specs = tuple([msgspec.structs.replace(spec, task_bytes=0, hosts=()) for spec in job.specs])
        self._ended += 1
        if self._ended == len(self.jobs):  # no job is running, so no holder number is in use
            self.holders.clear()
            self._numbers = {"": SHARED}
        if self._ended > ENDED_MAX:
            del self.jobs[next(name for name, candidate in self.jobs.items() if candidate.outcome)]
            self._ended -= 1

    def _apply_dataset_written(self, record: DatasetWritten) -> None:
        assert record.name not in self.datasets
        self.datasets[record.name] = record

    def _apply_dataset_removed(self, record: DatasetRemoved) -> None:
        self.past[self.datasets.pop(record.name).id] = None
        if len(self.past) > ENDED_MAX:
            del self.past[next(iter(self.past))]

    def _apply_driver_left(self, record: DriverLeft) -> None:
        self.waiting.pop(record.job, None)
        if record.waits:
            self.waiting[record.job] = None

    def _apply_answer_given(self, record: AnswerGiven) -> None:
        self.jobs[record.job].stages[record.stage].answers.setdefault(record.task, []).append(record)
        self.lot = record.lot

    def _apply_worker_evicted(self, record: WorkerEvicted) -> None:
        self.evicted[record.worker] = record
        if len(self.evicted) > EVICTED_MAX:
            del self.evicted[next(iter(self.evicted))]

    def _apply_worker_readmitted(self, record: WorkerReadmitted) -> None:
        self.evicted.pop(record.worker, None)

    def _intern_holder(self, holder: str) -> int:
        """Returns a worker's index in ``holders``, appending the worker if it is new."""
        number = self._numbers.get(holder)
        if number is None:
            number = len(self.holders)
            self._numbers[holder] = number
            self.holders.append(holder)
        return number


class _StageImage(msgspec.Struct, frozen=True, array_like=True):
    """The serialized form of a ``StageLedger``."""

    arrays: tuple[bytes, bytes, bytes, bytes, bytes]
    counters: tuple[tuple[str, bytes], ...]
    results: tuple[tuple[int, bytes], ...]
    charged: tuple[tuple[int, bytes, int], ...]
    skipped: tuple[tuple[int, tuple[bytes, ...]], ...]
    spent: tuple[tuple[int, tuple[int, ...]], ...] = ()
    answers: tuple[AnswerGiven, ...] = ()
    digests: tuple[tuple[int, bytes], ...] = ()


class _JobImage(msgspec.Struct, frozen=True, array_like=True):
    """The serialized form of a ``JobLedger``."""

    name: str
    specs: tuple[StageSpec, ...]
    options: JobOptions
    payload: bytes
    counters: tuple[tuple[str, int | str], ...]  # a total that exceeds 64 bits is a decimal string
    skipped: int
    outcome: str
    error: str
    stages: tuple[_StageImage, ...]


class _Image(msgspec.Struct, frozen=True, array_like=True):
    """The serialized form of a ``Ledger``: the root of a snapshot."""

    life: int
    holders: tuple[str, ...]
    jobs: tuple[_JobImage, ...]
    datasets: tuple[DatasetWritten, ...] = ()
    waiting: tuple[str, ...] = ()
    past: tuple[str, ...] = ()
    evicted: tuple[WorkerEvicted, ...] = ()
    lot: int = 0


def encode_ledger(ledger: Ledger, only: str = "") -> bytes:
    """Returns a snapshot of the ledger, or of just the job named ``only``. Equal ledgers give equal bytes."""
    jobs = tuple(
        _JobImage(
            job.name,
            job.specs,
            job.options,
            job.payload,
            tuple((name, total if abs(total) < 1 << 63 else str(total)) for name, total in job.counters.items()),
            job.skipped,
            job.outcome,
            job.error,
            tuple(map(_stage_image, job.stages)),
        )
        for job in ledger.jobs.values()
        if only in ("", job.name)
    )
    if only:
        return msgspec.msgpack.encode(_Image(ledger.life, tuple(ledger.holders), jobs))
    image = _Image(
        ledger.life,
        tuple(ledger.holders),
        jobs,
        tuple(ledger.datasets.values()),
        tuple(ledger.waiting),
        tuple(ledger.past),
        tuple(ledger.evicted.values()),
        ledger.lot,
    )
    return msgspec.msgpack.encode(image)


def decode_ledger(snapshot: bytes) -> Ledger:
    """Restores a ledger from a snapshot.

    Raises:
        msgspec.DecodeError: the bytes are not a snapshot.
    """
    image = msgspec.msgpack.decode(snapshot, type=_Image)
    ledger = Ledger()
    ledger.life = image.life
    for holder in image.holders:
        ledger._intern_holder(holder)
    for job_image in image.jobs:
        job = JobLedger(job_image.name, job_image.specs, job_image.options, job_image.payload)
        ledger.jobs[job_image.name] = job
        job.counters.update((name, int(total)) for name, total in job_image.counters)
        job.skipped = job_image.skipped
        job.outcome = job_image.outcome
        job.error = job_image.error
        job.stages = [_stage_from_image(stage) for stage in job_image.stages]
        ledger._ended += bool(job_image.outcome)
    ledger.datasets.update((dataset.name, dataset) for dataset in image.datasets)
    ledger.waiting.update(dict.fromkeys(image.waiting))
    ledger.past.update(dict.fromkeys(image.past))
    ledger.evicted.update((eviction.worker, eviction) for eviction in image.evicted)
    ledger.lot = image.lot
    return ledger


def _stage_image(stage: StageLedger) -> _StageImage:
    """Converts a stage's ledger to its serialized form."""
    return _StageImage(
        (
            _packed(stage.attempts),
            _packed(stage.holders),
            _packed(stage.sizes),
            _packed(stage.checks),
            _packed(stage.failures),
        ),
        tuple((name, _packed(column)) for name, column in stage.counters.items()),
        tuple(stage.results.items()),
        tuple((task, record, count) for (task, record), count in stage.charged.items()),
        tuple((task, tuple(records)) for task, records in stage.skipped.items()),
        tuple((task, tuple(attempts)) for task, attempts in stage.spent.items()),
        tuple([answer for answers in stage.answers.values() for answer in answers]),
        tuple(stage.digests.items()),
    )


def _stage_from_image(image: _StageImage) -> StageLedger:
    """Restores a stage's ledger from its serialized form."""
    stage = StageLedger(0)
    columns = (stage.attempts, stage.holders, stage.sizes, stage.checks, stage.failures)
    for column, packed in zip(columns, image.arrays, strict=True):
        _unpack(column, packed)
    for name, packed in image.counters:
        _unpack(stage.counters.setdefault(name, array("q")), packed)
    stage.results.update(image.results)
    stage.charged.update(((task, record), count) for task, record, count in image.charged)
    stage.skipped.update((task, list(records)) for task, records in image.skipped)
    stage.spent.update((task, list(attempts)) for task, attempts in image.spent)
    stage.digests.update(image.digests)
    for answer in image.answers:
        stage.answers.setdefault(answer.task, []).append(answer)
    return stage


def _packed(values: array[int]) -> bytes:
    """Returns the array's contents as little-endian bytes."""
    if sys.byteorder == "big":
        values = values[:]
        values.byteswap()
    return values.tobytes()


def _unpack(values: array[int], packed: bytes) -> None:
    """Fills the empty array ``values`` from little-endian bytes."""
    values.frombytes(packed)
    if sys.byteorder == "big":
        values.byteswap()
