"""``mrcore help``: prints the same as ``--help-all``."""

from __future__ import annotations

import argparse

from mrcore.cli.parser import Commands, add_command, print_help, subcommand_parsers
from mrcore.errors import UsageError, did_you_mean, shown


def add_parser(verbs: Commands) -> None:
    """Registers ``mrcore help``."""
    parser = add_command(verbs, "help [COMMAND ...]", "show the help of a command", "mrcore help jobs show")
    parser.set_defaults(run=run)
    parser.add_argument("words", nargs="*", metavar="COMMAND", help="a command, and optionally its subcommand")


def run(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Prints the full help page of the named command."""
    parser: argparse.ArgumentParser = arguments.parser
    for word in arguments.words:
        subcommands = subcommand_parsers(parser)
        if word not in subcommands:
            from mrcore.cli.guesses.advice import for_unknown_command

            if parser is arguments.parser and (advice := for_unknown_command([word])):
                raise UsageError(advice)
            hint = f": choose one of {', '.join(subcommands)}" if subcommands else ": it has no subcommands"
            name = f"{shown(word)!r}" + ("" if parser.prog == "mrcore" else f" of '{parser.prog}'")
            raise UsageError(f"bad usage: unknown command {name}{did_you_mean(word, subcommands) or hint}")
        parser = subcommands[word]
    return print_help(parser, is_complete=True)
