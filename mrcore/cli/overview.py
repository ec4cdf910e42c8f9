"""The list of commands, and the page that ``mrcore --help`` prints. Printing it loads no parser and no command."""

from __future__ import annotations

ABOUT = "MapReduce and stream processing for text and tables, on one machine or many."
COMMANDS = {
    "text": {
        "wordcount": "count words",
        "top": "print the most frequent words",
        "ngrams": "count sequences of words",
        "distinct": "count distinct words or lines",
        "index": "build an inverted index",
        "sort": "sort lines, like GNU sort",
        "grep": "print the lines that match, like GNU grep",
    },
    "tables": {
        "head": "print the first rows",
        "schema": "print columns and types",
        "describe": "print statistics of each column",
        "aggregate": "group rows and compute aggregates",
        "join": "join two tables on a key",
        "convert": "filter, sort and sample rows, or change their format",
    },
    "corpora": {
        "extract": "extract documents from WET, WARC or whole files",
        "block": "remove documents by domain or URL blocklists",
        "classify": "label documents with a fastText model",
        "score": "score documents with a Python model",
        "rewrite": "rewrite documents with a Python function",
        "quality": "filter documents by quality rules",
        "dedup": "remove exact or near duplicates",
        "decontaminate": "remove documents that contain test examples",
        "mask": "replace e-mail and IP addresses",
        "stats": "count documents, words and tokens",
        "shuffle": "put records in random order",
        "mix": "mix sources by weights and a token budget",
        "tokenize": "write token shards for a trainer",
    },
    "jobs": {
        "run": "run a batch job written in Python",
        "streaming": "run a Hadoop Streaming job",
        "jobs": "list, inspect and cancel jobs",
        "bench": "benchmark a job on your own data",
        "trace": "export a job's timeline, spans or log",
    },
    "streams and views": {
        "stream": "run, inspect and stop streams",
        "view": "query and rebuild materialized views",
    },
    "cluster": {
        "coordinator": "run a cluster's coordinator",
        "worker": "run a cluster worker",
        "cluster": "inspect a cluster and manage its datasets",
        "token": "manage cluster and service tokens",
        "verify": "check an output against its signed receipt",
    },
    "service": {
        "serve": "run the job service: an HTTP API and a dashboard",
        "submit": "submit a job to the service",
    },
    "tools": {
        "doctor": "check the installation",
        "demo": "write sample files for the manual's examples",
        "inspect": "show and verify a file that mrcore wrote",
        "simulate": "test the scheduler in a deterministic simulation",
        "completion": "print a shell completion script",
        "help": "show the help of a command",
    },
}
"""The summary of each command, by subject."""

_PAGE = """\
usage: mrcore [options] COMMAND ...

{about}

examples:
  mrcore wordcount --top 20 book.txt
  mrcore aggregate --by country --agg count,sum:amount sales.csv
  mrcore convert -o sales.parquet sales.csv
  mrcore run count.py -o counts/ corpus/

{commands}
options:
  -h, --help  show this help and exit
  --version   show program's version number and exit

Run 'mrcore help COMMAND' for the examples and options of a command."""


def overview() -> str:
    """Returns the help page, without a final newline."""
    lists = [
        "".join([f"{subject}:\n", *[f"  {name:<15}{summary}\n" for name, summary in commands.items()]])
        for subject, commands in COMMANDS.items()
    ]
    return _PAGE.format(about=ABOUT, commands="\n".join(lists))
