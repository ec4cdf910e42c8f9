"""Reads verbs, actions, options and their possible values from the parsers, for shell completion.

The choices of an argument say what its value may be. If it has none, its metavar does: :data:`KINDS` has an entry for
each metavar.
"""

from __future__ import annotations

import argparse

from mrcore.base.tuples import NamedTuple
from mrcore.cli.parser import below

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
    """What the value of an option or an argument may be."""

    kind: str
    words: tuple[str, ...] = ()


class Flag(NamedTuple):
    """An option."""

    names: tuple[str, ...]
    about: str
    value: Value | None  # None: the option has no value
    is_optional: bool = False  # whether the value may be left out


class Command(NamedTuple):
    """``mrcore`` itself, a verb, or an action of a verb."""

    path: tuple[str, ...]
    about: str
    flags: tuple[Flag, ...]
    places: tuple[Value, ...]  # the arguments; the last one stands for all further ones


def commands(parser: argparse.ArgumentParser) -> Iterator[Command]:
    """Yields all commands of the whole parser, each before those below it."""
    verbs = tuple(below(parser))
    yield from _commands((), "", parser, verbs)


def _commands(
    path: tuple[str, ...], about: str, parser: argparse.ArgumentParser, verbs: tuple[str, ...]
) -> Iterator[Command]:
    inner = below(parser)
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
    places = [value_of(action, verbs) for action in parser._actions if not action.option_strings]
    yield Command(path, about, flags, (Value(VERB, tuple(inner)),) if inner else tuple(places))
    for action in parser._actions:
        if isinstance(action, argparse._SubParsersAction):
            abouts = {choice.dest: _plain(choice.help) for choice in action._choices_actions}
            for name, one in inner.items():
                yield from _commands((*path, name), abouts.get(name, ""), one, verbs)


def value_of(action: argparse.Action, verbs: tuple[str, ...]) -> Value:
    """Returns what the value of an option or an argument may be.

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
    return (text or "").replace("%%", "%")
