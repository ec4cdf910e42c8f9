"""Parses a command line by the rules of GNU's ``getopt_long``, for a command that stands in for a GNU tool.

The options are those of an argparse parser, which also provides the help page and completion. argparse itself takes
neither a value that starts with a dash, as in ``-t -``, nor an optional value only after ``=``.
"""

from __future__ import annotations

import argparse

from mrcore.errors import did_you_mean, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Mapping, Sequence

    from mrcore.cli.parser import Parser


def parse_gnu(
    parser: Parser, words: Sequence[str], own: Collection[str], refused: Mapping[str, str], number_flag: str = ""
) -> argparse.Namespace:
    """Returns the arguments, with the operands as ``paths``.

    Args:
        own: the long options of the GNU tool. An abbreviation is looked up among them first, so that it keeps its
            meaning when the command adds options.
        refused: for each option of the tool that the command lacks, what to do instead. ``+`` stands for ``+NUMBER``.
        number_flag: the option for which ``-NUMBER`` stands, if any.

    Raises:
        UsageError: the command line is not valid.
    """
    arguments = parser.parse_args([])
    actions = parser._option_string_actions
    arguments.paths = []
    left = iter(words)

    def action_of(flag: str) -> argparse.Action:
        if flag in refused:
            parser.error(f"{flag} is not supported: {refused[flag]}")
        if flag not in actions:
            parser.error(f"unknown option {shown(flag)}{did_you_mean(flag, actions) if flag[1] == '-' else ''}")
        return actions[flag]

    for word in left:
        if word == "--":
            arguments.paths += left
        elif word.startswith("--"):
            name, equals, value = word.partition("=")
            flag = _expand(parser, name, [*actions, *refused], own)
            action = action_of(flag)
            if equals and action.nargs == 0:
                parser.error(f"{flag} takes no value")
            _apply(parser, arguments, action, flag, value if equals else None, left)
        elif word.startswith("-") and word != "-":
            rest = word[1:]
            while rest:
                if number_flag and (digits := rest[: len(rest) - len(rest.lstrip("0123456789"))]):
                    _apply(parser, arguments, actions[number_flag], number_flag, digits, left)
                    rest = rest[len(digits) :]
                    continue
                flag = f"-{rest[0]}"
                action = action_of(flag)
                _apply(parser, arguments, action, flag, None if action.nargs == 0 else rest[1:] or None, left)
                rest = rest[1:] if action.nargs == 0 else ""
        elif "+" in refused and word.startswith("+") and word[1:2].isdecimal():
            parser.error(f"{shown(word)} is not supported: {refused['+']}")
        else:
            arguments.paths.append(word)
    return arguments


def complete(parser: Parser, what: str, start: str, words: Collection[str]) -> str | None:
    """Returns the word that ``start`` is or abbreviates; None if there is none.

    Raises:
        UsageError: it abbreviates several.
    """
    found = [start] if start in words else sorted({word for word in words if word.startswith(start)})
    if len(found) > 1:
        parser.error(f"ambiguous {what} {shown(start)!r}: write one of {', '.join(found)}")
    return found[0] if found else None


def _expand(parser: Parser, name: str, flags: Collection[str], own: Collection[str]) -> str:
    if name in flags:
        return name
    return complete(parser, "option", name, own) or complete(parser, "option", name, flags) or name


def _apply(
    parser: Parser,
    arguments: argparse.Namespace,
    action: argparse.Action,
    flag: str,
    value: str | None,
    left: Iterator[str],
) -> None:
    """Stores one option. If it needs a value and has none attached, that is the next word, whatever it looks like."""
    if value is None and action.nargs is None and (value := next(left, None)) is None:
        parser.error(f"{flag} needs a value")
    if value is None:
        action(parser, arguments, action.const, flag)
        return
    if action.choices is not None:
        value = complete(parser, f"value of {flag}", value, [str(one) for one in action.choices]) or value
    try:
        converted = parser._get_value(action, value)
        parser._check_value(action, converted)
    except argparse.ArgumentError as error:
        parser.error(str(error))
    action(parser, arguments, converted, flag)
