"""Parses a command line by the rules of GNU ``getopt_long``, for commands that replace a GNU tool.

The options come from an argparse parser, which also provides the help page and completion. argparse cannot do the
parsing itself: it supports neither values that start with a dash, as in ``-t -``, nor optional values that must be
attached with ``=``.
"""

from __future__ import annotations

import argparse

from mrcore.errors import did_you_mean, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Mapping, Sequence

    from mrcore.cli.parser import Parser


def parse_gnu(
    parser: Parser, words: Sequence[str], gnu_flags: Collection[str], refused: Mapping[str, str], number_flag: str = ""
) -> argparse.Namespace:
    """Parses ``words`` by GNU rules, and returns the arguments with the operands in ``paths``.

    Args:
        gnu_flags: the long options of the GNU tool. Abbreviations are matched against these first, so that mrcore's
            additional options do not change their meaning.
        refused: a remedy for each option of the tool that mrcore does not support. The key ``+`` means ``+NUMBER``.
        number_flag: the option that ``-NUMBER`` is short for, if any.

    Raises:
        UsageError: the command line is not valid.
    """
    arguments = parser.parse_args([])
    actions = parser._option_string_actions
    arguments.paths = []
    remaining = iter(words)

    def action_of(flag: str) -> argparse.Action:
        if flag in refused:
            parser.error(f"{flag} is not supported: {refused[flag]}")
        if flag not in actions:
            parser.error(f"unknown option {shown(flag)}{did_you_mean(flag, actions) if flag[1] == '-' else ''}")
        return actions[flag]

    for word in remaining:
        if word == "--":
            arguments.paths += remaining
        elif word.startswith("--"):
            name, equals, value = word.partition("=")
            flag = _expand(parser, name, [*actions, *refused], gnu_flags)
            action = action_of(flag)
            if equals and action.nargs == 0:
                parser.error(f"{flag} takes no value")
            _apply(parser, arguments, action, flag, value if equals else None, remaining)
        elif word.startswith("-") and word != "-":
            # A group of short options, such as -nr or -k3. One that takes a value consumes the rest of the word.
            rest = word[1:]
            while rest:
                if number_flag and (digits := rest[: len(rest) - len(rest.lstrip("0123456789"))]):
                    _apply(parser, arguments, actions[number_flag], number_flag, digits, remaining)
                    rest = rest[len(digits) :]
                    continue
                flag = f"-{rest[0]}"
                action = action_of(flag)
                _apply(parser, arguments, action, flag, None if action.nargs == 0 else rest[1:] or None, remaining)
                rest = rest[1:] if action.nargs == 0 else ""
        elif "+" in refused and word.startswith("+") and word[1:2].isdecimal():
            parser.error(f"{shown(word)} is not supported: {refused['+']}")
        else:
            arguments.paths.append(word)
    return arguments


def expand_abbreviation(parser: Parser, description: str, prefix: str, words: Collection[str]) -> str | None:
    """Returns the word that equals or uniquely starts with ``prefix``, or None if no word matches.

    Raises:
        UsageError: the prefix is ambiguous.
    """
    matches = [prefix] if prefix in words else sorted({word for word in words if word.startswith(prefix)})
    if len(matches) > 1:
        parser.error(f"ambiguous {description} {shown(prefix)!r}: write one of {', '.join(matches)}")
    return matches[0] if matches else None


def _expand(parser: Parser, name: str, flags: Collection[str], gnu_flags: Collection[str]) -> str:
    """Returns the long option that ``name`` abbreviates, preferring GNU's options, or ``name`` if there is none."""
    if name in flags:
        return name
    return (
        expand_abbreviation(parser, "option", name, gnu_flags)
        or expand_abbreviation(parser, "option", name, flags)
        or name
    )


def _apply(
    parser: Parser,
    arguments: argparse.Namespace,
    action: argparse.Action,
    flag: str,
    value: str | None,
    remaining: Iterator[str],
) -> None:
    """Stores one option. A required value that is not attached is the next word, even if that starts with a dash."""
    if value is None and action.nargs is None and (value := next(remaining, None)) is None:
        parser.error(f"{flag} needs a value")
    if value is None:
        action(parser, arguments, action.const, flag)
        return
    if action.choices is not None:
        value = (
            expand_abbreviation(parser, f"value of {flag}", value, [str(choice) for choice in action.choices]) or value
        )
    try:
        converted = parser._get_value(action, value)
        parser._check_value(action, converted)
    except argparse.ArgumentError as error:
        parser.error(str(error))
    action(parser, arguments, converted, flag)
