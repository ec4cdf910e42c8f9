"""``mrcore head``: prints the first rows of files."""

from __future__ import annotations

import argparse

from mrcore.base.notes import note
from mrcore.base.terminal import needs_escapes
from mrcore.cli.arguments.options import add_compression, add_verb, check_input_and_output, number_or_text
from mrcore.cli.arguments.output_options import add_raw_control_chars
from mrcore.cli.arguments.row_options import add_rows, rows_of
from mrcore.cli.arguments.server_options import names_server
from mrcore.cli.parser import Commands
from mrcore.cli.printing.output import write_out, write_pieces
from mrcore.cli.rows.row_steps import (
    STEPS_HELP,
    add_row_steps,
    check_row_steps,
    needs_all_rows,
    sample_size,
    with_row_steps,
)
from mrcore.errors import UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

    from mrcore.dataflow.dataset import Dataset

_EXAMPLES = """\
mrcore head events.jsonl.gz
mrcore head -n 3 --type year=string sales.csv
mrcore head --where "country = 'DE'" --sort amount:desc sales.csv
mrcore head --sample 20 --select country,amount sales.csv
mrcore head --metadata kafka://localhost:9092/clicks
"""
_ROWS = 10


def add_parser(verbs: Commands) -> None:
    """Registers ``mrcore head``."""
    about = (
        "Print the first rows as a table, or as CSV if the output is redirected. Logs and other plain text are printed "
        "unchanged. Only the start of the input is read, unless you use options such as --where or --sort."
    )
    parser = add_verb(verbs, "head [options] [PATH ...]", "print the first rows", _EXAMPLES, STEPS_HELP, about=about)
    parser.set_defaults(run=run, output=None)
    parser.common.add_argument(
        "-n", "--rows", type=int, metavar="N", help=f"rows to print (default: {_ROWS}, or N with --sample N)"
    )
    add_row_steps(parser)
    parser.common.add_argument(
        "--skip-bad", type=number_or_text, default=0, metavar="N", help="skip up to N malformed rows"
    )
    add_raw_control_chars(parser.group("output"))
    add_compression(add_rows(parser))


def run(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Runs ``mrcore head`` and returns the exit status."""
    from mrcore.dataflow.dataset import Dataset
    from mrcore.formats.csv.csv_header import encode_below_header
    from mrcore.formats.csv.csv_single_header import single_header
    from mrcore.formats.plain_text import PlainTextError
    from mrcore.plan.properties import columns_of

    check_row_steps(arguments)
    count = _count_of(arguments)
    check_input_and_output(arguments, closed)
    try:
        table = with_row_steps(Dataset[object](rows_of(arguments, arguments.where)), arguments)
    except PlainTextError:
        if arguments.where or arguments.select or needs_all_rows(arguments):
            raise
        _print_lines(count, arguments)
        return 0
    columns = columns_of(table.plan) or ()
    names = [column.name for column in columns]
    is_terminal = needs_escapes(1) and not arguments.raw_control_chars
    if not is_terminal and not names_server(*arguments.paths):
        from mrcore.plan.rewrite.number_spellings import with_spellings

        table = Dataset(with_spellings(table.plan, checks_values=bool(arguments.skip_bad)))
    rows = _first_rows(table, count, arguments) if count else []
    if is_terminal:
        from mrcore.dataflow.display.preview import fit_rows
        from mrcore.dataflow.display.terminal_table import terminal_width

        write_out(*fit_rows(columns, rows, terminal_width() or 80))
        return 0
    lines = [single_header(names, b",")]
    lines += [encode_below_header([row.get(name) for name in names], tuple(names)) for row in rows]
    text = b"".join(lines).decode(errors="backslashreplace")  # values may not be valid UTF-8
    write_pieces([text.encode()], is_raw=arguments.raw_control_chars)
    return 0


def _print_lines(count: int, arguments: argparse.Namespace) -> None:
    """Prints the first ``count`` lines of plain text unchanged."""
    from mrcore.cli.arguments.encoding_options import decoding_in
    from mrcore.cli.arguments.input_options import input_paths
    from mrcore.dataflow.dataset import Dataset
    from mrcore.dataflow.executors import Inline
    from mrcore.plan.nodes import Scan

    paths = input_paths(arguments, is_table=True)
    paths.decoding = decoding_in(arguments)
    lines = Dataset[bytes](Scan(paths, raw=arguments.compression == "none")).take(count, Inline()) if count else []
    write_pieces([line + b"\n" for line in lines], is_raw=arguments.raw_control_chars)


def _count_of(arguments: argparse.Namespace) -> int:
    """Returns how many rows to print.

    With ``--sample N`` the default is N, because the first ten rows of a larger sample are not a uniform sample.
    """
    if arguments.rows is None:
        size = None if arguments.sample is None else sample_size(arguments.sample)
        return size if isinstance(size, int) else _ROWS
    count: int = arguments.rows
    if count < 0:
        raise UsageError(f"invalid --rows {count}: write 0 or more")
    return count


def _first_rows(table: Dataset[Any], count: int, arguments: argparse.Namespace) -> list[dict[str, Any]]:
    """Returns the first ``count`` rows. Uses worker processes only if the whole input may have to be read."""
    from mrcore.dataflow.executors import Inline, Local

    may_read_all = bool(arguments.where or needs_all_rows(arguments))
    if not may_read_all and not arguments.skip_bad:
        return table.take(count, Inline())
    from mrcore.dataflow.running import run as run_sinks

    executor = Local(workers=None if may_read_all else 0, skip_bad=arguments.skip_bad)
    (result,) = run_sinks([table.take(count, run=False)], executor=executor)
    if skipped := result.counters.get("records_skipped", 0):
        note(f"{skipped:,} malformed {'row was' if skipped == 1 else 'rows were'} skipped")
    return result.elements or []
