"""Lays out the command-line reference: each command with the examples, options and notes of its ``--help-all``."""

from __future__ import annotations

import argparse
import re
from collections.abc import Container, Iterator
from typing import NamedTuple, TypeVar

from mrcore.cli.parser import Parser, subcommand_parsers
from mrcore.cli.parsing import build_parser

from .python_pages import anchor_of

HEAD = """\
# Command-line reference

This page lists every `mrcore` command with its examples, options and notes, as `mrcore help COMMAND` prints them in a
terminal. The [command-line guide](../guides/cli.md) covers common tasks and exit codes.

The page is generated. To change it, edit the parser in `mrcore/cli/` and run `python docs/make_reference.py`."""
SHARED_FROM = 3
"""An option or a note that so many commands have in the same words is explained once."""

T = TypeVar("T")


class Option(NamedTuple):
    """An option or an argument: as it is typed, and what its help says."""

    name: str
    usage: str
    about: str


def draw_cli_page() -> str:
    """Returns the text of the page."""
    parsers = dict(_parsers("mrcore", build_parser()))
    shared_options = _shared({name: _flags(parser) for name, parser in parsers.items()})
    shared_notes = _shared({name: _paragraphs(parser.epilog) for name, parser in parsers.items()})
    blocks = [
        HEAD,
        "\n".join([_contents_line(name, parser) for name, parser in subcommand_parsers(parsers["mrcore"]).items()]),
    ]
    for name, parser in parsers.items():
        blocks += _command(name, parser, shared_options, shared_notes)
    blocks += [
        "## Shared options",
        "In a terminal, `--help` shows a command's main options, and `--help-all` shows all.",
    ]
    for commands, options in _by_commands(shared_options).items():
        blocks += [f"Options of {commands}:", _table(options)]
    blocks.append("## Shared notes")
    for commands, notes in _by_commands(shared_notes).items():
        blocks += [f"**For {commands}**", *map(_note, notes)]
    return "\n\n".join(blocks) + "\n"


def _contents_line(name: str, parser: Parser) -> str:
    return f"- [`mrcore {name}`](#{anchor_of(f'mrcore {name}')}): {_plain(parser.summary)}"


def _command(
    name: str, parser: Parser, shared_options: Container[Option], shared_notes: Container[str]
) -> Iterator[str]:
    yield f"{'###' if name.count(' ') > 1 else '##'} `{name}`"
    summary, *details = _paragraphs(parser.description)
    yield _plain(summary)
    if parser.examples:
        yield f"```bash\n{parser.examples.strip()}\n```"
    yield from map(_note, details)
    if subcommands := subcommand_parsers(parser):
        yield "Subcommands: " + ", ".join([f"`{word}`" for word in subcommands]) + "."
    options = list(_options(parser))
    if own := [option for option in options if option not in shared_options]:
        yield _table(own)
    if shared := [f"`{option.name}`" for option in options if option in shared_options]:
        yield f"[Shared options](#shared-options): {', '.join(shared)}."
    notes = _paragraphs(parser.epilog)
    yield from [_note(note) for note in notes if note not in shared_notes]
    if any(note in shared_notes for note in notes):
        yield "See also the [shared notes](#shared-notes)."


def _shared(items_by_command: dict[str, list[T]]) -> dict[T, list[str]]:
    """Returns the options or notes that many commands have, each with these commands."""
    commands_by_item: dict[T, list[str]] = {}
    for command, items in items_by_command.items():
        for item in items:
            commands_by_item.setdefault(item, []).append(command)
    return {item: commands for item, commands in commands_by_item.items() if len(commands) >= SHARED_FROM}


def _by_commands(shared: dict[T, list[str]]) -> dict[str, list[T]]:
    """Returns the shared options or notes by the list of their commands, as Markdown."""
    groups: dict[str, list[T]] = {}
    for item, commands in shared.items():
        names = ", ".join([f"`{command.removeprefix('mrcore ')}`" for command in commands])
        groups.setdefault(names, []).append(item)
    return groups


def _paragraphs(text: str | None) -> list[str]:
    return [paragraph for paragraph in (text or "").strip().replace("%%", "%").split("\n\n") if paragraph]


def _note(paragraph: str) -> str:
    """Returns a paragraph of help. As in the terminal, one with indented lines is a table, and keeps its layout."""
    return f"```text\n{paragraph}\n```" if "\n " in paragraph else _plain(paragraph)


def _flags(parser: argparse.ArgumentParser) -> list[Option]:
    return [option for option in _options(parser) if option.name.startswith("-")]


def _parsers(name: str, parser: Parser) -> Iterator[tuple[str, Parser]]:
    yield name, parser
    if name != "mrcore submit":  # its subcommands repeat the top-level ones
        for word, inner in subcommand_parsers(parser).items():
            yield from _parsers(f"{name} {word}", inner)


def _options(parser: argparse.ArgumentParser) -> Iterator[Option]:
    for action in parser._actions:
        if isinstance(action, argparse._SubParsersAction | argparse._HelpAction) or action.help == argparse.SUPPRESS:
            continue
        value = "|".join(map(str, action.choices)) if action.choices else str(action.metavar or action.dest.upper())
        forms: dict[object, str] = {0: "", "?": f"[{value}]", "*": f"[{value} ...]", "+": f"{value} ..."}
        usage = f"{', '.join(action.option_strings)} {forms.get(action.nargs, value)}".strip()
        # The help of --version is argparse's own text.
        about = "print the version" if isinstance(action, argparse._VersionAction) else action.help or ""
        name = [usage, *action.option_strings][-1]
        if isinstance(action, argparse.BooleanOptionalAction):
            name = name.replace("--no-", "--", 1)
        yield Option(name, usage, _plain(about.replace("%%", "%")))


def _table(options: list[Option]) -> str:
    rows = [(f"`{option.usage}`", option.about) for option in options]
    lines = ["| " + " | ".join([cell.replace("|", r"\|") for cell in row]) + " |" for row in rows]
    return "\n".join(["| Argument | Description |", "|---|---|", *lines])


def _plain(text: str) -> str:
    """Returns help as one line of Markdown. A word with a character that could be markup becomes a code span.

    A backslash would not do: Python-Markdown prints the one before ``$``, ``<`` or ``~``.
    """

    def protect(match: re.Match[str]) -> str:
        word = match[0]
        if word.startswith("`") or not re.search(r"[*<$~\\]|^_", word):
            return word
        opening, code, closing = re.fullmatch(r"(\(?)(.+?)([).,;:]*)", word).groups()
        return f"{opening}`{code}`{closing}"

    return re.sub(r"`[^`]+`|[^\s`]+", protect, " ".join(text.split()))
