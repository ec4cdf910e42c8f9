"""``mrcore join``: joins the rows of two tables on equal keys."""

from __future__ import annotations

import argparse
import contextlib
import io

from mrcore.cli.arguments.options import add_common, add_verb
from mrcore.cli.arguments.row_options import add_partition_by, add_rows, rows_of
from mrcore.cli.arguments.server_options import add_server_output, names_server
from mrcore.cli.parser import Commands
from mrcore.errors import UsageError, did_you_mean, missing_column

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.plan.nodes import Table

HOWS = ("inner", "left", "right", "outer", "semi", "anti")  # duplicated from mrcore.plan.joins, which is slow to import

_EXAMPLES = """\
mrcore join --on country sales.csv countries.csv
mrcore join --left-on user.id --right-on id --how left events.jsonl users.csv
mrcore join --on id --how anti new.csv old.csv
"""
_NOTES = """\
The two inputs may have different formats. To use several files as one input, give a directory or a quoted glob pattern.

Put the input with fewer rows per key second, because the join holds all of that input's rows for a key at once.
"""


def add_parser(verbs: Commands) -> None:
    """Registers ``mrcore join``."""
    about = "Join the rows of two tables on equal keys, and print the result sorted by key."
    parser = add_verb(verbs, "join [options] PATH PATH", "join two tables on a key", _EXAMPLES, _NOTES, about=about)
    parser.set_defaults(run=run)
    add_rows(parser)
    common = parser.common
    common.add_argument("--on", action="append", default=[], metavar="COLUMN", help="key column; repeatable")
    common.add_argument(
        "--left-on", action="append", default=[], metavar="COLUMN", help="key column of the first input"
    )
    common.add_argument(
        "--right-on", action="append", default=[], metavar="COLUMN", help="key column of the second input"
    )
    common.add_argument("--how", choices=HOWS, default="inner", help="join type (default: inner)")
    common.add_argument(
        "--suffix", default="_right", metavar="TEXT", help="suffix for duplicate column names (default: _right)"
    )
    add_partition_by(parser)
    add_common(parser)
    add_server_output(parser)


def run(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Runs ``mrcore join`` and returns the exit status."""
    from mrcore.cli.jobs.graph_run import run_native
    from mrcore.cli.rows.row_steps import check_column, field_names
    from mrcore.dataflow.dataset import Dataset
    from mrcore.plan.json_keys import may_have_extra_keys

    if len(arguments.paths) != 2:
        remedy = "write mrcore join --on id a.csv b.csv; for several files, use a directory or a quoted pattern"
        raise UsageError(f"join requires two paths, got {len(arguments.paths)}: {remedy}")
    has_separate_keys = bool(arguments.left_on) or bool(arguments.right_on)
    if bool(arguments.on) == has_separate_keys or len(arguments.left_on) != len(arguments.right_on):
        raise UsageError("join needs a key: write --on COLUMN, or the same number of --left-on and --right-on options")
    if arguments.schema:
        raise UsageError("join does not accept --schema, which describes one input: write --type COLUMN=TYPE")
    left, right = _tables(arguments)
    try:
        joined = Dataset(left).join(
            Dataset(right),
            arguments.on or None,
            arguments.how,
            left_on=arguments.left_on,
            right_on=arguments.right_on,
            suffix=arguments.suffix,
        )
    except UsageError:
        for table, (flag, keys) in zip((left, right), _keys(arguments), strict=True):
            rows = Dataset[object](table)
            if may_have_extra_keys(table) and (names := field_names(rows)):
                for key in keys:
                    check_column(flag, key, names, rows)
        raise
    return run_native(joined.plan, arguments, closed)


def _keys(arguments: argparse.Namespace) -> list[tuple[str, list[str]]]:
    """Returns (flag, key columns) for the left and the right input."""
    if arguments.on:
        return [("--on", arguments.on)] * 2
    return [("--left-on", arguments.left_on), ("--right-on", arguments.right_on)]


def _tables(arguments: argparse.Namespace) -> list[Table]:
    """Returns the plan nodes that read the two inputs. Each ``--type`` applies to every input that has its column."""
    from mrcore.plan.json_keys import may_have_extra_keys

    tables = []
    all_names = dict[str, None]()
    for path, (_, keys) in zip(arguments.paths, _keys(arguments), strict=True):
        side = argparse.Namespace(**{**vars(arguments), "paths": [path], "type": []})
        # The format is meant for the other input, a topic.
        if side.format in ("text", "avro") and not names_server(path):
            side.format = None
        with contextlib.redirect_stderr(io.StringIO()) if arguments.type else contextlib.nullcontext():
            table = rows_of(side)  # with --type, notes are printed by the second call below
        names = [column.name for column in (*table.columns, *table.inner)]
        if may_have_extra_keys(table):  # schema inference may have missed the key; --type can then add it
            names += keys
        side.type = [option for option in arguments.type if option.rpartition("=")[0] in names]
        tables.append(rows_of(side) if arguments.type else table)
        all_names |= dict.fromkeys(names)
    for declaration in arguments.type:
        name = declaration.rpartition("=")[0]
        if name not in all_names:
            raise missing_column(
                f"--type {declaration}: no column {name!r} in either file{did_you_mean(name, all_names)}"
            )
    return tables
