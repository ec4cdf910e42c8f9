"""Runs the corpus commands: builds a plan from the options, executes it and prints a summary."""

from __future__ import annotations

import argparse
import contextlib
import os

from msgspec.structs import replace

from mrcore.base.notes import note
from mrcore.cli.arguments.input_options import columnar_form_of
from mrcore.cli.arguments.options import check_input_and_output, options_of, resolve_dash_output
from mrcore.cli.corpus_command import Shared
from mrcore.cli.corpus_summaries import Totals
from mrcore.cli.jobs.graph_run import perform, refuse_terminal, report, sink_of
from mrcore.cli.printing.output import check_open, write_out
from mrcore.corpus import sources, steps
from mrcore.corpus.planning import curated, ended
from mrcore.errors import UsageError, shown
from mrcore.formats.arrow.arrow_library import NumPy
from mrcore.formats.row_form import Columnar, file_format
from mrcore.plan.nodes import Curate, Mixture, Table, walk
from mrcore.plan.physical.lower import job_graph
from mrcore.runtime.sinks.spelling import COMMAND

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.cli.corpus_command import CorpusCommand
    from mrcore.plan.nodes import CorpusEnd, Node
    from mrcore.runtime.results import JobResult
    from mrcore.runtime.sinks.base import Sink

_SHARD_OPTIONS = ("eos", "bos", "dtype", "shard_tokens")


def run_verb(command: CorpusCommand, arguments: argparse.Namespace, closed: set[int]) -> int:
    """Runs a corpus command and returns the exit status."""
    runs_user_code = command.runs_user_code
    has_output = Shared.OUTPUT in command.shared
    NumPy.is_wanted = runs_user_code or not arguments.requests.is_installed
    _resolve_shard_options(command, arguments)
    resolve_dash_output(arguments)
    check_input_and_output(arguments, closed)
    if arguments.output is None or arguments.json or arguments.dry_run:
        check_open()
    if has_output and arguments.json and arguments.output is None:
        raise UsageError("--json requires an output path: add -o PATH")
    with contextlib.ExitStack() as stack:
        stdout = 1
        if runs_user_code:
            from mrcore.cli.jobs.run import prepare_for_user_code, redirect_stdout_to_stderr

            if arguments.requests.is_installed:
                prepare_for_user_code(arguments)
            stdout = stack.enter_context(redirect_stdout_to_stderr())
        plan, sink, report_sink = _plan_of(command, arguments, stdout)
        options = options_of(arguments)
        graph = job_graph(plan, options)
        result = None
        if not arguments.dry_run:
            result = perform(graph, options, arguments, sink, report_sink=report_sink, may_log=runs_user_code)
    report(graph, options, arguments, result)
    if result is not None and not has_output and not arguments.json:
        _print_rows(result)
    elif result is not None and not arguments.quiet and (summary := _summary(command, arguments, result)):
        note(summary)
    return 0


def _resolve_shard_options(command: CorpusCommand, arguments: argparse.Namespace) -> None:
    """Determines whether the command writes token ids, and validates the shard options.

    Sets ``arguments.writes_tokens``. Also sets ``arguments.single`` if ``-o`` names a token file such as ``train.bin``.
    """
    arguments.writes_tokens = False
    if Shared.SHARDS not in command.shared:
        return
    from mrcore.corpus.tokens.options import names_token_file

    is_file = names_token_file(os.fsencode(arguments.output or ""))
    arguments.single |= is_file
    arguments.writes_tokens = Shared.DOCUMENT_OUTPUT not in command.shared or arguments.to is not None or is_file
    for name in _SHARD_OPTIONS:
        if getattr(arguments, name) is not None and not arguments.writes_tokens:
            raise UsageError(f"--{name.replace('_', '-')} applies to token shards: add --to megatron, nanotron or npy")
    if arguments.writes_tokens and arguments.output is None:
        raise UsageError(
            "writing token ids requires an output path: add -o with a directory for shards, or a file such as train.bin"
        )
    if arguments.writes_tokens and (arguments.reducers is not None or arguments.output_compression != "auto"):
        raise UsageError(
            "-R and --output-compression do not apply to token shards, which are uncompressed and sized by "
            "--shard-tokens: omit these options"
        )


def _plan_of(
    command: CorpusCommand, arguments: argparse.Namespace, stdout: int
) -> tuple[CorpusEnd, Sink | None, Sink | None]:
    """Returns the plan, the sink for records, and the sink for reports (None without ``--report``)."""
    field = steps.name_of("--field", "text" if arguments.field is None else arguments.field)
    if Shared.OUTPUT not in command.shared:
        step = steps.stats_step(field, arguments.by, arguments.tokens, arguments.special_as_text)
        return ended(_corpus_of(arguments, arguments.paths), step), None, None
    documents = _documents_of(command, arguments, field)
    sink = sink_of(arguments, stdout)
    if sink is not None and any(isinstance(getattr(node, "form", None), Columnar) for node in walk(documents)):
        refuse_terminal(sink, "columnar data")
    reports = None
    if arguments.report is not None:
        reports = sources.report_sink(
            os.fsencode(arguments.report),
            arguments.target,
            COMMAND._replace(output="--report"),
            overwrite=arguments.overwrite,
            resume=arguments.resume,
        )
    write = sources.write_step(
        arguments.target,
        arguments.output_compression,
        arguments.by,
        mark=arguments.mark,
        reducers=arguments.reducers,
        partition_by=arguments.partition_by,
        has_report_folder=reports is not None,
        html=arguments.html,
        tokenizer=arguments.tokenizer if Shared.REPORT_TOKENIZER in command.shared else None,
    )
    if arguments.writes_tokens:
        from mrcore.corpus.tokens.options import tokens_plan

        documents, write = tokens_plan(
            documents,
            write,
            arguments.tokenizer,
            field,
            None if command.has_weights else arguments.seed,
            arguments.to,
            arguments.dtype,
            (arguments.bos, arguments.eos),
            arguments.shard_tokens,
            path=os.fsencode(arguments.output),
        )
    return ended(documents, write), sink, reports


def _documents_of(command: CorpusCommand, arguments: argparse.Namespace, field: str) -> Node:
    """Returns the plan node that produces the output documents."""
    if command.has_weights:
        return _mix_of(arguments, field)
    if command.reads_archives and not arguments.whole_files:
        if arguments.format not in (None, "warc"):
            raise UsageError(f"extract reads WET or WARC, not {arguments.format}: omit --format, or use mrcore convert")
        arguments.format = "warc"
    if arguments.against_field is not None and not arguments.against:
        raise UsageError("--against-field requires reference documents: add --against PATH")
    step = None if command.step_of is None else command.step_of(arguments, field)
    corpus = _corpus_of(arguments, arguments.paths)
    if step is None:
        return corpus
    against = arguments.against and _files_of(arguments, arguments.against, None, arguments.against_field)
    return curated(corpus, step, against)


def _mix_of(arguments: argparse.Namespace, field: str) -> Curate:
    """Returns the plan for ``mrcore mix``, built from its ``PATH=WEIGHT`` operands."""
    from mrcore.corpus.mixing import mix_step

    plans = []
    weights = []
    for operand in arguments.paths:
        path, _, weight = operand.rpartition("=")
        try:
            weights.append(float(weight if path else ""))
        except ValueError:
            remedy = "write PATH=WEIGHT, as in web/=0.7"
            raise UsageError(f"source has no weight: {shown(operand)}: {remedy}") from None
        plans.append(_corpus_of(arguments, [path]))
    names = list(map(sources.source_name, plans))
    step = mix_step(names, weights, arguments.tokens, arguments.tokenizer, arguments.max_epochs, arguments.seed, field)
    return curated(Mixture(tuple(plans)), step, None)


def _corpus_of(arguments: argparse.Namespace, paths: Sequence[str]) -> Node:
    """Returns the plan node that reads the command's input documents from ``paths``."""
    if arguments.whole_files and arguments.format is not None:
        raise UsageError(
            "--format cannot be used with --whole-files, which reads each file as one document: omit --format"
        )
    if arguments.keep_html or arguments.headers:
        if arguments.whole_files or arguments.format not in (None, "warc"):
            raise UsageError(
                "--keep-html and --headers apply to WARC files, but --format or --whole-files selects another kind "
                "of input: remove the conflicting option"
            )
        return sources.extracted(
            paths,
            "warc",
            all_files=arguments.all_files,
            raw=arguments.compression == "none",
            keep_html=arguments.keep_html,
            headers=arguments.headers.split(",") if arguments.headers else (),
        )
    return _files_of(arguments, paths, "files" if arguments.whole_files else arguments.format, arguments.field)


def _files_of(arguments: argparse.Namespace, paths: Sequence[str], form: str | None, field: str | None) -> Node:
    """Returns the plan node that reads documents in the format ``form``, or in a detected format if it is None."""
    files = sources.documents_in(
        paths,
        form,
        field,
        all_files=arguments.all_files,
        raw=arguments.compression == "none",
        keeps_last=arguments.duplicates == "last",
    )
    if isinstance(files, Table) and isinstance(files.form, Columnar):
        return replace(files, form=columnar_form_of(arguments, file_format(files.form).name))
    return files


def _print_rows(result: JobResult) -> None:
    """Prints the result of ``mrcore stats`` as a table."""
    from mrcore.cli.printing.tables import table

    def format_value(value: object, is_key: bool) -> str:
        if value is None:
            return "null"
        if is_key:
            return shown(str(value))
        return format(value, "," if type(value) is int else ".3f")

    if rows := result.elements:
        has_key = next(iter(rows[0])) != "documents"
        cells = [[format_value(value, has_key and not i) for i, value in enumerate(row.values())] for row in rows]
        write_out("\n".join(table(list(map(shown, rows[0])), cells)))


def _summary(command: CorpusCommand, arguments: argparse.Namespace, result: JobResult) -> str:
    """Returns the command's summary line, with the place of its report or of its list of removals; or nothing."""
    if command.summary is None:
        return result.report and f"the report is in {shown(result.report)}"
    counters = result.counters
    totals = Totals(
        counters["records_out"],
        counters["documents_removed"],
        counters["documents_changed"],
        bool(arguments.mark),
        counters,
        "passages" if getattr(arguments, "of", "") in ("sentences", "substrings") else "lines",
    )
    summary = command.summary(totals)
    # A mix leaves out documents by design.
    lists_removals = not (command.has_weights or arguments.mark) and totals.removed + totals.changed > 0
    if not result.report:
        return f"{summary}: rerun with --report DIR for a list" if lists_removals else summary
    name = "_report.html" if arguments.html else "_removed.jsonl" if lists_removals else "_report.json"
    return f"{summary}: see {shown(os.path.join(result.report, name))}"
