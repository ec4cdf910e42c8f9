"""Connects a command's plan to its output, then runs it and prints a report, or prints the plan for a dry run."""

from __future__ import annotations

import argparse
import os
from functools import partial

from mrcore.base.urls import is_url
from mrcore.cli.arguments.options import check_input_and_output, options_of, resolve_dash_output
from mrcore.cli.arguments.output_options import escape_formulas_in
from mrcore.cli.arguments.server_options import names_server
from mrcore.cli.printing.output import check_open, write_note, write_out
from mrcore.errors import UsageError, shown
from mrcore.formats.registry import COLUMNAR
from mrcore.plan.nodes import Apply, Collect, End, Node, Size, Sort
from mrcore.plan.options import check_reducers
from mrcore.runtime.sinks.names import parts_sink, single_sink, target_of
from mrcore.runtime.sinks.needs import with_needs_of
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

_KEY_COLUMNS = {"wordcount": "word", "top": "word", "ngrams": "ngram"}


def text_of(arguments: argparse.Namespace) -> Node:
    """Returns the plan node that reads the command's input, files or Kafka topics, as lines of text."""
    if names_server(*arguments.paths):
        from mrcore.cli.servers.datasets import text_of_topics

        return text_of_topics(arguments)
    from mrcore.cli.arguments.row_options import text_of_files

    return text_of_files(arguments)


def key_column_of(arguments: argparse.Namespace) -> str | None:
    """Returns the name of the key column when the command's counts are written as rows; None if it has no counts."""
    column = _KEY_COLUMNS.get(arguments.verb)
    return "line" if column and getattr(arguments, "of", None) == "lines" else column


def run_native(elements: Node, arguments: argparse.Namespace, closed: set[int]) -> int:
    """Runs a command that uses only native code, and returns the exit status.

    Args:
        elements: the plan node of the result, such as pairs, the top pairs, or a single number.
    """
    resolve_dash_output(arguments)
    is_short = isinstance(elements, Size | Sort)
    if arguments.json and arguments.output is None and not is_short:
        top_hint = ", or --top K to include the result in the report" if "min_count" in arguments else ""
        raise UsageError(f"--json requires an output path: add -o PATH{top_hint}")
    check_input_and_output(arguments, closed)
    if arguments.output is None or arguments.json or arguments.dry_run:
        check_open()
    check_reducers(arguments.reducers)
    sink, graph = sink_and_graph(elements, arguments)
    options = with_needs_of([sink], options_of(arguments))
    result = None if arguments.dry_run else perform(graph, options, arguments, sink)
    report(graph, options, arguments, result)
    return 0


def sink_and_graph(
    elements: Node, arguments: argparse.Namespace, stdout: int = 1, name: str = "", end: DatasetSink | None = None
) -> tuple[Sink | None, StageGraph]:
    """Returns the sink for ``elements``, and the stage graph that writes to it.

    Args:
        end: the sink that the user's code has already attached to ``elements``, if any.
    """
    if end is None and not names_server(arguments.output):
        sink = sink_of(arguments, stdout)
        return sink, graph_for(elements, arguments, sink, name)
    from mrcore.plan.physical.lower import job_graph

    end = end or _server_end(elements, arguments)
    arguments.single = True  # there is no output directory for a list of skipped records
    return end.place(), job_graph(end.end, options_of(arguments), name)


def _server_end(elements: Node, arguments: argparse.Namespace) -> DatasetSink:
    """Returns the sink that writes ``elements`` as rows to the Kafka topic or PostgreSQL table named by ``-o``."""
    from mrcore.cli.servers.datasets import server_sink
    from mrcore.dataflow.dataset import Dataset
    from mrcore.engine.functions.count_rows import CountRow

    if isinstance(elements, Size):
        raise UsageError(
            f"cannot write a single number as a table: {shown(arguments.output)}: add --values, or remove -o"
        )
    if arguments.verb == "distinct":
        elements = _rows_of_values(elements, arguments)
    elif (key_column := key_column_of(arguments)) is not None:
        elements = Apply(elements, "map", CountRow(key_column))
    return server_sink(Dataset[object](elements), arguments)


def graph_for(elements: Node, arguments: argparse.Namespace, sink: Sink | None, name: str = "") -> StageGraph:
    """Returns the stage graph that writes ``elements`` to ``sink``, or collects them for the report without one."""
    from mrcore.plan.physical.lower import job_graph

    options = options_of(arguments)
    return job_graph(_end_of(elements, arguments, sink), options, name)


def _end_of(elements: Node, arguments: argparse.Namespace, sink: Sink | None) -> End:
    """Returns the final plan node, which writes ``elements`` in the requested format, or collects them."""
    from mrcore.plan.properties import columns_of
    from mrcore.plan.writes import write_of

    if isinstance(elements, Size):
        if arguments.to is not None:
            raise UsageError(f"--to {arguments.to} does not apply to a single number: remove it")
        if sink is not None:
            arguments.target.check_name("text")
        return elements
    if sink is None:
        return Collect(elements)
    target: Target = arguments.target
    form = arguments.to
    partition_columns = tuple(getattr(arguments, "partition_by", ()))
    if partition_columns and sink.ordered:
        raise UsageError("--partition-by requires an output directory: use -o DIR without --single")
    if arguments.verb == "distinct":
        elements, form = _output_for_values(elements, arguments, target)
    elif columns_of(elements) is None:
        elements, form = _output_for_pairs(elements, arguments, target)
    columns = columns_of(elements)
    if columns is not None:
        form = "tabs" if form == "tsv" else form or target.format or "csv"
    if arguments.to is None:
        target.check_name(form)
    text_options = target.text_options(form, escape_formulas=escape_formulas_in(arguments))
    if form in COLUMNAR:
        refuse_terminal(sink, COLUMNAR[form].title)
    return write_of(
        elements,
        form,
        columns or (),
        single=sink.ordered,
        reducers=arguments.reducers,
        by=partition_columns,
        text=text_options,
        plain_types=arguments.plain_types,
    )


def _output_for_values(values: Node, arguments: argparse.Namespace, target: Target) -> tuple[Node, str]:
    """Returns the plan node and the format for writing distinct values: lines, unless a table format is requested."""
    if not (form := arguments.to or target.format):
        return values, "text"
    return _rows_of_values(values, arguments), form


def _rows_of_values(values: Node, arguments: argparse.Namespace) -> Node:
    """Returns a plan node that turns each distinct value into a row with one string column."""
    from mrcore.engine.functions.row_makers import Named
    from mrcore.formats.row_form import Column

    name = arguments.field or ("line" if arguments.of == "lines" else "word")
    return Apply(values, "map", Named((Column(name, "string"),)))


def _output_for_pairs(pairs: Node, arguments: argparse.Namespace, target: Target) -> tuple[Node, str]:
    """Returns the plan node and the format for writing pairs. Counts become rows if a table format is requested."""
    key_column = key_column_of(arguments)
    form = arguments.to or target.format
    if form in ("", "tsv", "tabs"):
        return pairs, "tsv"
    if key_column is None and form == "jsonl":
        return pairs, form
    if key_column is None:
        request = f"--to {form}" if arguments.to else shown(target.path)
        remedy = "write --to tsv or --to jsonl" if arguments.to else "name it *.tsv or *.jsonl, or add --to tsv"
        if arguments.verb == "run":
            remedy += ", or return rows by calling named()"
        raise UsageError(f"{request} requires rows, but the result is key-value pairs: {remedy}")
    from mrcore.engine.functions.count_rows import CountRow

    return Apply(pairs, "map", CountRow(key_column)), form


def refuse_terminal(sink: Sink, description: str) -> None:
    """Raises ``UsageError`` if binary output would go to a terminal."""
    from mrcore.runtime.sinks.single import DescriptorSink

    if isinstance(sink, DescriptorSink) and os.isatty(sink.fd):
        raise UsageError(f"{description} is binary, and standard output is a terminal: name a file with -o")


def perform(
    graph: StageGraph,
    options: Options,
    arguments: argparse.Namespace,
    sink: Sink | None,
    *,
    may_log: bool = False,
    report_sink: Sink | None = None,
) -> JobResult:
    """Runs a stage graph in the foreground and returns its result.

    Args:
        may_log: whether the job has user functions, which may print messages.
        report_sink: the sink for the reports of a corpus job, if they do not go to ``sink``.
    """
    from mrcore.cli.jobs.foreground import LONG_JOB_S, run_in_foreground
    from mrcore.runtime.driver import run_graph

    paths = [path for files in graph.inputs for path in files.paths]
    work = partial(run_graph, graph, options, sink, report_sink=report_sink)
    result: JobResult = run_in_foreground(arguments, paths, sink, work, may_log=may_log)
    if result.seconds["total"] > LONG_JOB_S and not arguments.quiet:
        for path in [path for splits in result.plan.splits.values() for path in splits.slow]:
            write_note(f"mrcore: {shown(path)} was decompressed by one process: use bgzip for parallel decompression")
    return result


def report(graph: StageGraph, options: Options, arguments: argparse.Namespace, result: JobResult | None) -> None:
    """Prints the ``--json`` report and the ``-v`` statistics if requested, or the plan if ``result`` is None."""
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
        _print_statistics(result, "records" if arguments.verb == "sort" else "words")


def sink_of(arguments: argparse.Namespace, stdout: int = 1) -> Sink | None:
    """Returns the sink for ``-o``, or for the descriptor ``stdout`` without ``-o``.

    Returns None if the result goes into the ``--json`` report. Sets ``arguments.target``, and ``arguments.single`` if
    the output's name implies a single file.
    """
    from mrcore.runtime.sinks.single import DescriptorSink, FileSink

    path = os.fsencode(arguments.output or "")
    single = getattr(arguments, "single", True)
    resume = getattr(arguments, "resume", False)
    spelling = COMMAND if "resume" in arguments else COMMAND._replace(single="")  # some commands never write part files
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
    """Prints the job report for ``--json``."""
    from mrcore.cli.printing.json_output import json_of_paths, write_json
    from mrcore.plan.physical.describe import describe

    sizing = result.plan
    document: dict[str, object] = {
        "job": describe(graph),
        "workers": sizing.workers,
        "threads": sizing.threads,
        "counters": result.counters,
        "memory": {"budget": sizing.memory, "task_share": sizing.share, "task_peak": result.used["memory_peak"]},
        "tmp": {"limit": sizing.tmp_limit, "peak": result.used["tmp_peak"]},
        "seconds": {phase: round(seconds, 6) for phase, seconds in result.seconds.items()},
        **json_of_paths(result.outputs),
        "was_complete": result.was_complete,
    }
    if result.report:
        document["report"] = result.report
    if "network_to_driver" in result.used:
        document["network"] = {route: result.used[f"network_{route}"] for route in ("between_workers", "to_driver")}
    if "records_fallback" in result.used:
        document["translation"] = {name: result.used[name] for name in ("records_translated", "records_fallback")}
    if result.number is not None:
        document["result"] = result.number
    elif arguments.output is None:
        document["result"] = result.elements
    write_json(document)


def _print_statistics(result: JobResult, tokens: str) -> None:
    """Prints the one-line job statistics for ``-v``. ``tokens`` is the unit to show: "words" or "records"."""
    from mrcore.cli.jobs.foreground import fallback_remark

    if result.was_complete:
        write_note("mrcore: the job is already complete: nothing was run")
        return
    counters = result.counters
    seconds = result.seconds
    input_count = f"{counters['tokens']:,} {tokens}" if "tokens" in counters else f"{counters['records_in']:,} records"
    rate = counters["bytes_in"] / 1e6 / max(seconds["total"], 1e-9)
    phases = [name for name in seconds if name not in ("plan", "map", "reduce", "commit", "total")] or ["map", "reduce"]
    times = ", ".join([f"{name} {seconds.get(name, 0):.3f}" for name in phases])
    network = ""
    if "network_to_driver" in result.used:
        network = f" on the driver, {result.used['network_between_workers']:,} bytes between workers"
    write_note(
        f"mrcore: {input_count}, {counters['records_out']:,} lines; {counters['bytes_in']:,} bytes in "
        f"{seconds['total']:.3f} s ({rate:,.1f} MB/s): {times}; {counters['spills']:,} spills, "
        f"{result.used['tmp_peak']:,} bytes of intermediate files{network}{fallback_remark(result.used)}"
    )
