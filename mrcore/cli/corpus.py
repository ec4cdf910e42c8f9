"""``mrcore dedup``, ``quality``, ``decontaminate``, ``stats`` and ``shuffle``, which prepare a corpus."""

from __future__ import annotations

import argparse
import os

from mrcore.cli.arguments.input_options import add_columnar, columnar_form_of
from mrcore.cli.arguments.options import (
    add_compression,
    add_execution,
    add_verb,
    check_streams,
    options_of,
    settle_output,
)
from mrcore.cli.arguments.output_options import add_output_compression, add_raw_control_chars
from mrcore.cli.overview import COMMANDS
from mrcore.cli.parser import Commands, Parser
from mrcore.cli.printing.output import check_open, write_out
from mrcore.errors import UsageError, shown
from mrcore.notes import note

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.corpus.steps import Verb
    from mrcore.plan.nodes import Scan, Table
    from mrcore.runtime.results import JobResult

_DEDUP = """\
mrcore dedup -o unique/ crawl/
mrcore dedup --near --keep longest --by source -o near/ crawl/
mrcore dedup --of lines -o trimmed/ crawl/
"""
_QUALITY = """\
mrcore quality --rules gopher -o good/ crawl/
mrcore quality --set min_words=20 --mark quality -o marked/ crawl/
"""
_DECONTAMINATE = """\
mrcore decontaminate --against evals/ -o clean/ crawl/
mrcore decontaminate --against evals/ --against-field question,answer a.jsonl
"""
_STATS = """\
mrcore stats crawl/
mrcore stats --by source --json crawl/
"""
_SHUFFLE = """\
mrcore shuffle --seed 1 -R 4 -o train/ crawl/
mrcore shuffle names.txt
"""
_RECORDS = """\
Kept records are copied unchanged. -o DIR gets a file for each input file, with its name and compression, the list
_removed.jsonl with the reason for each removal, and the totals in _report.json; --report DIR puts these
elsewhere.
"""


def add_parser(verbs: Commands) -> None:
    """Adds the commands."""
    parser = _add(verbs, "dedup", _DEDUP, "Remove documents, paragraphs or lines that equal or resemble a kept one.")
    parser.optional_numbers = (("--near", "0.8"),)
    add = parser.common.add_argument
    add("--of", choices=("documents", "paragraphs", "lines"), default="documents", help="(default: documents)")
    add("--near", nargs="?", type=float, metavar="N", help="by MinHash, from this similarity on (default: 0.8)")
    add("--keep", default="first", metavar="NAME", help="first (default), longest, max:COLUMN or min:COLUMN")
    add = (group := parser.group("comparison")).add_argument
    add("--normalize", action="store_true", help="ignore case, punctuation and spacing, as --near does")
    add(
        "--unicode-form",
        type=str.upper,
        choices=("NFC", "NFD", "NFKC", "NFKD"),
        help="compare texts in this normalization form (default: as they are)",
    )
    add("--within", metavar="COLUMN", help="compare only documents with the same value here")
    _add_against(group, "documents that count as kept, and are not written")
    add("--ngram", type=int, metavar="N", help="words of a shingle (default: 5)")
    add("--bands", type=int, metavar="N", help="bands of a signature (default: by --near; 14 at 0.8)")
    add("--rows", type=int, metavar="N", help="hashes of a band (default: by --near; 8 at 0.8)")
    add("--seed", type=int, metavar="N", help="of the hash functions (default: 0)")
    add(
        "--clusters",
        choices=("checked", "components"),
        help="compare with kept documents (default), or keep one of each component",
    )
    _add_common(parser, "dedup")

    parser = _add(verbs, "quality", _QUALITY, "Remove documents that fail the rules of Gopher, C4 or FineWeb.")
    add = parser.common.add_argument
    add("--rules", default="gopher", metavar="NAMES", help="gopher (default), c4, fineweb, or several with commas")
    add("--set", action="append", default=[], metavar="RULE=LIMIT", help="min_words=20, hashes=off; repeatable")
    add("--stop-words", metavar="FILE", help="the words for the rule stop_words")
    add("--words", choices=("blanks", "punctuation"), help="where words end (default: by --rules)")
    _add_common(parser, "quality")

    parser = _add(verbs, "decontaminate", _DECONTAMINATE, "Remove documents that share n words with a test example.")
    _add_against(parser.common, "the examples", required=True)
    parser.common.add_argument("-n", type=int, default=13, metavar="N", help="words that must match (default: 13)")
    parser.common.add_argument(
        "--ignore-common", type=int, metavar="N", help="ignore sequences that more than N documents have"
    )
    _add_common(parser, "decontaminate")

    parser = _add(verbs, "stats", _STATS, "Print the size, text lengths and share of duplicates of a corpus.", "")
    parser.common.add_argument(
        "--tokens",
        metavar="FILE|NAME",
        help="count tokens with a tokenizer.json, or a model such as openai-community/gpt2",
    )
    _add_common(parser, "stats")

    parser = _add(verbs, "shuffle", _SHUFFLE, "Write records unchanged, in a random order that the seed decides.", "")
    parser.common.add_argument("--seed", type=int, default=0, metavar="N", help="of the order (default: 0)")
    parser.common.add_argument("-R", "--reducers", type=int, metavar="N", help="part files (default: one per 256 MiB)")
    _add_common(parser, "shuffle")


def _add(verbs: Commands, verb: str, examples: str, about: str, notes: str = _RECORDS) -> Parser:
    usage, summary = f"{verb} [options] [PATH ...]", COMMANDS["corpora"][verb]
    parser = add_verb(verbs, usage, summary, examples, notes, about=about, takes_bytes=verb == "shuffle")
    parser.add_argument("paths", nargs="*", metavar="PATH", default=[], help="JSON Lines, Parquet, Arrow or text files")
    parser.set_defaults(
        run=run, output=None, field=None, mark=None, by=None, reducers=None, against=None, against_field=None,
        report=None,
    )  # fmt: skip
    return parser


def _add_against(group: argparse._ActionsContainer, what: str, *, required: bool = False) -> None:
    group.add_argument("--against", action="append", required=required, metavar="PATH", help=f"{what}; repeatable")
    group.add_argument("--against-field", metavar="NAMES", help="their text columns a,b (default: --field)")


def _add_common(parser: Parser, verb: str) -> None:
    add, output, given = parser.common.add_argument, parser.group("output"), parser.group("input")
    if verb != "shuffle":
        add("--field", metavar="COLUMN", help="the text column, such as content or page.body (default: text)")
        add("--by", metavar="COLUMN", help="report the totals for each value of this column")
    if verb not in ("shuffle", "stats"):
        output.add_argument("--mark", metavar="COLUMN", help="remove nothing, and add the verdict as this column")
        output.add_argument("--report", metavar="PATH", help="a directory or a URL for the reports (default: -o DIR)")
    if verb != "stats":
        add("-o", "--output", metavar="PATH", help="a directory, a file or a URL (default: standard output)")
        add("--overwrite", action="store_true", help="replace existing output")
        add("--resume", action="store_true", help="resume the job in -o DIR; do nothing if it is done")
        output.add_argument("--single", action="store_true", help="write -o as one file; reports need --report")
        add_output_compression(output)
        add_raw_control_chars(output)
    add("-j", "--workers", type=int, metavar="N", help="worker processes (default: cores; 0: none)")
    add("--memory", metavar="SIZE", help="total memory budget (default: half of available)")
    given.add_argument(
        "--format", choices=("jsonl", "parquet", "arrow", "text"), help="(default: by file name, else by content)"
    )
    given.add_argument(
        "--duplicates",
        choices=("error", "last"),
        default="error",
        help="if an object has the text's key twice, fail (default) or take the last",
    )
    add_columnar(given)
    add_compression(given)
    add_execution(parser)


def _step_of(given: argparse.Namespace, field: str) -> Verb:
    from mrcore.corpus import steps
    from mrcore.corpus.quality_rules import quality_rules

    if given.against_field is not None and not given.against:
        raise UsageError("--against-field requires reference documents: add --against PATH")
    fields = steps.against_fields(given.against_field, field) if given.against else ()
    if given.verb == "dedup":
        minhash = {name: getattr(given, name) for name in ("ngram", "bands", "rows", "seed", "clusters")}
        return steps.dedup_step(
            field, given.of, given.near, given.normalize, given.keep, given.within, fields, given.unicode_form,
            **minhash,
        )  # fmt: skip
    if given.verb == "decontaminate":
        return steps.Decontaminate(field, fields, given.n, given.ignore_common)
    if given.verb == "shuffle":
        return steps.Shuffle(given.seed)
    from mrcore.plan.stop_words import read_words

    words = None if given.stop_words is None else list(map(os.fsdecode, read_words(given.stop_words)))
    settings = dict([one.partition("=")[::2] for one in given.set])
    return steps.Quality(quality_rules([*filter(None, given.rules.split(","))], settings, words, given.words), field)


def _files_of(arguments: argparse.Namespace, paths: Sequence[str], form: str | None, field: str | None) -> Scan | Table:
    from msgspec.structs import replace

    from mrcore.corpus.sources import documents_in
    from mrcore.formats.row_form import Columnar, file_format

    files = documents_in(
        paths, form, field, all_files=arguments.all_files, raw=arguments.compression == "none",
        keeps_last=arguments.duplicates == "last",
    )  # fmt: skip
    if isinstance(files.form, Columnar):
        return replace(files, form=columnar_form_of(arguments, file_format(files.form).name))
    return files


def run(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Runs one of the verbs and returns the exit status."""
    from mrcore.cli.jobs.graph_run import perform, refuse_terminal, report, sink_of
    from mrcore.corpus import sources, steps
    from mrcore.corpus.planning import curated, ended
    from mrcore.formats.arrow.arrow_library import NumPy
    from mrcore.formats.row_form import Columnar
    from mrcore.plan.physical.lower import graph_of
    from mrcore.runtime.sinks.spelling import COMMAND

    NumPy.is_wanted = not arguments.requests.is_installed
    settle_output(arguments)
    check_streams(arguments, closed)
    if arguments.output is None or arguments.json or arguments.dry_run:
        check_open()
    field, sink = steps.name_of("--field", "text" if arguments.field is None else arguments.field), None
    step = None if arguments.verb == "stats" else _step_of(arguments, field)
    if step is not None and arguments.json and arguments.output is None:
        raise UsageError("--json requires an output path: add -o PATH")
    files = _files_of(arguments, arguments.paths, arguments.format, arguments.field)
    reports = None
    if step is None:
        end = ended(files, steps.stats_step(field, arguments.by, arguments.tokens))
    else:
        against = arguments.against and _files_of(arguments, arguments.against, None, arguments.against_field)
        if (sink := sink_of(arguments)) is not None and isinstance(files.form, Columnar):
            refuse_terminal(sink, "columnar data")
        if arguments.report is not None:
            reports = sources.report_sink(
                os.fsencode(arguments.report), arguments.target, COMMAND._replace(output="--report"),
                overwrite=arguments.overwrite, resume=arguments.resume,
            )  # fmt: skip
        write = sources.write_step(
            arguments.target, arguments.output_compression, arguments.mark, arguments.by, arguments.reducers,
            has_report_folder=reports is not None,
        )  # fmt: skip
        end = ended(curated(files, step, against), write)
    graph, options = graph_of(end), options_of(arguments)
    result = None if arguments.dry_run else perform(graph, options, arguments, sink, report_sink=reports)
    report(graph, options, arguments, result)
    if result is not None and step is None and not arguments.json:
        _print_rows(result)
    elif result is not None and arguments.verb not in ("stats", "shuffle") and not arguments.quiet:
        note(_summary(arguments, result.counters))
    return 0


def _print_rows(result: JobResult) -> None:
    from mrcore.cli.printing.tables import table

    def cell(value: object, is_key: bool) -> str:
        return (
            "null"
            if value is None
            else shown(str(value))
            if is_key
            else f"{value:{',' if type(value) is int else '.3f'}}"
        )

    if rows := result.elements:
        has_key = next(iter(rows[0])) != "documents"
        cells = [[cell(value, has_key and not at) for at, value in enumerate(row.values())] for row in rows]
        write_out("\n".join(table(list(map(shown, rows[0])), cells)))


def _summary(arguments: argparse.Namespace, counters: dict[str, int]) -> str:
    removed, changed = counters["documents_removed"], counters["documents_changed"]
    total = counters["records_out"] + (0 if arguments.mark else removed)
    said = f"{removed:,} of {total:,} documents {'marked for removal' if arguments.mark else 'removed'}"
    said += f", and lines of {changed:,} more" * bool(changed)
    if arguments.mark or not removed + changed:
        return said
    folder = arguments.report or (None if arguments.single else arguments.output)
    return f"{said}: " + (f"see {shown(os.path.join(folder, '_removed.jsonl'))}" if folder else "-o DIR lists them")
