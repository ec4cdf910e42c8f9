"""The tasks of one step: their specs for the coordinator, and the results that come back."""

from __future__ import annotations

import os
import queue
from typing import Any

import msgspec

from mrcore.base.ids import AttemptId, FailureClass, task_name
from mrcore.engine.spec import RowSource, TaskResult, encode_spec
from mrcore.errors import UserCodeError, WorkerLostError, shown
from mrcore.executors.base import NOBODY, error_of
from mrcore.executors.job_events import Consumed
from mrcore.formats.discovery.message_ranges import unit_of
from mrcore.formats.row_form import Columnar

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.engine.spec import TaskSpec
    from mrcore.errors import MrcoreError
    from mrcore.executors.base import Step
    from mrcore.executors.job_events import Watcher
    from mrcore.scheduler.ledger import Ledger
    from mrcore.scheduler.records import AttemptCommitted
    from mrcore.scheduler.stage_ledger import StageLedger
    from mrcore.storage.intermediate.budget import DiskBudget
    from mrcore.wire.cluster_messages import AttemptFailed

FAILURES_MAX = 64
"""How many recent failures are kept. More attempts may fail before the scheduler names the one that ends the job."""


class StepTasks:
    """The specs, results and failures of a step, for :class:`mrcore.executors.local.job.LocalJob`.

    Stage 0 is the step's map phase, and stage 1 is its reduce phase.

    Args:
        name: the step's name in the journal and in file names.
        step: the step to run.
        folder: the directory of its files.
        disk: the disk budget that these files count against.
        watcher: is notified of consumed input bytes.

    Attributes:
        results: the results of committed attempts, by (stage, task).
        error: the error that failed the step, or None.
        failures: the messages of recently failed attempts.
        records: for recent attempts that crashed or timed out, the file and offset of the record being processed.
        how_lost: describes the most recent exit of a worker process.
        final: the index of the last stage.
        last_answer: the attempt that most recently reported a result, if tasks are verified.
        inbox: the queue to the driver's thread. It receives ("result", (stage, result)) for each completed task, and
            ("failed", error) if the step fails. A result of the last stage is queued only once its file has its final
            name.
    """

    def __init__(
        self, name: str, step: Step, folder: bytes, disk: DiskBudget | None = None, watcher: Watcher = NOBODY
    ) -> None:
        self.name = name
        self.step = step
        self.folder = folder
        self.disk = disk
        self.results: dict[tuple[int, int], TaskResult] = {}
        self.error: MrcoreError | None = None
        self.failures: dict[AttemptId, AttemptFailed] = {}
        self.records: dict[AttemptId, tuple[bytes, int]] = {}
        self.how_lost = ""
        self.final = 0 if step.merge is None else 1
        self.last_answer: AttemptId | None = None
        self.inbox: queue.SimpleQueue[tuple[str, Any]] = queue.SimpleQueue()
        self._watcher = watcher
        self._delivered_tasks: set[tuple[int, int]] = set()
        self._reduce_specs: Sequence[TaskSpec] | None = None
        self._streams_read: set[int] = set()  # stream-reading tasks that have already been started once
        self._consumed: dict[AttemptId, int] = {}  # the input bytes of each attempt reported to the watcher so far

    @property
    def is_stream(self) -> bool:
        """Whether a task reads a stream, which can be read only once."""
        return any(map(_reads_stream, self.step.tasks))

    # ---- coordinator callbacks ----------------------------------------------------------------

    def spec(self, job: str, stage: int, task: int, sync_after_s: float | None = None) -> bytes:
        """Returns the encoded spec of a task. The reduce specs are built from the map results on first use.

        Args:
            sync_after_s: how long to skip syncing outputs that only this stage of the job reads (see
                :class:`mrcore.engine.spec.TaskSpec`), or None if the job cannot be resumed.
        """
        if stage == 0:
            spec = self.step.tasks[task]
            if _reads_stream(spec):
                self._claim_stream(task)
        else:
            if self._reduce_specs is None:
                assert self.step.merge is not None
                self._reduce_specs = self.step.merge.specs([self.results[0, i] for i in range(len(self.step.tasks))])
            spec = self._reduce_specs[task]
        if sync_after_s is not None and (stage != self.final or self.step.is_interim):
            # Interim outputs are synced too, because the files that they were computed from are removed.
            spec = msgspec.structs.replace(spec, sync=True, sync_after_s=sync_after_s)
        return encode_spec(spec)

    def _claim_stream(self, task: int) -> None:
        """Marks a stream-reading task as started. Raises an error on a retry, since a stream can be read only once."""
        if task in self._streams_read:
            for attempt, failure in reversed(self.failures.items()):
                if attempt[1:3] == (0, task):  # the original error is more useful than the refusal to retry
                    raise error_of(failure.error, failure.text, failure.traceback, failure.user_traceback)
            raise WorkerLostError(
                f"{self.how_lost or 'an attempt was lost'}, while it read a stream, which cannot be read again: save "
                "the input to a file, or run the job again"
            )
        self._streams_read.add(task)

    def has_file(self, attempt: AttemptId) -> bool:
        """Whether a committed attempt wrote a file. If not, its output is a number in its result."""
        return bool(self.results[attempt.stage, attempt.task].check)

    def end_job(self, error: str, attempt: AttemptId | None) -> None:
        """Records the error with which the scheduler ended the step, unless an error is already set."""
        if self.error is None:
            self.error = self._error_of(error, attempt)

    # ---- task outcomes ------------------------------------------------------------------------

    def fail(self, attempt: AttemptId, message: AttemptFailed) -> None:
        """Saves an attempt's failure message, in case that failure ends the job."""
        if message.failure is not FailureClass.LOST_WORKER:
            _remember(self.failures, attempt, message)
        elif message.record is not None:  # a cluster machine reports that one of its processes died
            self.note_record(attempt, (message.record.path, message.record.offset))

    def note_record(self, attempt: AttemptId, record: tuple[bytes, int]) -> None:
        """Saves the file and offset of the record that an attempt was processing when it crashed or timed out."""
        _remember(self.records, attempt, record)

    def commit(self, record: AttemptCommitted) -> TaskResult:
        """Stores and returns a committed attempt's result. Unless its stage is the last, also delivers it."""
        result = self._result(record.id, record.result, record.counters)
        self.results[record.stage, record.task] = result
        if record.stage != self.final:
            self.deliver_result(record.stage, record.task)
        return result

    def deliver_result(self, stage: int, task: int) -> None:
        """Puts a task's result into the driver's inbox, unless it was already delivered."""
        if (stage, task) not in self._delivered_tasks:
            self._delivered_tasks.add((stage, task))
            self.inbox.put(("result", (stage, self.results[stage, task])))

    def is_result_delivered(self, stage: int, task: int) -> bool:
        """Whether the result of a task was put into the inbox."""
        return (stage, task) in self._delivered_tasks

    def count(self, attempt: AttemptId, total: int, *, is_kept: bool = False) -> None:
        """Updates the total input bytes that an attempt has consumed, and reports the change to the watcher."""
        delta = total - self._consumed.get(attempt, 0)
        if delta and attempt.stage == 0 and self.step.reads_input:
            self._consumed[attempt] = total
            self._watcher.say(Consumed(delta, is_kept))

    def count_done(self, attempt: AttemptId, result: TaskResult, *, is_kept: bool = False) -> None:
        """Reports all input of a committed attempt as consumed, measured in the same way as its progress was."""
        # A step that was taken over from an earlier run has no specs here.
        spec = self.step.tasks[attempt.task] if attempt.stage == 0 and self.step.tasks else None
        total = result.bytes_in
        if spec is not None and spec.code is not None:
            # Tasks that run Python code report their progress in planned bytes, where those are known.
            planned = [span.planned_bytes for span in spec.spans]
            if planned and None not in planned:
                total = sum(filter(None, planned))
        self.count(attempt, total, is_kept=is_kept)

    def _result(self, attempt: AttemptId, data: bytes, counters: dict[str, int]) -> TaskResult:
        """Decodes a journaled task result, and fills in its output path and counters."""
        result = msgspec.msgpack.decode(data, type=TaskResult)
        is_final = attempt.stage == self.final
        path = self._final_path(attempt.stage, attempt.task) if is_final else self.path(str(attempt))
        return msgspec.structs.replace(result, output=path, counters=tuple(sorted(counters.items())))

    def path(self, name: str) -> bytes:
        """Returns the path of a file of the step."""
        return os.path.join(self.folder, name.encode())

    def _final_path(self, stage: int, task: int) -> bytes:
        return self.path(task_name(self.name, stage, task))

    # ---- journaled state ----------------------------------------------------------------------

    def restore(self, ledger: Ledger) -> None:
        """Loads the results of this step's committed tasks from the ledger."""
        for stage, stage_ledger in enumerate(self._stages(ledger)):
            for task, data in stage_ledger.results.items():
                attempt = AttemptId(self.name, stage, task, stage_ledger.attempts[task])
                counters = {name: column[task] for name, column in stage_ledger.counters.items() if column[task]}
                self.results[stage, task] = self._result(attempt, data, counters)

    def outputs(self, ledger: Ledger) -> list[tuple[AttemptId, bytes, int, int]]:
        """Returns attempt, path, size and checksum for each committed output that may still be read."""
        stages = self._stages(ledger)
        if not stages:
            return []
        needed_stages = [self.final] if self.is_done(ledger) else range(len(stages))
        outputs: list[tuple[AttemptId, bytes, int, int]] = []
        for stage in needed_stages:
            stage_ledger = stages[stage]
            for task, number in enumerate(stage_ledger.attempts):
                if number >= 0:
                    attempt = AttemptId(self.name, stage, task, number)
                    path = self.results[stage, task].output
                    outputs.append((attempt, path, stage_ledger.sizes[task], stage_ledger.checks[task]))
        return outputs

    def is_done(self, ledger: Ledger) -> bool:
        """Whether every final output is committed."""
        stages = self._stages(ledger)
        return bool(stages) and all(number >= 0 for number in stages[self.final].attempts)

    def done(self, ledger: Ledger, stage: int) -> int:
        """Returns the number of committed tasks in a stage of this step."""
        stages = self._stages(ledger)
        return sum(number >= 0 for number in stages[stage].attempts) if stages else 0

    def deliver_committed(self, ledger: Ledger) -> None:
        """Puts all committed results into the driver's inbox, and reports their input as consumed."""
        for stage, stage_ledger in enumerate(self._stages(ledger)):
            for task, number in enumerate(stage_ledger.attempts):
                if number >= 0:
                    attempt = AttemptId(self.name, stage, task, number)
                    self.count_done(attempt, self.results[stage, task], is_kept=True)
                    self.deliver_result(stage, task)

    def shuffle_files(self) -> list[bytes]:
        """Returns the paths of the map outputs that the reduce phase reads. They are obsolete once it is done."""
        return [result.output for (stage, _), result in self.results.items() if stage != self.final]

    def _stages(self, ledger: Ledger) -> list[StageLedger]:
        job = ledger.jobs.get(self.name)
        return [] if job is None else job.stages

    def release_specs(self) -> None:
        """Drops the specs of a step that is over, so that its functions and their data can be freed."""
        self.step = self.step._replace(tasks=(), merge=None)
        self._reduce_specs = None

    # ---- errors -------------------------------------------------------------------------------

    def _error_of(self, text: str, attempt: AttemptId | None) -> MrcoreError:
        """Returns the exception for a step that the scheduler failed, preferring the failed attempt's own error."""
        reason = text.partition("\n")[0]  # a traceback may follow
        if attempt is None:
            return WorkerLostError(reason)
        failure = self.failures.get(attempt)
        if failure is not None:
            return error_of(failure.error, failure.text, failure.traceback, failure.user_traceback)
        if attempt == self.last_answer:  # the attempt finished, but its result failed verification
            return UserCodeError(f"{self._describe_task(attempt)} {reason}")
        return WorkerLostError(f"{reason}, while it ran {self._describe_task(attempt)}")

    def _describe_task(self, attempt: AttemptId) -> str:
        """Describes an attempt's task and input position for an error message."""
        task = attempt.task
        spec = self.step.tasks[task] if attempt.stage == 0 and self.step.tasks else None
        spans = () if spec is None else spec.spans
        kind = "reduce" if spec is None else self.step.name
        # A cluster reports a timeout before the worker has named its record, so that of an earlier attempt serves.
        records = [record for other, record in self.records.items() if other[:3] == attempt[:3]]
        if record := self.records.get(attempt) or (records and records[-1]):
            position = f", {unit_of(record[0])} {record[1]}" if spans else ""  # without spans, the record is a key
            if spec is not None and isinstance(spec.source, RowSource) and isinstance(spec.source.form, Columnar):
                position = f", row {record[1] + 1}"
            location = shown(record[0]) + position
            return f"{kind} task {task} ({location})"
        if not spans:
            return f"{kind} task {task}"
        first = spans[0]
        last = spans[-1]
        location = f"bytes {first.start} to {last.stop}" if len(spans) == 1 else f"from byte {first.start}"
        if first.messages is not None:
            location = f"from offset {first.messages.offsets_in(first.start, first.stop).start}"
        return f"{kind} task {task} ({shown(first.path)}, {location})"


def _reads_stream(spec: TaskSpec) -> bool:
    return any(span.is_stream for span in spec.spans)


def _remember(recent: dict[AttemptId, Any], attempt: AttemptId, value: object) -> None:
    """Adds an entry to ``recent``, dropping the oldest entry if there are more than ``FAILURES_MAX``."""
    recent[attempt] = value
    if len(recent) > FAILURES_MAX:
        del recent[next(iter(recent))]
