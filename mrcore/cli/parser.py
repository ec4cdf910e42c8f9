"""The argument parser of every command: the layout of its help page, and usage errors that suggest corrections."""

from __future__ import annotations

import argparse
import functools
import sys

from mrcore.cli.printing.output import write_out
from mrcore.errors import UsageError, did_you_mean

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Container, Sequence
    from typing import Any, NoReturn, TypeAlias

Commands: TypeAlias = "argparse._SubParsersAction[Parser]"
WIDTH = 79
"""The width of help pages in columns, regardless of the terminal."""
SHORT_HELP_LINES = 60
"""The maximum length of a command's ``--help`` page: two screens."""
_HELP = ("-h", "--help")
_COLOUR_ATTRIBUTES = ("_theme", "_decolor")  # those of an argparse formatter
_LONG_PAGE_SUBJECTS = (  # the groups of options that a short page leaves out
    "output", "input", "CSV", "Parquet and Arrow", "execution", "fault tolerance", "cluster", "Kafka and PostgreSQL",
    "streaming", "compatibility", "MinHash",
)  # fmt: skip


class DefaultValue(str):
    """Marks an option's default, to distinguish it from the same value passed explicitly by the user."""

    __slots__ = ()


class _LazyFormatter(argparse.RawDescriptionHelpFormatter):
    """Chooses its colours when it first needs them.

    argparse makes a formatter to validate each option. In Python 3.14, choosing the colours imports ``dataclasses``
    and ``inspect``, which delays every command. Python 3.15 defers that itself. argparse has no public way to do so, so
    this class overrides private names, and is used only with the version that it was written for.
    """

    def _set_color(self, color: bool) -> None:
        self._is_coloured = color
        for name in _COLOUR_ATTRIBUTES:  # an earlier choice may have set them
            vars(self).pop(name, None)

    def __getattr__(self, name: str) -> Any:
        if name not in _COLOUR_ATTRIBUTES:
            raise AttributeError(name)
        super()._set_color(self._is_coloured)  # type: ignore[misc]  # the stubs lack it
        return vars(self)[name]


_Formatter = _LazyFormatter if sys.version_info[:2] == (3, 14) else argparse.RawDescriptionHelpFormatter


class Parser(argparse.ArgumentParser):
    """A command's parser. Its help shows usage, summary, examples, common options, titled groups and notes, in order.

    Attributes:
        summary: one line, for the list of commands.
        examples: shell lines. By default, the first example of each subcommand.
        common: the group of options that is listed first.
        featured: options that ``--help`` shows even when it hides the rest of their group.
        optional_numbers: (flag, default) pairs for options whose numeric value may be omitted.
        parse_words: a custom parser for the arguments after the command name, if argparse's rules do not apply.
    """

    def __init__(self, *, is_grouped: bool = False, help_flags: Sequence[str] = _HELP, **settings: Any) -> None:
        formatter = functools.partial(_Formatter, width=WIDTH, max_help_position=26)
        super().__init__(formatter_class=formatter, allow_abbrev=False, add_help=False, **settings)
        self.summary = ""
        self.examples = ""
        self.featured: tuple[str, ...] = ("--follow", "--whole-files", "--mark")
        self.optional_numbers: tuple[tuple[str, str], ...] = ()
        self.parse_words: Callable[[Parser, Sequence[str]], argparse.Namespace] | None = None
        self._titled: dict[str, argparse._ArgumentGroup] = {}
        self.common: argparse._ActionsContainer = self.group("common") if is_grouped else self
        self.common.add_argument(*help_flags, action="help", help="show this help and exit")
        self.common.add_argument("--help-all", action=_HelpAll, help="show all options and notes")

    def group(self, subject: str) -> argparse._ArgumentGroup:
        """Returns the option group of a subject. Groups are listed in the order of their first use."""
        if subject not in self._titled:
            self._titled[subject] = self.add_argument_group(f"{subject} options")
        return self._titled[subject]

    def add_commands(self) -> Commands:
        """Returns the container for subcommands."""
        return self.add_subparsers(title="commands", dest="action", metavar="COMMAND", prog=self.prog)

    def format_help(self) -> str:
        """Returns the ``--help`` page. If it is too long, secondary options and then trailing notes are dropped."""
        page = self.format_help_all()
        if page.count("\n") <= SHORT_HELP_LINES:
            return page
        hidden = {
            action: subject
            for subject, group in self._titled.items()
            if subject in _LONG_PAGE_SUBJECTS
            for action in group._group_actions
            if action.help != argparse.SUPPRESS and set(action.option_strings).isdisjoint(self.featured)
        }
        subjects = ", ".join(dict.fromkeys(hidden.values()))
        pointer = f"--help-all shows all notes{f' and options: {subjects}' if subjects else ''}."
        notes = _paragraphs(self.epilog)
        while (page := self._page(hidden, [*notes, *_paragraphs(pointer)])).count("\n") > SHORT_HELP_LINES and notes:
            notes.pop()  # the most specific notes come first
        return page

    def format_help_all(self) -> str:
        """Returns the page of ``--help-all``."""
        return self._page((), _paragraphs(self.epilog))

    def _page(self, hidden: Container[argparse.Action], notes: Sequence[str]) -> str:
        """Returns a help page that omits the ``hidden`` options and ends with ``notes``.

        Text is wrapped only here, so that jobs do not pay for it at start-up.
        """
        import textwrap

        examples = self.examples or "\n".join(
            [inner.examples.partition("\n")[0] for inner in subcommand_parsers(self).values()]
        )
        summary, *details = _paragraphs(self.description)
        formatter = self._get_formatter()
        formatter.add_usage(self.usage, self._actions, [])
        formatter.add_text("\n\n".join([summary, f"examples:\n{textwrap.indent(examples.strip(), '  ')}", *details]))
        for group in self._action_groups:
            formatter.start_section(group.title)
            for action in group._group_actions:
                # A shortened page mentions --help-all in its last note.
                if action not in hidden and not isinstance(action, _HelpAll):
                    formatter.add_argument(action)
            formatter.end_section()
        formatter.add_text("\n\n".join(notes))
        return formatter.format_help()

    def error(self, message: str) -> NoReturn:
        """Raises UsageError."""
        see = " See" if message.endswith("?") else ": see"
        raise UsageError(f"bad usage: {message}{see} '{self.prog} --help'")

    def _check_value(self, action: argparse.Action, value: Any) -> None:
        """Rejects a value that is not among the action's choices, and suggests a synonym or a close match."""
        if action.choices is None or value in action.choices:
            return
        from mrcore.cli.guesses.equivalents import SYNONYMS

        choices = [str(choice) for choice in action.choices]
        intended = next((name for name in SYNONYMS.get(str(value), "").split() if name in choices), str(value))
        suggestion = did_you_mean(intended, choices) or f": choose one of {', '.join(choices)}"
        if isinstance(action, argparse._SubParsersAction):
            raise argparse.ArgumentError(None, f"unknown command {value!r}{suggestion}")
        raise argparse.ArgumentError(action, f"invalid choice: {value!r}{suggestion}")


class _HelpAll(argparse._HelpAction):
    """The argparse action for ``--help-all``."""

    def __call__(self, parser: argparse.ArgumentParser, *unused: object, **unused_named: object) -> None:
        parser.exit(print_help(parser, is_complete=True))


def _paragraphs(text: str | None) -> list[str]:
    """Returns the wrapped paragraphs of a text. A paragraph with indented lines is a table and is left unchanged."""
    import textwrap

    return [
        paragraph if "\n " in paragraph else textwrap.fill(paragraph, WIDTH, break_on_hyphens=False)
        for paragraph in (text or "").strip().split("\n\n")
    ]


def add_command(
    commands: Commands,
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
        usage: the command name followed by its operands.
        notes: paragraphs for the end of the help page.
        about: replaces the summary on the command's own help page.
        is_grouped: whether to list the options in titled groups, for commands with many options.
        help_flags: the options that print the help.
    """
    name, _, operands = usage.partition(" ")
    parser = commands.add_parser(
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


def subcommand_parsers(parser: argparse.ArgumentParser) -> dict[str, Parser]:
    """Returns the parsers of the subcommands by name."""
    for action in parser._actions:
        if isinstance(action, argparse._SubParsersAction):
            parsers: dict[str, Parser] = action.choices
            return parsers
    return {}


def parser_of(parser: argparse.ArgumentParser, words: Sequence[str | None]) -> argparse.ArgumentParser:
    """Returns the parser of the subcommand that the words name."""
    for word in words:
        if word is not None:
            parser = subcommand_parsers(parser)[word]
    return parser


def print_help(parser: argparse.ArgumentParser, *, is_complete: bool = False) -> int:
    """Prints a parser's help and returns exit status 0."""
    assert isinstance(parser, Parser)
    page = parser.format_help_all() if is_complete else parser.format_help()
    write_out(page.rstrip("\n"))
    return 0
