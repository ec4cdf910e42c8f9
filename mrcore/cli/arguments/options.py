"""The options shared by the commands that run a job: what to read, where to write, and how to run."""

from __future__ import annotations

import argparse
import os

from mrcore.cli.arguments.encoding_options import add_encoding, decoding_in
from mrcore.cli.arguments.input_options import (
    add_all_files,
    add_columnar,
    add_hive_partitioning,
    add_inference,
    add_store,
)
from mrcore.cli.arguments.output_options import add_output_format
from mrcore.cli.parser import Commands, DefaultValue, Parser, add_command
from mrcore.errors import InputError, UsageError
from mrcore.formats.registry import FORMATS

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.formats.text.key_extraction import KeyExtraction
    from mrcore.plan.options import ClusterPlace, EnginePlace, Options

INPUT_HELP = """\
PATH is a file, a directory (read recursively), a quoted glob pattern, the URL of any of these, or - for standard input.
On a cluster, HOST:PATH is a file on a worker, and cluster:NAME is a dataset stored on the workers. Text need not be
valid UTF-8.

In a SIZE, the suffixes K, M, G, KiB, MiB and GiB are powers of 1024, while KB, MB and GB are powers of 1000.
"""


def add_verb(
    verbs: Commands, usage: str, summary: str, examples: str, notes: str = "", *, about: str, takes_bytes: bool = True
) -> Parser:
    """Adds a command that reads input files, and returns its parser.

    With ``takes_bytes``, the help says that the input need not be valid UTF-8. The other arguments are passed to
    ``add_command``.
    """
    inputs = INPUT_HELP if takes_bytes else INPUT_HELP.replace("need not be", "must be")
    parser = add_command(verbs, usage, summary, examples, f"{notes}\n{inputs}", about=about, is_grouped=True)
    for subject in ("output", "input", "CSV", "execution"):  # fixes their order
        parser.group(subject)
    return parser


def add_keys(parser: Parser) -> argparse._ActionsContainer:
    """Adds the paths and the options that define a word. Returns the group of common options."""
    parser.add_argument("paths", nargs="*", metavar="PATH", default=[], help="input files (default: standard input)")
    parser.set_defaults(null=[], type=[], schema=None)
    common = parser.common
    common.add_argument(
        "--tokenizer",
        default="whitespace",
        metavar="TOKENIZER",
        help="how to split words: whitespace (default), ascii (runs of [A-Za-z0-9_]), unicode (runs of letters, marks "
        "and numbers) or regex:PATTERN (re.findall on each line)",
    )
    common.add_argument(
        "--lower",
        action="store_true",
        help="lowercase each line before tokenizing: A-Z, or all letters with the unicode tokenizer or regex:(?u)",
    )
    common.add_argument(
        "--stop-words",
        metavar="FILE",
        help="drop the words in this file ('english' is a built-in list); applied after --lower",
    )
    parser.group("input").add_argument(
        "--keep-dotted-i", action="store_true", help="with --lower, do not fold the capital I with a dot (U+0130) to i"
    )
    common.add_argument(
        "--field",
        metavar="COLUMN",
        help="read the text from this column of a table, such as user.name (default for JSON lines: text; "
        "--format text counts their raw text instead)",
    )
    add_form(parser)
    return common


def add_of(group: argparse._ActionsContainer) -> None:
    """Adds ``--of``, with which a command counts whole lines instead of words."""
    group.add_argument(
        "--of", choices=("tokens", "lines"), default=DefaultValue("tokens"), help="what to count (default: tokens)"
    )


def add_form(parser: Parser) -> None:
    """Adds the options that describe the input format."""
    group = parser.group("input")
    group.add_argument(
        "--format", choices=tuple(FORMATS), help="input table format (default: detected from the file name or content)"
    )
    add_encoding(group, default="utf-8")
    group.add_argument(
        "--duplicates",
        choices=("error", "last"),
        default="error",
        help="on a duplicate key in a JSON object, fail (default) or keep the last value",
    )
    add_hive_partitioning(group)
    add_inference(group)
    csv = parser.group("CSV")
    csv.add_argument(
        "--delimiter", metavar="CHAR", help="CSV field delimiter, or 'tab' (default: detected among , ; TAB | ^ \\x01)"
    )
    csv.add_argument("--quote", metavar="CHAR", help="CSV quote character, or '' for none (default: the double quote)")
    csv.add_argument(
        "--escape",
        metavar="CHAR",
        help="character that escapes a quote in a quoted CSV field, or '' for none (a backslash is detected "
        "automatically)",
    )
    csv.add_argument(
        "--comment",
        metavar="CHAR",
        help="character that starts a CSV comment line, or '' for none (# is detected automatically)",
    )
    switch = argparse.BooleanOptionalAction
    csv.add_argument(
        "--lazy-quotes", action=switch, help='treat stray quotes as text, as in 5" disk (default: detected)'
    )
    csv.add_argument("--skip-spaces", action=switch, help="ignore spaces after delimiters (default: detected)")
    csv.add_argument(
        "--decimal", metavar="CHAR", help="decimal separator (a point or a comma is detected automatically)"
    )
    csv.add_argument("--thousands", metavar="CHAR", help="thousands separator, as in 1,234")
    csv.add_argument("--header", metavar="NAMES", help="column names a,b,c for files without a header line")
    csv.add_argument(
        "--no-header", action="store_true", help="no header line; columns are c1, c2, ... (default: detected)"
    )
    csv.add_argument("--has-header", action="store_true", help="the first line is a header, even if it has numbers")
    csv.add_argument("--skip-lines", type=int, metavar="N", help="lines to skip before the header (default: detected)")
    csv.add_argument("--drop-empty-rows", action="store_true", help="skip rows that contain only delimiters")
    csv.add_argument("--no-detect", action="store_true", help="disable dialect detection and assume RFC 4180")
    csv.add_argument("--fill", action="store_true", help="read missing trailing fields as null")
    add_columnar(parser.group("Parquet and Arrow"))


def add_selection(group: argparse._ActionsContainer) -> None:
    """Adds the options that select which counts to keep."""
    group.add_argument(
        "--min-count", type=int, default=1, metavar="N", help="omit results that occur fewer than N times"
    )
    group.add_argument("--top", type=int, metavar="K", help="keep the K most frequent, sorted by count, then word")


def add_common(parser: Parser, *, parts: bool = True) -> None:
    """Adds the output and execution options.

    Args:
        parts: whether the result can be written as part files. False if it is a number or a short list.
    """
    common = parser.common
    output_group = parser.group("output")
    output_help = "a file such as out.csv.gz, a directory, a URL or cluster:NAME" if parts else "output file"
    common.add_argument("-o", "--output", metavar="PATH", help=f"{output_help} (default: standard output)")
    common.add_argument("--overwrite", action="store_true", help="replace existing output")
    if parts:
        common.add_argument("--resume", action="store_true", help="resume the job in -o DIR; do nothing if it is done")
        output_group.add_argument(
            "--single",
            action="store_true",
            help="write the output as one file, sorted as a whole, instead of a directory",
        )
    common.add_argument(
        "-j", "--workers", type=int, metavar="N", help="worker processes or threads, 0 for none (default: one per core)"
    )
    common.add_argument("--memory", metavar="SIZE", help="total memory budget (default: half of available RAM)")
    add_output_format(output_group)
    output_group.add_argument(
        "-R", "--reducers", type=int, metavar="N", help="number of output files (default: one per 256 MiB)"
    )
    add_compression(parser.group("input"))
    add_execution(parser)


def add_execution(parser: Parser, *, may_skip: bool = True) -> None:
    """Adds the execution, fault tolerance and cluster options.

    ``may_skip`` adds ``--skip-bad`` and ``--skipped``. Pass False for jobs that cannot have malformed records.
    """
    execution = parser.group("execution")
    execution.add_argument("--split", metavar="SIZE|file", help="input bytes per map task, or one task per file")
    execution.add_argument(
        "--tmp", metavar="DIR", help="directory for intermediate files if there is no -o DIR (default: $TMPDIR or /tmp)"
    )
    execution.add_argument("--tmp-limit", metavar="SIZE", help="disk budget for intermediate files")
    execution.add_argument("--dry-run", action="store_true", help="print the plan without running it")
    execution.add_argument("--json", action="store_true", help="print a job report as JSON")
    execution.add_argument(
        "--progress",
        choices=("auto", "on", "off"),
        default="auto",
        help="show a progress line (default: on a terminal)",
    )
    execution.add_argument("-q", "--quiet", action="store_true", help="show no progress")
    execution.add_argument(
        "-v", "--verbose", action="store_true", help="print statistics, and internal tracebacks on errors"
    )
    faults = parser.group("fault tolerance")
    faults.add_argument("--max-attempts", type=int, default=4, metavar="N", help="attempts per task (default: 4)")
    if may_skip:
        faults.add_argument(
            "--skip-bad",
            type=number_or_text,
            default=0,
            metavar="N",
            help="skip up to N malformed or failing records; a count or a percentage",
        )
        faults.add_argument(
            "--skipped", metavar="FILE", help="list of skipped records (default: DIR.report/_skipped.jsonl)"
        )
    faults.add_argument(
        "--speculation",
        choices=("auto", "off"),
        default="auto",
        help="speculative execution of slow tasks (default: auto)",
    )
    faults.add_argument(
        "--task-timeout",
        type=float,
        default=0,
        metavar="SECONDS",
        help="stop a task attempt that reads no input for this long",
    )
    cluster = parser.group("cluster")
    cluster.add_argument(
        "--executor",
        choices=("local", "cluster", "dask", "ray"),
        default=DefaultValue("local"),
        help="where to run the job (default: local, or cluster with --coordinator)",
    )
    cluster.add_argument(
        "--coordinator",
        metavar="HOST[:PORT]",
        help="address of the mrcore, Dask or Ray cluster to run on (default with --executor cluster: "
        "$MRCORE_COORDINATOR)",
    )
    cluster.add_argument("--token-file", metavar="FILE", help="file with the cluster's submit token")
    cluster.add_argument(
        "--detach",
        action="store_true",
        help="submit the job's next set of tasks to the cluster and exit; run the command again with --resume to "
        "continue",
    )
    cluster.add_argument("--replicas", type=int, metavar="N", help="copies of each intermediate file (default: 1)")
    cluster.add_argument(
        "--hedge",
        choices=("on", "off"),
        help="if fetching an intermediate file is slow, also request it from a worker that has a copy (default: on)",
    )
    cluster.add_argument(
        "--verify-tasks", type=int, metavar="N", help="extra workers that verify each task (default: 0)"
    )


def add_compression(group: argparse._ArgumentGroup) -> None:
    """Adds ``--all-files``, ``--store`` and ``--compression``."""
    add_all_files(group)
    add_store(group)
    group.add_argument(
        "--compression",
        choices=("auto", "none"),
        default="auto",
        help="auto (default): decompress, decode UTF-16 and reject binary formats; none: read the raw bytes",
    )


def keys_of(arguments: argparse.Namespace) -> KeyExtraction:
    """Returns the key extraction settings, from the options of :func:`add_keys` and :func:`add_of`."""
    from mrcore.formats.text.key_extraction import KeyExtraction
    from mrcore.plan.key_checks import KEEP_DOTTED_I, word_keys

    if getattr(arguments, "of", None) == "lines":
        if arguments.tokenizer != "whitespace" or arguments.stop_words is not None:
            option = "--tokenizer" if arguments.stop_words is None else "--stop-words"
            raise UsageError(f"{option} does not apply to --of lines: remove it")
        return KeyExtraction("lines", arguments.lower)
    stop_words = None
    if arguments.stop_words is not None:
        from mrcore.plan.stop_words import read_words

        stop_words = read_words(arguments.stop_words)
    lower = KEEP_DOTTED_I if arguments.lower and arguments.keep_dotted_i else arguments.lower
    # With the default --encoding, UTF-8, the input is not decoded and a regex tokenizer matches bytes.
    is_decoded = decoding_in(arguments).partition(":")[0] not in ("", "utf-8")
    return word_keys(arguments.tokenizer, lower, stop_words, is_bytes=arguments.field is None and not is_decoded)


def options_of(arguments: argparse.Namespace) -> Options:
    """Returns the job's execution options, from the options of :func:`add_common`."""
    from mrcore.base.config import parse_size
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


def number_or_text(text: str) -> int | str:
    """Parses the value of ``--skip-bad``. This wrapper defers the import until the option is used."""
    from mrcore.base.skip_limit import number_or_text

    return number_or_text(text)


def _cluster_of(arguments: argparse.Namespace) -> ClusterPlace | EnginePlace | None:
    """Validates the cluster options, and returns the cluster to run on, or None for a local job."""
    if arguments.detach and arguments.executor != "cluster":
        raise UsageError("--detach requires --executor cluster: a local job cannot continue after this command exits")
    if arguments.executor == "local":
        if arguments.coordinator:
            raise UsageError("--coordinator cannot be used with --executor local: remove one of them")
        if arguments.replicas is not None or arguments.hedge is not None:
            name = "--hedge" if arguments.replicas is None else "--replicas"
            raise UsageError(f"{name} requires --executor cluster: a local job has no replicas: remove it")
        if arguments.verify_tasks is not None:
            raise UsageError(
                "--verify-tasks requires --executor cluster, because other workers verify each task: remove the option"
            )
        return None
    if arguments.workers is not None:
        raise UsageError("--workers does not apply to a cluster, whose workers set their own -j: remove it")
    if arguments.executor != "cluster":
        return _engine_of(arguments)
    from mrcore.storage.inputs.remote_files import dataset_of

    is_directory = arguments.output is not None and dataset_of(os.fsencode(arguments.output)) is None
    if arguments.detach and (not is_directory or getattr(arguments, "single", False)):
        raise UsageError("--detach requires an output directory for a later --resume: add -o DIR")
    replicas = 1 if arguments.replicas is None else arguments.replicas
    return place_of(arguments)._replace(
        detaches=arguments.detach,
        replicas=replicas,
        hedge=arguments.hedge != "off",
        verify_tasks=arguments.verify_tasks or 0,
    )


def _engine_of(arguments: argparse.Namespace) -> EnginePlace:
    """Returns the Dask or Ray cluster selected by ``--executor`` and ``--coordinator``."""
    from mrcore.plan.options import EnginePlace

    engine = arguments.executor
    address = arguments.coordinator
    if arguments.token_file is not None:
        raise UsageError(f"--token-file requires --executor cluster, not {engine}: remove it")
    if arguments.verify_tasks is not None:
        raise UsageError(f"--verify-tasks requires --executor cluster, not {engine}: remove it")
    if engine == "dask" and not address:
        raise UsageError("--executor dask requires the scheduler's address: add --coordinator tcp://HOST:8786")
    return EnginePlace(engine, address or "auto")


def place_of(arguments: argparse.Namespace) -> ClusterPlace:
    """Returns the coordinator address and token file of the cluster to use.

    Raises:
        UsageError: neither ``--coordinator`` nor ``$MRCORE_COORDINATOR`` is set.
    """
    from mrcore.plan.options import ClusterPlace

    coordinator = arguments.coordinator or os.environ.get("MRCORE_COORDINATOR", "")
    if not coordinator:
        raise UsageError("no coordinator address: add --coordinator HOST, or set MRCORE_COORDINATOR")
    return ClusterPlace(coordinator, None if arguments.token_file is None else os.fsencode(arguments.token_file))


def seconds_of(text: str | None, option: str) -> float | None:
    """Parses a number of seconds, or a duration such as ``10m``, into seconds. Returns None if ``text`` is None.

    Raises:
        UsageError: the text is neither a number nor a duration.
    """
    from mrcore.windowing.times import parse_duration

    if text is None:
        return None
    return float(text) if text.isascii() and text.isdigit() else parse_duration(text, option) / 1e6


def resolve_dash_output(arguments: argparse.Namespace) -> None:
    """Makes ``-o -`` mean standard output, as ``-`` means standard input."""
    if arguments.output == "-":
        if getattr(arguments, "resume", False):
            raise UsageError("--resume cannot be used with standard output: name a directory with -o")
        arguments.output = None
        arguments.single = False


def check_input_and_output(arguments: argparse.Namespace, closed: set[int]) -> None:
    """Rejects inconsistent output options, and reading from a closed standard input."""
    if getattr(arguments, "single", False) and arguments.output is None:
        raise UsageError("--single requires an output file: add -o FILE")
    if getattr(arguments, "resume", False) and (arguments.output is None or arguments.single):
        raise UsageError("--resume requires an output directory: use -o DIR without --single")
    if arguments.output == "":
        raise UsageError("empty output path: name a directory with -o")
    if 0 in closed and "-" in arguments.paths:
        raise InputError("cannot read: standard input: it is closed")
