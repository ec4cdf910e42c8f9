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

    from mrcore.bench.report import Report
    from mrcore.bench.sweep import Benchmark

    T = TypeVar("T")

_EXAMPLES = """\
mrcore bench -o report/ corpus/
mrcore bench -j 1,2,4 --memory 256MiB,2GiB -o report/ -- wordcount corpus/
mrcore bench --peer 'gnu=sort -o {output} {input}' -- sort names.txt
mrcore bench --job 'old=run old.py' --job 'new=run new.py' corpus/
mrcore bench --baseline report/bench.json --tolerance 40% -- run a.py corpus/
"""
_NOTES = """\
To benchmark one job, put its mrcore command after --, without the options -o, -j, --memory and --tmp. The job runs with
every combination of the values that you give to bench's own -j, --memory, --fraction and --cache.

To compare several jobs, give each a --job NAME=COMMAND, and name their input once. bench compares the time and the
output of each job with those of the first.

If you give only paths, bench runs its standard jobs: word count, exact and near deduplication, and quality filtering.
On text files, it also counts bigrams and builds an inverted index.

--peer NAME=COMMAND times another program for comparison. bench fills in {input}, {output} and {workers} in the command,
and runs it with sh. It compares the program's output with mrcore's, ignoring file names and compression. Reports show
only NAME, not the command.

--tolerance takes one percentage for all measures, percentages for single measures (wall, cpu, memory and tmp), or both,
as in 40%,memory=20%. Without --baseline, --tolerance and --require-same-output take the first job as the baseline.

The exit status is 1 if a job's output differs between runs, or if a check against the baseline fails. Without a
tolerance for the wall time, that check fails if even the fastest run is slower than the slowest run in the --baseline
report. If a job fails, bench measures the others, and then exits with that job's status; a failed peer gives status 1.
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
        "paths", nargs="*", metavar="PATH", default=[], help="input for each --job, or for the standard jobs"
    )
    add = parser.common.add_argument
    add("-o", "--output", metavar="DIR", help="write bench.json and bench.html here, after every run")
    add("--overwrite", action="store_true", help="replace an existing report")
    add("--field", metavar="COLUMN", help="text column for the standard jobs (default: text)")
    add("--job", action="append", default=[], metavar="NAME=COMMAND", help="time this mrcore command; repeatable")
    add("--peer", action="append", default=[], metavar="NAME=COMMAND", help="also time this shell command; repeatable")
    add("--baseline", metavar="FILE", help="compare with this earlier bench.json")
    add("--tolerance", metavar="LIST", help="fail if a measure grows by more, such as 40%% or wall=40%%,memory=20%%")
    add("--require-same-output", action="store_true", help="fail if the output differs from the baseline's")
    add("--markdown", action="store_true", help="print the tables, failures and warnings as Markdown")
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
    """Runs the benchmark and prints its results.

    Returns:
        The status of the first job or peer that failed, or else 1 if the report lists failures, or else 0.
    """
    from mrcore.base.notes import note
    from mrcore.bench.options import checked_options
    from mrcore.bench.sweep import Benchmark
    from mrcore.cli.jobs.bench_jobs import workload_of

    options = checked_options(
        _list(arguments, "workers", int),
        _list(arguments, "memory", str),
        _list(arguments, "fraction", float),
        _list(arguments, "cache", str),
        arguments.repeat,
        touch=arguments.touch,
        tolerance=arguments.tolerance,
        require_same_output=arguments.require_same_output,
    )
    commands = _named_commands(arguments.job, "job")
    peers = _named_commands(arguments.peer, "peer")
    if shared_names := commands.keys() & peers.keys():
        raise UsageError(f"a job and a peer are both named {shown(min(shared_names))}: rename one")
    workload = workload_of(arguments, commands)
    benchmark = Benchmark(
        workload.jobs,
        peers,
        workload.corpus,
        options,
        output=arguments.output,
        overwrite=arguments.overwrite,
        baseline=arguments.baseline,
        tmp=arguments.tmp,
        progress=lambda text: None if arguments.quiet else note(text),
        warnings=workload.warnings,
    )
    try:
        benchmark.run()
    finally:  # also after Ctrl-C, or an error that ends the whole benchmark
        _print_results(benchmark, arguments)
    return benchmark.errors[0].exit_code if benchmark.errors else int(bool(benchmark.failed_checks()))


def _print_results(benchmark: Benchmark, arguments: argparse.Namespace) -> None:
    """Prints the tables, warnings and failures of the runs so far, if there has been any."""
    from mrcore.base.notes import note
    from mrcore.base.urls import without_secrets
    from mrcore.bench.markdown import markdown_of

    report = benchmark.report()
    if not report.has_started():
        return
    with contextlib.suppress(BrokenPipeError):  # a closed pipe must not turn a failure into a success
        write_out(markdown_of(report) if arguments.markdown else _text_of(report))
    if (paths := benchmark.saved_paths()) and not arguments.quiet:
        json_path, page_path = paths
        note(f"wrote {page_path} and {os.path.basename(json_path)}")
    for text in report.warnings:
        note(text)
    for text in benchmark.failed_checks():
        write_note(f"mrcore: {text}")
    for traceback in dict.fromkeys(error.user_traceback for error in benchmark.errors if error.user_traceback):
        write_note(traceback)
    for error in benchmark.errors:
        write_note(f"mrcore: {without_secrets(str(error))}")


def _text_of(report: Report) -> str:
    """Returns the tables of a report for the terminal."""
    from mrcore.bench.table import sections_of, tables_of
    from mrcore.cli.printing.tables import table

    sections = []
    for headings, results in sections_of(report):
        tables = ["\n".join(table(titles, rows)) for titles, rows in tables_of(results, report.options.repeat)]
        sections.append("\n".join([*headings, "\n\n".join(tables)]))
    return "\n\n".join(sections)


def _list(arguments: argparse.Namespace, name: str, convert: Callable[[str], T]) -> list[T]:
    """Parses the comma-separated values of the option ``name``. Returns an empty list if it was not given."""
    text = getattr(arguments, name)
    try:
        return [] if text is None else [convert(word) for word in text.split(",")]
    except ValueError:
        raise UsageError(f"invalid --{name}: {text!r}: write numbers with commas between them") from None


def _named_commands(values: list[str], option: str) -> dict[str, str]:
    """Parses the values of ``--job`` or ``--peer``, each ``NAME=COMMAND``, into a dict from name to command."""
    commands: dict[str, str] = {}
    for number, (name, _, command) in enumerate((text.partition("=") for text in values), 1):
        if name.split() != [name] or not command.strip():
            raise UsageError(f"invalid --{option} number {number}: write NAME=COMMAND, with a name of one word")
        if name in commands:
            raise UsageError(f"two {option}s are named {shown(name)}: rename one")
        commands[name] = command
    return commands
