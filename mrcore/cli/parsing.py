"""Parses the command line, and suggests corrections for mistyped commands and options."""

from __future__ import annotations

import argparse
import importlib
import os
import re
import sys

from mrcore.cli.overview import ABOUT, COMMANDS, overview
from mrcore.cli.parser import DefaultValue, Parser, parser_of, print_help, subcommand_parsers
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
"""The package for each section of the help page. The corpus commands share one module instead."""
_VERBS = {
    verb: f"{_PACKAGES[subject]}.{verb}" if subject in _PACKAGES else "corpus"
    for subject, verbs in COMMANDS.items()
    for verb in verbs
} | {"top": "text.wordcount", "help": "tools.help_verb"}
"""The module of each command, relative to this package."""
_NEED_ALL = ("completion", "help")  # these commands need the parsers of all other commands


class _TopParser(Parser):
    def format_help(self) -> str:
        return f"{overview()}\n"

    def format_help_all(self) -> str:
        return self.format_help()


def build_parser(verb: str | None = None) -> Parser:
    """Returns the parser of the whole command line.

    Args:
        verb: if given, only this command is loaded, which saves start-up time.
    """
    needs_all = verb is None or verb in _NEED_ALL
    parser = _TopParser(prog="mrcore", description=ABOUT)
    parser.add_argument("--version", action="version", version=f"mrcore {__version__}")
    verbs = parser.add_subparsers(dest="verb", metavar="COMMAND", prog="mrcore", parser_class=Parser)
    for module in dict.fromkeys([module for name, module in _VERBS.items() if needs_all or name == verb]):
        importlib.import_module(f"mrcore.cli.{module}").add_parser(verbs)
    return parser


def parse(given: Sequence[str]) -> argparse.Namespace:
    """Parses a command line. The ``run`` attribute of the result is the function that runs the command.

    Raises:
        UsageError: the command line is invalid. If it uses another tool's syntax, the message gives the mrcore
            equivalent.
        SystemExit: the user asked for help or the version, and it was printed.
    """
    parser = build_parser(given[0] if given and given[0] in _VERBS else None)
    try:
        return parse_with(parser, given)
    except UsageError as error:
        from mrcore.cli.guesses.advice import for_bad_usage, for_unknown_command

        advice = None
        verb_index = next((i for i, word in enumerate(given) if not word.startswith("-")), 0)
        if given[verb_index] in _VERBS:
            flags = subcommand_parsers(parser)[given[verb_index]]._option_string_actions
            # Miller users put format options before the command.
            verb_first = [given[verb_index], *given[:verb_index], *given[verb_index + 1 :]]
            advice = for_bad_usage(verb_first, str(error), flags, lambda words: parse_with(parser, words))
        elif str(error).startswith("bad usage: unknown command"):
            advice = for_unknown_command(given)
        if advice is None:
            raise
        raise UsageError(advice) from None


def parse_with(parser: Parser, argv: Sequence[str]) -> argparse.Namespace:
    """Parses ``argv`` with an existing parser. Unlike :func:`parse`, does not translate other tools' syntax."""
    options_end = argv.index("--") if "--" in argv else len(argv)
    command_parser, start = _command_in(parser, argv)
    try:
        if command_parser.parse_words is not None:
            arguments = command_parser.parse_words(command_parser, argv[start:])
            if start > 1:  # options of submit may also precede its subcommand
                outer = subcommand_parsers(parser)[argv[0]].parse_args(argv[1 : start - 1])
                arguments = argparse.Namespace(**vars(outer) | vars(arguments) | {"action": argv[start - 1]})
            arguments.verb = argv[0]
            arguments.parser = parser
            return _with_executor(arguments)
        # argparse puts all paths before the first option into `paths`, and does not recognise those after it.
        arguments, leftovers = parser.parse_known_args(
            _expand_head_count(_fill_optional_numbers(command_parser, argv[:options_end]))
        )
        selected_parser = parser_of(parser, (arguments.verb, getattr(arguments, "action", None)))
        _check_unknown(
            selected_parser, arguments, [*leftovers, *([] if "paths" in arguments else argv[options_end + 1 :])]
        )
    except SystemExit:  # argparse has printed the help or the version
        if sys.stdout is not None:
            write_out()
        raise
    if "job_arguments" in arguments:
        arguments.paths = [*arguments.paths, *leftovers]
        if arguments.verb not in ("stream", "view"):  # these two cannot follow standard input
            arguments.paths = arguments.paths or ["-"]
        arguments.job_arguments = argv[options_end + 1 :]
    elif "paths" in arguments:
        arguments.paths = [*arguments.paths, *leftovers, *argv[options_end + 1 :]] or ["-"]
    arguments.parser = parser
    if "run" not in arguments:  # no subcommand, as in a bare `mrcore` or `mrcore jobs`
        arguments.run = lambda arguments, closed: print_help(selected_parser)
    return _with_executor(arguments)


def _command_in(parser: Parser, words: Sequence[str]) -> tuple[Parser, int]:
    """Returns the parser of the innermost subcommand in ``words``, and the index of the word after its name."""
    start = 0
    index = 0
    while index < len(words) and subcommand_parsers(parser):
        option = parser._option_string_actions.get(words[index].partition("=")[0])
        if words[index] in subcommand_parsers(parser):
            parser = subcommand_parsers(parser)[words[index]]
            start = index + 1
            index = start
        elif option is not None and start:
            index += 1 if option.nargs == 0 or "=" in words[index] else 2
        else:
            break
    return parser, start


def _fill_optional_numbers(parser: Parser, words: Sequence[str]) -> list[str]:
    """Returns ``words`` with defaults filled in for omitted optional numbers, as in ``--near=0.8``.

    Otherwise argparse would consume a following path as the option's value.
    """
    defaults = dict(parser.optional_numbers)
    return [
        f"{word}={defaults[word]}" if word in defaults and not re.fullmatch(r"-?\d*[.,]?\d+%?", following) else word
        for word, following in zip(words, [*words[1:], ""], strict=False)
    ]


def _expand_head_count(words: list[str]) -> list[str]:
    """Rewrites ``head -5`` as ``head --rows=5``, unless a file named ``-5`` exists."""
    if words[:1] == ["head"] and words[1:] and re.fullmatch(r"-[0-9]+", words[1]) and not os.path.lexists(words[1]):
        return ["head", f"--rows={words[1][1:]}", *words[2:]]
    return words


def _with_executor(arguments: argparse.Namespace) -> argparse.Namespace:
    """Lets ``--coordinator`` imply a cluster, unless ``--executor`` is given."""
    if isinstance(getattr(arguments, "executor", None), DefaultValue):
        arguments.executor = "local" if arguments.coordinator is None else "cluster"
    return arguments


def _check_unknown(parser: argparse.ArgumentParser, arguments: argparse.Namespace, leftovers: Sequence[str]) -> None:
    """Raises UsageError if the words that argparse left over include an unknown option or an unexpected operand."""
    unknown = [word for word in leftovers if (word.startswith("-") and word != "-") or "paths" not in arguments]
    if not unknown:
        return
    if not unknown[0].startswith("-"):
        parser.error(f"unexpected argument: {unknown[0]}")
    name = unknown[0].partition("=")[0]
    long_flags = [flag for action in parser._actions for flag in action.option_strings if flag.startswith("--")]
    parser.error(f"unknown option {name}{did_you_mean(name, long_flags) if len(name) > 2 else ''}")
