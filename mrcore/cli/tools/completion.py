"""``mrcore completion``: prints scripts for bash, zsh and fish, which are generated from the parsers.

The scripts do not call mrcore. Job IDs are directory names, which the shell can list quickly.
"""

from __future__ import annotations

import argparse

from mrcore.cli.parser import Commands, add_command
from mrcore.cli.printing.output import check_open, write_out

SHELLS = ("bash", "zsh", "fish")
_EXAMPLES = """\
echo 'eval "$(mrcore completion bash)"' >> ~/.bashrc
echo 'eval "$(mrcore completion zsh)"' >> ~/.zshrc    # after compinit
mrcore completion fish > ~/.config/fish/completions/mrcore.fish
"""


def add_parser(verbs: Commands) -> None:
    """Registers ``mrcore completion``."""
    parser = add_command(verbs, "completion SHELL", "print a shell completion script", _EXAMPLES)
    parser.set_defaults(run=run)
    parser.add_argument("shell", choices=SHELLS, metavar="SHELL", help="bash, zsh or fish")


def run(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Prints the completion script for the requested shell."""
    from mrcore.cli.tools.command_tree import commands
    from mrcore.cli.tools.completion_scripts import script

    check_open()
    write_out(script(arguments.shell, list(commands(arguments.parser))).rstrip("\n"))
    return 0
