"""The options that all verbs for text share: what to read, where to write, and how to run."""

from __future__ import annotations

import argparse
import os

from mrcore import config
from mrcore.cli.input_options import add_all_files, add_hive_partitioning
from mrcore.cli.output_options import add_output_format
from mrcore.errors import InputError, UsageError
from mrcore.formats.registry import FORMATS

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.spec import KeyExtraction
    from mrcore.plan.options import ClusterPlace, EnginePlace, Options

INPUT_HELP = """\
A PATH is a file, a folder with all its subfolders, a quoted glob pattern, or - for standard
input (the default). With --executor cluster, HOST:PATH is on the disk of a worker, and
cluster:NAME a dataset there. Text need not be valid UTF-8. SIZE: K, M, G and KiB, MiB, GiB are
powers of 1024; KB, MB, GB of 1000.
"""


def add_verb(
    verbs: argparse._SubParsersAction[argparse.ArgumentParser], name: str, *, short: str, about: str, examples: str
) -> argparse.ArgumentParser:
    """Adds a parser for a verb and returns it."""
    return verbs.add_parser(
        name,
        help=short,
        description=about,
        epilog=f"{INPUT_HELP}\nexamples:\n{examples}",
        formatter_class=argparse.RawDescriptionHelpFormatter,
        allow_abbrev=False,
    )


def add_keys(parser: argparse.ArgumentParser) -> argparse._ArgumentGroup:
    """Adds the paths, and the options that say what a word is. Returns the option group, for further options."""
    parser.add_argument("paths", nargs="*", metavar="PATH", default=[], help="input (default: standard input)")
    add_field(parser)
    what = parser.add_argument_group("what to count")
    what.add_argument(
        "--tokenizer",
        default="whitespace",
        metavar="TOKENIZER",
        help="whitespace (default); ascii: runs of [A-Za-z0-9_]; unicode: runs of letters, marks and numbers; "
        "regex:PATTERN: what Python's re.findall finds in a line: the match, or the one group",
    )
    what.add_argument("--lower", action="store_true", help="fold A-Z to a-z; with unicode, all letters")
    return what


def add_field(parser: argparse.ArgumentParser) -> None:
    """Adds the options for text that is in a column of rows."""
    rows = parser.add_argument_group("text in a column of CSV, JSON lines, Parquet or Arrow")
    rows.add_argument("--field", metavar="COLUMN", help="the column that holds the text; in JSON also user.name")
    add_form(rows)
    parser.set_defaults(null=[], type=[], schema=None)


def add_form(group: argparse._ArgumentGroup) -> None:
    """Adds the options that say how files hold rows."""
    group.add_argument(
        "--format", choices=tuple(FORMATS),
        help="how they hold rows (default: what their names say, or else their first bytes)",
    )  # fmt: skip
    group.add_argument("--delimiter", metavar="CHAR", help="between fields; tab: a TAB (detected: , ; TAB |)")
    group.add_argument("--quote", metavar="CHAR", help="around fields (default: \"; '': none)")
    group.add_argument("--escape", metavar="CHAR", help="before a quote inside quotes (detected: \\; '': none)")
    group.add_argument("--comment", metavar="CHAR", help="begins lines to leave out (detected: #; '': none)")
    group.add_argument(
        "--lazy-quotes", action=argparse.BooleanOptionalAction, help='stray quotes are text, as in 5" disk (detected)'
    )  # fmt: skip
    group.add_argument(
        "--skip-spaces", action=argparse.BooleanOptionalAction, help="leave out spaces behind delimiters (detected)"
    )  # fmt: skip
    group.add_argument("--decimal", metavar="CHAR", help="the decimal separator of numbers (detected: . ,)")
    group.add_argument("--thousands", metavar="CHAR", help="between groups of three digits, as in 1,234")
    group.add_argument("--encoding", default="utf-8", metavar="NAME", help="of CSV files, such as cp1252 or utf-16")
    group.add_argument("--header", metavar="NAMES", help="a,b,c: files have no header line, and these columns")
    group.add_argument("--no-header", action="store_true", help="files have no header line; columns are c1, c2, ...")
    group.add_argument("--skip-lines", type=int, metavar="N", help="leave out lines before the header line (detected)")
    group.add_argument("--drop-empty-rows", action="store_true", help="leave out rows of delimiters alone")
    group.add_argument("--no-detect", action="store_true", help="what no option states is plain CSV, as in RFC 4180")
    group.add_argument("--fill", action="store_true", help="take fields that a row of CSV lacks at its end as null")
    group.add_argument(
        "--duplicates", choices=("error", "last"), default="error",
        help="of a key that an object of JSON has twice, the last value, or an error",
    )
    add_hive_partitioning(group)


def add_selection(what: argparse._ArgumentGroup) -> None:
    """Adds the options that select which counts to keep."""
    what.add_argument("--min-count", type=int, default=1, metavar="N", help="leave out what occurs less often")
    what.add_argument("--top", type=int, metavar="K", help="only the K most frequent, by count, then word")


def add_common(parser: argparse.ArgumentParser, *, parts: bool = True, small: int = config.SMALL_INPUT) -> None:
    """Adds the options that say where the result goes and how the job runs.

    Args:
        parts: without them, the result is a number or a short list.
        small: up to so many bytes of input, the job needs no worker unless the user asks for some. 0: it always does,
            and the verb starts them itself.
    """
    parser.set_defaults(small=small)
    where = parser.add_argument_group("output")
    if parts:
        what = "a file such as out.csv.gz, a directory of part files, or cluster:NAME (default: standard output)"
        where.add_argument("-o", "--output", metavar="PATH", help=what)
        where.add_argument("--single", action="store_true", help="-o is one file, whatever its name; sorted as a whole")
    else:
        where.add_argument("-o", "--output", metavar="PATH", help="a file (default: standard output)")
    add_output_format(where)
    where.add_argument("--overwrite", action="store_true", help="replace output that is there")
    if parts:
        where.add_argument("--resume", action="store_true", help="go on with the job in -o; if it is done, do nothing")
    where.add_argument("--json", action="store_true", help="print one JSON object about the job")
    how = parser.add_argument_group("how to run")
    how.add_argument("-j", "--workers", type=int, metavar="N", help="worker processes (default: cores; 0: none)")
    how.add_argument("--memory", metavar="SIZE", help="for all processes together (default: half of what is available)")
    how.add_argument("-R", "--reducers", type=int, metavar="N", help="part files (default: one for each 256 MiB)")
    how.add_argument("--split", metavar="SIZE|file", help="bytes a map task, or one task a file")
    how.add_argument("--tmp", metavar="DIR", help="for intermediate files without -o DIR (default: $TMPDIR or /tmp)")
    how.add_argument("--tmp-limit", metavar="SIZE", help="bytes that intermediate files may take at a time")
    add_compression(how)
    how.add_argument(
        "--executor", choices=("local", "cluster", "dask", "ray"), default="local", help="where to run (default: local)"
    )  # fmt: skip
    how.add_argument(
        "--coordinator", metavar="HOST[:PORT]", help="of the cluster (default: $MRCORE_COORDINATOR); of Dask or Ray"
    )  # fmt: skip
    how.add_argument("--token-file", metavar="FILE", help="has the cluster's submit token")
    how.add_argument(
        "--detach", action="store_true", help="leave a step to the cluster; --resume begins the next one"
    )  # fmt: skip
    how.add_argument("--replicas", type=int, metavar="N", help="workers that have each intermediate file (default: 1)")
    how.add_argument("--verify-tasks", type=int, metavar="N", help="further workers that check each task (default: 0)")
    faults = parser.add_argument_group("when something fails")
    faults.add_argument("--max-attempts", type=int, default=4, metavar="N", help="of a task (default: 4)")
    faults.add_argument(
        "--skip-bad", type=_number_or_text, default=0, metavar="N",
        help="records of the job that may be left out: a number, or a percentage",
    )  # fmt: skip
    faults.add_argument("--skipped", metavar="FILE", help="list them there (default: _skipped.jsonl in -o DIR)")
    faults.add_argument("--speculation", choices=("auto", "off"), default="auto", help="second attempts of slow tasks")
    faults.add_argument("--hedge", choices=("on", "off"), help="fetch late files from copies, too (default: on)")
    faults.add_argument("--task-timeout", type=float, default=0, metavar="SECONDS", help="end tasks that read nothing")
    how.add_argument("--dry-run", action="store_true", help="print the plan and stop")
    how.add_argument("--progress", choices=("auto", "on", "off"), default="auto", help="on standard error")
    how.add_argument("-q", "--quiet", action="store_true", help="no progress")
    how.add_argument("-v", "--verbose", action="store_true", help="say what was done; tracebacks of mrcore's own")


def add_compression(group: argparse._ArgumentGroup) -> None:
    """Adds the options that say which files of folders to read, and whether to unpack them."""
    add_all_files(group)
    group.add_argument(
        "--compression", choices=("auto", "none"), default="auto",
        help="auto: unpack compressed files, decode UTF-16, refuse binary formats; none: take all bytes as they are",
    )  # fmt: skip


def keys_of(arguments: argparse.Namespace) -> KeyExtraction:
    """Returns what the arguments of :func:`add_keys` say."""
    from mrcore.engine.spec import KeyExtraction
    from mrcore.plan.key_checks import check_words

    check_words(arguments.tokenizer)
    return KeyExtraction(arguments.tokenizer, arguments.lower)


def options_of(arguments: argparse.Namespace) -> Options:
    """Returns how to run the job, as the arguments of :func:`add_common` say."""
    from mrcore.config import parse_size
    from mrcore.plan.options import Options, RetryPolicy, parse_split

    retries = RetryPolicy(arguments.max_attempts, 0, arguments.speculation == "auto", arguments.task_timeout)
    return Options(
        arguments.workers if arguments.executor == "local" else 1,
        parse_split(arguments.split),
        None if arguments.tmp is None else os.fsencode(arguments.tmp),
        None if arguments.memory is None else parse_size(arguments.memory),
        None if arguments.tmp_limit is None else parse_size(arguments.tmp_limit),
        retries.skipping(arguments.skip_bad),
        skipped=None if arguments.skipped is None else os.fsencode(arguments.skipped),
        cluster=_cluster_of(arguments),
    )


def _number_or_text(text: str) -> int | str:
    from mrcore.skip_limit import number_or_text

    return number_or_text(text)


def _cluster_of(arguments: argparse.Namespace) -> ClusterPlace | EnginePlace | None:
    """Returns the cluster that the arguments name; None if the job runs here."""
    if arguments.detach and arguments.executor != "cluster":
        raise UsageError("--detach without --executor cluster: nobody would go on: add that, or leave it out")
    if arguments.executor == "local":
        if arguments.coordinator:
            raise UsageError("--coordinator without --executor cluster: add that, or leave out both")
        if arguments.replicas is not None or arguments.hedge is not None:
            name = "--hedge" if arguments.replicas is None else "--replicas"
            raise UsageError(f"{name} without --executor cluster: one machine has each file once: leave it out")
        if arguments.verify_tasks is not None:
            raise UsageError("--verify-tasks without --executor cluster: one machine cannot check itself: leave it out")
        return None
    if arguments.workers is not None:
        raise UsageError("--workers on a cluster: its workers have their own -j: leave it out")
    if arguments.executor != "cluster":
        return _engine_of(arguments)
    from mrcore.storage.remote_files import dataset_of

    is_folder = arguments.output is not None and dataset_of(os.fsencode(arguments.output)) is None
    if arguments.detach and (not is_folder or getattr(arguments, "single", False)):
        raise UsageError("--detach without a directory for the output: --resume could not go on: add -o DIR")
    replicas = 1 if arguments.replicas is None else arguments.replicas
    return place_of(arguments)._replace(
        detaches=arguments.detach, replicas=replicas, hedge=arguments.hedge != "off",
        verify_tasks=arguments.verify_tasks or 0,
    )  # fmt: skip


def _engine_of(arguments: argparse.Namespace) -> EnginePlace:
    """Returns the other engine that the arguments name."""
    from mrcore.plan.options import EnginePlace

    engine, address = arguments.executor, arguments.coordinator
    if arguments.token_file is not None:
        raise UsageError(f"--token-file with --executor {engine}: it is for --executor cluster: leave it out")
    if arguments.verify_tasks is not None:
        raise UsageError(f"--verify-tasks with --executor {engine}: only --executor cluster can do that: leave it out")
    if engine == "dask" and not address:
        raise UsageError("Dask without an address: name its scheduler with --coordinator tcp://HOST:8786")
    return EnginePlace(engine, address or "auto")


def place_of(arguments: argparse.Namespace) -> ClusterPlace:
    """Returns the cluster that the arguments or the environment name.

    Raises:
        UsageError: neither does.
    """
    from mrcore.plan.options import ClusterPlace

    coordinator = arguments.coordinator or os.environ.get("MRCORE_COORDINATOR", "")
    if not coordinator:
        raise UsageError("a cluster without a coordinator: name it with --coordinator HOST")
    return ClusterPlace(coordinator, None if arguments.token_file is None else os.fsencode(arguments.token_file))


def settle_output(arguments: argparse.Namespace) -> None:
    """Makes ``-o -`` mean standard output, as ``-`` means standard input."""
    if arguments.output == "-":
        if getattr(arguments, "resume", False):
            raise UsageError("--resume of standard output: name a directory with -o")
        arguments.output, arguments.single = None, False


def check_streams(arguments: argparse.Namespace, closed: set[int]) -> None:
    """Refuses outputs that make no sense, and a standard input that is closed."""
    if getattr(arguments, "single", False) and arguments.output is None:
        raise UsageError("--single without -o: name the file with -o")
    if getattr(arguments, "resume", False) and (arguments.output is None or arguments.single):
        raise UsageError("--resume without a directory to go on with: name it with -o, without --single")
    if arguments.output == "":
        raise UsageError("empty output path: name a directory with -o")
    if 0 in closed and "-" in arguments.paths:
        raise InputError("cannot read: standard input: it is closed")
