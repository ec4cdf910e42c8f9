"""``mrcore join``: finds the rows of two files that have the same key."""

from __future__ import annotations

import argparse
import contextlib
import io

from mrcore.cli.arguments.options import add_common, add_verb
from mrcore.cli.arguments.row_options import add_folders, add_rows, rows_of
from mrcore.cli.arguments.server_options import add_server_output, names_server
from mrcore.cli.parser import Commands
from mrcore.errors import UsageError, did_you_mean

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.plan.nodes import Table

HOWS = ("inner", "left", "right", "outer", "semi", "anti")  # as in mrcore.plan.joins, which takes long to import

_EXAMPLES = """\
mrcore join --on country sales.csv countries.csv
mrcore join --left-on user.id --right-on id --how left events.jsonl users.csv
mrcore join --on id --how anti new.csv old.csv
"""
_NOTES = """\
The two inputs may differ in format. For several files on one side, use a directory or a quoted pattern. The input with
fewer rows per key should come second.
"""


def add_parser(verbs: Commands) -> None:
    """Adds the command."""
    about = "Join the rows of two tables on equal keys, and print the result sorted by key."
    parser = add_verb(verbs, "join [options] PATH PATH", "join two tables on a key", _EXAMPLES, _NOTES, about=about)
    parser.set_defaults(run=run)
    add_rows(parser)
    what = parser.common
    what.add_argument("--on", action="append", default=[], metavar="COLUMN", help="key column; repeatable")
    what.add_argument("--left-on", action="append", default=[], metavar="COLUMN", help="key column of the first input")
    what.add_argument("--right-on", action="append", default=[], metavar="COLUMN", help="key column of the second one")
    what.add_argument("--how", choices=HOWS, default="inner", help="join type (default: inner)")
    what.add_argument("--suffix", default="_right", metavar="TEXT", help="for duplicate column names (default: _right)")
    add_folders(parser)
    add_common(parser)
    add_server_output(parser)


def run(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Runs the verb and returns the exit status."""
    from mrcore.cli.jobs.graph_run import run_native
    from mrcore.cli.rows.row_steps import check_column, field_names
    from mrcore.dataflow.dataset import Dataset
    from mrcore.plan.json_keys import may_have_more

    if len(arguments.paths) != 2:
        remedy = "write mrcore join --on id a.csv b.csv; for several files, use a directory or a quoted pattern"
        raise UsageError(f"join requires two paths, got {len(arguments.paths)}: {remedy}")
    apart = bool(arguments.left_on) or bool(arguments.right_on)
    if bool(arguments.on) == apart or len(arguments.left_on) != len(arguments.right_on):
        raise UsageError("join needs a key: write --on COLUMN, or equally many --left-on and --right-on")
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
            if may_have_more(table) and (names := field_names(rows)):
                for key in keys:
                    check_column(flag, key, names, rows)
        raise
    return run_native(joined.plan, arguments, closed)


def _keys(arguments: argparse.Namespace) -> list[tuple[str, list[str]]]:
    """Returns for each side the option that names its key, and the columns of the key."""
    if arguments.on:
        return [("--on", arguments.on)] * 2
    return [("--left-on", arguments.left_on), ("--right-on", arguments.right_on)]


def _tables(arguments: argparse.Namespace) -> list[Table]:
    """Returns what reads both sides. A type that the user states is for each side that has the column."""
    from mrcore.plan.json_keys import may_have_more

    found = []
    named = dict[str, None]()
    for path, (_, keys) in zip(arguments.paths, _keys(arguments), strict=True):
        side = argparse.Namespace(**{**vars(arguments), "paths": [path], "type": []})
        if side.format in ("text", "avro") and not names_server(path):  # it is that of the other side, a topic
            side.format = None
        with contextlib.redirect_stderr(io.StringIO()) if arguments.type else contextlib.nullcontext():
            table = rows_of(side)  # with types, its notes come of the second look
        names = [column.name for column in (*table.columns, *table.inner)]
        if may_have_more(table):  # schema inference may not have seen the key, which a stated type then adds
            names += keys
        side.type = [one for one in arguments.type if one.rpartition("=")[0] in names]
        found.append(rows_of(side) if arguments.type else table)
        named |= dict.fromkeys(names)
    for given in arguments.type:
        name = given.rpartition("=")[0]
        if name not in named:
            raise UsageError(f"--type {given}: no column {name!r} in either file{did_you_mean(name, named)}")
    return found
