"""Extracts commands, subcommands, options and their possible values from the parsers, for shell completion.

An argument's ``choices`` determine its completions. Without choices, its metavar does: :data:`KINDS` has an entry for
each metavar.
"""

from __future__ import annotations

import argparse

from mrcore.base.tuples import NamedTuple
from mrcore.cli.parser import subcommand_parsers

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

FILE = "file"
FOLDER = "folder"
JOB = "job"
TOKENIZER = "tokenizer"
VERB = "verb"
OTHER = "other"
KINDS = {
    "PATH": FILE,
    "FILE": FILE,
    "JOB.py[:NAME]": FILE,
    "DIR": FOLDER,
    "STATE": FOLDER,
    "JOB": JOB,
    "COMMAND": VERB,
    "VIEW": FOLDER,
    "DIR|URL": FOLDER,
    "PREFIX,...": OTHER,
    "TOKENIZER": TOKENIZER,
    "SIZE|file": OTHER,
    "FILE|NAME": FILE,
    "FILE.py[:NAME]": FILE,
    "PATH=WEIGHT": FILE,
    **dict.fromkeys(("N", "K", "SIZE", "SECONDS", "TIME", "N[-M]", "PHASE/N", "A:B"), OTHER),
    **dict.fromkeys(("HOST", "A,B,C", "HOST[:PORT]", "PORT", "PIN", "KEY", "NAME[:PORT]", "URL", "WORDS"), OTHER),
    **dict.fromkeys(("COLUMN", "CHAR", "TEXT", "AGGREGATE", "NAME", "NAMES", "COLUMN=TYPE"), OTHER),
    **dict.fromkeys(("CONDITION", "COLUMN[:desc]", "LIST", "NAME=COMMAND", "RULE=LIMIT", "TOKEN"), OTHER),
    **dict.fromkeys(("START", "N[%]", "PATTERN", "GLOB", "CMD", "NAME=VALUE"), OTHER),
}
WORDS = {"SIZE|file": ("file",), "START": ("earliest", "latest")}  # fixed words among the values of kind OTHER


class Value(NamedTuple):
    """The completions for a value: a kind such as ``FILE``, or a list of fixed words."""

    kind: str
    words: tuple[str, ...] = ()


class Flag(NamedTuple):
    """An option of a command, with its spellings and its help text."""

    names: tuple[str, ...]
    about: str
    value: Value | None  # None: the option has no value
    is_optional: bool = False  # whether the value may be left out


class Command(NamedTuple):
    """``mrcore`` itself, a command, or a subcommand."""

    path: tuple[str, ...]
    about: str
    flags: tuple[Flag, ...]
    places: tuple[Value, ...]  # the positional arguments; the last entry also covers any further ones


def commands(parser: argparse.ArgumentParser) -> Iterator[Command]:
    """Yields all commands of the top-level parser, each before its subcommands."""
    verbs = tuple(subcommand_parsers(parser))
    yield from _commands((), "", parser, verbs)


def _commands(
    path: tuple[str, ...], about: str, parser: argparse.ArgumentParser, verbs: tuple[str, ...]
) -> Iterator[Command]:
    """Yields the command that ``parser`` parses, and then all of its subcommands recursively."""
    subparsers = subcommand_parsers(parser)
    flags = tuple(
        Flag(
            tuple(action.option_strings),
            _plain(action.help),
            None if action.nargs == 0 else value_of(action, verbs),
            action.nargs == "?",
        )
        for action in parser._actions
        if action.option_strings
    )
    positionals = [value_of(action, verbs) for action in parser._actions if not action.option_strings]
    yield Command(path, about, flags, (Value(VERB, tuple(subparsers)),) if subparsers else tuple(positionals))
    for action in parser._actions:
        if isinstance(action, argparse._SubParsersAction):
            summaries = {choice.dest: _plain(choice.help) for choice in action._choices_actions}
            for name, subparser in subparsers.items():
                yield from _commands((*path, name), summaries.get(name, ""), subparser, verbs)


def value_of(action: argparse.Action, verbs: tuple[str, ...]) -> Value:
    """Returns the completions for the value of an option or a positional argument.

    Raises:
        KeyError: :data:`KINDS` lacks its metavar.
    """
    if action.choices is not None:
        return Value(OTHER, tuple(map(str, action.choices)))
    kind = KINDS[str(action.metavar)]
    if kind == TOKENIZER:
        from mrcore.engine.spec import REGEX
        from mrcore.plan.key_checks import TOKENIZERS

        return Value(OTHER, (*TOKENIZERS, REGEX))
    if kind == VERB:
        return Value(VERB, verbs)
    return Value(kind, WORDS.get(str(action.metavar), ()))


def _plain(text: str | None) -> str:
    """Returns a help text without argparse's escaping of percent signs."""
    return (text or "").replace("%%", "%")
