"""``mrcore wordcount`` and ``mrcore top``: count how often each word or line occurs."""

from __future__ import annotations

import argparse

from mrcore.cli.arguments.options import add_common, add_keys, add_of, add_selection, add_verb, keys_of
from mrcore.cli.arguments.server_options import add_server_output, add_topic_input
from mrcore.cli.parser import Commands
from mrcore.cli.text.follow import add_follow, check_follows, follow

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.spec import KeyExtraction

_EXAMPLES = """\
mrcore wordcount --top 20 book.txt
mrcore wordcount --lower --tokenizer unicode -o counts/ corpus/
mrcore wordcount --of lines urls.txt
zcat logs.gz | mrcore wordcount
mrcore wordcount --follow --every 1s app.log
"""


def add_parser(verbs: Commands) -> None:
    """Registers ``mrcore wordcount`` and ``mrcore top``."""
    about = "Count words exactly and print 'word TAB count' lines, sorted bytewise by word."
    parser = add_verb(verbs, "wordcount [options] [PATH ...]", "count words", _EXAMPLES, about=about)
    parser.set_defaults(run=run)
    add_of(parser.common)
    add_selection(add_keys(parser))
    add_common(parser)
    add_topic_input(parser)
    add_server_output(parser)
    add_follow(parser)
    top_parser = add_verb(
        verbs,
        "top [options] K [PATH ...]",
        "print the most frequent words",
        "mrcore top 20 book.txt",
        about="Print the K most frequent words as 'word TAB count' lines, sorted by count, then word.",
    )
    top_parser.set_defaults(run=run, min_count=1, follow=False, every=None, state=None)
    top_parser.add_argument("top", type=int, metavar="K", help="number of words")
    add_of(top_parser.common)
    add_keys(top_parser)
    add_common(top_parser, parts=False)
    add_topic_input(top_parser)
    add_server_output(top_parser)


def run(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Runs ``mrcore wordcount`` or ``mrcore top``, and returns the exit status."""
    if check_follows(arguments):
        return follow(keys_of(arguments), arguments)
    return count(keys_of(arguments), arguments, closed)


def count(keys: KeyExtraction, arguments: argparse.Namespace, closed: set[int]) -> int:
    """Counts the input's words, lines or n-grams, and writes the counts selected by ``--min-count`` and ``--top``.

    Returns the exit status.
    """
    from mrcore.cli.jobs.graph_run import run_native, text_of
    from mrcore.plan.nodes import Counting, Group, Sort, Tokens

    counts = Group(Tokens(text_of(arguments), keys), Counting(arguments.min_count))
    return run_native(counts if arguments.top is None else Sort(counts, arguments.top), arguments, closed)
