"""``mrcore help``: prints the same as ``--help-all``."""

from __future__ import annotations

import argparse

from mrcore.cli.parser import Commands, add_command, below, print_help
from mrcore.errors import UsageError, did_you_mean, shown


def add_parser(verbs: Commands) -> None:
    """Adds the command."""
    parser = add_command(verbs, "help [COMMAND ...]", "show the help of a command", "mrcore help jobs show")
    parser.set_defaults(run=run)
    parser.add_argument("words", nargs="*", metavar="COMMAND", help="a command, and optionally its subcommand")


def run(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Prints the help."""
    parser: argparse.ArgumentParser = arguments.parser
    for word in arguments.words:
        known = below(parser)
        if word not in known:
            from mrcore.cli.guesses.advice import for_unknown_command

            if parser is arguments.parser and (advice := for_unknown_command([word])):
                raise UsageError(advice)
            choose = f": choose one of {', '.join(known)}" if known else ": it has no subcommands"
            what = f"{shown(word)!r}" + ("" if parser.prog == "mrcore" else f" of '{parser.prog}'")
            raise UsageError(f"bad usage: unknown command {what}{did_you_mean(word, known) or choose}")
        parser = known[word]
    return print_help(parser, is_complete=True)
