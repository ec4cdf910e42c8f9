"""``mrcore head``: prints the first rows of files."""

from __future__ import annotations

import argparse

from mrcore.cli.arguments.options import add_compression, add_verb, check_streams, number_or_text
from mrcore.cli.arguments.output_options import add_raw_control_chars
from mrcore.cli.arguments.row_options import add_rows, rows_of
from mrcore.cli.parser import Commands
from mrcore.cli.printing.output import write_out, write_pieces
from mrcore.errors import UsageError
from mrcore.notes import note
from mrcore.terminal import needs_escapes

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

_EXAMPLES = """\
mrcore head events.jsonl.gz
mrcore head -n 3 --type year=string sales.csv
mrcore head --metadata kafka://localhost:9092/clicks
"""


def add_parser(verbs: Commands) -> None:
    """Adds the command."""
    about = (
        "Print the first rows: on a terminal as a table that fits its width, and otherwise as CSV. Only the start of "
        "the input is read, even if it is compressed."
    )
    parser = add_verb(verbs, "head [options] [PATH ...]", "print the first rows", _EXAMPLES, about=about)
    parser.set_defaults(run=run, output=None)
    parser.common.add_argument("-n", "--rows", type=int, default=10, metavar="N", help="number of rows (default: 10)")
    parser.common.add_argument("--skip-bad", type=number_or_text, default=0, metavar="N", help="skip N malformed rows")
    add_raw_control_chars(parser.group("output"))
    add_compression(add_rows(parser))


def run(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Runs the verb and returns the exit status."""
    from mrcore.dataflow.dataset import Dataset
    from mrcore.dataflow.executors import Inline, Local
    from mrcore.formats.csv.csv_header import encode_below_header
    from mrcore.formats.csv.csv_single_header import single_header

    if arguments.rows < 0:
        raise UsageError(f"invalid --rows {arguments.rows}: write 0 or more")
    check_streams(arguments, closed)
    table = rows_of(arguments)
    names = [column.name for column in table.columns]
    rows: list[dict[str, Any]] = []
    if arguments.rows and not arguments.skip_bad:
        rows = Dataset(table).take(arguments.rows, Inline())
    elif arguments.rows:
        from mrcore.dataflow.running import run as run_sinks

        first = Dataset[object](table).take(arguments.rows, run=False)
        (result,) = run_sinks([first], executor=Local(workers=0, skip_bad=arguments.skip_bad))
        rows = result.elements or []
        if skipped := result.counters.get("records_skipped", 0):
            note(f"{skipped:,} malformed {'row was' if skipped == 1 else 'rows were'} skipped")
    if needs_escapes(1) and not arguments.raw_control_chars:
        from mrcore.dataflow.display.preview import fit_rows
        from mrcore.dataflow.display.terminal_table import terminal_width

        write_out(*fit_rows(table.columns, rows, terminal_width() or 80))
        return 0
    lines = [single_header(names, b",")]
    lines += [encode_below_header([row.get(name) for name in names], tuple(names)) for row in rows]
    text = b"".join(lines).decode(errors="backslashreplace")  # bytes need not be text
    write_pieces([text.encode()], is_raw=arguments.raw_control_chars)
    return 0
