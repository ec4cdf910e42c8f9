"""``mrcore index``: lists which files each word occurs in."""

from __future__ import annotations

import argparse

from mrcore.cli.arguments.options import add_common, add_keys, add_verb, keys_of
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
        "In file names, backslash, TAB, LF, CR and comma are escaped with a backslash.\n",
        about="Build an inverted index: 'word TAB file,file,...' lines, sorted bytewise, with files in path order.",
    )
    parser.set_defaults(run=run)
    parser.common.add_argument("--counts", action="store_true", help="add frequencies: 'word TAB file:count,...'")
    add_keys(parser)
    add_common(parser)


def run(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Runs ``mrcore index`` and returns the exit status."""
    from mrcore.cli.jobs.graph_run import run_native, text_of
    from mrcore.plan.nodes import Group, Postings, Tokens

    tokens = Tokens(text_of(arguments), keys_of(arguments), document=True)
    return run_native(Group(tokens, Postings(arguments.counts)), arguments, closed)
