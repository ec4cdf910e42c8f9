"""``mrcore view``: lists, describes and queries materialized views.

``view rebuild`` is in :mod:`mrcore.cli.streams.view_rebuild`.
"""

from __future__ import annotations

import argparse
import os

from mrcore.cli.parser import Commands, add_command, add_verbose
from mrcore.cli.printing.output import check_open, write_note, write_out, write_pieces
from mrcore.cli.streams.view_rebuild import VIEW_SEARCH_PATH, add_rebuild, find_view
from mrcore.errors import MrcoreError, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.views.queries import ViewAsOf, ViewFacts, ViewParts

_GET = """\
mrcore view get counts/ error
mrcore view get counts/ --prefix err
mrcore view get totals/ DE --top 3 --by total
"""


def add_parser(verbs: Commands) -> None:
    """Registers ``mrcore view`` and its subcommands."""
    about = (
        "Query and rebuild materialized views. A view stores the results of a batch job, a stream or both, so "
        "that you can look them up by key."
    )
    actions = add_command(verbs, "view COMMAND ...", "query and rebuild materialized views", about=about).add_commands()
    list_parser = add_command(actions, "list [options] [DIR ...]", "list views", "mrcore view list")
    list_parser.set_defaults(run=run_list)
    list_parser.add_argument(
        "views", nargs="*", metavar="DIR", help="a view or a directory of views (default: ./ and ./views/)"
    )
    show = add_command(actions, "show [options] VIEW", "show a view's columns and parts", "mrcore view show counts/")
    show.set_defaults(run=run_show)
    get = add_command(
        actions,
        "get [options] VIEW [KEY ...]",
        "look up rows by key, prefix or rank",
        _GET,
        "The exit status is 1 if KEY is not found.\n\nA line on standard error says how current the view is. It gives "
        "the view's version, its cut (the last micro-batch of the stream that a rebuild covered) and its watermark "
        "(the event time that the stream has reached).",
    )
    get.set_defaults(run=run_get)
    for action in (show, get):
        action.add_argument("view", metavar="VIEW", help="the view's directory or name")
        action.add_argument(
            "--views",
            action="append",
            metavar="DIR",
            help="where to look for a view by name (default: ./ and ./views/)",
        )
    get.add_argument("key", nargs="*", metavar="KEY", default=[], help="values of the leading key columns")
    get.add_argument(
        "--prefix", metavar="TEXT", help="match rows whose next key column, after any KEY values, starts with this text"
    )
    get.add_argument("--top", type=int, metavar="K", help="return the K rows with the largest values")
    get.add_argument("--by", metavar="COLUMN", help="column by which --top ranks")
    get.add_argument("--limit", type=int, default=100, metavar="N", help="maximum number of rows (default: 100)")
    get.add_argument("-q", "--quiet", action="store_true", help="omit the line that says how current the view is")
    for action in (list_parser, show, get):
        action.add_argument("--json", action="store_true", help="print JSON")
        add_verbose(action)
    add_rebuild(actions)


def run_list(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Prints the list of views. A corrupt view is reported on standard error, and makes the exit status 1."""
    from mrcore.cli.printing.tables import table
    from mrcore.views.queries import facts_of, folders_in
    from mrcore.views.reader import ServedView

    check_open()
    views = {}
    status = 0
    for directory in folders_in(map(os.fsencode, arguments.views or VIEW_SEARCH_PATH)):
        try:
            views[shown(directory)] = facts_of(ServedView(directory).now())
        except MrcoreError as error:
            write_note(f"mrcore: {error}")
            status = 1
    if arguments.json:
        _write_json(list(views.values()))
    elif views:
        rows = [
            (
                shown(view.name),
                str(view.as_of.version),
                _format_key_count(view.batch),
                _format_key_count(view.live),
                view.stream or "-",
                directory,
            )
            for directory, view in views.items()
        ]
        write_out(*table(("NAME", "VERSION", "BATCH", "LIVE", "STREAM", "FOLDER"), rows))
    elif not status:
        write_note("mrcore: no views found: name a directory written by write_view() or mr.View(NAME, at=...)")
    return status


def run_show(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Prints a view's version, columns, key and parts."""
    from mrcore.views.queries import facts_of
    from mrcore.views.reader import ServedView

    check_open()
    facts = facts_of(ServedView(find_view(arguments)).now())
    if arguments.json:
        _write_json(facts)
    else:
        write_out(*[f"{name:8} {shown(text)}" for name, text in _lines_of(facts)])
    return 0


def run_get(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Queries a view and prints the rows, tab-separated or as JSON. Returns 1 if a given key is not found."""
    import json

    from mrcore.views.queries import ViewQuestion, answer
    from mrcore.views.reader import ServedView

    check_open()
    prefix = None if arguments.prefix is None else os.fsencode(arguments.prefix)
    query = ViewQuestion([*map(os.fsencode, arguments.key)], prefix, arguments.top, arguments.by, arguments.limit)
    snapshot = ServedView(find_view(arguments)).now()
    result = answer(snapshot, query)
    if arguments.json:
        _write_json(result)
    else:
        header = [list(result.rows[0])] if result.rows and snapshot.version.current.form.columns else []
        for row in (*header, *[list(row.values()) for row in result.rows]):
            line = "\t".join([shown(value) if type(value) is str else json.dumps(value) for value in row])
            write_pieces([line.encode() + b"\n"])
        if result.next or not arguments.quiet:
            limit_hint = ": more rows follow: raise --limit" if result.next else ""
            write_note(f"mrcore: as of {_as_of(result.as_of)}{limit_hint}")
    return 0 if result.rows or not arguments.key else 1


def _lines_of(facts: ViewFacts) -> list[tuple[str, str]]:
    """Returns the (label, text) pairs that ``mrcore view show`` prints."""
    lines = [
        ("view", facts.name),
        ("as of", _as_of(facts.as_of)),
        ("switched", facts.switched),
        ("columns", ", ".join([f"{name} {kind}" for name, kind in facts.columns.items()])),
        ("key", ", ".join(facts.key)),
        ("merged", "by combining states" if facts.kind in ("counts", "groups") else "newest row per key"),
        ("batch", _parts(facts.batch)),
        ("live", _parts(facts.live)),
        ("stream", facts.stream or "none"),
    ]
    return lines + [("cut", f"{size:,} bytes of {path}") for path, size in facts.cut_files.items()]


def _as_of(as_of: ViewAsOf) -> str:
    """Formats how current a view is: its version, cut, epoch and watermark, where known.

    The cut is the last stream epoch that the view's batch result includes.
    """
    fields = {"version": as_of.version, "cut": as_of.cut, "epoch": as_of.epoch, "watermark": as_of.watermark}
    return ", ".join([f"{name} {value}" for name, value in fields.items() if value is not None])


def _format_key_count(parts: ViewParts | None) -> str:
    return "0" if parts is None else f"{parts.keys:,}"


def _parts(parts: ViewParts | None) -> str:
    """Formats the key count, file count and size of one part of a view: its batch result, or its stream's updates."""
    from mrcore.cli.streams.stream_lines import counted

    if parts is None:
        return "none"
    return f"{counted(parts.keys, 'key')} in {counted(parts.files, 'file')} of {parts.bytes:,} bytes"


def _write_json(content: object) -> None:
    import msgspec

    from mrcore.cli.printing.json_output import write_json

    write_json(msgspec.to_builtins(content))
