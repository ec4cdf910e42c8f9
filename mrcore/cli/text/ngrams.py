"""``mrcore ngrams``: counts how often each sequence of words occurs."""

from __future__ import annotations

import argparse

from mrcore.cli.arguments.options import add_common, add_keys, add_selection, add_verb, keys_of
from mrcore.cli.arguments.server_options import add_server_output, add_topic_input
from mrcore.cli.parser import Commands
from mrcore.errors import UsageError

_EXAMPLES = """\
mrcore ngrams -n 2 --top 20 book.txt
mrcore ngrams -n 1-3 --lower --min-count 10 -o ngrams/ corpus/
"""


def add_parser(verbs: Commands) -> None:
    """Registers ``mrcore ngrams``."""
    about = (
        "Count n-grams, which are sequences of N consecutive words in a line. Print 'ngram TAB count' lines, "
        "sorted bytewise, with spaces between the words."
    )
    parser = add_verb(verbs, "ngrams [options] [PATH ...]", "count sequences of words", _EXAMPLES, about=about)
    parser.set_defaults(run=run)
    parser.common.add_argument("-n", default="2", metavar="N[-M]", help="words per n-gram, or a range (default: 2)")
    parser.common.add_argument("--cross-lines", action="store_true", help="let n-grams span lines, but not files")
    add_selection(add_keys(parser))
    add_common(parser)
    add_topic_input(parser)
    add_server_output(parser)


def parse_range(text: str) -> tuple[int, int]:
    """Parses an n-gram length such as ``2`` or ``1-3`` into (minimum, maximum).

    Raises:
        UsageError: the text has neither form.
    """
    first, dash, last = text.partition("-")
    if not first.isdecimal() or (dash and not last.isdecimal()):
        raise UsageError(f"invalid n-gram length: {text!r}: write N or N-M, such as 2 or 1-3")
    return int(first), int(last if dash else first)


def run(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Runs ``mrcore ngrams`` and returns the exit status."""
    import msgspec

    from mrcore.cli.text.wordcount import count

    n_min, n_max = parse_range(arguments.n)
    keys = msgspec.structs.replace(keys_of(arguments), n_min=n_min, n_max=n_max, cross_lines=arguments.cross_lines)
    return count(keys, arguments, closed)
