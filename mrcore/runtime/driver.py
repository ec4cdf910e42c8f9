"""Runs a job: its stages one after the other, then the commit of their results.

The job's inputs are cut into splits. Each map task of a stage writes what it makes of its split into a run file, with
sorted segments for each partition; each reduce task merges its partition of all run files. Later stages read what a
stage left, and the driver removes it when no stage needs it any more. The output of an end goes to its sink, or to the
caller; sinks publish all results of a job or none. Records pass through this process only where several parts have to
become one.

:mod:`mrcore.plan` decides what the stages are and how large, :mod:`mrcore.runtime.stages.runner` turns each into steps
of tasks, and an executor runs these.
"""

from __future__ import annotations

import contextlib
import errno
import os

from mrcore.base.importing import PausedGC
from mrcore.base.notes import note
from mrcore.errors import (
    BadRecordError,
    CorruptionError,
    InputError,
    JobCancelledError,
    MrcoreError,
    UserCodeError,
    shown,
)
from mrcore.executors.job_events import Planned
from mrcore.formats.discovery.growing import IncompleteLineError, Snapshots
from mrcore.formats.discovery.inputs import Found
from mrcore.formats.discovery.paths import messages_of
from mrcore.plan.physical.describe import describe, describe_folders, describe_inputs
from mrcore.plan.physical.outputs import Records
from mrcore.plan.physical.scans import Files, Stored, Text
from mrcore.plan.physical.sizing import LEGACY, size_for_cluster, size_graph
from mrcore.runtime.job_control import JobControl
from mrcore.runtime.job_scope import JobScope, earlier_identity
from mrcore.runtime.results import Clock, JobResult, JobResults, readers_of
from mrcore.runtime.sinks.group import SinkGroup
from mrcore.runtime.skipped import read_skipped, skipped_of
from mrcore.runtime.stages.runner import StageRunner
from mrcore.runtime.stages.stage_steps import StageSteps
from mrcore.storage.filesystem.files import write_error

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.formats.discovery.inputs import Input
    from mrcore.plan.options import Options
    from mrcore.plan.physical.sizing import Sizing
    from mrcore.plan.physical.stages import StageGraph
    from mrcore.runtime.finished import Finished
    from mrcore.runtime.identity import Identity
    from mrcore.runtime.sinks.base import Sink
    from mrcore.runtime.sinks.external import JobRefusals
    from mrcore.runtime.skipped import Skipped

RERUNS_MAX = 3  # each is for other files
_EVENT_TIME_COUNTERS = ("rows_late", "rows_untimed")  # of mrcore.engine.rows.untimed, which most jobs do not load


class Rerun(JobCancelledError):
    """Ends a run that has to be planned again. The history shows it as cancelled."""


def run_graph(
    graph: StageGraph,
    options: Options,
    sink: Sink | None = None,
    control: JobControl | None = None,
    *,
    report_sink: Sink | None = None,
) -> JobResult:
    """Runs a graph with one end; see :func:`run_ends`."""
    (result,) = run_ends(graph, options, (sink,) if report_sink is None else (sink, report_sink), control)
    return result


def run_ends(
    graph: StageGraph, options: Options, sinks: Sequence[Sink | None], control: JobControl | None = None
) -> JobResults:
    """Runs a graph and commits the output of its ends to their sinks: of all ends or of none.

    If an end has no sink, the result holds its elements or its number. When this raises, no output is published, and no
    process or work file is left, except the files with which a later run can resume the job.

    Args:
        sinks: one for each end. Another one may follow for the reports of a corpus job, and is committed with the rest.

    Raises:
        MrcoreError: its class says whose fault the failure is.
    """
    control = control or JobControl()
    earlier = earlier_identity(SinkGroup(graph.ends, sinks), options)
    snapshots, slots = (Snapshots(), None) if earlier is None else (Snapshots(earlier.snapshots), earlier.slots)
    if any(messages_of(files.paths) is not None for files in graph.inputs):
        from mrcore.connectors.messages.job_ranges import JobRanges

        snapshots.messages = JobRanges(() if earlier is None else earlier.messages)
    uploads = any(sink is not None and sink.is_resumable and sink.is_final for sink in sinks)
    options = _with_skips_of_cuts(graph, options)._replace(uploads=uploads)
    with control.heeded(), contextlib.ExitStack() as stack:
        if any(os.fsencode(path).startswith(b"hf://") for files in graph.inputs for path in files.paths):
            from mrcore.storage.stores.hub_commits import one_commit

            stack.enter_context(one_commit())
        skipped_file = None
        if options.skipped is not None:
            from mrcore.runtime.sinks.skipped_file import SkippedFile

            skipped_file = stack.enter_context(SkippedFile(options.skipped, options.tmp))
        skipped_sink = None if skipped_file is None else skipped_file.sink
        if any(stage.kind.reads_input_twice for stage in graph.stages):
            from mrcore.runtime.spooled_inputs import without_pipes

            graph, options = stack.enter_context(without_pipes(graph, options, control, sinks))
        results = None
        for _ in range(RERUNS_MAX):
            with contextlib.suppress(Rerun):
                results = _run_ends(graph, options, sinks, control, skipped_sink, snapshots, slots, may_rerun=True)
                break
        results = results or _run_ends(graph, options, sinks, control, skipped_sink, snapshots, slots)
        if skipped_file is not None:
            skipped_file.write(results[0].skipped)
    return results


def _with_skips_of_cuts(graph: StageGraph, options: Options) -> Options:
    """Lets a job up to the cut of a stream skip as many rows as the stream has, unless the user has set a limit."""
    cuts = [files.cut for files in graph.inputs if files.cut]
    if not cuts or options.retries.skip_bad != 0:
        return options
    from mrcore.base.skip_limit import SKIPS_MAX
    from mrcore.connectors.files.cut import Cut

    skipped = min(SKIPS_MAX, sum([Cut.decode(cut).skipped for cut in cuts]))
    return options._replace(retries=options.retries.skipping(skipped))


def _run_ends(
    graph: StageGraph,
    options: Options,
    sinks: Sequence[Sink | None],
    control: JobControl,
    more: Sink | None,
    snapshots: Snapshots,
    slots: int | None = None,
    *,
    may_rerun: bool = False,
) -> JobResults:
    """Does what :func:`run_ends` says, beside another sink that the job must not read from.

    Args:
        slots: of the run that this one resumes.

    Raises:
        Rerun: only with ``may_rerun``. Nothing of this run is left.
    """
    clock = Clock()
    with PausedGC():
        sizing = size_graph(graph, options, snapshots, slots)
    if any(sink is not None for sink in (*sinks, more)):
        from mrcore.runtime.sinks.separation import check_apart

        check_apart([path for files in graph.inputs for path in files.paths], sizing.inputs, [*sinks, more])
    group = SinkGroup(graph.ends, sinks, options.cluster)

    def identity() -> Identity:
        from mrcore.runtime.identity import identity_of

        return identity_of(graph, options, sizing.inputs, LEGACY if sizing.is_legacy else sizing.slots)

    if group.is_resumable:
        from mrcore.runtime.finished import find_finished

        if (finished := find_finished(group, identity, options.tmp, graph)) is not None:
            ends = len(graph.ends)
            return _known(graph, options, sizing, finished[:ends], sinks[:ends], control, clock)
    if word_inputs := _word_inputs(graph, sizing):
        from mrcore.formats.json import json_words

        json_words.note_json_inputs(word_inputs)
    control.say(Planned(sizing.input_bytes, sum([stage.kind.phases(stage) for stage in graph.stages])))
    control.check()
    about = _about(graph, sizing)
    with JobScope(about, options, group, sizing.inputs, snapshots, identity, control, graph) as execution:
        steps = StageSteps(graph, options, sizing, sinks, execution, clock)
        records_commit = len(group.stores) == len(sinks) and all(stage.cell is None for stage in graph.stages)
        if records_commit:
            from mrcore.runtime.pending_commit import find_commit, finish_commit, record_commit

            if (pending := find_commit(steps)) is not None:
                if options.cluster is not None:  # so that its workers drop the job's files at the end
                    _enter_cluster(steps)
                return finish_commit(steps, pending)
        try:
            part_counts = _run_checked(steps)
        except IncompleteLineError as error:
            if may_rerun and _can_rerun(steps, sinks):
                raise Rerun("an input with an incomplete last line grew: the job reruns without that line") from error
            raise InputError(str(error)) from None
        except MrcoreError as error:
            from mrcore.runtime.misfits import mark_misfit

            mark_misfit(error, graph, steps.stage, can_rerun=_can_rerun(steps, sinks))
            error._job_id = execution.id if control.record is None else ""
            raise
        counters = [steps.counters.counted(delivery.records, delivery.bytes) for delivery in steps.deliveries.values()]
        findings = [*steps.counters.findings.take()]
        if findings or any(map(counters[0].get, _EVENT_TIME_COUNTERS)):
            from mrcore.engine.rows.untimed import check_times, left_out_of_windows

            check_times(findings)
            findings += left_out_of_windows(counters[0], has_keyed=steps.has_keyed_operators)
        if word_inputs:
            json_words.note_json_pipes(findings)
        for finding in findings:
            if finding.kind.is_told:
                note(finding.text())
        jobs = [
            describe(graph) | {"reducers": part_counts[end]} | describe_folders(graph.stages[end]) for end in graph.ends
        ]
        skipped = skipped_of(steps.counters.left_out, counters[0].get("records_skipped", 0))
        refusals = _share_refusals(sinks, options, skipped)
        if records_commit:
            record_commit(steps, jobs, counters, skipped)
        if steps.report_sink is None:
            outputs = execution.commit(jobs, counters, skipped)
        else:  # the reports are described as the records are
            outputs = execution.commit(jobs * 2, counters * 2, skipped)[:1]
        if refusals is not None and (refused := refusals.skipped.total - skipped.total):
            skipped = refusals.skipped
            steps.counters.add_own({"records_skipped": refused})
            counters = [steps.counters.counted(sent.records, sent.bytes) for sent in steps.deliveries.values()]
        _fill_caches(steps)  # before the scope ends, because that removes the files
        used = {"memory_peak": steps.counters.memory_peak, "tmp_peak": execution.disk.peak}
        used |= getattr(steps.executor, "network_bytes", {})
        used |= steps.counters.translation
        execution.done(
            steps.counters.counted(
                sum(delivery.records for delivery in steps.deliveries.values()),
                sum(delivery.bytes for delivery in steps.deliveries.values()),
            ),
            steps.counters.translation,
        )
    clock.lap("commit")
    return JobResults(
        JobResult(
            tuple(os.fsdecode(path) for path in paths),
            counted,
            clock.seconds(),
            used,
            steps.sizing,
            readers_of(graph.stages[end], delivery.types or [()] * len(paths))[: len(paths)],
            execution.id,
            elements=delivery.elements,
            number=delivery.number,
            skipped=skipped.rows,
        )
        for (end, delivery), paths, counted in zip(steps.deliveries.items(), outputs, counters, strict=True)
    )


def _share_refusals(sinks: Sequence[object], options: Options, skipped: Skipped) -> JobRefusals | None:
    """Gives the sinks that write to other systems one limit for the rows that they refuse; None if there are none."""
    if not any(getattr(sink, "is_external", False) for sink in sinks):
        return None
    from mrcore.runtime.sinks.external import ExternalSink, JobRefusals

    refusals = JobRefusals(options.retries, skipped)
    for sink in sinks:
        if isinstance(sink, ExternalSink):
            sink.refusals = refusals
    return refusals


def _word_inputs(graph: StageGraph, sizing: Sizing) -> list[Input]:
    """Returns the inputs whose plain text is divided into words."""
    inputs: list[Input] = []
    for (index, number), splits in sizing.splits.items():
        read = graph.stages[index].sources[number].read
        if isinstance(read, Text) and read.form is None and not read.raw:
            from mrcore.formats.json.json_words import are_words

            if are_words(read.keys.tokenizer):
                inputs += splits.inputs
    return inputs


def _run_checked(steps: StageSteps) -> list[int]:
    """Runs all stages, and checks the inputs. If one has changed, that is the error, whatever tasks made of it.

    Returns:
        The number of parts that each stage has made.
    """
    try:
        if steps.options.cluster is not None:
            _enter_cluster(steps)
        with contextlib.closing(StageRunner(steps)) as runner:
            part_counts = _run_stages(steps, runner)
    except (InputError, UserCodeError, CorruptionError) as error:
        if not isinstance(error, IncompleteLineError):
            steps.execution.check_inputs(after=error)
        if isinstance(error, BadRecordError):
            raise _located(error, steps.graph, steps.sizing) or error from error
        raise
    except OSError as error:
        if error.errno in (errno.ENOSPC, errno.EDQUOT):  # of a library that writes, such as pyarrow
            raise write_error(steps.execution.work.path, error) from error
        raise
    steps.execution.check_inputs()
    return part_counts


def _run_stages(steps: StageSteps, runner: StageRunner) -> list[int]:
    graph = steps.graph
    if steps.options.cluster is None:
        sizing = steps.sizing
        places = None if runner.plan_files is None else runner.plan_files.places
        # Later stages have as many tasks as the output of earlier ones calls for.
        tasks_most = runner.tasks(0).tasks_most() if len(graph.stages) == 1 else 1 << 20
        steps.enter(
            steps.execution.executor(
                sizing.workers,
                tasks_most,
                streams=sizing.has_streams,
                places=places,
                graph=graph,
                needs_pyarrow=sizing.needs_pyarrow,
            )
        )
    steps.clock.lap("plan")
    if steps.execution.is_resumed:
        steps.read = _read_later(steps)
    part_counts = []
    for index in range(len(graph.stages)):
        # Like the reports of corpus steps, the counters begin where the last intermediate files are read.
        counting = steps.counters.only_faults() if index < graph.writers else contextlib.nullcontext()
        with steps.running(index), counting:
            part_counts.append(runner.run(index))
        steps.left.let_go(index)
    for delivery in steps.deliveries.values():
        delivery.finish()
    return part_counts


def _enter_cluster(steps: StageSteps) -> None:
    """Opens the job on its cluster, and plans the tasks for the slots there, unless an earlier run has done so."""
    scope = steps.execution
    executor = scope.cluster_executor(streams=steps.sizing.has_streams)
    if not scope.has_earlier_plan:
        steps.sizing = size_for_cluster(steps.graph, steps.options, steps.sizing, executor.slots)
        scope.record_slots(steps.sizing.slots)
    steps.enter(executor)


def _read_later(steps: StageSteps) -> set[int]:
    """Returns the stages whose output this run needs: the ends, and what unfinished stages read."""
    stages = steps.graph.stages
    read = set(steps.graph.ends)
    # This process samples the intermediate files of corpus steps, also for a stage that is done.
    read.update([index for index, stage in enumerate(stages) if isinstance(stage.emit, Records)])
    for index in range(len(stages) - 1, -1, -1):
        if index in read and not steps.numbers.is_stage_done(index):
            read.update(stages[index].reads)
    return read


def _can_rerun(steps: StageSteps, sinks: Sequence[Sink | None]) -> bool:
    """Whether all input can be read again, and all output taken back."""
    from mrcore.runtime.sinks.single import DescriptorSink, DeviceSink

    return not steps.sizing.has_streams and not any(
        isinstance(sink, DeviceSink) or (isinstance(sink, DescriptorSink) and (delivery.bytes or delivery.records))
        for sink, delivery in zip(sinks, steps.deliveries.values(), strict=False)
        if sink is not None and sink.path != os.devnull.encode()
    )


def _about(graph: StageGraph, sizing: Sizing) -> dict[str, object]:
    """Returns what the history says of a job."""
    return describe(graph) | {
        "inputs": len(sizing.inputs),
        "input_bytes": sizing.input_bytes,
        "memory": sizing.memory,
        "paths": describe_inputs(graph.inputs),
    }


def _known(
    graph: StageGraph,
    options: Options,
    sizing: Sizing,
    finished: Sequence[Finished | None],
    sinks: Sequence[Sink | None],
    control: JobControl,
    clock: Clock,
) -> JobResults:
    """Returns the results of a job that an earlier run has completed. Those outside of directories are made again."""
    clock.lap("plan")
    missing = [end for end, output in zip(graph.ends, finished, strict=True) if output is None]
    left = [sink for sink, output in zip(sinks, finished, strict=True) if output is None]
    rerun = iter(_run_ends(graph.only(missing), options, left, control, None, Snapshots()) if missing else ())
    return JobResults(
        next(rerun)
        if output is None
        else JobResult(
            tuple(os.path.join(os.fsdecode(output.path), part.file) for part in output.parts),
            output.counters,
            clock.seconds(),
            {"memory_peak": 0, "tmp_peak": 0},
            sizing,
            readers_of(graph.stages[end], [part.types for part in output.parts]),
            was_complete=True,
            skipped=read_skipped(output.path),
        )
        for end, output in zip(graph.ends, finished, strict=True)
    )


def _fill_caches(steps: StageSteps) -> None:
    """Moves the output of cached stages into their cells, now that the job is done."""
    if all(stage.cell is None for stage in steps.graph.stages):
        return
    inputs = _inputs_of(steps.graph, steps.sizing)
    for index, stage in enumerate(steps.graph.stages):
        if stage.cell is not None:
            columns = () if stage.lines is None else stage.lines.columns
            parser = None if columns else stage.parser
            parts = steps.left.of(index)
            steps.executor.fetch([part.path for part in parts])
            stage.cell.fill(parts, parser, inputs, steps.execution.tmp, columns)


def _inputs_of(graph: StageGraph, sizing: Sizing) -> list[Found]:
    """Returns the inputs of a job, and those of earlier jobs whose cached elements it has read."""
    job_inputs: dict[Found, None] = {}
    for index, stage in enumerate(graph.stages):
        for number, source in enumerate(stage.sources):
            if isinstance(source.read, Files) and source.files_of is None:
                splits = sizing.splits[index, number]
                inputs = splits.found or tuple(splits.inputs)
                if stage.kind.reads_input_twice:
                    from mrcore.runtime.spooled_inputs import as_pipes

                    inputs = as_pipes(inputs)
                job_inputs[Found(source.read.paths, source.read.raw, inputs)] = None
            elif isinstance(source.read, Stored):
                job_inputs.update(dict.fromkeys(source.read.found))
    return list(job_inputs)


def _located(error: BadRecordError, graph: StageGraph, sizing: Sizing) -> BadRecordError | None:
    """Returns the error with file and byte, if native code read text that is not in its encoding; None for others."""
    from mrcore.engine.functions.native_lines import OTHER_ENCODING

    for (index, number), splits in sizing.splits.items():
        text = graph.stages[index].sources[number].read
        if not isinstance(text, Text) or not str(error).startswith(f"not {text.encoding}: "):
            continue
        if graph.stages[index].parser is None:  # Python has read the text, and its error names the place
            continue
        from mrcore.formats.text.encodings import find_undecodable

        assert text.encoding is not None
        location = find_undecodable([source for source in splits.inputs if source.state], text.encoding)
        if location is not None:
            return BadRecordError(f"not {text.encoding}: {shown(location[0])}, byte {location[1]}: {OTHER_ENCODING}")
    return None
