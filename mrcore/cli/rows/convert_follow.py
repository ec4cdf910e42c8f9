"""``mrcore convert --follow``: copies Kafka messages as they arrive, until it is stopped."""

from __future__ import annotations

import argparse

from mrcore.base.notes import note
from mrcore.cli.arguments.server_options import names_server
from mrcore.cli.printing.output import check_open
from mrcore.cli.rows.row_steps import filtered, needs_all_rows, selected
from mrcore.errors import UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.dataflow.sink import Sink

_NAMES_SHOWN = 20


def check_copy(arguments: argparse.Namespace) -> None:
    """Rejects the inputs and options that ``convert`` does not support with ``--follow``."""
    if not names_server(*arguments.paths):
        remedy = "name a topic as kafka://HOST:PORT/TOPIC; to follow files, use 'mrcore stream run'"
        raise UsageError(f"convert --follow reads only topics: {remedy}")
    if flag := needs_all_rows(arguments):
        raise UsageError(f"{flag} cannot be used with --follow, whose input has no end: remove one of them")
    if arguments.partition_by:
        raise UsageError("--partition-by cannot be used with --follow: remove it")
    if arguments.output in (None, "-") and (arguments.to not in (None, "jsonl") or arguments.escape_formulas):
        raise UsageError("--follow prints only JSON Lines: remove the options of other formats, or add -o DIR")
    if arguments.output in (None, "-") and arguments.output_compression not in ("auto", "none"):
        raise UsageError("--output-compression with --follow requires part files: add -o DIR")
    if arguments.escape_formulas and arguments.to not in (None, "csv", "tsv"):
        raise UsageError(f"--escape-formulas applies only to CSV and TSV, not {arguments.to}: remove it")


def copy_sink(arguments: argparse.Namespace) -> Sink:
    """Builds the stream for ``convert --follow``, and returns its sink: a server, standard output or a directory."""
    from mrcore.cli.servers.datasets import read_topics, server_sink
    from mrcore.dataflow.external_sinks import staged_write
    from mrcore.dataflow.sink import Sink, in_memory
    from mrcore.plan.properties import columns_of
    from mrcore.streaming.sinks.printed import PrintedEnd

    rows = read_topics(arguments)
    names = [column.name for column in columns_of(rows.plan) or ()]
    if arguments.schema is None and arguments.format != "text" and not arguments.quiet and not arguments.select:
        column_list = ", ".join(names[:_NAMES_SHOWN]) + (", ..." if len(names) > _NAMES_SHOWN else "")
        note(
            f"only the inferred columns are copied: {column_list}: if later messages add columns, declare them with "
            "--schema"
        )
    rows = filtered(rows, arguments.where)
    rows = selected(rows, arguments.select) if arguments.select else rows.select(*names)
    if names_server(arguments.output):
        return server_sink(rows, arguments)
    if arguments.output is None:
        check_open()
        return Sink(staged_write(rows.plan, "jsonl"), in_memory, PrintedEnd(is_raw=arguments.raw_control_chars))
    compression = arguments.output_compression
    if arguments.to in (None, "csv", "tsv"):
        write = rows.write_tsv if arguments.to == "tsv" else rows.write_csv
        return write(arguments.output, run=False, compression=compression, escape_formulas=arguments.escape_formulas)
    sink: Sink = rows.write_files(arguments.output, format=arguments.to, run=False, compression=compression)
    return sink
