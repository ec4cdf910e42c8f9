"""Runs what a verb computes, as its options say: prints the plan, or runs the job and reports on it."""

from __future__ import annotations

import argparse
import os
from functools import partial

from mrcore.cli.options import check_streams, options_of, settle_output
from mrcore.cli.output import check_open, write_note, write_out
from mrcore.errors import UsageError, shown
from mrcore.plan.nodes import Collect, End, Node, Scan, Size, Sort, Write
from mrcore.plan.options import check_reducers
from mrcore.storage.remote_files import dataset_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.plan.options import Options
    from mrcore.plan.stages import StageGraph
    from mrcore.runtime.results import JobResult
    from mrcore.runtime.sinks.base import Sink


def text_of(arguments: argparse.Namespace) -> Scan:
    """Returns the plan node that reads the lines of the verb's input."""
    from mrcore.cli.row_options import column_of, csv_options_in

    if arguments.field is not None:
        return column_of(arguments)
    if arguments.format or csv_options_in(arguments) or arguments.duplicates != "error":
        raise UsageError("how files hold rows, but no column: name the one that holds the text with --field")
    return Scan(tuple(arguments.paths), raw=arguments.compression == "none")


def run_native(elements: Node, arguments: argparse.Namespace, closed: set[int]) -> int:
    """Runs a verb that uses only native code, and returns the exit status.

    Args:
        elements: what the verb computes: pairs, the largest pairs, or a number.
    """
    settle_output(arguments)
    is_short = isinstance(elements, Size | Sort)
    if arguments.json and arguments.output is None and not is_short:
        inside = ", or --top K to have it inside" if "top" in arguments else ""
        raise UsageError(f"--json without a place for the result: add -o PATH{inside}")
    check_streams(arguments, closed)
    if arguments.output is None or arguments.json or arguments.dry_run:
        check_open()
    check_reducers(arguments.reducers)
    sink = sink_of(arguments)
    graph, options = graph_for(elements, arguments, sink), options_of(arguments)
    result = None if arguments.dry_run else perform(graph, options, arguments, sink)
    report(graph, options, arguments, result)
    return 0


def graph_for(elements: Node, arguments: argparse.Namespace, sink: Sink | None, name: str = "") -> StageGraph:
    """Returns the stages that bring the elements to the sink or, if there is none, into the report."""
    from mrcore.plan.lower import graph_of

    options = options_of(arguments)
    return graph_of(_end_of(elements, arguments, sink), name, options.memory, options.workers)


def _end_of(elements: Node, arguments: argparse.Namespace, sink: Sink | None) -> End:
    from mrcore.plan.properties import columns_of

    if isinstance(elements, Size):
        return elements
    if sink is None:
        return Collect(elements)
    columns = columns_of(elements)
    form = getattr(arguments, "to", "tsv" if columns is None else "csv")
    if by := getattr(arguments, "partition_by", None):
        from mrcore.plan.folder_writes import write_in_folders

        if sink.ordered:
            raise UsageError("--partition-by without a directory: name it with -o, without --single")
        return write_in_folders(elements, form, arguments.reducers, columns or (), tuple(by))
    return Write(elements, form, sink.ordered, arguments.reducers, columns or ())


def perform(
    graph: StageGraph, options: Options, arguments: argparse.Namespace, sink: Sink | None, *, may_log: bool = False
) -> JobResult:
    """Runs a graph in the foreground. ``may_log``: user functions run in it, and may print messages."""
    from mrcore.cli.foreground import LONG_S, attend
    from mrcore.runtime.driver import run_graph

    paths = [path for files in graph.inputs for path in files.paths]
    work = partial(run_graph, graph, options, sink)
    result: JobResult = attend(arguments, paths, sink, work, may_log=may_log)
    if result.seconds["total"] > LONG_S and not arguments.quiet:
        for path in [path for splits in result.plan.splits.values() for path in splits.slow]:
            write_note(f"mrcore: one process unpacked {shown(path)}: all workers unpack what bgzip writes")
    return result


def report(graph: StageGraph, options: Options, arguments: argparse.Namespace, result: JobResult | None) -> None:
    """Prints what the options ask for. Without a result, prints the plan."""
    if result is None:
        from mrcore.plan.estimate import show_sizing
        from mrcore.plan.sizing import size_graph

        if not all(stage.is_native for stage in graph.stages):
            from mrcore.plan.explain import show_stages

            write_out(show_stages(graph) + "\n")
        write_out(show_sizing(graph, size_graph(graph, options), is_elsewhere=options.cluster is not None))
        return
    if arguments.json:
        _print_json(graph, arguments, result)
    if arguments.verbose:
        _say(result)


def sink_of(arguments: argparse.Namespace, stdout: int = 1) -> Sink | None:
    """Returns where the result goes: by default to the descriptor ``stdout``. None: into the report."""
    from mrcore.runtime.sinks.single import DescriptorSink, single_sink

    if arguments.output is None:
        return None if arguments.json else DescriptorSink(stdout)
    path = os.fsencode(arguments.output)
    if (dataset := dataset_of(path)) is not None:
        from mrcore.runtime.sinks.dataset import dataset_sink
        from mrcore.runtime.sinks.spelling import COMMAND

        single, resume = getattr(arguments, "single", True), getattr(arguments, "resume", False)
        return dataset_sink(
            dataset, single=single, overwrite=arguments.overwrite, resume=resume, spelling=COMMAND, note=write_note
        )
    if getattr(arguments, "single", True):
        return single_sink(path, overwrite=arguments.overwrite, stdout=stdout, inherited=True)
    from mrcore.runtime.sinks.directory import DirectorySink

    return DirectorySink(path, overwrite=arguments.overwrite, resume=arguments.resume)


def _print_json(graph: StageGraph, arguments: argparse.Namespace, result: JobResult) -> None:
    from mrcore.cli.json_output import json_of_paths, write_json
    from mrcore.plan.describe import describe

    sizing = result.plan
    about: dict[str, object] = {
        "job": describe(graph),
        "workers": sizing.workers,
        "counters": result.counters,
        "memory": {"budget": sizing.memory, "task_share": sizing.share, "task_peak": result.used["memory_peak"]},
        "tmp": {"limit": sizing.tmp_limit, "peak": result.used["tmp_peak"]},
        "seconds": {phase: round(seconds, 6) for phase, seconds in result.seconds.items()},
        **json_of_paths(result.outputs),
        "was_complete": result.was_complete,
    }
    if result.number is not None:
        about["result"] = result.number
    elif arguments.output is None:
        about["result"] = result.elements
    write_json(about)


def _say(result: JobResult) -> None:
    if result.was_complete:
        write_note("mrcore: it was complete already: nothing was run")
        return
    counters, seconds = result.counters, result.seconds
    what = f"{counters['tokens']:,} words" if "tokens" in counters else f"{counters['records_in']:,} records"
    rate = counters["bytes_in"] / 1e6 / max(seconds["total"], 1e-9)
    write_note(
        f"mrcore: {what}, {counters['records_out']:,} lines; {counters['bytes_in']:,} bytes in "
        f"{seconds['total']:.3f} s ({rate:,.1f} MB/s): map {seconds.get('map', 0):.3f}, "
        f"reduce {seconds.get('reduce', 0):.3f}; {counters['spills']:,} spills, "
        f"{result.used['tmp_peak']:,} bytes of intermediate files"
    )
