"""Appends the pieces of part files in the driver, while the reduce tasks of later pieces still run.

The copy, the checksum and the disk then work beside the tasks, instead of after them as in :mod:`.joined_parts`. The
pieces stay until the job ends, so a resumed job builds its parts from them again.

Concatenating after the last task would leave the disk idle until then. A local text stage with one part file, or with
at most three workers, therefore has about four reduce tasks for each worker, in key order. The driver appends each
piece, updates the checksum and starts the writeback while later tasks still run. With more workers and parts, the
driver would not keep up, so tasks concatenate in parallel.
"""

from __future__ import annotations

import contextlib

from mrcore.base import config
from mrcore.engine.parts import open_part
from mrcore.engine.spec import PartWrite, TaskResult

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.engine.parts import Part
    from mrcore.engine.spec import Target
    from mrcore.runtime.stages.stage_steps import StageSteps

TASKS_PER_SLOT = 4  # the last piece is appended after all tasks have ended, so it should be a small part of the result
TASK_BYTES_MIN = 16 * config.MIB  # the least input for each of these further tasks


def task_count(steps: StageSteps, input_bytes: int) -> int:
    """Returns how many reduce tasks the input justifies if the driver appends their outputs; possibly 0."""
    return min(TASKS_PER_SLOT * steps.sizing.slots, input_bytes // TASK_BYTES_MIN)


def can_append(steps: StageSteps, stage: int, target: Target, part_count: int) -> bool:
    """Returns whether the driver assembles a stage's part files, rather than one task for each of them.

    The answer is the same in every run of a job.
    """
    delivery = steps.deliveries.get(stage)
    if delivery is None or delivery.upload or steps.options.cluster is not None or steps.graph.readers[stage]:
        return False
    if not isinstance(target, PartWrite) or target.kind != "text" or target.text is not None:
        return False
    return steps.execution.has_fine_tasks and (part_count == 1 or steps.has_few_slots)


class PartAppender(contextlib.ExitStack):
    """Builds part files from their pieces, which arrive in order. Leaving it removes an incomplete part.

    Args:
        take: called with each complete part.

    Attributes:
        parts: the complete parts.
    """

    def __init__(
        self, steps: StageSteps, stage: int, target: Target, take: Callable[[TaskResult], None] | None
    ) -> None:
        super().__init__()
        self._steps = steps
        self._stage = stage
        self._target = target
        self._take = take
        self._file: Part | None = None
        self._records = 0
        self.parts: list[TaskResult] = []

    def append(self, piece: TaskResult, *, is_last: bool) -> None:
        """Appends a piece to the current part, and completes the part after its last piece."""
        steps = self._steps
        if self._file is None:
            assert isinstance(self._target, PartWrite)
            path = steps.fresh_file(f"lines-{self._stage}-{len(self.parts)}")
            part = open_part(path, self._target, sync=self._target.is_result, disk=steps.execution.disk)
            self._file = self.enter_context(part)
            self._records = 0
        file = self._file
        file.append_file(piece.output, lambda _: steps.execution.control.check(), 0, piece.bytes_out)
        self._records += piece.records_out
        if not is_last:
            return
        self.close()
        self._file = None
        self.parts.append(TaskResult(len(self.parts), file.path, 0, file.size, 0, self._records, file.check))
        if self._take is not None:
            self._take(self.parts[-1])
