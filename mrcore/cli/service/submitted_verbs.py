"""Which verbs and options can be submitted to the service. They are read from the parsers of the verbs themselves."""

from __future__ import annotations

import argparse
import importlib

from mrcore.cli.arguments.store_urls import check_urls
from mrcore.cli.parser import Commands, Parser, below
from mrcore.cli.text.follow import FOLLOW_ONLY, USELESS, check_follows

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from mrcore.service.settings import Grammar, Option

MODULES = (
    "text.wordcount", "text.ngrams", "text.distinct", "text.index", "rows.aggregate", "rows.convert", "rows.join",
    "jobs.run",
)  # fmt: skip
"""Those whose verbs run one job."""
NOT_SUBMITTED = (
    "help", "json", "dry-run", "progress", "quiet", "verbose", "coordinator", "token-file", "detach", "follow", "every",
    "state", "store", "kafka-config", "drain", "group", *FOLLOW_ONLY,
)  # fmt: skip
"""Options about the terminal, and those that the service sets or has other operations for."""
FIELDS = ("output", "reducers", "combiner", "workers", "memory", "paths", "job", "env", "file")
"""What a submission has as fields."""
USUAL = {
    "wordcount": ("lower",), "top": ("lower",), "ngrams": ("n",), "distinct": ("of",), "aggregate": ("by",),
    "convert": ("to",), "join": ("how",),
}  # fmt: skip
"""Options for which the dashboard's form always has a field, beside the required ones."""
REQUIRED = {("aggregate", "agg"): "", ("join", "on"): "left-on"}
"""Options that a verb asks for after parsing, each with the one that can take its place."""
_PATHS = ("PATH", "DIR", "FILE")


def add_verbs(under: Commands) -> None:
    """Adds a parser for each of these verbs."""
    for module in MODULES:
        importlib.import_module(f"mrcore.cli.{module}").add_parser(under)


def named_actions(parser: argparse.ArgumentParser) -> Iterator[tuple[str, argparse.Action]]:
    """Yields all that a verb takes, each with its name in a submission."""
    for action in parser._actions:
        yield (action.option_strings[-1].lstrip("-") if action.option_strings else action.dest), action


def grammar() -> Grammar:
    """Returns what the service needs to know of the command."""
    from mrcore.cli.servers.usage import check_servers
    from mrcore.cli.streams.stream_run import add_run
    from mrcore.service.settings import Grammar

    parser = Parser(prog="mrcore")
    add_verbs(under := parser.add_subparsers(dest="verb"))
    verbs = {
        verb: {n: _option(verb, n, one) for n, one in named_actions(its) if n not in (*NOT_SUBMITTED, *FIELDS)}
        for verb, its in below(parser).items()
    }
    add_run(actions := under.add_parser("stream").add_commands())
    left_out = {*NOT_SUBMITTED, *FIELDS, *[name.replace("_", "-") for name in USELESS], "tmp"}
    left_out -= {"every", "drain", "group", "field", "to", *FOLLOW_ONLY}
    parsers = {"run": actions.choices["run"], **{verb: under.choices[verb] for verb in ("wordcount", "convert")}}
    streams = {
        verb: {name: _option(verb, name, one) for name, one in named_actions(its) if name not in left_out}
        for verb, its in parsers.items()
    }

    def check(words: list[str]) -> None:
        arguments = parser.parse_known_args(words[: words.index("--")] if "--" in words else words)[0]
        check_servers(parser, arguments)
        check_urls(parser, arguments)
        if getattr(arguments, "follow", False):
            check_follows(arguments)

    return Grammar(verbs, check, streams)


def _option(verb: str, name: str, action: argparse.Action) -> Option:
    from mrcore.service.settings import Option

    flag, text = "".join(action.option_strings[-1:]), action.help or ""
    text += f" (one of {', '.join(map(str, action.choices))})" if action.choices else ""
    is_required = action.required or (verb, name) in REQUIRED
    option = Option(
        flag, "list" if isinstance(action, argparse._AppendAction) else "value", text,
        tuple(map(str, action.choices or ())), is_required or name in USUAL.get(verb, ()), is_required,
        REQUIRED.get((verb, name), ""),
    )  # fmt: skip
    return option._replace(kind="switch" if action.nargs == 0 else "path" if action.metavar in _PATHS else option.kind)
