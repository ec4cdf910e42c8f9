"""``mrcore bench``: times a job on the user's input, and compares it with other commands."""

from __future__ import annotations

import argparse
import contextlib
import os

from mrcore.cli.parser import Commands, add_command, add_verbose
from mrcore.cli.printing.output import write_note, write_out
from mrcore.errors import UsageError, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import TypeVar

    T = TypeVar("T")

_EXAMPLES = """\
mrcore bench -o report/ corpus/
mrcore bench -j 1,2,4 --memory 256MiB,2GiB -o report/ -- wordcount corpus/
mrcore bench --peer 'gnu=sort -o {output} {input}' -- sort names.txt
mrcore bench --baseline report/bench.json -- run count.py corpus/
"""
_NOTES = """\
To benchmark one job, put its mrcore command after --, without the options -o, -j, --memory and --tmp. The job runs with
every combination of the values that you give to bench's own -j, --memory, --fraction and --cache.

If you give only paths, bench runs its standard jobs: word count, exact and near deduplication, and quality filtering.
On text files, it also counts bigrams and builds an inverted index.

--peer NAME=COMMAND times another program for comparison. bench fills in {input}, {output} and {workers} in the command,
and runs it with sh. It compares the program's output with mrcore's, ignoring file names and compression. Reports show
only NAME, not the command.

The exit status is 1 if mrcore's output differs between runs. It is also 1 if, for some setting, even the fastest run is
slower than the slowest run in the --baseline report. If the job fails, bench exits with the job's status.
"""


def add_parser(verbs: Commands) -> None:
    """Registers ``mrcore bench``."""
    parser = add_command(
        verbs,
        "bench [options] (PATH ... | -- COMMAND ...)",
        "benchmark a job on your own data",
        _EXAMPLES,
        _NOTES,
        about="Measure the time, memory and disk space of a job, and compare it with other programs.",
        is_grouped=True,
    )
    parser.set_defaults(run=run, job_arguments=[])
    parser.add_argument(
        "paths", nargs="*", metavar="PATH", default=[], help="input for the standard jobs, such as word count"
    )
    add = parser.common.add_argument
    add("-o", "--output", metavar="DIR", help="write bench.json and bench.html here")
    add("--overwrite", action="store_true", help="replace an existing report")
    add("--field", metavar="COLUMN", help="text column for the standard jobs (default: text)")
    add("--peer", action="append", default=[], metavar="NAME=COMMAND", help="also time this shell command; repeatable")
    add("--baseline", metavar="FILE", help="compare with this earlier bench.json")
    add("-q", "--quiet", action="store_true", help="show no progress")
    add_verbose(parser)
    add = parser.group("sweep").add_argument
    add("-j", "--workers", metavar="LIST", help="worker processes, such as 1,2,4 (default: one per core)")
    add("--memory", metavar="LIST", help="memory budgets, such as 256MiB,2GiB (default: half of available RAM)")
    add("--fraction", metavar="LIST", help="fractions of the input, such as 0.1,0.5,1 (default: 1)")
    add("--cache", metavar="LIST", help="page cache before each run: warm (default), cold, or warm,cold")
    add = parser.group("measurement").add_argument
    add("--repeat", type=int, default=5, metavar="N", help="runs of each setting (default: 5)")
    add(
        "--touch",
        default="0",
        metavar="SIZE",
        help="memory to touch before each run, for stable timings on a virtual machine",
    )
    add("--tmp", metavar="DIR", help="directory for the runs' output and temporary files (default: $TMPDIR or /tmp)")


def run(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Runs the benchmark and prints its results. Returns 1 if the report lists failures, otherwise 0."""
    from mrcore.base.notes import note
    from mrcore.bench.sweep import checked_options, run_sweep
    from mrcore.bench.table import by_job, table_of
    from mrcore.cli.jobs.bench_jobs import jobs_of, warnings_of
    from mrcore.cli.printing.tables import table

    options = checked_options(
        _list(arguments, "workers", int),
        _list(arguments, "memory", str),
        _list(arguments, "fraction", float),
        _list(arguments, "cache", str),
        arguments.repeat,
        arguments.touch,
    )
    jobs, corpus = jobs_of(arguments)
    report = run_sweep(
        jobs,
        _peers(arguments.peer),
        corpus,
        options,
        output=arguments.output,
        overwrite=arguments.overwrite,
        baseline=arguments.baseline,
        tmp=arguments.tmp,
        progress=lambda text: None if arguments.quiet else note(text),
        warnings=warnings_of(arguments, corpus),
    )
    with contextlib.suppress(BrokenPipeError):  # a closed pipe must not turn a failure into a success
        write_out("\n\n".join("\n".join([job, *table(*table_of(results))]) for job, results in by_job(report).items()))
    if arguments.output is not None and not arguments.quiet:
        note(f"wrote {os.path.join(arguments.output, 'bench.html')} and bench.json")
    for text in report.warnings:
        note(text)
    for text in report.failures:
        write_note(f"mrcore: {text}")
    return int(bool(report.failures))


def _list(arguments: argparse.Namespace, name: str, convert: Callable[[str], T]) -> list[T]:
    """Parses the comma-separated values of the option ``name``. Returns an empty list if it was not given."""
    text = getattr(arguments, name)
    try:
        return [] if text is None else [convert(word) for word in text.split(",")]
    except ValueError:
        raise UsageError(f"invalid --{name}: {text!r}: write numbers with commas between them") from None


def _peers(peer_options: list[str]) -> dict[str, str]:
    """Parses the ``--peer NAME=COMMAND`` options into a dict from name to command."""
    peers: dict[str, str] = {}
    for number, (name, _, command) in enumerate((text.partition("=") for text in peer_options), 1):
        if name.split() != [name] or not command.strip():
            raise UsageError(f"invalid --peer number {number}: write NAME=COMMAND, with a name of one word")
        if name in peers:
            raise UsageError(f"two peers are named {shown(name)}: rename one")
        peers[name] = command
    return peers
