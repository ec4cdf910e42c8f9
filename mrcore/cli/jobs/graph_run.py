"""Runs what a verb computes, as its options say: prints the plan, or runs the job and reports on it."""

from __future__ import annotations

import argparse
import os
from functools import partial

from mrcore.base.urls import is_url
from mrcore.cli.arguments.encoding_options import decoding_in
from mrcore.cli.arguments.input_options import input_paths
from mrcore.cli.arguments.options import check_streams, options_of, settle_output
from mrcore.cli.arguments.server_options import names_server
from mrcore.cli.printing.output import check_open, write_note, write_out
from mrcore.errors import UsageError, shown
from mrcore.formats.registry import COLUMNAR
from mrcore.plan.nodes import Apply, Collect, End, Node, Scan, Size, Sort
from mrcore.plan.options import check_reducers
from mrcore.runtime.sinks.names import parts_sink, single_sink, target_of
from mrcore.runtime.sinks.spelling import COMMAND
from mrcore.storage.inputs.remote_files import dataset_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.dataflow.sink import Sink as DatasetSink
    from mrcore.plan.options import Options
    from mrcore.plan.physical.stages import StageGraph
    from mrcore.runtime.results import JobResult
    from mrcore.runtime.sinks.base import Sink
    from mrcore.runtime.sinks.names import Target

_TEXT_OPTIONS = {"--encoding", "--errors"}  # that text has in common with CSV
_KEY_COLUMNS = {"wordcount": "word", "top": "word", "ngrams": "ngram"}  # of the verbs whose pairs can be rows


def text_of(arguments: argparse.Namespace) -> Node:
    """Returns the plan node that reads the lines of the verb's input."""
    if names_server(*arguments.paths):
        from mrcore.cli.servers.datasets import text_of_topics

        return text_of_topics(arguments)
    return text_of_files(arguments)


def text_of_files(arguments: argparse.Namespace) -> Scan:
    """Does the same for an input that is no topic."""
    from mrcore.cli.arguments.row_options import column_of, csv_options_in

    if arguments.field is not None:
        return column_of(arguments)
    if arguments.format or {*csv_options_in(arguments)} - _TEXT_OPTIONS or arguments.duplicates != "error":
        raise UsageError("table options require a text column: add --field COLUMN")
    paths = input_paths(arguments, is_table=False)
    paths.decoding = decoding_in(arguments)
    return Scan(paths, raw=arguments.compression == "none")


def run_native(elements: Node, arguments: argparse.Namespace, closed: set[int]) -> int:
    """Runs a verb that uses only native code, and returns the exit status.

    Args:
        elements: what the verb computes: pairs, the largest pairs, or a number.
    """
    settle_output(arguments)
    is_short = isinstance(elements, Size | Sort)
    if arguments.json and arguments.output is None and not is_short:
        inside = ", or --top K to include the result in the report" if "min_count" in arguments else ""
        raise UsageError(f"--json requires an output path: add -o PATH{inside}")
    check_streams(arguments, closed)
    if arguments.output is None or arguments.json or arguments.dry_run:
        check_open()
    check_reducers(arguments.reducers)
    sink, graph = sink_and_graph(elements, arguments)
    options = options_of(arguments)
    result = None if arguments.dry_run else perform(graph, options, arguments, sink)
    report(graph, options, arguments, result)
    return 0


def sink_and_graph(
    elements: Node, arguments: argparse.Namespace, stdout: int = 1, name: str = "", end: DatasetSink | None = None
) -> tuple[Sink | None, StageGraph]:
    """Returns where the elements go, and the stages that bring them there.

    Args:
        end: an end that the user's code has made of them.
    """
    if end is None and not names_server(arguments.output):
        sink = sink_of(arguments, stdout)
        return sink, graph_for(elements, arguments, sink, name)
    from mrcore.plan.physical.lower import job_graph

    end = end or _server_end(elements, arguments)
    arguments.single = True  # there is no folder for a list of skipped records
    return end.place(), job_graph(end.end, options_of(arguments), name)


def _server_end(elements: Node, arguments: argparse.Namespace) -> DatasetSink:
    from mrcore.cli.servers.datasets import server_sink
    from mrcore.dataflow.dataset import Dataset
    from mrcore.engine.functions.count_rows import CountRow

    if isinstance(elements, Size):
        raise UsageError(f"a single number is no table: {shown(arguments.output)}: add --values, or remove -o")
    if arguments.verb == "distinct":
        elements = _rows_of_values(elements, arguments)
    elif arguments.verb in _KEY_COLUMNS:
        elements = Apply(elements, "map", CountRow(_KEY_COLUMNS[arguments.verb]))
    return server_sink(Dataset[object](elements), arguments)


def graph_for(elements: Node, arguments: argparse.Namespace, sink: Sink | None, name: str = "") -> StageGraph:
    """Returns the stages that bring the elements to the sink or, if there is none, into the report."""
    from mrcore.plan.physical.lower import job_graph

    options = options_of(arguments)
    return job_graph(_end_of(elements, arguments, sink), options, name)


def _end_of(elements: Node, arguments: argparse.Namespace, sink: Sink | None) -> End:
    from mrcore.plan.properties import columns_of
    from mrcore.plan.writes import write_of

    if isinstance(elements, Size):
        if arguments.to is not None:
            raise UsageError(f"--to {arguments.to} does not apply to a single number: remove it")
        return elements
    if sink is None:
        return Collect(elements)
    target: Target = arguments.target
    form = arguments.to
    by = tuple(getattr(arguments, "partition_by", ()))
    if by and sink.ordered:
        raise UsageError("--partition-by requires an output directory: use -o DIR without --single")
    if arguments.verb == "distinct":
        elements, form = _of_values(elements, arguments, target)
    elif columns_of(elements) is None:
        elements, form = _of_pairs(elements, arguments, target)
    columns = columns_of(elements)
    if columns is not None:
        form = "tabs" if form == "tsv" else form or target.format or "csv"
    text = target.text_options(form, escape_formulas=arguments.escape_formulas)
    if form in COLUMNAR:
        refuse_terminal(sink, COLUMNAR[form].title)
    return write_of(
        elements,
        form,
        columns or (),
        single=sink.ordered,
        reducers=arguments.reducers,
        by=by,
        text=text,
        plain_types=arguments.plain_types,
    )


def _of_values(values: Node, arguments: argparse.Namespace, target: Target) -> tuple[Node, str]:
    """Returns what is written of distinct values, and its format: lines, unless a format of rows is asked for."""
    if not (form := arguments.to or target.format):
        return values, "text"
    return _rows_of_values(values, arguments), form


def _rows_of_values(values: Node, arguments: argparse.Namespace) -> Node:
    from mrcore.engine.functions.row_makers import Named
    from mrcore.formats.row_form import Column

    name = arguments.field or ("line" if arguments.of == "lines" else "word")
    return Apply(values, "map", Named((Column(name, "string"),)))


def _of_pairs(pairs: Node, arguments: argparse.Namespace, target: Target) -> tuple[Node, str]:
    """Returns what is written of pairs, and its format. Counts become rows if a format of rows is asked for."""
    key = _KEY_COLUMNS.get(arguments.verb)
    form = arguments.to or (target.format if key and target.format in COLUMNAR else "")
    if not form:
        other = "--to jsonl" if key is None else "--to " + target.format
        target.check_pairs(f"choose with --to tsv or {other}")
    if form in ("", "tsv") or (key is None and form == "jsonl"):
        return pairs, form or "tsv"
    if key is None:
        remedy = "write --to tsv or --to jsonl"
        if arguments.verb == "run":
            remedy += ", or return rows by calling named()"
        raise UsageError(f"--to {form} requires rows, but the result is pairs: {remedy}")
    from mrcore.engine.functions.count_rows import CountRow

    return Apply(pairs, "map", CountRow(key)), form


def refuse_terminal(sink: Sink, what: str) -> None:
    """Raises ``UsageError`` if binary output would go to a terminal."""
    from mrcore.runtime.sinks.single import DescriptorSink

    if isinstance(sink, DescriptorSink) and os.isatty(sink.fd):
        raise UsageError(f"{what} is binary, and standard output is a terminal: name a file with -o")


def perform(
    graph: StageGraph,
    options: Options,
    arguments: argparse.Namespace,
    sink: Sink | None,
    *,
    may_log: bool = False,
    report_sink: Sink | None = None,
) -> JobResult:
    """Runs a graph in the foreground.

    Args:
        may_log: user functions run in it, and may print messages.
        report_sink: for the reports of a corpus job, if they do not go to ``sink``.
    """
    from mrcore.cli.jobs.foreground import LONG_S, attend
    from mrcore.runtime.driver import run_graph

    paths = [path for files in graph.inputs for path in files.paths]
    work = partial(run_graph, graph, options, sink, report_sink=report_sink)
    result: JobResult = attend(arguments, paths, sink, work, may_log=may_log)
    if result.seconds["total"] > LONG_S and not arguments.quiet:
        for path in [path for splits in result.plan.splits.values() for path in splits.slow]:
            write_note(f"mrcore: {shown(path)} was decompressed by one process: use bgzip for parallel decompression")
    return result


def report(graph: StageGraph, options: Options, arguments: argparse.Namespace, result: JobResult | None) -> None:
    """Prints what the options ask for. Without a result, prints the plan."""
    if result is None:
        from mrcore.plan.physical.estimate import show_sizing
        from mrcore.plan.physical.sizing import size_graph

        if any(stage.kind.may_run_python for stage in graph.stages):
            from mrcore.plan.physical.explain import show_stages

            write_out(show_stages(graph) + "\n")
        write_out(show_sizing(graph, size_graph(graph, options), is_elsewhere=options.cluster is not None))
        output = arguments.output or ""
        if is_url(output) and not output.startswith("file:") and not names_server(output) and graph.stages[-1].ordered:
            write_out(
                "hint       a single object passes through the driver and its --tmp: if it is large, use -o PREFIX/"
            )
        return
    if arguments.json:
        _print_json(graph, arguments, result)
    if arguments.verbose:
        _say(result, "records" if arguments.verb == "sort" else "words")


def sink_of(arguments: argparse.Namespace, stdout: int = 1) -> Sink | None:
    """Returns where the result goes: by default to the descriptor ``stdout``. None: into the report.

    It sets ``arguments.target``, and ``arguments.single`` if the name of the output says so.
    """
    from mrcore.runtime.sinks.single import DescriptorSink, FileSink

    path = os.fsencode(arguments.output or "")
    single = getattr(arguments, "single", True)
    resume = getattr(arguments, "resume", False)
    spelling = COMMAND if "resume" in arguments else COMMAND._replace(single="")  # some verbs write no parts
    target = target_of(
        path,
        spelling,
        single=single,
        resume=resume,
        compression=arguments.output_compression,
        is_partitioned=bool(getattr(arguments, "partition_by", ())),
    )
    arguments.target = target
    arguments.single = target.single
    overwrite = arguments.overwrite
    if arguments.output is None and arguments.json:
        return None
    if (dataset := dataset_of(path)) is not None:
        from mrcore.runtime.sinks.dataset import dataset_sink

        return dataset_sink(
            dataset, single=single, overwrite=overwrite, resume=resume, spelling=spelling, note=write_note
        )
    if path and not target.single:
        return parts_sink(path, overwrite=overwrite, resume=resume)
    sink: FileSink | DescriptorSink = DescriptorSink(stdout)
    if path:
        sink = single_sink(path, overwrite=overwrite, stdout=stdout, inherited=True, spelling=spelling)
    sink.compression = target.compression
    if isinstance(sink, DescriptorSink):
        sink.is_raw = arguments.raw_control_chars
    if target.compression:
        refuse_terminal(sink, f"{target.compression} data")
    return sink


def _print_json(graph: StageGraph, arguments: argparse.Namespace, result: JobResult) -> None:
    from mrcore.cli.printing.json_output import json_of_paths, write_json
    from mrcore.plan.physical.describe import describe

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
    if "network_to_driver" in result.used:
        about["network"] = {way: result.used[f"network_{way}"] for way in ("between_workers", "to_driver")}
    if "records_fallback" in result.used:
        about["translation"] = {name: result.used[name] for name in ("records_translated", "records_fallback")}
    if result.number is not None:
        about["result"] = result.number
    elif arguments.output is None:
        about["result"] = result.elements
    write_json(about)


def _say(result: JobResult, tokens: str) -> None:
    from mrcore.cli.jobs.foreground import fallback_remark

    if result.was_complete:
        write_note("mrcore: the job is already complete: nothing was run")
        return
    counters = result.counters
    seconds = result.seconds
    what = f"{counters['tokens']:,} {tokens}" if "tokens" in counters else f"{counters['records_in']:,} records"
    rate = counters["bytes_in"] / 1e6 / max(seconds["total"], 1e-9)
    phases = [name for name in seconds if name not in ("plan", "map", "reduce", "commit", "total")] or ["map", "reduce"]
    times = ", ".join([f"{name} {seconds.get(name, 0):.3f}" for name in phases])
    network = ""
    if "network_to_driver" in result.used:
        network = f", {result.used['network_between_workers']:,} bytes between workers"
    write_note(
        f"mrcore: {what}, {counters['records_out']:,} lines; {counters['bytes_in']:,} bytes in "
        f"{seconds['total']:.3f} s ({rate:,.1f} MB/s): {times}; {counters['spills']:,} spills, "
        f"{result.used['tmp_peak']:,} bytes of intermediate files{network}{fallback_remark(result.used)}"
    )
