"""Records the tasks that upload parts in the store journal, and skips those that an earlier run recorded.

This is a layer above the executor, so it works with every executor. A recorded task stays in its step, because journals
and coordinators identify tasks by position. It is marked ``is_uploaded`` and finishes immediately, and the driver
substitutes its recorded result.
"""

from __future__ import annotations

import os

import msgspec
from msgspec.structs import replace
from xxhash import xxh3_128_hexdigest

from mrcore.engine.spec import NO_DOCUMENT, NO_KEYS
from mrcore.engine.store_tasks import read_receipt
from mrcore.errors import BadRecordError, CorruptionError, shown
from mrcore.executors.base import with_last_specs
from mrcore.executors.job_events import Consumed, TasksKept
from mrcore.runtime.sinks.store_journal import Batch, DoneTask
from mrcore.storage.outputs.partfile import PartWriter, read_part

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from mrcore.engine.spec import TaskResult, TaskSpec
    from mrcore.executors.base import Step
    from mrcore.runtime.sinks.store_journal import StoreJournal
    from mrcore.runtime.stages.stage_steps import StageSteps


class JournaledStep:
    """Runs one step of a job with a store journal. Its tasks upload under the prefix ``upload``, if not empty."""

    def __init__(self, steps: StageSteps, step: Step, upload: str, journal: StoreJournal) -> None:
        assert step.number is not None
        self._steps = steps
        self._step = step
        self._number = step.number
        self._upload = upload
        self._journal = journal
        self._last_half = int(step.merge is not None)
        self._plan = self._digest() if upload else ""
        self._journaled_tasks = {
            (entry.half, entry.result.task): entry for entry in journal.earlier.tasks if entry.plan == self._plan
        }

    def _digest(self) -> str:
        """Returns a digest of how the step is divided into tasks.

        The job's identity does not cover this, and another executor may divide a stage differently.
        """
        step = self._step
        splits = [
            (spec.task, span.document, span.start, span.stop, span.piece, span.row_range)
            for spec in step.tasks
            for span in spec.spans
            if span.document != NO_DOCUMENT
        ]
        writes_pieces = step.is_interim and self._steps.options.cluster is not None
        shape = self._number, step.name, len(step.tasks), step.merge and step.merge.tasks, writes_pieces
        return xxh3_128_hexdigest(msgspec.msgpack.encode((self._upload, shape, splits)))

    def run(self) -> Iterator[tuple[int, TaskResult]]:
        """Runs the step, reusing the task results in the journal and recording new uploads there.

        Yields ``(half, result)`` for each task. ``half`` is 0 for the step's first tasks, and 1 for the reduce tasks
        that follow them.
        """
        step = self._step
        steps = self._steps
        steps.execution.save_to_stores()
        counts = len(step.tasks), step.merge.tasks if step.merge else 0
        for half in (0, 1) if self._journaled_tasks else ():
            kept = [task for task in self._journaled_tasks if task[0] == half]
            steps.execution.control.say(TasksKept(self._number, half, len(kept), has_work_left=False))
        # If the journal has every task, the executor need not run the step.
        if (
            self._journaled_tasks
            and len(self._journaled_tasks) == sum(counts)
            and not steps.executor.is_done(self._number)
        ):
            yield from ((half, self._recorded(half, task)) for half, task in sorted(self._journaled_tasks))
            return
        halves: tuple[list[TaskResult], list[TaskResult]] = ([], [])
        marked = with_last_specs(step, self._marked) if self._journaled_tasks else step
        for half, reported in steps.executor.run(marked, steps.execution.control):
            result = reported
            if half and not halves[half]:  # the key ranges were chosen between the halves
                self._journal.save_files()
            # A task marked as already uploaded returns a placeholder without a checksum.
            if result.uploaded is not None and not result.check:
                result = self._recorded(half, result.task)
            elif self._upload and result.uploaded is not None and os.path.lexists(result.output):
                self._record(half, result, read_part(result.output, result.bytes_out, result.check))
            halves[half].append(result)
            is_last = half == self._last_half and len(halves[half]) == counts[half]
            if is_last and steps.options.cluster is not None and (half or not step.stays):
                # Flush now: the cluster is about to drop the inputs and their counters, and then cannot recompute a
                # lost receipt.
                self._journal.save_files()
                self._journal.flush()
            yield half, result
        self._finish(halves)

    def _marked(self, spec: TaskSpec) -> TaskSpec:
        """Returns the spec marked ``is_uploaded`` if the journal has a receipt for the same task and key range."""
        entry = self._journaled_tasks.get((self._last_half, spec.task))
        is_uploaded = spec.upload and entry is not None and entry.receipt and entry.result.keys == spec.keys
        return replace(spec, is_uploaded=True) if is_uploaded else spec

    def _finish(self, halves: tuple[list[TaskResult], list[TaskResult]]) -> None:
        """Checks the limit on skipped records, and journals the remaining tasks if every part is uploaded."""
        parts = halves[self._last_half]
        limit = self._steps.options.retries.skip_bad
        # The executor did not count the reused tasks.
        if self._journaled_tasks and (skipped := sum(part.skipped for part in parts)) > limit:
            raise BadRecordError(f"{skipped:,} skipped records exceed the limit of {limit:,}: raise --skip-bad")
        if self._upload and parts and all(part.uploaded is not None or part.keys == NO_KEYS for part in parts):
            # No part needs the other tasks any more, so a later run only needs their counters.
            for half, results in enumerate(halves):
                for result in results:
                    if result.uploaded is None:
                        self._record(half, replace(result, samples=None, sizes=()), b"")
        self._journal.save_files()

    def _record(self, half: int, result: TaskResult, receipt: bytes) -> None:
        """Appends a finished task to the journal, unless an equal entry is already there."""
        entry = DoneTask(
            self._number, self._plan, half, replace(result, output=os.path.basename(result.output)), receipt
        )
        if self._journaled_tasks.get((half, result.task)) != entry:
            self._journal.append(Batch(tasks=[entry]))

    def _recorded(self, half: int, task: int) -> TaskResult:
        """Returns a task's result from an earlier run's journal, after restoring its receipt to the work directory."""
        path = self._steps.fresh_file(f"data-receipt-{self._number}-{half}-{task}")
        entry = self._journaled_tasks.get((half, task))
        if entry is not None and entry.receipt:
            with PartWriter(path, sync=False) as file:
                file.write(entry.receipt)
            if not all(part.name.startswith(self._upload.encode()) for part in read_receipt(path)):
                entry = None
        if entry is None:
            problem = f"it has no record of the uploaded part of {self._step.name} task {task}"
            raise CorruptionError(f"corrupt journal: {shown(self._upload)}: {problem}: run the job again")
        if half == 0 and self._step.reads_input and self._step.tasks[0].code is None:  # else the executor counts it
            self._steps.execution.control.say(Consumed(entry.result.bytes_in, is_kept=True))
        return replace(entry.result, output=path)
