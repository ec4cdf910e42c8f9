"""The argument parser of every command: the layout of its help page, and usage errors that suggest corrections."""

from __future__ import annotations

import argparse
import functools

from mrcore.cli.printing.output import write_out
from mrcore.errors import UsageError, did_you_mean

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from typing import Any, NoReturn, TypeAlias

Commands: TypeAlias = "argparse._SubParsersAction[Parser]"
WIDTH = 79
"""Of help pages, on any terminal."""
_HELP = ("-h", "--help")


class Unstated(str):
    """The default of an option, where it matters whether the user has written that same value."""

    __slots__ = ()


class Parser(argparse.ArgumentParser):
    """A command's parser. Its help shows usage, summary, examples, common options, titled groups and notes, in order.

    Attributes:
        summary: one line, for the list of commands.
        examples: shell lines. By default, the first example of each subcommand.
        common: takes the options that are listed first.
        optional_numbers: options whose number may be left out, each with its default.
        parse_words: parses the words after the command's name, if argparse's rules do not apply to them.
    """

    def __init__(self, *, is_grouped: bool = False, help_flags: Sequence[str] = _HELP, **settings: Any) -> None:
        formatter = functools.partial(argparse.RawDescriptionHelpFormatter, width=WIDTH, max_help_position=26)
        super().__init__(formatter_class=formatter, allow_abbrev=False, add_help=False, **settings)
        self.summary = ""
        self.examples = ""
        self.optional_numbers: tuple[tuple[str, str], ...] = ()
        self.parse_words: Callable[[Parser, Sequence[str]], argparse.Namespace] | None = None
        self._titled: dict[str, argparse._ArgumentGroup] = {}
        self.common: argparse._ActionsContainer = self.group("common") if is_grouped else self
        self.common.add_argument(*help_flags, action="help", help="show this help and exit")

    def group(self, subject: str) -> argparse._ArgumentGroup:
        """Returns the option group of a subject. Groups are listed in the order of their first use."""
        if subject not in self._titled:
            self._titled[subject] = self.add_argument_group(f"{subject} options")
        return self._titled[subject]

    def add_commands(self) -> Commands:
        """Returns the container for subcommands."""
        return self.add_subparsers(title="commands", dest="action", metavar="COMMAND", prog=self.prog)

    def format_help(self) -> str:
        """Returns the help page. Texts are laid out only here, so that jobs do not pay for it at start-up."""
        import textwrap

        def fill(text: str | None) -> str:  # a paragraph with indented lines is a table, and keeps its layout
            return "\n\n".join(
                [
                    part if "\n " in part else textwrap.fill(part, WIDTH, break_on_hyphens=False)
                    for part in (text or "").strip().split("\n\n")
                ]
            )

        examples = self.examples or "\n".join([one.examples.partition("\n")[0] for one in below(self).values()])
        texts = self.description, self.epilog
        summary, _, more = fill(self.description).partition("\n\n")
        self.description = f"{summary}\n\nexamples:\n{textwrap.indent(examples.strip(), '  ')}\n\n{more}"
        self.epilog = fill(self.epilog)
        try:
            return super().format_help()
        finally:
            self.description, self.epilog = texts

    def error(self, message: str) -> NoReturn:
        """Raises UsageError."""
        see = " See" if message.endswith("?") else ": see"
        raise UsageError(f"bad usage: {message}{see} '{self.prog} --help'")

    def _check_value(self, action: argparse.Action, value: Any) -> None:
        if action.choices is None or value in action.choices:
            return
        from mrcore.cli.guesses.equivalents import SYNONYMS

        known = [str(choice) for choice in action.choices]
        meant = next((name for name in SYNONYMS.get(str(value), "").split() if name in known), str(value))
        choose = did_you_mean(meant, known) or f": choose one of {', '.join(known)}"
        if isinstance(action, argparse._SubParsersAction):
            raise argparse.ArgumentError(None, f"unknown command {value!r}{choose}")
        raise argparse.ArgumentError(action, f"invalid choice: {value!r}{choose}")


def add_command(
    under: Commands,
    usage: str,
    summary: str,
    examples: str = "",
    notes: str = "",
    *,
    about: str = "",
    is_grouped: bool = False,
    help_flags: Sequence[str] = _HELP,
) -> Parser:
    """Adds a subcommand and returns its parser.

    Args:
        usage: its name and its operands.
        notes: paragraphs for the end of the help page.
        about: replaces the summary on its own help page.
        is_grouped: it has so many options that they are listed in titled groups.
        help_flags: the options that print its help.
    """
    name, _, operands = usage.partition(" ")
    parser = under.add_parser(
        name,
        help=summary,
        usage=f"%(prog)s {operands}",
        description=about or f"{summary[0].upper()}{summary[1:]}.",
        epilog=notes,
        is_grouped=is_grouped,
        help_flags=help_flags,
    )
    parser.summary = summary
    parser.examples = examples
    return parser


def add_verbose(*parsers: Parser) -> None:
    """Adds ``-v`` to commands for which it only affects errors."""
    for parser in parsers:
        parser.common.add_argument("-v", "--verbose", action="store_true", help="show internal tracebacks on errors")


def below(parser: argparse.ArgumentParser) -> dict[str, Parser]:
    """Returns the parsers of the subcommands by name."""
    for action in parser._actions:
        if isinstance(action, argparse._SubParsersAction):
            found: dict[str, Parser] = action.choices
            return found
    return {}


def parser_of(parser: argparse.ArgumentParser, words: Sequence[str | None]) -> argparse.ArgumentParser:
    """Returns the parser of the subcommand that the words name."""
    for word in words:
        if word is not None:
            parser = below(parser)[word]
    return parser


def print_help(parser: argparse.ArgumentParser) -> int:
    """Prints a parser's help and returns exit status 0."""
    write_out(parser.format_help().rstrip("\n"))
    return 0
