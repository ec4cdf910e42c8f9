"""``mrcore convert``: writes the rows of files in another format."""

from __future__ import annotations

import argparse

from mrcore.cli.options import add_common, add_verb
from mrcore.cli.row_options import add_folders, add_rows, rows_of

_EXAMPLES = """\
  mrcore convert events.jsonl.gz > events.csv
  mrcore convert -o sales.jsonl.gz sales/*.csv
  mrcore convert -o sales.parquet sales.csv
  mrcore convert --to parquet -o sales/ --partition-by country sales.csv
"""


def add_parser(verbs: argparse._SubParsersAction[argparse.ArgumentParser]) -> None:
    """Adds the verb."""
    parser = add_verb(
        verbs,
        "convert",
        short="write rows of CSV, JSON or Parquet as another of them",
        about="Writes the rows of files as CSV, TSV, JSON lines, Parquet or Arrow, in the order of the input.\n"
        "Of CSV, each file begins with a line of the columns' names.",
        examples=_EXAMPLES,
    )
    parser.set_defaults(run=run)
    add_rows(parser)
    add_folders(parser.add_argument_group("what to write"))
    add_common(parser)


def run(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Runs the verb and returns the exit status."""
    from mrcore.cli.graph_run import run_native

    return run_native(rows_of(arguments), arguments, closed)
