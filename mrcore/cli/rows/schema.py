"""``mrcore schema``: prints the columns of files and their types."""

from __future__ import annotations

import argparse
import os

from mrcore.cli.arguments.options import add_compression, add_verb, check_input_and_output
from mrcore.cli.arguments.row_options import add_rows, rows_of
from mrcore.cli.parser import Commands

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.plan.nodes import Table

_EXAMPLES = """\
mrcore schema events.jsonl.gz
mrcore schema --json sales/
mrcore schema kafka://localhost:9092/clicks
"""
_NOTES = """\
The output names nested fields by their path, such as user.name. A column of type json may hold any value. If a CSV file
has a non-default dialect, such as another delimiter, the last line shows it.

To set the types yourself, save this command's output to a file, edit it, and pass the file to other commands with
--schema. This disables type inference.
"""


def add_parser(verbs: Commands) -> None:
    """Registers ``mrcore schema``."""
    about = "Print each column's name and type. CSV and JSON types are inferred from the first MiB of up to 64 files."
    parser = add_verb(verbs, "schema [options] [PATH ...]", "print columns and types", _EXAMPLES, _NOTES, about=about)
    parser.set_defaults(run=run, output=None)
    parser.featured = ("--format", "--infer-all", "--null", "--type")
    add_compression(add_rows(parser))
    parser.common.add_argument("--json", action="store_true", help="print JSON")


def run(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Prints the input's columns, types and CSV dialect, and returns the exit status."""
    import msgspec

    from mrcore.cli.printing.json_output import write_json
    from mrcore.cli.printing.output import write_out
    from mrcore.cli.printing.tables import table
    from mrcore.dataflow.methods.column_checks import types_of
    from mrcore.errors import shown
    from mrcore.formats.csv.csv_dialect import describe, show_dialect
    from mrcore.formats.csv.csv_separators import options_of, show_separators
    from mrcore.formats.row_form import Csv
    from mrcore.formats.schemas.schema import show_schema
    from mrcore.formats.schemas.time_formats import joined_type
    from mrcore.storage.inputs import standard_input

    check_input_and_output(arguments, closed)
    rows = rows_of(arguments)
    types = types_of((*rows.columns, *rows.inner))
    # The type json accepts any value.
    types |= {column.name: "json" for column in (*rows.columns, *rows.inner) if column.type == "json"}
    dialect: dict[str, object] = {**describe(rows.form)} if isinstance(rows.form, Csv) else {}
    separators = _separators_of(rows)
    formats = dict(getattr(rows.form, "formats", ()))
    types = {name: joined_type(kind, formats.get(name, "")) for name, kind in types.items()}
    if arguments.json:
        columns = [msgspec.structs.replace(column, type=types[column.name]) for column in (*rows.columns, *rows.inner)]
        if separators:
            by_column = {name: options_of(pair) for name, pair in separators.items()}
            # Consumers of this JSON expect file-wide separators at the top level, so repeat the first column's there.
            dialect |= {**next(iter(by_column.values())), "separators": by_column}
        write_json({"columns": show_schema(columns), **({"dialect": dialect} if dialect else {})})
    else:
        write_out(*table(("column", "type"), [(shown(name), kind) for name, kind in types.items()]))
        if dialect or separators:
            write_out(f"# dialect: {', '.join(filter(None, [show_dialect(dialect), show_separators(separators)]))}")
    if any(path == "-" or standard_input.is_named(os.fsencode(path)) for path in arguments.paths):
        standard_input.consume()
    return 0


def _separators_of(rows: Table) -> dict[str, str]:
    """Returns the decimal and thousands separators that were detected for each numeric column."""
    numbers = {column.name for column in rows.columns if column.type != "string" or column.numbers}
    return {name: pair for name, pair in getattr(rows.form, "separators", ()) if name in numbers}
