"""``mrcore aggregate``: groups rows, and prints a row of aggregates for each group."""

from __future__ import annotations

import argparse

from mrcore.cli.options import add_common, add_verb
from mrcore.cli.row_options import add_folders, add_rows, rows_of
from mrcore.errors import UsageError, did_you_mean

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

_EXAMPLES = """\
  mrcore aggregate --by country --agg count,sum:amount,mean:amount sales.csv
  mrcore aggregate --by country --by year --agg n=count --agg best=max:amount -o out/ sales/
  mrcore aggregate --by country --agg count -o countries.parquet sales.csv
  mrcore aggregate --by page --agg median:ms,p95=quantile:ms:0.95,distinct:user,top:ms:3 visits.csv
"""
_RESULTS = """\
results (NAME=RESULT names the column):
  count                     rows; count:COLUMN its values that are not null
  sum:COLUMN mean:COLUMN    exact before they are rounded
  var:COLUMN std:COLUMN     variance and standard deviation of a sample
  corr:COLUMN:COLUMN        correlation
  min max first last        as in max:COLUMN
  median:COLUMN             the value in the middle, or the mean of the two there
  quantile:COLUMN:0.95      the value with 95 % of all at it or before it
                            approx_quantile:COLUMN:0.95 estimates it
  quantile_cont:COLUMN:0.95 the same, on a line between two values
  distinct:COLUMN           how many different values; approx_distinct:COLUMN estimates it
  top:COLUMN:20             the 20 largest values, as a list in JSON
  collect:COLUMN            all values, in the order of the input
"""


def add_parser(verbs: argparse._SubParsersAction[argparse.ArgumentParser]) -> None:
    """Adds the verb."""
    parser = add_verb(
        verbs,
        "aggregate",
        short="group the rows of CSV, JSON or Parquet: sums, means",
        about="Groups rows by columns and prints a row for each group, as CSV, sorted by the columns of --by.\n"
        "Without --by, it prints one row for all. Nulls count as rows, and for nothing else.",
        examples=_EXAMPLES + "\n" + _RESULTS,
    )
    parser.set_defaults(run=run)
    add_rows(parser)
    what = parser.add_argument_group("what to compute")
    what.add_argument("--by", action="append", default=[], metavar="COLUMN", help="a column to group by; repeat it")
    what.add_argument("--agg", action="append", default=[], metavar="RESULT", help="one or several, as below")
    add_folders(what)
    add_common(parser)


def run(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Runs the verb and returns the exit status."""
    from mrcore.cli.graph_run import run_native
    from mrcore.dataflow.dataset import Dataset

    if not arguments.agg:
        raise UsageError("aggregate without --agg: write --agg count,sum:COLUMN")
    found = [_result_of(one) for given in arguments.agg for one in given.split(",")]
    results = dict(found)
    if len(results) < len(found):
        names = [name for name, _ in found]
        twice = next(name for name in names if names.count(name) > 1)
        raise UsageError(f"two results of one name: {twice!r}: name one, as NAME=sum:COLUMN")
    rows = Dataset[object](rows_of(arguments))
    groups = rows.group_by(*arguments.by).agg(**results) if arguments.by else rows.agg(**results)
    return run_native(groups.plan, arguments, closed)


def _result_of(text: str) -> tuple[str, Any]:
    """Returns the name and the aggregate of ``NAME=FUNCTION:COLUMN``; name and column may be missing."""
    from mrcore.engine.row_spec import FUNCTIONS

    name, _, what = text.rpartition("=")
    function, _, column = what.partition(":")
    if function not in FUNCTIONS:
        near = did_you_mean(function, FUNCTIONS)
        raise UsageError(f"no aggregate {function!r}{near}: there are {', '.join(FUNCTIONS)}")
    return name or what.replace(":", "_"), _aggregate_of(function, column)


def _aggregate_of(function: str, column: str) -> Any:
    """Returns the aggregate of a function, whose column may be followed by an argument."""
    from mrcore.engine.aggregates import column_aggregates as made

    if function not in _WITH_ARGUMENT:
        how = {"approx": True} if function == "approx_distinct" else {}
        return getattr(made, function.removeprefix("approx_"))(column or None, **how)
    column, _, argument = column.rpartition(":")
    if column and function == "corr":
        return made.corr(column, argument)
    try:
        number = float(argument) if column and function != "top" else int(column and argument)
    except ValueError:
        raise UsageError(f"{function} without its column or {_WITH_ARGUMENT[function]}") from None
    if function == "top":
        return made.top_k(column, int(number))
    is_between, is_estimate = function == "quantile_cont", function == "approx_quantile"
    return made.quantile(column, number, interpolate=is_between, approx=is_estimate)


_WITH_ARGUMENT = {
    "corr": "the other column: write corr:COLUMN:COLUMN",
    "top": "a number: write top:COLUMN:20",
    "quantile": "its place: write quantile:COLUMN:0.95",
    "quantile_cont": "its place: write quantile_cont:COLUMN:0.95",
    "approx_quantile": "its place: write approx_quantile:COLUMN:0.95",
}
