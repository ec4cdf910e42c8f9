"""``mrcore aggregate``: groups rows, and prints a row of aggregates for each group."""

from __future__ import annotations

import argparse
import re

from mrcore.base.shell import quote, quote_option
from mrcore.cli.arguments.options import add_common, add_verb
from mrcore.cli.arguments.row_options import add_partition_by, add_rows, rows_of
from mrcore.cli.arguments.server_options import add_server_output
from mrcore.cli.parser import Commands
from mrcore.cli.rows.row_steps import (
    CONDITIONS_HELP,
    add_where,
    check_column,
    field_names,
    filtered,
    name_and_direction,
    split_names,
)
from mrcore.errors import UsageError, did_you_mean, missing_column

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

    from mrcore.plan.nodes import Node

_EXAMPLES = """\
mrcore aggregate --by country --agg count,sum:amount sales.csv
mrcore aggregate --by country,year --agg best=max:amount -o out/ sales/
mrcore aggregate --where 'year > 2024' --by country --agg count --top 3 sales/
mrcore aggregate --by page --agg median:ms,p95=quantile:ms:0.95 visits.csv
"""
_RESULTS = f"""\
aggregates (write NAME=AGGREGATE to name the result column):
  count, count:COLUMN          number of rows; number of non-null values
  sum:COLUMN, mean:COLUMN      computed exactly, then rounded once
  var:COLUMN, std:COLUMN       sample variance and standard deviation
  corr:COLUMN:COLUMN           correlation
  min, max, first, last        as in max:COLUMN
  median:COLUMN                middle value, or mean of the two middle values
  quantile:COLUMN:0.95         discrete quantile
  quantile_cont:COLUMN:0.95    quantile with linear interpolation
  quantile_nearest:COLUMN:0.95 the nearest value, as in Polars
  approx_quantile:COLUMN:0.95  estimated quantile
  distinct:COLUMN              number of distinct values
  approx_distinct:COLUMN       estimated number of distinct values
  top:COLUMN:20                the 20 largest values, as a JSON list
  collect:COLUMN               all values, in input order

{CONDITIONS_HELP}"""
_NON_NUMERIC_TYPES = ("string", "bool", "date", "timestamp", "binary")


def add_parser(verbs: Commands) -> None:
    """Registers ``mrcore aggregate``."""
    parser = add_verb(
        verbs,
        "aggregate --agg AGGREGATE [options] [PATH ...]",
        "group rows and compute aggregates",
        _EXAMPLES,
        _RESULTS,
        about="Group rows and print one CSV row of aggregates per group, by default sorted by the --by columns. "
        "Without --by, all rows form one group. Aggregates of a column ignore nulls.",
    )
    parser.set_defaults(run=run)
    common = parser.common
    common.add_argument("--by", action="append", default=[], metavar="COLUMN", help="columns to group by, such as a,b")
    common.add_argument(
        "--agg",
        action="append",
        default=[],
        metavar="AGGREGATE",
        help="aggregates, such as count,sum:amount; repeatable",
    )
    add_where(common)
    common.add_argument(
        "--sort",
        action="append",
        default=[],
        metavar="COLUMN[:desc]",
        help="sort by these result columns, such as count:desc,country",
    )
    common.add_argument(
        "--top",
        type=int,
        metavar="K",
        help="keep the top K groups by the first aggregate, or by the one in --sort (add :asc there for the bottom K)",
    )
    add_rows(parser)
    add_partition_by(parser)
    add_common(parser)
    add_server_output(parser)


def run(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Runs ``mrcore aggregate`` and returns the exit status."""
    from mrcore.cli.jobs.graph_run import run_native
    from mrcore.dataflow.dataset import Dataset
    from mrcore.plan.properties import fields_of

    if not arguments.agg:
        raise UsageError("aggregate requires --agg: write --agg count,sum:COLUMN")
    if arguments.top is not None and arguments.top < 1:
        raise UsageError(f"invalid --top {arguments.top}: write 1 or more")
    named_aggregates = [_parse_aggregate(term.strip()) for option in arguments.agg for term in option.split(",")]
    results = dict(named_aggregates)
    if len(results) < len(named_aggregates):
        names = [name for name, _ in named_aggregates]
        duplicate = next(name for name in names if names.count(name) > 1)
        raise UsageError(f"duplicate result name {duplicate!r}: rename one, as in NAME=sum:COLUMN")
    rows = Dataset[object](rows_of(arguments, arguments.where))
    group_columns = split_names(arguments.by, field_names(rows))
    if duplicate := next((name for name in group_columns if group_columns.count(name) > 1), ""):
        raise UsageError(f"--by has the column {duplicate!r} twice: name it once")
    rows = filtered(rows, arguments.where)
    try:
        groups = rows.group_by(*group_columns).agg(**results) if group_columns else rows.agg(**results)
    except UsageError:
        # Raise an error that names the command-line option instead, if possible.
        for column in group_columns:
            check_column("--by", column, field_names(rows), rows)
        if names := field_names(rows):
            for column in _columns_of(results):
                check_column("--agg", column, names, rows)
        _check_numbers(rows.plan, results)
        raise
    if order := _order_of(arguments, group_columns, list(results)):
        list_columns = [
            field.name for field in fields_of(groups.plan) or () if field.type == "json" and field.name in results
        ]
        if name := next((name for name in order if name in list_columns), ""):
            raise UsageError(f"cannot sort by {name!r}, which is a list: name another column with --sort")
        groups = groups.sort_by(*order, descending=list(order.values()))
        arguments.reducers = 1 if arguments.reducers is None else arguments.reducers  # each file is sorted on its own
    if arguments.top is not None:
        groups = groups.limit(arguments.top)
    return run_native(groups.plan, arguments, closed)


def _order_of(arguments: argparse.Namespace, by: list[str], results: list[str]) -> dict[str, bool]:
    """Returns the result's sort columns in order, each mapped to whether it is descending.

    With ``--top`` and no ``--sort``, sorts by the first aggregate, descending.
    """
    columns = [*by, *results]
    order = dict[str, bool]()
    has_top = arguments.top is not None
    for text in split_names(arguments.sort, columns) or results[:has_top]:
        name, direction = name_and_direction(text, columns)
        if name not in columns and name.replace(":", "_") in results:  # accept the --agg spelling, such as sum:amount
            name = name.replace(":", "_")
        if name not in columns:
            remedy = f"write one of {', '.join(columns)}, with :desc for descending order"
            raise missing_column(f"--sort: the result has no column {name!r}{did_you_mean(name, columns, remedy)}")
        order.setdefault(name, direction == "desc" if direction else has_top and name in results)
    return order


def _columns_of(results: dict[str, Any]) -> list[str]:
    """Returns the input columns that the aggregates read."""
    from mrcore.engine.aggregates.registry import AGGREGATES, identify

    columns = []
    for aggregate in results.values():
        function, second_column = identify(aggregate) or ("count", "")
        if aggregate.column is not None:
            columns.append(aggregate.column)
        if AGGREGATES[function].takes_two_columns:
            columns.append(second_column)
    return columns


def _check_numbers(rows: Node, results: dict[str, Any]) -> None:
    """Raises UsageError, with a command-line remedy, if a numeric aggregate is applied to a non-numeric column."""
    from mrcore.engine.aggregates.registry import AGGREGATES, identify
    from mrcore.formats.row_form import Columnar
    from mrcore.plan.nodes import Table
    from mrcore.plan.properties import schema_of
    from mrcore.plan.schemas import NO_COLUMNS
    from mrcore.plan.text_numbers import why_text

    schema = schema_of(rows) or NO_COLUMNS
    for aggregate in results.values():
        function, second_column = identify(aggregate) or ("count", "")
        definition = AGGREGATES[function]
        if definition.takes != "numbers":
            continue
        names = [aggregate.column]
        if definition.takes_two_columns:
            names.append(second_column)
        for column in [schema[name] for name in names if name in schema]:
            if column.type in _NON_NUMERIC_TYPES and not (column.numbers or column.unseen):
                remedy = "choose another column, or an aggregate such as count, distinct, min or max"
                source = schema.field(column.name).lineage.first.source
                is_typed_file = isinstance(source, Table) and isinstance(source.form, Columnar)
                if column.type == "string" and is_typed_file and not column.in_path:
                    remedy += f"; in Python, mr.col({column.name!r}).cast(float) reads it as numbers"
                elif column.type == "string" and not column.arrow:
                    remedy += f"; {quote_option('--type', f'{column.name}=float')} reads it as numbers"
                reason = why_text(column)
                problem = f"{function} needs a numeric column, but {column.name!r} has type {column.type}"
                raise UsageError(f"{problem}: {reason or remedy}") from None


def _parse_aggregate(text: str) -> tuple[str, Any]:
    """Parses ``[NAME=]FUNCTION[:COLUMN[:ARGUMENT]]`` into the result column's name and the aggregate."""
    from mrcore.engine.aggregates.registry import AGGREGATES

    name, _, call = text.rpartition("=")
    function, colon, column = call.partition(":")
    if function not in AGGREGATES:
        raise _no_aggregate(function, column)
    name = name or call.replace(":", "_")
    definition = AGGREGATES[function]
    if (parameter := definition.argument) is None:
        if not colon and function != "count":
            raise UsageError(f"{function} needs a column: write {function}:COLUMN")
        return name, definition.build(None if function == "count" and not column else column)
    column, colon, argument = column.rpartition(":")
    try:
        parameter.parse(argument)
    except ValueError:
        colon = ""
    if not colon:
        raise UsageError(f"{function} needs a column and {parameter.what}: write {function}:COLUMN:{parameter.example}")
    return name, definition.build(column, argument)


def _no_aggregate(name: str, column: str) -> UsageError:
    """Returns the error for an unknown aggregate. For SQL syntax such as ``avg(amount)``, it gives the equivalent."""
    from mrcore.cli.guesses.equivalents import AGGREGATES as OUR_NAMES
    from mrcore.engine.aggregates.registry import AGGREGATES

    function = name.lower()
    if call := re.fullmatch(r"(?i)(\w+) *\( *(distinct +)?(.*?) *\)", name):
        function = call[1].lower()
        if call[2]:  # only COUNT(DISTINCT ...) has an equivalent
            function = "distinct" if function == "count" else ""
        column = call[3].strip("*")
    function = OUR_NAMES.get(function, function)
    if function in AGGREGATES:
        return UsageError(f"unknown aggregate {name!r}: write {quote(f'{function}:{column}' if column else function)}")
    choices = f"choose one of {', '.join(AGGREGATES)}"
    return UsageError(f"unknown aggregate {name!r}{did_you_mean(function, AGGREGATES, choices)}")
