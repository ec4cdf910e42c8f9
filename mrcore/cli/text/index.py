"""``mrcore index``: lists which files each word occurs in."""

from __future__ import annotations

import argparse

from mrcore.cli.arguments.options import add_common, add_keys, add_verb, keys_of
from mrcore.cli.arguments.server_options import add_choices
from mrcore.cli.parser import Commands

_EXAMPLES = """\
mrcore index -o index/ corpus/
mrcore index --counts --lower --tokenizer ascii 'src/**/*.c'
"""


def add_parser(verbs: Commands) -> None:
    """Registers ``mrcore index``."""
    parser = add_verb(
        verbs,
        "index [options] [PATH ...]",
        "build an inverted index",
        _EXAMPLES,
        "If a file name contains a backslash, TAB, LF, CR or comma, the output escapes that character with a "
        "backslash.\n",
        about="Build an inverted index, which lists the files that contain each word. Print 'word TAB file,file,...' "
        "lines, with words sorted bytewise and files by path.",
    )
    parser.set_defaults(run=run)
    parser.common.add_argument("--counts", action="store_true", help="add frequencies: 'word TAB file:count,...'")
    add_keys(parser)
    add_choices(parser, "--format", ("text",), "")
    add_common(parser)


def run(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Runs ``mrcore index`` and returns the exit status."""
    from mrcore.cli.jobs.graph_run import run_native, text_of
    from mrcore.plan.nodes import Group, Postings, Tokens

    tokens = Tokens(text_of(arguments), keys_of(arguments), document=True)
    return run_native(Group(tokens, Postings(arguments.counts)), arguments, closed)
