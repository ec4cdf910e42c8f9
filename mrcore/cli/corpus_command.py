"""What a row of the table of corpus commands holds. The table is in :mod:`mrcore.cli.corpus`."""

from __future__ import annotations

import enum

from mrcore.base.tuples import NamedTuple

TYPE_CHECKING = False
if TYPE_CHECKING:
    import argparse
    from collections.abc import Callable

    from mrcore.cli.corpus_summaries import Totals
    from mrcore.cli.parser import Parser
    from mrcore.corpus.steps import Verb

RECORDS_NOTE = """\
Documents that are not removed or edited are copied unchanged. With -o DIR, each input file becomes one output file with
the same name and compression.

The report goes to the private directory DIR.report, or to --report PATH: _removed.jsonl gives the reason for each
removal, and _report.json has totals.
"""


class Shared(enum.Flag):
    """The options that several corpus commands have."""

    FIELD = enum.auto()
    BY = enum.auto()
    MARK = enum.auto()
    REPORTS = enum.auto()  # --report and --html
    REPORT_TOKENIZER = enum.auto()
    PARTITION_BY = enum.auto()
    OUTPUT = enum.auto()  # -o, --overwrite, --resume and --single
    DOCUMENT_OUTPUT = enum.auto()  # the output may be documents, which can be compressed or go to standard output
    SHARDS = enum.auto()  # the command adds the options of token shards among its own


class CorpusCommand(NamedTuple):
    """One row of ``CORPUS_COMMANDS``.

    Attributes:
        about, examples, notes: the parts of the command's help.
        add_options: adds the command's own options to its parser.
        step_of: builds the command's step from the arguments and the name of the text column. It is None if the
            command only reads and writes documents, or has several sources.
        summary: returns the line that the command prints when it is done; None if it prints none.
        runs_user_code: the first operand names a function in a Python file.
        takes_bytes: lines of text may hold any bytes.
        has_weights: each operand is a source of a mix, with its weight.
        reads_archives: the input is WARC or WET, unless ``--whole-files`` is given.
    """

    about: str
    examples: str
    add_options: Callable[[Parser], None]
    shared: Shared
    step_of: Callable[[argparse.Namespace, str], Verb] | None
    summary: Callable[[Totals], str] | None
    notes: str = RECORDS_NOTE
    runs_user_code: bool = False
    takes_bytes: bool = False
    has_weights: bool = False
    reads_archives: bool = False
