"""Parses the command line. If something is mistyped, the error suggests what it may have been."""

from __future__ import annotations

import argparse
import importlib
import os
import re
import sys

from mrcore.cli.overview import ABOUT, COMMANDS, overview
from mrcore.cli.parser import Parser, Unstated, below, parser_of, print_help
from mrcore.cli.printing.output import write_out
from mrcore.errors import UsageError, did_you_mean
from mrcore.version import __version__

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

_PACKAGES = {
    "text": "text",
    "tables": "rows",
    "jobs": "jobs",
    "streams and views": "streams",
    "cluster": "cluster",
    "service": "service",
    "tools": "tools",
}
"""The package for each subject of the help page. The verbs for corpora share one module instead."""
_VERBS = {
    verb: f"{_PACKAGES[subject]}.{verb}" if subject in _PACKAGES else "corpus"
    for subject, verbs in COMMANDS.items()
    for verb in verbs
} | {"top": "text.wordcount", "help": "tools.help_verb"}
"""The module of each verb, relative to this package."""
_NEED_ALL = ("completion", "help")  # verbs that tell of all others


class _TopParser(Parser):
    def format_help(self) -> str:
        return f"{overview()}\n"

    def format_help_all(self) -> str:
        return self.format_help()


def build_parser(verb: str | None = None) -> Parser:
    """Returns the parser of the whole command line.

    Args:
        verb: the only one that is needed, which saves the time to load the others.
    """
    needs_all = verb is None or verb in _NEED_ALL
    parser = _TopParser(prog="mrcore", description=ABOUT)
    parser.add_argument("--version", action="version", version=f"mrcore {__version__}")
    verbs = parser.add_subparsers(dest="verb", metavar="COMMAND", prog="mrcore", parser_class=Parser)
    for module in dict.fromkeys([module for name, module in _VERBS.items() if needs_all or name == verb]):
        importlib.import_module(f"mrcore.cli.{module}").add_parser(verbs)
    return parser


def parse(given: Sequence[str]) -> argparse.Namespace:
    """Returns the arguments of a command line. Their ``run`` is the function that runs the command.

    Raises:
        UsageError: the command line is not valid. If it is one of another tool, the message has the equivalent.
        SystemExit: the user asked for help or the version, and it was printed.
    """
    parser = build_parser(given[0] if given and given[0] in _VERBS else None)
    try:
        return parse_with(parser, given)
    except UsageError as error:
        from mrcore.cli.guesses.advice import for_bad_usage, for_unknown_command

        advice = None
        at = next((at for at, word in enumerate(given) if not word.startswith("-")), 0)
        if given[at] in _VERBS:
            flags = below(parser)[given[at]]._option_string_actions
            verb_first = [given[at], *given[:at], *given[at + 1 :]]  # Miller has its formats before the command
            advice = for_bad_usage(verb_first, str(error), flags, lambda words: parse_with(parser, words))
        elif str(error).startswith("bad usage: unknown command"):
            advice = for_unknown_command(given)
        if advice is None:
            raise
        raise UsageError(advice) from None


def parse_with(parser: Parser, given: Sequence[str]) -> argparse.Namespace:
    """Does what :func:`parse` does, with a parser that has been built, and without advice from other tools."""
    cut = given.index("--") if "--" in given else len(given)
    named, start = _command_in(parser, given)
    try:
        if named.parse_words is not None:
            arguments = named.parse_words(named, given[start:])
            if start > 1:  # the options of submit may also stand before its verb
                outer = below(parser)[given[0]].parse_args(given[1 : start - 1])
                arguments = argparse.Namespace(**vars(outer) | vars(arguments) | {"action": given[start - 1]})
            arguments.verb = given[0]
            arguments.parser = parser
            return _with_executor(arguments)
        # argparse puts all paths before the first option into `paths`, and does not recognise those after it.
        arguments, more = parser.parse_known_args(_with_count(_with_numbers(named, given[:cut])))
        chosen = parser_of(parser, (arguments.verb, getattr(arguments, "action", None)))
        _check_unknown(chosen, arguments, [*more, *([] if "paths" in arguments else given[cut + 1 :])])
    except SystemExit:  # argparse has printed the help or the version
        if sys.stdout is not None:
            write_out()
        raise
    if "job_arguments" in arguments:
        arguments.paths = [*arguments.paths, *more]
        if arguments.verb not in ("stream", "view"):  # which cannot follow standard input
            arguments.paths = arguments.paths or ["-"]
        arguments.job_arguments = given[cut + 1 :]
    elif "paths" in arguments:
        arguments.paths = [*arguments.paths, *more, *given[cut + 1 :]] or ["-"]
    arguments.parser = parser
    if "run" not in arguments:  # only `mrcore` or `mrcore jobs`
        arguments.run = lambda arguments, closed: print_help(chosen)
    return _with_executor(arguments)


def _command_in(parser: Parser, words: Sequence[str]) -> tuple[Parser, int]:
    """Returns the parser of the innermost command that the words name, and the index of the word behind its name."""
    start = 0
    at = 0
    while at < len(words) and below(parser):
        option = parser._option_string_actions.get(words[at].partition("=")[0])
        if words[at] in below(parser):
            parser = below(parser)[words[at]]
            start = at + 1
            at = start
        elif option is not None and start:
            at += 1 if option.nargs == 0 or "=" in words[at] else 2
        else:
            break
    return parser, start


def _with_numbers(named: Parser, words: Sequence[str]) -> list[str]:
    """Gives an option with an optional number its default if none follows, so that it takes no path."""
    defaults = dict(named.optional_numbers)
    return [
        f"{word}={defaults[word]}" if word in defaults and not re.fullmatch(r"-?\d*[.,]?\d+%?", following) else word
        for word, following in zip(words, [*words[1:], ""], strict=False)
    ]


def _with_count(words: list[str]) -> list[str]:
    """Makes ``head -5`` mean ``head -n 5``, unless a file has that name."""
    if words[:1] == ["head"] and words[1:] and re.fullmatch(r"-[0-9]+", words[1]) and not os.path.lexists(words[1]):
        return ["head", f"--rows={words[1][1:]}", *words[2:]]
    return words


def _with_executor(arguments: argparse.Namespace) -> argparse.Namespace:
    """Lets ``--coordinator`` imply a cluster, unless ``--executor`` is given."""
    if isinstance(getattr(arguments, "executor", None), Unstated):
        arguments.executor = "local" if arguments.coordinator is None else "cluster"
    return arguments


def _check_unknown(parser: argparse.ArgumentParser, arguments: argparse.Namespace, more: Sequence[str]) -> None:
    unknown = [word for word in more if (word.startswith("-") and word != "-") or "paths" not in arguments]
    if not unknown:
        return
    if not unknown[0].startswith("-"):
        parser.error(f"unexpected argument: {unknown[0]}")
    name = unknown[0].partition("=")[0]
    known = [flag for action in parser._actions for flag in action.option_strings if flag.startswith("--")]
    parser.error(f"unknown option {name}{did_you_mean(name, known) if len(name) > 2 else ''}")
