"""``mrcore describe``: prints the statistics of :meth:`mrcore.Dataset.describe`, in one row for each column."""

from __future__ import annotations

import argparse

from mrcore.base.terminal import needs_escapes
from mrcore.cli.arguments.options import add_compression, add_verb, check_input_and_output, number_or_text
from mrcore.cli.arguments.output_options import add_escape_formulas, add_raw_control_chars
from mrcore.cli.arguments.row_options import add_rows, rows_of
from mrcore.cli.parser import Commands, add_verbose
from mrcore.cli.printing.output import check_open, write_out, write_pieces
from mrcore.cli.rows.row_steps import CONDITIONS_HELP, add_select, add_where, filtered, selected
from mrcore.errors import InputError, UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

_EXAMPLES = """\
mrcore describe sales.csv
mrcore describe --select amount --where 'year > 2024' --percentiles 50,99 s/
mrcore describe --percentiles none --json events.parquet
"""
_NOTES = f"""\
In the output, 'count' is the number of non-null values, and 'std' is the sample standard deviation. Statistics of
numeric columns are computed in floating point.

Percentiles are exact: each is the column's value at the nearest rank, without interpolation. Computing them sorts every
numeric or time column. To skip the sorting, pass '--percentiles none'.

{CONDITIONS_HELP}"""
_COUNTS = ("count", "null_count")
# Every type has these statistics. They come first, because a narrow terminal drops the last ones.
_FIRST = (*_COUNTS, "min", "max")
_EXACT_MAX = 1 << 53  # floats represent all integers below this exactly
_TERMINAL_DIGITS = 6  # significant digits shown for a mean or a standard deviation


def add_parser(verbs: Commands) -> None:
    """Registers ``mrcore describe``."""
    about = (
        "Print the type, count, nulls, minimum, maximum, mean, standard deviation and percentiles of each column. The "
        "output is a table on a terminal, and CSV otherwise."
    )
    usage = "describe [options] [PATH ...]"
    parser = add_verb(verbs, usage, "print statistics of each column", _EXAMPLES, _NOTES, about=about)
    parser.set_defaults(run=run, output=None, executor="local")
    common = parser.common
    add_where(common)
    add_select(common)
    common.add_argument(
        "--percentiles",
        default="25,50,75",
        metavar="LIST",
        help="percentiles to compute, or 'none' (default: 25,50,75)",
    )
    common.add_argument("--json", action="store_true", help="print JSON")
    common.add_argument(
        "-j", "--workers", type=int, metavar="N", help="worker processes, 0 for none (default: one per core)"
    )
    common.add_argument("--memory", metavar="SIZE", help="total memory budget (default: half of available RAM)")
    add_verbose(parser)
    output = parser.group("output")
    add_escape_formulas(output)
    add_raw_control_chars(output)
    add_compression(add_rows(parser))
    execution = parser.group("execution")
    execution.add_argument("--tmp", metavar="DIR", help="directory for intermediate files (default: $TMPDIR or /tmp)")
    execution.add_argument(
        "--skip-bad", type=number_or_text, default=0, metavar="N", help="skip up to N malformed rows"
    )


def run(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Runs ``mrcore describe`` and returns the exit status."""
    from mrcore.dataflow.dataset import Dataset
    from mrcore.dataflow.executors import Inline, Local
    from mrcore.dataflow.methods.summary import described_columns

    percentiles = _percentiles_of(arguments.percentiles)
    if arguments.escape_formulas and arguments.json:
        raise UsageError("--escape-formulas applies only to CSV, not to --json: remove it")
    check_input_and_output(arguments, closed)
    check_open()
    rows = selected(filtered(Dataset[object](rows_of(arguments, arguments.where)), arguments.where), arguments.select)
    if not rows.columns:
        raise InputError("nothing to describe: the input has no columns: state them with --schema")
    executor = Local(arguments.workers, arguments.memory, arguments.tmp, skip_bad=arguments.skip_bad)
    statistics = rows.describe(percentiles, executor=executor)
    label, *_ = statistics.columns  # the column with the name of each statistic
    by_statistic = {row[label]: row for row in statistics.collect(Inline())}
    by_statistic = {statistic: by_statistic[statistic] for statistic in (*_FIRST, *by_statistic)}
    # A text column that mixes numbers with markers such as N/A is described by the statistics of its numbers.
    types = {column.name: column.numbers or column.type for column in described_columns(rows)}
    records = [
        {"column": name, "type": type_name}
        | {statistic: _typed(row[name], statistic, type_name) for statistic, row in by_statistic.items()}
        for name, type_name in types.items()
    ]
    _print(records, arguments)
    return 0


def _percentiles_of(text: str) -> list[float]:
    """Parses ``--percentiles`` into fractions from 0 to 1."""
    if text == "none":
        return []
    try:
        numbers = [float(part.strip().removesuffix("%")) for part in text.split(",")]
    except ValueError:
        numbers = []
    if not numbers or not all(0 <= number <= 100 for number in numbers):
        raise UsageError(f"invalid --percentiles {text!r}: write numbers from 0 to 100, such as 50,95,99.9, or none")
    return [number / 100 for number in numbers]


def _typed(value: Any, statistic: str, column_type: str) -> Any:
    """Converts a statistic to its natural type, such as int for a count.

    ``describe()`` returns all statistics of a column in one common type.
    """
    if value is None or statistic in ("mean", "std"):
        return value
    if statistic in _COUNTS:
        return int(value)
    if column_type == "bool":
        return bool(value)
    return int(value) if column_type.startswith(("int", "uint")) and abs(value) < _EXACT_MAX else value


def _print(records: list[dict[str, Any]], arguments: argparse.Namespace) -> None:
    """Prints the statistics as JSON if requested, as a table on a terminal, and otherwise as CSV."""
    names = tuple(records[0])
    if arguments.json:
        from mrcore.cli.printing.json_output import write_json

        write_json({"columns": [{name: _finite(value) for name, value in record.items()} for record in records]})
    elif needs_escapes(1) and not arguments.raw_control_chars:
        from mrcore.dataflow.display.terminal_table import fit_table, terminal_width

        lines = [[_cell(name, value) for name, value in record.items()] for record in records]
        counts = [names.index(name) for name in _COUNTS]
        write_out(*fit_table([names, *lines], terminal_width() or 80, whole=counts))
    else:
        from mrcore.formats.csv.csv_header import encode_below_header
        from mrcore.formats.csv.csv_single_header import single_header

        body = [encode_below_header(list(record.values()), names) for record in records]
        pieces = [single_header(names, b","), *body]
        if arguments.escape_formulas:
            from mrcore.formats.csv.formulas import FormulaEscaper

            pieces = list(FormulaEscaper("csv", is_strict=True).escape(pieces))
        write_pieces(pieces, is_raw=arguments.raw_control_chars)


def _finite(value: object) -> object:
    """Returns NaN and infinities as text, because JSON has no such numbers."""
    import math

    return str(value) if isinstance(value, float) and not math.isfinite(value) else value


def _cell(statistic: str, value: object) -> str:
    """Formats a statistic for the terminal table, rounding means and standard deviations."""
    if isinstance(value, float) and statistic in ("mean", "std"):
        return f"{value:.{_TERMINAL_DIGITS}g}"
    return "" if value is None else str(value)
