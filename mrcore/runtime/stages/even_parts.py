"""Divides the elements of a stage, in their order, into parts with equal numbers of elements.

That is how a sort in Python gets several part files. The key ranges of its reduce tasks cannot be these files, because
they depend on the workers.
"""

from __future__ import annotations

import itertools

from mrcore.engine.python.python_output import PythonOutput
from mrcore.engine.spec import PartWrite
from mrcore.kernels.python.chain import Chain
from mrcore.runtime.stages.left_parts import LeftPart
from mrcore.runtime.stages.merged_parts import PartMerger

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.engine.spec import TaskResult
    from mrcore.runtime.stages.stage_steps import StageSteps


def leave_even_parts(steps: StageSteps, index: int, results: Sequence[TaskResult], count: int) -> None:
    """Leaves ``count`` files as the output of a stage, in place of those that its tasks have written in order."""
    paths = [result.output for result in results]
    steps.executor.fetch(paths)
    total = sum(result.records_out for result in results)
    elements = PartMerger(steps, index).elements(results, by_key=False)
    parts = []
    for number in range(count):
        size = total * (number + 1) // count - total * number // count
        name = f"lines-{index}-{number}"  # a resumed job accepts only the names of work_files.py
        with steps.open_part(name, PartWrite("elements")) as part:
            output = PythonOutput(part, 0)
            Chain((), output.sink).push_all(itertools.islice(elements, size), "flat_map")
            output.finish()
        parts.append(LeftPart(part.path, part.size, output.sink.payload_bytes))
    assert not list(elements)
    steps.left.put(index, parts)
    steps.left.drop(index, paths)
