"""Divides the elements of a stage, in their order, into parts with equal numbers of elements.

That is how a sort in Python gets several part files. The key ranges of its reduce tasks cannot be these files, because
they depend on the workers.
"""

from __future__ import annotations

import os

from mrcore.engine.spec import DivideElements, Elements, ElementSource, PartWrite, TaskSpec
from mrcore.executors.base import Step
from mrcore.runtime.stages.left_parts import LeftPart

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.engine.spec import TaskResult
    from mrcore.runtime.stages.stage_steps import StageSteps


def leave_even_parts(steps: StageSteps, index: int, results: Sequence[TaskResult], count: int) -> None:
    """Leaves a file of ``count`` partitions as the output of a stage, in place of those that its tasks have written."""
    paths = [result.output for result in results]
    total = sum(result.records_out for result in results)
    counts = tuple([total * (number + 1) // count - total * number // count for number in range(count)])
    source = ElementSource(
        tuple([Elements(os.path.basename(result.output), 0) for result in results if result.records_out])
    )
    spec = TaskSpec(
        0, source, (DivideElements(counts),), PartWrite("elements"), steps.grant.memory, steps.grant.survives
    )
    part = LeftPart(steps.execution.work.file(f"lines-{index}-0"), 0, sum(result.payload for result in results), count)
    # Up to 0.11.0 this was no step, so its input may be gone in a resumed job whose readers are done.
    if index in steps.read or steps.numbers.is_next_done(index):
        (divided,), _ = steps.run(index, Step("copy", [spec], stays=True))
        part = part._replace(path=divided.output, size=divided.bytes_out)
    steps.left.put(index, [part])
    steps.left.drop(index, paths)
