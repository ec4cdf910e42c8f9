"""Describes the commands and options that the service accepts, derived from the commands' own parsers."""

from __future__ import annotations

import argparse
import importlib

from mrcore.cli.arguments.store_urls import check_urls
from mrcore.cli.overview import COMMANDS
from mrcore.cli.parser import Commands, Parser, subcommand_parsers
from mrcore.cli.text.follow import BATCH_ONLY_OPTIONS, FOLLOW_ONLY, check_follows
from mrcore.errors import UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection, Iterator

    from mrcore.service.settings import Grammar, Kind, Option, PathUse

MODULES = (
    "text.wordcount", "text.ngrams", "text.distinct", "text.index", "text.sort", "text.grep", "rows.aggregate",
    "rows.convert", "rows.join", "corpus", "jobs.run", "jobs.streaming",
)  # fmt: skip
"""The modules whose commands run a single job and can be submitted."""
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
"""The options that a submission cannot have.

They concern the terminal, are set by the service, or have their own service operations. ``--files0-from`` is excluded
because the service could not check the paths that it lists.
"""
FIELDS = {
    "paths": "inputs", "inputs": "inputs", "output": "output", "outputs": "output", "reducers": "reducers",
    "numReduceTasks": "reducers", "workers": "workers", "memory": "memory", "job": "file", "env": "env",
    "cmdenv": "env",
}  # fmt: skip
"""Maps an argument's ``dest`` to the submission field that carries its value."""
# Only for run; other commands have unrelated options with these names.
_FIELDS_OF_RUN = {"combiner": "combiner", "file": "files"}
PROMINENT_OPTIONS = {
    "wordcount": ("lower",), "top": ("lower",), "ngrams": ("n",), "distinct": ("of",), "aggregate": ("by",),
    "convert": ("where", "select", "sort", "to"), "join": ("how",), "sort": ("key", "field-separator"),
    "grep": ("ignore-case",), "dedup": ("near",), "quality": ("rules",), "classify": ("keep",), "score": ("min",),
    "streaming": ("reducer",),
}  # fmt: skip
"""The options that the dashboard's form always shows, in addition to the required ones."""
REQUIRED = {
    ("aggregate", "agg"): "", ("join", "on"): "left-on", ("grep", "regexp"): "file", ("block", "domains"): "urls",
    ("streaming", "mapper"): "D",
}  # fmt: skip
"""The options that a command requires but checks only after parsing, each with its alternative, if any."""
PATH_METAVARS = ("PATH", "DIR", "FILE", "FILE|NAME")
_PATH_USES: dict[str, PathUse] = {  # by dest
    "skipped": "file written",
    "report": "folder written",
    "files": "shipped",
    "archives": "shipped",
}


def add_verbs(commands: Commands) -> None:
    """Registers a parser for each command that can be submitted."""
    for module in MODULES:
        importlib.import_module(f"mrcore.cli.{module}").add_parser(commands)


def named_actions(parser: argparse.ArgumentParser) -> Iterator[tuple[str, argparse.Action]]:
    """Yields (submission name, action) for each argument of a parser. ``--x`` and ``--no-x`` are both yielded."""
    for action in parser._actions:
        count = 2 if isinstance(action, argparse.BooleanOptionalAction) else 1
        for flag in action.option_strings[-count:] or [action.dest]:
            yield flag.lstrip("-"), action


def field_of(verb: str, action: argparse.Action) -> str:
    """Returns the submission field that carries an argument, or "" if the argument is sent among the options."""
    return (FIELDS | _FIELDS_OF_RUN if verb == "run" else FIELDS).get(action.dest, "")


def grammar() -> Grammar:
    """Returns the commands and options that the service accepts, with a function that validates a command line."""
    from mrcore.cli.jobs.streaming import redact_command
    from mrcore.cli.parsing import parse_with
    from mrcore.cli.servers.usage import check_servers
    from mrcore.cli.streams.stream_run import add_run
    from mrcore.service.settings import Grammar

    parser = Parser(prog="mrcore")
    add_verbs(commands := parser.add_subparsers(dest="verb", prog="mrcore"))
    verbs = {
        verb: _options_of(verb, subparser, NOT_SUBMITTED) for verb, subparser in subcommand_parsers(parser).items()
    }
    fields = {
        verb: tuple(dict.fromkeys([field for action in subparser._actions if (field := field_of(verb, action))]))
        for verb, subparser in subcommand_parsers(parser).items()
    }
    # Streams accept a different set of options.
    add_run(actions := commands.add_parser("stream").add_commands())
    excluded = {
        *NOT_SUBMITTED,
        *[name.replace("_", "-") for name in BATCH_ONLY_OPTIONS],
        "tmp",
        "unique",
        "sort",
        "sample",
        "seed",
    }
    excluded -= {"every", "drain", "group", "field", "to", *FOLLOW_ONLY}
    parsers = {"run": actions.choices["run"], **{verb: commands.choices[verb] for verb in ("wordcount", "convert")}}
    streams = {verb: _options_of(verb, subparser, excluded) for verb, subparser in parsers.items()}

    def check(words: list[str]) -> list[str]:
        """Validates a submitted command line, and returns its input paths."""
        arguments = parse_with(parser, words)
        check_servers(parser, arguments)
        check_urls(parser, arguments)
        if getattr(arguments, "follow", False):
            check_follows(arguments)
        properties = (*arguments.properties, *arguments.jobconf) if arguments.verb == "streaming" else ()
        if redact_command(properties) != properties:
            problem = "a Hadoop property looks like a secret, and anyone who can view the job could read it"
            raise UsageError(f"{problem}: remove it, or give its value to the programs as an environment variable")
        return list(arguments.paths)

    return Grammar(verbs, check, streams, fields, tuple(COMMANDS["corpora"]))


def _options_of(verb: str, parser: argparse.ArgumentParser, left_out: Collection[str]) -> dict[str, Option]:
    """Returns the descriptions of a command's options by name, without submission fields and excluded options."""
    return {
        name: _option(verb, name, action)
        for name, action in named_actions(parser)
        if not field_of(verb, action) and (name not in left_out or (verb, name) == ("grep", "quiet"))
    }


def _option(verb: str, name: str, action: argparse.Action) -> Option:
    """Converts an argparse action to the service's description of the option."""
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
        is_required or name in PROMINENT_OPTIONS.get(verb, ()),
        is_required,
        REQUIRED.get((verb, name), ""),
        "".join(letters[:1]),
        "model" if action.metavar == "FILE|NAME" else _PATH_USES.get(action.dest, "read"),
    )


def _kind_of(action: argparse.Action) -> Kind:
    """Classifies an option by its value: a switch, one or more paths, or one or more other values."""
    if action.nargs == 0:
        return "switch"
    is_list = isinstance(action, argparse._AppendAction)
    if action.metavar in PATH_METAVARS:
        return "paths" if is_list else "path"
    return "list" if is_list else "value"
