"""``mrcore aggregate``: groups rows, and prints a row of aggregates for each group."""

from __future__ import annotations

import argparse

from mrcore.cli.options import add_common, add_verb
from mrcore.cli.parser import Commands
from mrcore.cli.row_options import add_folders, add_rows, rows_of
from mrcore.errors import UsageError, did_you_mean

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

_EXAMPLES = """\
mrcore aggregate --by country --agg count,sum:amount sales.csv
mrcore aggregate --by country --by year --agg best=max:amount -o out/ sales/
mrcore aggregate --by page --agg median:ms,p95=quantile:ms:0.95 visits.csv
"""
_RESULTS = """\
aggregates (write NAME=AGGREGATE to name the result column):
  count, count:COLUMN          number of rows; number of non-null values
  sum:COLUMN, mean:COLUMN      computed exactly, then rounded once
  var:COLUMN, std:COLUMN       sample variance and standard deviation
  corr:COLUMN:COLUMN           correlation
  min, max, first, last        as in max:COLUMN
  median:COLUMN                middle value, or mean of the two middle values
  quantile:COLUMN:0.95         discrete quantile
  quantile_cont:COLUMN:0.95    quantile with linear interpolation
  approx_quantile:COLUMN:0.95  estimated quantile
  distinct:COLUMN              number of distinct values
  approx_distinct:COLUMN       estimated number of distinct values
  top:COLUMN:20                the 20 largest values, as a JSON list
  collect:COLUMN               all values, in input order
"""


def add_parser(verbs: Commands) -> None:
    """Adds the command."""
    parser = add_verb(
        verbs, "aggregate --agg AGGREGATE [options] [PATH ...]", "group rows and compute aggregates", _EXAMPLES,
        _RESULTS,
        about="Group rows and print one CSV row of aggregates per group, sorted by the --by columns. Without --by, "
        "all rows form one group. Aggregates of a column ignore nulls.",
    )
    parser.set_defaults(run=run)
    what = parser.common
    what.add_argument("--by", action="append", default=[], metavar="COLUMN", help="column to group by; repeatable")
    what.add_argument(
        "--agg", action="append", default=[], metavar="AGGREGATE", help="such as count,sum:amount; repeatable"
    )
    add_rows(parser)
    add_folders(parser)
    add_common(parser)


def run(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Runs the verb and returns the exit status."""
    from mrcore.cli.graph_run import run_native
    from mrcore.dataflow.dataset import Dataset

    if not arguments.agg:
        raise UsageError("aggregate requires --agg: write --agg count,sum:COLUMN")
    found = [_result_of(one) for given in arguments.agg for one in given.split(",")]
    results = dict(found)
    if len(results) < len(found):
        names = [name for name, _ in found]
        twice = next(name for name in names if names.count(name) > 1)
        raise UsageError(f"duplicate result name {twice!r}: rename one, as in NAME=sum:COLUMN")
    rows = Dataset[object](rows_of(arguments))
    groups = rows.group_by(*arguments.by).agg(**results) if arguments.by else rows.agg(**results)
    return run_native(groups.plan, arguments, closed)


def _result_of(text: str) -> tuple[str, Any]:
    """Returns the name and the aggregate of ``[NAME=]FUNCTION[:COLUMN[:ARGUMENT]]``."""
    from mrcore.engine.aggregates.registry import AGGREGATES

    name, _, what = text.rpartition("=")
    function, _, column = what.partition(":")
    if function not in AGGREGATES:
        near = did_you_mean(function, AGGREGATES)
        raise UsageError(f"no aggregate {function!r}{near}: there are {', '.join(AGGREGATES)}")
    name, definition = name or what.replace(":", "_"), AGGREGATES[function]
    if (wanted := definition.argument) is None:
        return name, definition.build(column or None)
    column, _, argument = column.rpartition(":")
    try:
        wanted.parse(argument)
    except ValueError:
        column = ""
    if not column:
        raise UsageError(f"{function} needs a column and {wanted.what}: write {function}:COLUMN:{wanted.example}")
    return name, definition.build(column, argument)
