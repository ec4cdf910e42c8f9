"""``mrcore distinct``: counts or prints the distinct words or lines."""

from __future__ import annotations

import argparse

from mrcore.cli.arguments.options import add_common, add_keys, add_of, add_verb, keys_of
from mrcore.cli.arguments.server_options import add_server_output, add_topic_input
from mrcore.cli.parser import Commands
from mrcore.errors import UsageError

_EXAMPLES = """\
mrcore distinct book.txt
mrcore distinct --of lines access.log
mrcore distinct --values --of lines --field country sales.csv
mrcore distinct --approx --tokenizer unicode --lower corpus/
"""


def add_parser(verbs: Commands) -> None:
    """Registers ``mrcore distinct``."""
    about = (
        "Print the number of distinct words or lines. With --values, print the distinct words or lines "
        "themselves, sorted bytewise."
    )
    parser = add_verb(verbs, "distinct [options] [PATH ...]", "count distinct words or lines", _EXAMPLES, about=about)
    parser.set_defaults(run=run)
    common = parser.common
    add_of(common)
    common.add_argument("--values", action="store_true", help="print the values, one per line, instead of their number")
    common.add_argument("--approx", action="store_true", help="estimate the number with HyperLogLog (error 0.81%%)")
    add_keys(parser)
    add_common(parser, parts=False)
    add_topic_input(parser)
    add_server_output(parser)


def run(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Runs ``mrcore distinct`` and returns the exit status."""
    from mrcore.cli.jobs.graph_run import run_native, text_of
    from mrcore.plan.nodes import Distinct, Size, Tokens

    keys = keys_of(arguments)
    if arguments.values and arguments.approx:
        raise UsageError("--approx only estimates the number of values: remove --approx or --values")
    values = Distinct(Tokens(text_of(arguments), keys), arguments.approx)
    return run_native(values if arguments.values else Size(values), arguments, closed)
