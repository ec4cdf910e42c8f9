"""The tasks of one step: their specs for the coordinator, and the results that come back."""

from __future__ import annotations

import os
import queue
from typing import Any

import msgspec

from mrcore.base.ids import AttemptId, FailureClass, task_name
from mrcore.engine.spec import TaskResult, encode_spec
from mrcore.errors import UserCodeError, WorkerLostError, shown
from mrcore.executors.base import NOBODY, error_of
from mrcore.executors.job_events import Consumed
from mrcore.formats.discovery.message_ranges import unit_of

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
"""Most failures that are kept, because others may come before the one that ends the job is known."""


class StepTasks:
    """The specs, results and failures of a step, for :class:`mrcore.executors.local.job.LocalJob`.

    Args:
        name: the name of the step in the journal and in names of files.
        step: what to run.
        folder: the directory of its files.
        disk: the budget that counts these files.
        watcher: is told of consumed bytes.

    Attributes:
        results: by half and task, the results of committed attempts.
        error: why the step has failed; None while it has not.
        failures: the last attempts that failed, with their messages.
        deaths: the last attempts whose process died, with the record that it was at: file and offset.
        how_lost: how the last process ended.
        final: the number of the last half.
        last_answer: the attempt that has answered last, if workers check each other's results.
        inbox: gets ("result", (half, result)) for each task that is done, for the last half only when its file has the
            final name; and ("failed", error) if the step fails.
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
        self.deaths: dict[AttemptId, tuple[bytes, int]] = {}
        self.how_lost = ""
        self.final = 0 if step.merge is None else 1
        self.last_answer: AttemptId | None = None
        self.inbox: queue.SimpleQueue[tuple[str, Any]] = queue.SimpleQueue()
        self._watcher = watcher
        self._told: set[tuple[int, int]] = set()
        self._merges: Sequence[TaskSpec] | None = None
        self._streams_read: set[int] = set()  # tasks that read a stream, and were given to a worker
        self._consumed: dict[AttemptId, int] = {}  # bytes that the watcher knows of

    @property
    def is_stream(self) -> bool:
        """Whether a task reads a stream, which can be read only once."""
        return any(map(_reads_stream, self.step.tasks))

    # ---- what the coordinator asks for --------------------------------------------------------

    def spec(self, job: str, stage: int, task: int, sync_after_s: float | None = None) -> bytes:
        """Returns the spec of a task for a worker.

        Args:
            sync_after_s: for outputs that only this stage of the job reads; see :class:`mrcore.engine.spec.TaskSpec`.
                None if the job cannot be resumed.
        """
        if stage == 0:
            spec = self.step.tasks[task]
            if _reads_stream(spec):
                self._check_unread(task)
        else:
            if self._merges is None:
                assert self.step.merge is not None
                self._merges = self.step.merge.specs([self.results[0, i] for i in range(len(self.step.tasks))])
            spec = self._merges[task]
        if sync_after_s is not None and (stage != self.final or self.step.is_interim):
            # Interim outputs are synced, too, because the files from which they were made are removed.
            spec = msgspec.structs.replace(spec, sync=True, sync_after_s=sync_after_s)
        return encode_spec(spec)

    def _check_unread(self, task: int) -> None:
        if task in self._streams_read:
            for attempt, said in reversed(self.failures.items()):
                if attempt[1:3] == (0, task):  # its first error says more than that it cannot be retried
                    raise error_of(said.error, said.text, said.traceback, said.user_traceback)
            raise WorkerLostError(
                f"{self.how_lost or 'an attempt was lost'}, while it read a stream, which cannot be read again: save "
                "the input to a file, or run the job again"
            )
        self._streams_read.add(task)

    def has_file(self, attempt: AttemptId) -> bool:
        """Whether the attempt has left a file. If not, its output is a number in its result."""
        return bool(self.results[attempt.stage, attempt.task].check)

    def end_job(self, error: str, attempt: AttemptId | None) -> None:
        """Notes why the scheduler has given the step up."""
        if self.error is None:
            self.error = self._error_of(error, attempt)

    # ---- what has come of tasks ---------------------------------------------------------------

    def fail(self, attempt: AttemptId, message: AttemptFailed) -> None:
        """Keeps the failure message of an attempt, for the error if the job ends by it."""
        if message.failure is not FailureClass.LOST_WORKER:
            _remember(self.failures, attempt, message)
        elif message.record is not None:  # a machine of a cluster says it of a process there that has died
            self.die(attempt, (message.record.path, message.record.offset))

    def die(self, attempt: AttemptId, record: tuple[bytes, int]) -> None:
        """Keeps the record at which an attempt's process died."""
        _remember(self.deaths, attempt, record)

    def commit(self, record: AttemptCommitted) -> TaskResult:
        """Takes the result of a committed attempt as that of its task, and returns it."""
        result = self._result(record.id, record.result, record.counters)
        self.results[record.stage, record.task] = result
        if record.stage != self.final:
            self.tell(record.stage, record.task)
        return result

    def tell(self, stage: int, task: int) -> None:
        """Puts a result into the inbox, once."""
        if (stage, task) not in self._told:
            self._told.add((stage, task))
            self.inbox.put(("result", (stage, self.results[stage, task])))

    def is_told(self, stage: int, task: int) -> bool:
        """Whether the result of a task was put into the inbox."""
        return (stage, task) in self._told

    def count(self, attempt: AttemptId, total: int) -> None:
        """Takes the total of input bytes that an attempt has consumed, and tells the watcher the difference."""
        more = total - self._consumed.get(attempt, 0)
        if more and attempt.stage == 0 and self.step.reads_input:
            self._consumed[attempt] = total
            self._watcher.say(Consumed(more))

    def count_done(self, attempt: AttemptId, result: TaskResult) -> None:
        """Counts all input of a committed attempt, in the measure in which it has reported its progress."""
        # A step that was taken over from an earlier run has no specs here.
        spec = self.step.tasks[attempt.task] if attempt.stage == 0 and self.step.tasks else None
        planned = [span.planned_bytes for span in spec.spans] if spec is not None and spec.code is not None else []
        is_planned = bool(planned) and None not in planned
        self.count(attempt, sum(filter(None, planned)) if is_planned else result.bytes_in)

    def _result(self, attempt: AttemptId, data: bytes, counters: dict[str, int]) -> TaskResult:
        result = msgspec.msgpack.decode(data, type=TaskResult)
        final = attempt.stage == self.final
        path = self._final_path(attempt.stage, attempt.task) if final else self.path(str(attempt))
        return msgspec.structs.replace(result, output=path, counters=tuple(sorted(counters.items())))

    def path(self, name: str) -> bytes:
        """Returns the path of a file of the step."""
        return os.path.join(self.folder, name.encode())

    def _final_path(self, stage: int, task: int) -> bytes:
        return self.path(task_name(self.name, stage, task))

    # ---- what a journal knows -----------------------------------------------------------------

    def restore(self, ledger: Ledger) -> None:
        """Takes the results that the journal knows as committed."""
        for stage, found in enumerate(self._stages(ledger)):
            for task, data in found.results.items():
                attempt = AttemptId(self.name, stage, task, found.attempts[task])
                counters = {name: column[task] for name, column in found.counters.items() if column[task]}
                self.results[stage, task] = self._result(attempt, data, counters)

    def outputs(self, ledger: Ledger) -> list[tuple[AttemptId, bytes, int, int]]:
        """Returns attempt, path, size and checksum for each committed output that may still be read."""
        stages = self._stages(ledger)
        if not stages:
            return []
        wanted = [self.final] if self.is_done(ledger) else range(len(stages))
        return [
            (
                AttemptId(self.name, stage, task, number),
                self.results[stage, task].output,
                stages[stage].sizes[task],
                stages[stage].checks[task],
            )
            for stage in wanted
            for task, number in enumerate(stages[stage].attempts)
            if number >= 0
        ]

    def is_done(self, ledger: Ledger) -> bool:
        """Whether every final output is committed."""
        stages = self._stages(ledger)
        return bool(stages) and all(number >= 0 for number in stages[self.final].attempts)

    def done(self, ledger: Ledger, stage: int) -> int:
        """How many tasks of a half are committed."""
        stages = self._stages(ledger)
        return sum(number >= 0 for number in stages[stage].attempts) if stages else 0

    def tell_known(self, ledger: Ledger) -> None:
        """Puts all committed results into the inbox."""
        for stage, found in enumerate(self._stages(ledger)):
            for task, number in enumerate(found.attempts):
                if number >= 0:
                    attempt = AttemptId(self.name, stage, task, number)
                    self.count(attempt, self.results[stage, task].bytes_in)
                    self.tell(stage, task)

    def inputs_left(self) -> list[bytes]:
        """Returns the files of the first half, which nobody reads once the step is done."""
        return [result.output for (stage, _), result in self.results.items() if stage != self.final]

    def _stages(self, ledger: Ledger) -> list[StageLedger]:
        job = ledger.jobs.get(self.name)
        return [] if job is None else job.stages

    def let_go(self) -> None:
        """Drops the specs of a step that is over, so that its functions and their data can be freed."""
        self.step = self.step._replace(tasks=(), merge=None)
        self._merges = None

    # ---- errors -------------------------------------------------------------------------------

    def _error_of(self, text: str, attempt: AttemptId | None) -> MrcoreError:
        """Returns the error of a step that the scheduler has given up: that of the attempt that ended it, if known."""
        why = text.partition("\n")[0]  # a traceback may follow
        if attempt is None:
            return WorkerLostError(why)
        said = self.failures.get(attempt)
        if said is not None:
            return error_of(said.error, said.text, said.traceback, said.user_traceback)
        if attempt == self.last_answer:  # it has finished, and its result is why the job cannot go on
            return UserCodeError(f"{self._shown(attempt)} {why}")
        return WorkerLostError(f"{why}, while it ran {self._shown(attempt)}")

    def _shown(self, attempt: AttemptId) -> str:
        """Returns the description of an attempt's task for an error."""
        task = attempt.task
        spec = self.step.tasks[task] if attempt.stage == 0 and self.step.tasks else None
        spans = () if spec is None else spec.spans
        kind = "reduce" if spec is None else self.step.name
        if (record := self.deaths.get(attempt)) is not None:
            place = f", {unit_of(record[0])} {record[1]}" if spans else ""  # else it is a key
            where = shown(record[0]) + place
            return f"{kind} task {task} ({where})"
        if not spans:
            return f"{kind} task {task}"
        first = spans[0]
        last = spans[-1]
        where = f"bytes {first.start} to {last.stop}" if len(spans) == 1 else f"from byte {first.start}"
        if first.messages is not None:
            where = f"from offset {first.messages.offsets_in(first.start, first.stop).start}"
        return f"{kind} task {task} ({shown(first.path)}, {where})"


def _reads_stream(spec: TaskSpec) -> bool:
    return any(span.is_stream for span in spec.spans)


def _remember(known: dict[AttemptId, Any], attempt: AttemptId, what: object) -> None:
    known[attempt] = what
    if len(known) > FAILURES_MAX:
        del known[next(iter(known))]
