"""Which verbs and options can be submitted to the service. They are read from the parsers of the verbs themselves."""

from __future__ import annotations

import argparse
import importlib

from mrcore.cli.arguments.store_urls import check_urls
from mrcore.cli.overview import COMMANDS
from mrcore.cli.parser import Commands, Parser, below
from mrcore.cli.text.follow import FOLLOW_ONLY, USELESS, check_follows
from mrcore.errors import UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection, Iterator

    from mrcore.service.settings import Grammar, Kind, Option, PathUse

MODULES = (
    "text.wordcount", "text.ngrams", "text.distinct", "text.index", "text.sort", "text.grep", "rows.aggregate",
    "rows.convert", "rows.join", "corpus", "jobs.run", "jobs.streaming",
)  # fmt: skip
"""Those whose verbs run one job."""
NOT_SUBMITTED = (
    "help",
    "help-all",
    "version",
    "json",
    "dry-run",
    "progress",
    "quiet",
    "verbose",
    "coordinator",
    "token-file",
    "detach",
    "follow",
    "every",
    "state",
    "store",
    "kafka-config",
    "drain",
    "group",
    *FOLLOW_ONLY,
    "buffer-size",
    "files0-from",
)
"""Options about the terminal, those that the service sets or has other operations for, and ``--files0-from``, whose
paths it could not check."""
FIELDS = {
    "paths": "inputs", "inputs": "inputs", "output": "output", "outputs": "output", "reducers": "reducers",
    "numReduceTasks": "reducers", "workers": "workers", "memory": "memory", "job": "file", "env": "env",
    "cmdenv": "env",
}  # fmt: skip
"""The field of a submission for the ``dest`` of an argument."""
_FIELDS_OF_RUN = {"combiner": "combiner", "file": "files"}  # other verbs have options of these names
USUAL = {
    "wordcount": ("lower",), "top": ("lower",), "ngrams": ("n",), "distinct": ("of",), "aggregate": ("by",),
    "convert": ("where", "select", "sort", "to"), "join": ("how",), "sort": ("key", "field-separator"),
    "grep": ("ignore-case",), "dedup": ("near",), "quality": ("rules",), "classify": ("keep",), "score": ("min",),
    "streaming": ("reducer",),
}  # fmt: skip
"""Options for which the dashboard's form always has a field, beside the required ones."""
REQUIRED = {
    ("aggregate", "agg"): "", ("join", "on"): "left-on", ("grep", "regexp"): "file", ("block", "domains"): "urls",
    ("streaming", "mapper"): "D",
}  # fmt: skip
"""Options that a verb asks for after parsing, each with the one that can take its place."""
PATH_METAVARS = ("PATH", "DIR", "FILE", "FILE|NAME")
_PATH_USES: dict[str, PathUse] = {  # by dest
    "skipped": "file written",
    "report": "folder written",
    "files": "shipped",
    "archives": "shipped",
}


def add_verbs(under: Commands) -> None:
    """Adds a parser for each of these verbs."""
    for module in MODULES:
        importlib.import_module(f"mrcore.cli.{module}").add_parser(under)


def named_actions(parser: argparse.ArgumentParser) -> Iterator[tuple[str, argparse.Action]]:
    """Yields all that a verb takes, each with its name in a submission. A switch with two states has two names."""
    for action in parser._actions:
        count = 2 if isinstance(action, argparse.BooleanOptionalAction) else 1
        for flag in action.option_strings[-count:] or [action.dest]:
            yield flag.lstrip("-"), action


def field_of(verb: str, action: argparse.Action) -> str:
    """Returns the field of a submission that takes the place of an argument; empty if it is among the options."""
    return (FIELDS | _FIELDS_OF_RUN if verb == "run" else FIELDS).get(action.dest, "")


def grammar() -> Grammar:
    """Returns what the service needs to know of the command."""
    from mrcore.cli.jobs.streaming import without_values
    from mrcore.cli.parsing import parse_with
    from mrcore.cli.servers.usage import check_servers
    from mrcore.cli.streams.stream_run import add_run
    from mrcore.service.settings import Grammar

    parser = Parser(prog="mrcore")
    add_verbs(under := parser.add_subparsers(dest="verb", prog="mrcore"))
    verbs = {verb: _options_of(verb, its, NOT_SUBMITTED) for verb, its in below(parser).items()}
    fields = {
        verb: tuple(dict.fromkeys([field for action in its._actions if (field := field_of(verb, action))]))
        for verb, its in below(parser).items()
    }
    add_run(actions := under.add_parser("stream").add_commands())
    left_out = {
        *NOT_SUBMITTED,
        *[name.replace("_", "-") for name in USELESS],
        "tmp",
        "unique",
        "sort",
        "sample",
        "seed",
    }
    left_out -= {"every", "drain", "group", "field", "to", *FOLLOW_ONLY}
    parsers = {"run": actions.choices["run"], **{verb: under.choices[verb] for verb in ("wordcount", "convert")}}
    streams = {verb: _options_of(verb, its, left_out) for verb, its in parsers.items()}

    def check(words: list[str]) -> list[str]:
        arguments = parse_with(parser, words)
        check_servers(parser, arguments)
        check_urls(parser, arguments)
        if getattr(arguments, "follow", False):
            check_follows(arguments)
        properties = (*arguments.properties, *arguments.jobconf) if arguments.verb == "streaming" else ()
        if without_values(properties) != properties:
            what = "a property looks like a secret, which all viewers could read"
            raise UsageError(f"{what}: remove it, or give its value to the programs as a variable")
        return list(arguments.paths)

    return Grammar(verbs, check, streams, fields, tuple(COMMANDS["corpora"]))


def _options_of(verb: str, parser: argparse.ArgumentParser, left_out: Collection[str]) -> dict[str, Option]:
    return {
        name: _option(verb, name, action)
        for name, action in named_actions(parser)
        if not field_of(verb, action) and (name not in left_out or (verb, name) == ("grep", "quiet"))
    }


def _option(verb: str, name: str, action: argparse.Action) -> Option:
    from mrcore.service.settings import Option

    flag = next((flag for flag in action.option_strings if flag.lstrip("-") == name), "")
    text = (action.help or "").replace("%%", "%")
    text += f" (one of {', '.join(map(str, action.choices))})" if action.choices else ""
    is_required = action.required or (verb, name) in REQUIRED
    letters = [flag[1] for flag in action.option_strings if len(flag) == 2]
    return Option(
        f"--{name}" if verb == "streaming" else flag,  # with one dash, -D=x would have the value =x
        _kind_of(action),
        text,
        tuple(map(str, action.choices or ())),
        is_required or name in USUAL.get(verb, ()),
        is_required,
        REQUIRED.get((verb, name), ""),
        "".join(letters[:1]),
        "model" if action.metavar == "FILE|NAME" else _PATH_USES.get(action.dest, "read"),
    )


def _kind_of(action: argparse.Action) -> Kind:
    if action.nargs == 0:
        return "switch"
    is_list = isinstance(action, argparse._AppendAction)
    if action.metavar in PATH_METAVARS:
        return "paths" if is_list else "path"
    return "list" if is_list else "value"
