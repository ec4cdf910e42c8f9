"""Lets a stage scan the files of an earlier one as if they were input; see :mod:`mrcore.plan.physical.subplans`.

Their sizes are known only then, so that is when their splits are planned. A split names a file by a path that is the
same in every run, because that seeds samples and has the Hive partitions, and the task finds it in the job's folder.
"""

from __future__ import annotations

import os

from msgspec.structs import replace

from mrcore.engine.spec import CopyText, PartWrite, TaskSpec, TextSource
from mrcore.executors.base import Step
from mrcore.formats.discovery.inputs import Input
from mrcore.formats.row_form import TextLines, file_format
from mrcore.plan.physical.scans import Files
from mrcore.plan.physical.sizing import size_intermediate
from mrcore.runtime.stages.left_parts import LeftPart, span_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.engine.spec import Span, TaskResult
    from mrcore.runtime.stages.stage_steps import StageSteps


def provide_files(steps: StageSteps, index: int) -> None:
    """Plans the splits of those sources of a stage that scan intermediate files."""
    for number, source in enumerate(steps.graph.stages[index].sources):
        if source.files_of is None:
            continue
        assert isinstance(source.read, Files)
        files = steps.left.read_by(index, source.files_of)
        if steps.graph.stages[source.files_of].lines is not None:
            files = [_one_file(steps, index, number, files)]
        folder = os.fsencode(source.read.paths[0])
        by_path = {folder + os.fsencode(file.name): file for file in files}
        inputs = [Input(path, file.size, raw=True) for path, file in by_path.items()]
        sizing = size_intermediate(steps.graph, steps.options, steps.sizing, index, number, inputs)
        splits = sizing.splits[index, number]
        tasks = [
            tuple([replace(span, left=os.path.basename(by_path[span.path].path)) for span in spans])
            for spans in splits.tasks
        ]
        places = {path: file.path for path, file in by_path.items()}
        splits = splits._replace(tasks=tasks, places=places)
        steps.sizing = sizing._replace(splits=sizing.splits | {(index, number): splits})


def _one_file(steps: StageSteps, index: int, number: int, parts: Sequence[LeftPart]) -> LeftPart:
    """Returns a file with the elements of all parts, in order. Documents are known by their positions in it."""
    source = steps.graph.stages[index].sources[number]
    assert source.files_of is not None and isinstance(source.read, Files) and source.read.form is not None
    lines = steps.graph.stages[source.files_of].lines
    assert lines is not None
    form = source.read.form
    name = f"part-00000.{'txt' if isinstance(form, TextLines) else file_format(form).name}"
    if len(parts) == 1 and lines.table is None:
        return parts[0]._replace(name=name)
    (joined,) = concatenate(steps, index, [[span_of(part) for part in parts]], PartWrite(table=lines.table))
    steps.left.hold(index, [joined.output])
    return LeftPart(joined.output, joined.bytes_out, joined.bytes_out, name=name)


def concatenate(
    steps: StageSteps, index: int, files: Sequence[Sequence[Span]], target: PartWrite | None = None
) -> list[TaskResult]:
    """Runs a step with a task for each file, which joins pieces in the job's folder. Without files there is no step."""
    if not files:
        return []
    grant = steps.grant
    specs = []
    for task, pieces in enumerate(files):
        source = TextSource(tuple([piece for piece in pieces if piece.stop > piece.start]))
        specs.append(TaskSpec(task, source, (CopyText(),), target or PartWrite(), grant.memory, grant.survives))
    return steps.run(index, Step("join", specs, stays=True))[0]
