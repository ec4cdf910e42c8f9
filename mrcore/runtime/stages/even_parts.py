"""Divides a stage's elements, in order, into parts with equal element counts.

A sort of Python objects uses this to write several part files. The key ranges of its reduce tasks cannot serve as the
part files, because they depend on the number of workers.
"""

from __future__ import annotations

import os

from mrcore.engine.spec import DivideElements, Elements, ElementSource, PartWrite, TaskSpec
from mrcore.executors.base import Step
from mrcore.runtime.stages.stage_outputs import MaterializedPart

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.engine.spec import TaskResult
    from mrcore.runtime.stages.stage_steps import StageSteps


def materialize_even_parts(steps: StageSteps, index: int, results: Sequence[TaskResult], count: int) -> None:
    """Replaces a stage's task outputs with one run file of ``count`` equally sized partitions."""
    paths = [result.output for result in results]
    total = sum(result.records_out for result in results)
    counts = tuple([total * (number + 1) // count - total * number // count for number in range(count)])
    source = ElementSource(
        tuple([Elements(os.path.basename(result.output), 0) for result in results if result.records_out])
    )
    spec = TaskSpec(
        0, source, (DivideElements(counts),), PartWrite("elements"), steps.grant.memory, steps.grant.survives
    )
    part = MaterializedPart(
        steps.execution.work.file(f"lines-{index}-0"), 0, sum(result.payload for result in results), count
    )
    # Up to mrcore 0.11.0 this copy was not a step, so a resumed job whose readers have finished may no longer have its
    # input.
    if index in steps.read or steps.numbers.is_next_done(index):
        (divided,), _ = steps.run(index, Step("copy", [spec], stays=True))
        part = part._replace(path=divided.output, size=divided.bytes_out)
    steps.left.put(index, [part])
    steps.left.drop(index, paths)
