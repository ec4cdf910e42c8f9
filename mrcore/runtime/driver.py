"""Runs a job: executes its stages in order, then commits their results.

The job's inputs are divided into splits. Each map task writes its output to a run file, with sorted segments for each
partition. Each reduce task merges its partition of all run files. Later stages read a stage's output, which the driver
removes once no stage needs it. The output of an *end*, a stage that produces one of the job's results, goes to its sink
or to the caller. Sinks publish either all results of a job or none. Records pass through the driver only when several
parts must be combined into one.

:mod:`mrcore.plan` decides the stages and their sizes, :mod:`mrcore.runtime.stages.runner` turns each stage into steps
of tasks, and an executor runs the steps.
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
    ErrorCode,
    InputError,
    JobCancelledError,
    MrcoreError,
    UserCodeError,
    code_of,
    shown,
)
from mrcore.executors.base import features_of
from mrcore.executors.job_events import Planned
from mrcore.formats.discovery.growing import IncompleteLineError, Snapshots
from mrcore.formats.discovery.inputs import Found
from mrcore.formats.discovery.paths import messages_of
from mrcore.plan.physical.describe import describe, describe_folders, describe_inputs, describe_pairs
from mrcore.plan.physical.outputs import Records
from mrcore.plan.physical.scans import Files, Stored, Text
from mrcore.plan.physical.sizing import LEGACY, size_for_cluster, size_graph
from mrcore.runtime.job_control import JobControl
from mrcore.runtime.job_scope import JobScope
from mrcore.runtime.reports import find_report
from mrcore.runtime.results import Clock, JobResult, JobResults, readers_of
from mrcore.runtime.sinks.group import SinkGroup, resumable
from mrcore.runtime.sinks.needs import with_needs_of
from mrcore.runtime.skipped import read_skipped, skipped_of
from mrcore.runtime.stages.runner import StageRunner
from mrcore.runtime.stages.stage_steps import StageSteps
from mrcore.storage.filesystem.files import write_error

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.plan.options import Options
    from mrcore.plan.physical.sizing import Sizing
    from mrcore.plan.physical.stages import StageGraph
    from mrcore.runtime.earlier_run import EarlierRun
    from mrcore.runtime.finished import Finished
    from mrcore.runtime.identity import Identity
    from mrcore.runtime.sinks.base import Sink
    from mrcore.runtime.sinks.external import JobRefusals
    from mrcore.runtime.skipped import Skipped

RERUNS_MAX = 3  # how often a job may restart because an input grew; each restart is for different files
# Duplicated from mrcore.engine.rows.untimed, so that most jobs need not import that module.
_EVENT_TIME_COUNTERS = ("rows_late", "rows_untimed")


class Rerun(JobCancelledError):
    """Aborts a run that must be planned again. The history shows the run as cancelled."""


def run_graph(
    graph: StageGraph,
    options: Options,
    sink: Sink | None = None,
    control: JobControl | None = None,
    *,
    report_sink: Sink | None = None,
) -> JobResult:
    """Runs a stage graph that has a single output, and returns its result; see :func:`run_ends`."""
    (result,) = run_ends(graph, options, (sink,) if report_sink is None else (sink, report_sink), control)
    return result


def run_ends(
    graph: StageGraph, options: Options, sinks: Sequence[Sink | None], control: JobControl | None = None
) -> JobResults:
    """Runs a stage graph and commits its results to their sinks, either all or none.

    Each result comes from an end stage (``graph.ends``). If that stage has no sink, its elements or the number that it
    computed are returned to the caller. If this function raises an exception, no output is published and no process or
    work file remains, except the files that a later run needs to resume the job.

    Args:
        sinks: one sink per end, optionally followed by the sink of a report directory that the user has named, which is
            committed with the others.

    Raises:
        MrcoreError: the job failed. The subclass identifies the cause.
    """
    control = control or JobControl()
    earlier = None
    if (main := resumable(SinkGroup(graph.ends, sinks).main)) is not None and main.may_resume:
        from mrcore.runtime.earlier_run import find_earlier_run

        earlier = find_earlier_run(main, options)
    # An interrupted job goes on with the inputs as they were. After a failure, an input that has grown is a change.
    interrupted = None if earlier is None or earlier.has_failed else earlier.identity
    snapshots = Snapshots() if interrupted is None else Snapshots(interrupted.snapshots)
    if any(messages_of(files.paths) is not None for files in graph.inputs):
        from mrcore.connectors.messages.job_ranges import JobRanges

        snapshots.messages = JobRanges(() if interrupted is None else interrupted.messages)
    options = with_needs_of(sinks, _with_skips_of_cuts(graph, options))
    with control.interrupting_store_waits(), contextlib.ExitStack() as stack:
        if any(os.fsencode(path).startswith(b"hf://") for files in graph.inputs for path in files.paths):
            from mrcore.storage.stores.hub_commits import commits_pinned

            stack.enter_context(commits_pinned())
        skipped_file = None
        if options.skipped is not None:
            from mrcore.runtime.sinks.skipped_file import SkippedFile

            overwrite = any(sink is not None and sink.may_overwrite for sink in sinks)
            skipped_file = stack.enter_context(SkippedFile(options.skipped, options.tmp, overwrite=overwrite))
        skipped_sink = None if skipped_file is None else skipped_file.sink
        if any(stage.kind.reads_input_twice for stage in graph.stages):
            from mrcore.runtime.spooled_inputs import without_pipes

            graph, options = stack.enter_context(without_pipes(graph, options, control, sinks))
        # Restart the job if a growing input requires it. The last run reports an error instead.
        results = None
        for _ in range(RERUNS_MAX):
            with contextlib.suppress(Rerun):
                results = _run_job_once(
                    graph, options, sinks, control, skipped_sink, snapshots, earlier, may_rerun=True
                )
                break
        results = results or _run_job_once(graph, options, sinks, control, skipped_sink, snapshots, earlier)
        if skipped_file is not None:
            skipped_file.write(results[0].skipped)
    return results


def _with_skips_of_cuts(graph: StageGraph, options: Options) -> Options:
    """Returns options that let a batch job skip as many bad rows as a stream did on the same input.

    This applies to inputs limited to a cut: the source offsets up to which a stream has read. A skip limit set by the
    user is left unchanged.
    """
    cuts = [files.cut for files in graph.inputs if files.cut]
    if not cuts or options.retries.skip_bad != 0:
        return options
    from mrcore.base.skip_limit import SKIPS_MAX
    from mrcore.connectors.files.cut import Cut

    skipped = min(SKIPS_MAX, sum([Cut.decode(cut).skipped for cut in cuts]))
    return options._replace(retries=options.retries.skipping(skipped))


def _run_job_once(
    graph: StageGraph,
    options: Options,
    sinks: Sequence[Sink | None],
    control: JobControl,
    skipped_sink: Sink | None,
    snapshots: Snapshots,
    earlier: EarlierRun | None = None,
    *,
    may_rerun: bool = False,
) -> JobResults:
    """Plans, runs and commits a job once, and returns one result per end stage; see :func:`run_ends`.

    Args:
        skipped_sink: the sink for skipped rows. It is only checked for overlap with the inputs and the other sinks.
        earlier: the unfinished run that this one is asked to resume, if any.

    Raises:
        Rerun: an input grew and the job must be planned again. Raised only with ``may_rerun``, and leaves nothing of
            this run behind.
    """
    clock = Clock()
    slots = None if earlier is None or earlier.identity is None else earlier.identity.slots
    given_options = options
    if earlier is not None:
        options = earlier.with_its_split(options)
    with PausedGC():
        sizing = size_graph(graph, options, snapshots, slots)
    if any(sink is not None for sink in (*sinks, skipped_sink)):
        from mrcore.runtime.sinks.separation import check_no_path_overlap

        check_no_path_overlap(
            [path for files in graph.inputs for path in files.paths], sizing.inputs, [*sinks, skipped_sink]
        )
    group = SinkGroup(graph.ends, sinks, options.cluster)

    def identity() -> Identity:
        from mrcore.runtime.identity import identity_of

        return identity_of(graph, options, sizing.inputs, LEGACY if sizing.is_legacy else sizing.slots)

    if earlier is not None and earlier.has_failed and not earlier.decide_after_failure(group, identity, graph):
        options = given_options
        with PausedGC():  # plan for this run's workers, not for those of the failed run
            sizing = size_graph(graph, options, snapshots)
    # If an earlier run has completed the same job, reuse its output.
    if group.is_resumable:
        from mrcore.runtime.finished import find_finished

        if (finished := find_finished(group, identity, options.tmp, graph)) is not None:
            return _results_of_finished_job(graph, options, sizing, finished[: len(graph.ends)], group, control, clock)
    control.say(Planned(sizing.input_bytes, sum([stage.kind.phases(stage) for stage in graph.stages])))
    control.check()
    description = _history_description(graph, sizing)
    with JobScope(description, options, group, sizing.inputs, snapshots, identity, control, graph) as execution:
        steps = StageSteps(graph, options, sizing, sinks, execution, clock)
        # A commit to object stores is recorded before it starts, so that a later run can finish an interrupted one.
        records_commit = len(group.stores) == len(sinks) and all(stage.cell is None for stage in graph.stages)
        if records_commit:
            from mrcore.runtime.pending_commit import find_commit, finish_commit, record_commit

            if (pending := find_commit(steps)) is not None:
                if options.cluster is not None:  # connect, so that the workers remove the job's files at the end
                    _enter_cluster(steps)
                return finish_commit(steps, pending)
        try:
            part_counts = _run_checked(steps)
        except IncompleteLineError as error:
            if may_rerun and _can_rerun(steps, sinks):
                raise Rerun("an input with an incomplete last line grew: the job reruns without that line") from error
            raise InputError(str(error)) from None
        except MrcoreError as error:
            from mrcore.runtime.schema_mismatch import mark_schema_mismatch

            mark_schema_mismatch(error, graph, steps.stage, can_rerun=_can_rerun(steps, sinks))
            error._job_id = execution.id if control.record is None else ""
            raise
        # All stages have run. Total the counters and report anomalies in the data.
        counters = [steps.counters.counted(delivery.records, delivery.bytes) for delivery in steps.deliveries.values()]
        findings = [*steps.counters.findings.take()]
        if findings or any(map(counters[0].get, _EVENT_TIME_COUNTERS)):
            from mrcore.engine.rows.untimed import check_times, left_out_of_windows

            check_times(findings)
            findings += left_out_of_windows(counters[0], has_keyed=steps.has_keyed_operators)
        for finding in findings:
            if finding.kind.is_told:
                note(finding.text())
        # Commit the outputs together with their descriptions and counters.
        descriptions = [
            describe(graph)
            | {"reducers": part_counts[end]}
            | describe_folders(graph.stages[end])
            | describe_pairs(graph, graph.stages[end])
            for end in graph.ends
        ]
        skipped = skipped_of(steps.counters.left_out, counters[0].get("records_skipped", 0))
        refusals = _share_refusals(sinks, options, skipped)
        execution.report.publish(descriptions[0], skipped, execution.record_folder)
        if records_commit:
            record_commit(steps, descriptions, counters, skipped)
        if group.report is None:
            outputs = execution.commit(descriptions, counters, skipped)
        else:  # the reports get the same description and counters as the main output
            outputs = execution.commit(descriptions * 2, counters * 2, skipped)[:1]
        # Rows that external systems rejected during the commit count as skipped.
        if refusals is not None and (refused_rows := refusals.skipped.total - skipped.total):
            skipped = refusals.skipped
            steps.counters.add_own({"records_skipped": refused_rows})
            counters = [
                steps.counters.counted(delivery.records, delivery.bytes) for delivery in steps.deliveries.values()
            ]
        _fill_caches(steps)  # before the scope ends, because that removes the files
        resource_usage = {"memory_peak": steps.counters.memory_peak, "tmp_peak": execution.disk.peak}
        resource_usage |= features_of(steps.executor).network_bytes
        resource_usage |= steps.counters.translation
        execution.done(
            steps.counters.counted(
                sum(delivery.records for delivery in steps.deliveries.values()),
                sum(delivery.bytes for delivery in steps.deliveries.values()),
            ),
            steps.counters.translation,
        )
    clock.lap("commit")
    results: list[JobResult] = []
    for (end, delivery), paths, end_counters in zip(steps.deliveries.items(), outputs, counters, strict=True):
        result = JobResult(
            tuple(os.fsdecode(path) for path in paths),
            end_counters,
            clock.seconds(),
            resource_usage,
            steps.sizing,
            readers_of(graph.stages[end], delivery.types or [()] * len(paths))[: len(paths)],
            execution.id,
            elements=delivery.elements,
            number=delivery.number,
            skipped=skipped.rows,
            report=os.fsdecode(execution.report.path),
        )
        results.append(result)
    return JobResults(results)


def _share_refusals(sinks: Sequence[Sink | None], options: Options, skipped: Skipped) -> JobRefusals | None:
    """Gives all external sinks one shared limit on rejected rows and returns it, or None without such sinks."""
    if not any(sink is not None and sink.is_external for sink in sinks):
        return None
    from mrcore.runtime.sinks.external import ExternalSink, JobRefusals

    refusals = JobRefusals(options.retries, skipped)
    for sink in sinks:
        if isinstance(sink, ExternalSink):
            sink.refusals = refusals
    return refusals


def _run_checked(steps: StageSteps) -> list[int]:
    """Runs all stages, then verifies that the inputs have not changed.

    A changed input is reported in preference to any task error that it may have caused.

    Returns:
        The number of parts that each stage produced.
    """
    try:
        if steps.options.cluster is not None:
            _enter_cluster(steps)
        with contextlib.closing(StageRunner(steps)) as runner:
            part_counts = _run_in_threads(steps, runner) or _run_stages(steps, runner)
        for delivery in steps.deliveries.values():
            delivery.finish()
    except (InputError, UserCodeError, CorruptionError) as error:
        if not isinstance(error, IncompleteLineError):
            steps.execution.check_inputs(after=error)
        if code_of(error)[0] == ErrorCode.UNDECODABLE and (
            located := _locate_decoding_error(steps.graph, steps.sizing)
        ):
            raise located from error
        raise
    except OSError as error:
        if error.errno in (errno.ENOSPC, errno.EDQUOT):  # from a library that writes files, such as pyarrow
            raise write_error(steps.execution.work.path, error) from error
        raise
    steps.execution.check_inputs()
    return part_counts


def _run_in_threads(steps: StageSteps, runner: StageRunner) -> list[int]:
    """Runs the job's only stage in threads, and returns its number of parts in a list.

    Returns an empty list, with nothing written, if the job has no threads or they hand it over to the workers.
    """
    if not steps.sizing.threads:
        return []
    steps.execution.begin_record(steps.sizing.workers)
    steps.enter(steps.execution.executor(0, 1))
    steps.clock.lap("plan")
    parts = runner.tasks(0).run_in_threads()
    steps.clock.lap("map" if parts is None else "reduce")
    return [] if parts is None else [parts]


def _run_stages(steps: StageSteps, runner: StageRunner) -> list[int]:
    """Starts the local executor if needed, runs the stages in order, and returns each stage's number of parts."""
    graph = steps.graph
    if steps.options.cluster is None:
        sizing = steps.sizing
        module_paths = None if runner.plan_files is None else runner.plan_files.places
        # The task counts of later stages depend on earlier outputs, so assume a large number.
        tasks_max = runner.tasks(0).max_concurrent_tasks() if len(graph.stages) == 1 else 1 << 20
        steps.enter(
            steps.execution.executor(
                sizing.workers,
                tasks_max,
                streams=sizing.has_streams,
                places=module_paths,
                graph=graph,
                needs_pyarrow=sizing.needs_pyarrow,
                replaces_workers=runner.plan_files is not None and runner.plan_files.replaces_workers,
            )
        )
    steps.clock.lap("plan")
    if steps.execution.is_resumed:
        steps.read = _needed_stages(steps)
    part_counts = []
    for index in range(len(graph.stages)):
        # Stages that only write intermediate files are not counted. Like the reports of corpus steps, the counters
        # start at the stage that reads the last of these files.
        counting = steps.counters.only_faults() if index < graph.writers else contextlib.nullcontext()
        with steps.running(index), counting:
            part_counts.append(runner.run(index))
        steps.left.release_finished(index)
    return part_counts


def _enter_cluster(steps: StageSteps) -> None:
    """Opens the job on its cluster and sizes the tasks for its slots, unless an earlier run's plan is reused."""
    scope = steps.execution
    executor = scope.cluster_executor(streams=steps.sizing.has_streams)
    if not scope.has_earlier_plan:
        steps.sizing = size_for_cluster(steps.graph, steps.options, steps.sizing, executor.slots)
        scope.record_slots(steps.sizing.slots)
    steps.enter(executor)


def _needed_stages(steps: StageSteps) -> set[int]:
    """Returns the stages whose output a resumed run needs: the job's results, and the inputs of unfinished stages."""
    stages = steps.graph.stages
    needed = set(steps.graph.ends)
    # The driver samples the intermediate files of corpus steps, even for a stage that is already done.
    needed.update([index for index, stage in enumerate(stages) if isinstance(stage.emit, Records)])
    for index in range(len(stages) - 1, -1, -1):
        if index in needed and not steps.numbers.is_stage_done(index):
            needed.update(stages[index].reads)
    return needed


def _can_rerun(steps: StageSteps, sinks: Sequence[Sink | None]) -> bool:
    """Whether the job can restart: all inputs can be read again, and no output has been written irrevocably."""
    from mrcore.runtime.sinks.single import DescriptorSink, DeviceSink

    if steps.sizing.has_streams:
        return False
    for sink, delivery in zip(sinks, steps.deliveries.values(), strict=False):
        if sink is None or sink.path == os.devnull.encode():
            continue
        if isinstance(sink, DeviceSink):
            return False
        if isinstance(sink, DescriptorSink) and (delivery.bytes or delivery.records):
            return False
    return True


def _history_description(graph: StageGraph, sizing: Sizing) -> dict[str, object]:
    """Returns the description of a job that is stored in the job history."""
    return describe(graph) | {
        "inputs": len(sizing.inputs),
        "input_bytes": sizing.input_bytes,
        "memory": sizing.memory,
        "paths": describe_inputs(graph.inputs),
    }


def _results_of_finished_job(
    graph: StageGraph,
    options: Options,
    sizing: Sizing,
    finished: Sequence[Finished | None],
    group: SinkGroup,
    control: JobControl,
    clock: Clock,
) -> JobResults:
    """Returns the results of a job that an earlier run completed, recomputing those not stored in a directory."""
    clock.lap("plan")
    sinks = group.sinks[: len(graph.ends)]
    missing_ends = [end for end, output in zip(graph.ends, finished, strict=True) if output is None]
    missing_sinks = [sink for sink, output in zip(sinks, finished, strict=True) if output is None]
    recomputed: list[JobResult] = []
    if missing_ends:
        recomputed = list(_run_job_once(graph.only(missing_ends), options, missing_sinks, control, None, Snapshots()))
    results: list[JobResult] = []
    for end, sink, output in zip(graph.ends, sinks, finished, strict=True):
        if sink is None or output is None:
            results.append(recomputed.pop(0))
            continue
        report = find_report(sink, group.report, output.counters)
        result = JobResult(
            tuple(os.path.join(os.fsdecode(output.path), part.file) for part in output.parts),
            output.counters,
            clock.seconds(),
            {"memory_peak": 0, "tmp_peak": 0},
            sizing,
            readers_of(graph.stages[end], [part.types for part in output.parts]),
            was_complete=True,
            skipped=read_skipped(report or output.path),
            report=os.fsdecode(report),
        )
        results.append(result)
    return JobResults(results)


def _fill_caches(steps: StageSteps) -> None:
    """Moves the outputs of stages marked with ``Dataset.cache()`` into their caches, after the job has finished."""
    if all(stage.cell is None for stage in steps.graph.stages):
        return
    inputs = _inputs_of(steps.graph, steps.sizing)
    for index, stage in enumerate(steps.graph.stages):
        if stage.cell is not None:
            columns = () if stage.lines is None else stage.lines.columns
            parser = None if columns else stage.parser
            parts = steps.left.of(index)
            steps.executor.fetch([part.path for part in parts])
            stage.cell.fill(parts, parser, inputs, steps.execution.tmp, columns, steps.main_names)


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


def _locate_decoding_error(graph: StageGraph, sizing: Sizing) -> BadRecordError | None:
    """Returns a version of a native text decoding error that names the file and byte offset, or else None."""
    from mrcore.engine.functions.native_lines import OTHER_ENCODING

    for (index, number), splits in sizing.splits.items():
        text = graph.stages[index].sources[number].read
        if not isinstance(text, Text) or text.encoding is None:
            continue
        if graph.stages[index].parser is None:  # Python decoded the text, so the error already has the location
            continue
        from mrcore.formats.text.encodings import find_undecodable

        location = find_undecodable([source for source in splits.inputs if source.state], text.encoding)
        if location is not None:
            return BadRecordError(f"not {text.encoding}: {shown(location[0])}, byte {location[1]}: {OTHER_ENCODING}")
    return None
