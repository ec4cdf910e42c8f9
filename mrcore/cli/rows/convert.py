"""``mrcore convert``: writes the rows of files in another format."""

from __future__ import annotations

import argparse
import os

from mrcore.base.shell import quote_path
from mrcore.cli.arguments.options import add_common, add_verb, resolve_dash_output
from mrcore.cli.arguments.row_options import add_partition_by, add_rows, rows_of
from mrcore.cli.arguments.server_options import add_server_output, names_server
from mrcore.cli.parser import Commands
from mrcore.cli.rows.row_steps import STEPS_HELP, add_row_steps, check_row_steps, needs_all_rows, with_row_steps
from mrcore.cli.text.follow import add_follow, check_follows, run_stream
from mrcore.errors import InputError, UsageError, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.plan.nodes import Node

_EXAMPLES = """\
mrcore convert -o sales.parquet sales.csv
mrcore convert events.jsonl.gz > events.csv
mrcore convert --where 'amount > 9' --select country,amount sales.csv
mrcore convert --unique --sort year,amount:desc -o sorted.csv sales.csv
mrcore convert --sample 1000 --seed 7 -o sample.jsonl events.jsonl.gz
mrcore convert --to parquet -o by-country/ --partition-by country sales.csv
mrcore convert --follow --state copy.state kafka://localhost:9092/clicks \\
  -o postgresql://app@localhost/shop --table clicks --create
"""
_NOTES = f"""\
{STEPS_HELP}
With --follow, you can use --where and --select, but not --unique, --sort or --sample.

With -R, the rows are divided evenly among that many files, in order. With --sort, an output directory gets a single
sorted file. If you ask for several files with -R, each file is sorted separately.
"""


def add_parser(verbs: Commands) -> None:
    """Registers ``mrcore convert``."""
    about = (
        "Convert rows to CSV, TSV, JSON Lines, Parquet or Arrow, in input order, and optionally filter, sort or "
        "sample them. Each CSV file gets a header line. From CSV to CSV, plain numbers keep their spelling, such as "
        "10.50."
    )
    summary = "filter, sort and sample rows, or change their format"
    parser = add_verb(verbs, "convert [options] [PATH ...]", summary, _EXAMPLES, _NOTES, about=about)
    parser.set_defaults(run=run)
    parser.featured += ("--to", "--partition-by")
    add_row_steps(parser)
    add_rows(parser)
    add_partition_by(parser)
    add_common(parser)
    add_server_output(parser)
    add_follow(parser, counts=False)


def run(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Runs ``mrcore convert`` and returns the exit status."""
    from mrcore.cli.jobs.graph_run import run_native

    check_row_steps(arguments)
    if check_follows(arguments):
        from mrcore.cli.rows.convert_follow import check_copy, copy_sink

        check_copy(arguments)
        return run_stream(arguments, lambda spool: copy_sink(arguments))
    *inputs, last = arguments.paths
    # Catch `mrcore convert in.csv out.parquet`, where the user forgot -o.
    if inputs and arguments.output is None and _is_missing_local_path(last) and not _is_missing_local_path(inputs[0]):
        operands = [*map(quote_path, inputs[:3]), *(["..."] if len(inputs) > 3 else [])]
        command = " ".join(["mrcore convert -o", quote_path(last), *operands])
        raise InputError(f"no such input: {shown(last)}: name the output with -o, as in: {command}")
    _check_file_count(arguments)
    table = rows_of(arguments, arguments.where)
    if not (arguments.where or arguments.select or needs_all_rows(arguments)):
        return run_native(_preserve_number_text(table, arguments), arguments, closed)
    from mrcore.dataflow.dataset import Dataset  # imported late, so that a plain conversion starts faster

    rows = with_row_steps(Dataset[object](table), arguments)
    if arguments.sort and arguments.reducers is None:
        arguments.reducers = 1  # each part is sorted on its own
    return run_native(_preserve_number_text(rows.plan, arguments), arguments, closed)


def _check_file_count(arguments: argparse.Namespace) -> None:
    """Rejects ``-R`` for an output that is one file, unless it sets the partitions of a sort or of ``--unique``."""
    from mrcore.runtime.sinks.names import names_a_file

    if (arguments.reducers or 0) < 2 or arguments.sort or arguments.unique:
        return
    if arguments.output in (None, "-") or arguments.single or names_a_file(os.fsencode(arguments.output)):
        raise UsageError(
            f"-R {arguments.reducers} asks for several files, but the output is one: write to a directory with "
            "-o DIR/ and without --single, or remove -R"
        )


def _preserve_number_text(rows: Node, arguments: argparse.Namespace) -> Node:
    """Returns the plan to write. From CSV to CSV or TSV, numbers keep their original text, such as ``1.50``."""
    from mrcore.base.notes import rewritten_notes
    from mrcore.plan.rewrite.number_spellings import with_spellings
    from mrcore.runtime.sinks.names import target_of
    from mrcore.runtime.sinks.spelling import COMMAND

    if names_server(arguments.output, *arguments.paths):
        return rows
    resolve_dash_output(arguments)
    with rewritten_notes(lambda _: ""):  # run_native() resolves the output again, and prints the notes
        target = target_of(
            os.fsencode(arguments.output or ""),
            COMMAND,
            single=arguments.single,
            resume=arguments.resume,
            compression=arguments.output_compression,
            is_partitioned=bool(arguments.partition_by),
        )
    if (arguments.to or target.format or "csv") not in ("csv", "tsv", "tabs"):
        return rows
    return with_spellings(rows, checks_values=bool(arguments.skip_bad), folders=arguments.partition_by)


def _is_missing_local_path(path: str) -> bool:
    """Whether ``path`` does not exist, and is not standard input, a pattern, a URL or a file on another host."""
    return path != "-" and not any(sign in path for sign in "*?[{:") and not os.path.lexists(path)
