"""The table of the commands that prepare a corpus, and their options. :mod:`mrcore.cli.corpus_run` runs them."""

from __future__ import annotations

import argparse

from mrcore.cli import corpus_steps, corpus_summaries
from mrcore.cli.arguments.input_options import add_columnar
from mrcore.cli.arguments.options import add_compression, add_execution, add_verb
from mrcore.cli.arguments.output_options import add_output_compression, add_raw_control_chars
from mrcore.cli.corpus_command import RECORDS_NOTE, CorpusCommand, Shared
from mrcore.cli.overview import COMMANDS
from mrcore.cli.parser import Commands, Parser

_EXTRACT = """\
mrcore extract -o pages/ crawl/
mrcore extract --whole-files -o books/ 'library/**/*.txt'
"""
_CLASSIFY = """\
mrcore classify --model lid.176.ftz --keep en,de --min 0.65 -o kept/ crawl/
mrcore classify --model lid.176.ftz --partition-by label -o languages/ crawl/
mrcore classify --model quality.bin --label hq --min 0.9 -o good/ crawl/
"""
_SCORE = """\
mrcore score models.py:Educational --min 3 -o good/ crawl/ -- model.onnx
mrcore score models.py:Toxicity --column toxic --max 0.5 -o safe/ crawl/
"""
_REWRITE = """\
mrcore rewrite clean.py:fix -o fixed/ crawl/
mrcore rewrite clean.py:main_text --keep-html --columns url -o pages/ warc/
"""
_BLOCK = """\
mrcore block --domains adult/domains --urls adult/urls -o allowed/ crawl/
"""
_MASK = """\
mrcore mask -o masked/ crawl/
mrcore mask --email '<email>' --no-ip -o masked/ crawl/
"""
_MIX = """\
mrcore mix web/=0.7 code/=0.3 --tokens 10B --tokenizer tokenizer/ -o mixed/
mrcore mix a/=2 b/=1 --tokens 1B --tokenizer tokenizer/ --to npy -o shards/
"""
_TOKENIZE = """\
mrcore tokenize --tokenizer tokenizer/ --to megatron --seed 1 -o out/ clean/
mrcore tokenize --tokenizer tokenizer.json --eos '</s>' -o train.bin clean/
"""
_DEDUP = """\
mrcore dedup -o unique/ crawl/
mrcore dedup --near --keep longest --by source -o near/ crawl/
mrcore dedup --of substrings --min-bytes 300 -o trimmed/ crawl/
mrcore dedup --of lines --keep none --max-copies 6 -o trimmed/ crawl/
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
_ANY_BYTES = """\
Lines of plain text may hold any bytes. JSON, tables, sentences, substrings, --near, --normalize and --unicode-form need
valid UTF-8, and --skip-bad skips lines that are not.
"""
_MODELS = """\
In FILE.py:NAME, NAME is a function that takes a list of texts and returns a number or a dict for each text. NAME may
also be a class: each worker creates one instance, and calls it like the function.

Arguments after -- are passed as strings. A class receives them in its constructor, and a function receives them as its
last arguments.

"""
_FUNCTIONS = """\
In FILE.py:NAME, NAME is a function that takes a document's text and returns the new text, or None to remove the
document. NAME may also be a class: each worker creates one instance, and calls it like the function.

Arguments after -- are passed as strings. A class receives them in its constructor, and a function receives them as its
last arguments.

With -o DIR, each input file becomes one output file. In the private directory DIR.report, _removed.jsonl lists each
change and removal, and _report.json has totals.
"""
_SHARDS = """\
With -o DIR, the token shards are written to that directory, and the reports to DIR.report. Each shard comes with a
.csv.gz file that maps its tokens back to the documents. If the output name ends in .bin or .npy, all token ids go into
that one file instead, as nanoGPT expects.

Special tokens that appear in a document's text are encoded as plain text.
"""
_TOKENIZER_HELP = "a tokenizer.json, its directory, or a model such as openai-community/gpt2"


def add_parser(verbs: Commands) -> None:
    """Registers all corpus commands."""
    for verb, command in CORPUS_COMMANDS.items():
        parser = _add_command(verbs, verb, command)
        command.add_options(parser)
        _add_shared(parser, command.shared)


def run(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Runs a corpus command and returns the exit status."""
    from mrcore.cli.corpus_run import run_verb

    return run_verb(CORPUS_COMMANDS[arguments.verb], arguments, closed)


def _add_dedup(parser: Parser) -> None:
    parser.optional_numbers = (("--near", "0.8"),)
    add = parser.common.add_argument
    add(
        "--of",
        choices=("documents", "paragraphs", "lines", "sentences", "substrings"),
        default="documents",
        help="the unit to compare (default: documents)",
    )
    add(
        "--near",
        nargs="?",
        type=float,
        metavar="N",
        help="remove near duplicates (MinHash) with at least this similarity (default: 0.8)",
    )
    add(
        "--keep",
        default="first",
        metavar="NAME",
        help="which duplicate to keep: first (default), longest, max:COLUMN, min:COLUMN, or none for passages",
    )
    add = parser.group("passages").add_argument
    add("--min-bytes", type=int, metavar="N", help="cut only passages of N bytes or more (default: 200 for substrings)")
    add(
        "--min-units",
        type=int,
        metavar="N",
        help="cut only passages of at least N words, sentences, lines or paragraphs",
    )
    add("--max-copies", type=int, metavar="N", help="cut only passages found over N times (default: 1)")
    add = (group := parser.group("comparison")).add_argument
    add("--normalize", action="store_true", help="ignore case, punctuation and spacing, as --near does")
    add(
        "--unicode-form",
        type=str.upper,
        choices=("NFC", "NFD", "NFKC", "NFKD"),
        help="compare texts in this normalization form (default: no normalization)",
    )
    add("--within", metavar="COLUMN", help="compare only documents with the same value in this column")
    _add_against(group, "also remove duplicates of the documents in PATH, which are not written to the output")
    add = parser.group("MinHash").add_argument
    add("--ngram", type=int, metavar="N", help="words per n-gram that --near compares (default: 5)")
    add(
        "--bands",
        type=int,
        metavar="N",
        help="MinHash bands (default: set by --near; 14 for 0.8)",
    )
    add(
        "--rows",
        type=int,
        metavar="N",
        help="hashes per band (default: set by --near; 8 for 0.8)",
    )
    add("--seed", type=int, metavar="N", help="seed for the hash functions (default: 0)")
    add(
        "--clusters",
        choices=("checked", "components"),
        help="checked (default): remove a document only if it is similar to a kept one; components: keep one document "
        "of each group linked by matching MinHash bands",
    )


def _add_quality(parser: Parser) -> None:
    add = parser.common.add_argument
    add("--rules", default="gopher", metavar="NAMES", help="comma-separated rule sets: gopher (default), c4, fineweb")
    add(
        "--set",
        action="append",
        default=[],
        metavar="RULE=LIMIT",
        help="change a rule's limit, such as min_words=20 or hashes=off; repeatable",
    )
    add("--stop-words", metavar="FILE", help="word list for the stop_words rule")
    add("--words", choices=("blanks", "punctuation"), help="what separates words (default: depends on --rules)")


def _add_decontaminate(parser: Parser) -> None:
    _add_against(parser.common, "files with the test examples", required=True)
    parser.common.add_argument(
        "-n", type=int, default=13, metavar="N", help="consecutive words that must match (default: 13)"
    )
    parser.common.add_argument(
        "--ignore-common", type=int, metavar="N", help="ignore sequences that occur in more than N documents"
    )


def _add_block(parser: Parser) -> None:
    add = parser.common.add_argument
    add(
        "--domains",
        action="append",
        metavar="FILE",
        help="domains to block with their subdomains, one per line; repeatable",
    )
    add("--urls", action="append", metavar="FILE", help="URLs to block, one per line; repeatable")
    add("--url-field", default="url", metavar="COLUMN", help="column that holds the document's URL (default: url)")


def _add_mask(parser: Parser) -> None:
    add = parser.common.add_argument
    add("--email", default="email@example.com", metavar="TEXT", help="e-mail replacement (default: email@example.com)")
    add("--ip", default="192.0.2.1", metavar="TEXT", help="IP address replacement (default: 192.0.2.1)")
    add("--no-email", dest="email", action="store_const", const=None, help="keep e-mail addresses")
    add("--no-ip", dest="ip", action="store_const", const=None, help="keep IP addresses")


def _add_classify(parser: Parser) -> None:
    add = parser.common.add_argument
    add("--model", required=True, metavar="FILE|NAME", help="a .bin or .ftz file, or OWNER/NAME on Hugging Face")
    add("--keep", action="append", metavar="NAMES", help="comma-separated labels to keep; repeatable")
    add("--min", type=float, metavar="N", help="minimum probability to keep a document")
    add("--label", metavar="NAME", help="use this label's probability, not the top label's")
    add("--column", metavar="COLUMN", help="add the label as this column, and its probability as COLUMN_score")


def _add_score(parser: Parser) -> None:
    add = parser.common.add_argument
    add("--column", metavar="COLUMN", help="add the score as this column")
    add("--min", type=float, metavar="N", help="minimum score to keep a document")
    add("--max", type=float, metavar="N", help="maximum score to keep a document")
    add(
        "--columns",
        metavar="NAMES",
        help="comma-separated columns to pass to the model, each as a list after the texts",
    )
    add = parser.group("model").add_argument
    add("--batch-size", type=int, default=32, metavar="N", help="maximum number of texts per call (default: 32)")
    add("--model-memory", metavar="SIZE", help="the model's memory per worker, counted in --memory")
    add(
        "--model-version",
        metavar="TEXT",
        help="change this label to keep --resume from reusing old scores when the code and arguments are unchanged",
    )


def _add_rewrite(parser: Parser) -> None:
    add = parser.common.add_argument
    add(
        "--columns", metavar="NAMES", help="comma-separated columns to pass to the function as arguments after the text"
    )
    add("--keep-html", action="store_true", help="for WARC files: pass a page's HTML, not its main content")
    add("--headers", metavar="NAMES", help="for WARC files: comma-separated HTTP or WARC headers to add as columns")
    add = parser.group("model").add_argument
    add("--model-memory", metavar="SIZE", help="the function's memory per worker, counted in --memory")
    add(
        "--model-version",
        metavar="TEXT",
        help="change this label to keep --resume from reusing old results when the code and arguments are unchanged",
    )


def _add_stats(parser: Parser) -> None:
    parser.common.add_argument(
        "--tokens",
        metavar="FILE|NAME",
        help="count tokens with a tokenizer.json, or a model such as openai-community/gpt2",
    )
    parser.common.add_argument(
        "--special-as-text",
        action="store_true",
        help="count special tokens in the input as plain text, as tokenize does",
    )


def _add_shuffle(parser: Parser) -> None:
    parser.common.add_argument("--seed", type=int, default=0, metavar="N", help="random seed (default: 0)")
    parser.common.add_argument(
        "-R", "--reducers", type=int, metavar="N", help="number of output files (default: one per 256 MiB)"
    )


def _add_mix(parser: Parser) -> None:
    add = parser.common.add_argument
    add("--tokens", required=True, metavar="N", help="total token budget, such as 500M or 10B")
    add("--tokenizer", required=True, metavar="FILE|NAME", help=_TOKENIZER_HELP)
    add("--max-epochs", type=float, default=4, metavar="N", help="repeat a source at most N times (default: 4)")
    add("--seed", type=int, default=0, metavar="N", help="seed for sampling and shuffling (default: 0)")
    add("-R", "--reducers", type=int, metavar="N", help="number of output files (default: one per 256 MiB)")
    _add_shards(parser, "write token shards instead of documents")


def _add_tokenize(parser: Parser) -> None:
    parser.common.add_argument("--tokenizer", required=True, metavar="FILE|NAME", help=_TOKENIZER_HELP)
    parser.common.add_argument("--seed", type=int, metavar="N", help="shuffle with this seed (default: keep the order)")
    _add_shards(parser, "shard format (default: megatron); use npy for OLMo")


def _add_shards(parser: Parser, format_help: str) -> None:
    """Adds the options for writing token shards. ``format_help`` is the help text of ``--to``."""
    parser.common.add_argument("--to", choices=("megatron", "nanotron", "npy"), help=format_help)
    add = parser.group("shards").add_argument
    add("--eos", metavar="TOKEN", help="token to write after each document (default: from tokenizer_config.json)")
    add("--no-eos", dest="eos", action="store_const", const=False, help="write no end token")
    add("--bos", metavar="TOKEN", help="token to write before each document (default: none)")
    add(
        "--dtype",
        choices=("uint16", "int32", "uint32"),
        help="token id type (default: the smallest that fits; for a single .bin file, uint16)",
    )
    add("--shard-tokens", metavar="N", help="start a new shard after N tokens, such as 100M (default: 2^30)")


def _add_command(verbs: Commands, verb: str, command: CorpusCommand) -> Parser:
    """Registers one corpus command with its operands, and returns its parser."""
    operands = "PATH=WEIGHT ..." if command.has_weights else "[PATH ...]"
    if command.runs_user_code:
        operands = f"FILE.py[:NAME] {operands} [-- ARG ...]"
    parser = add_verb(
        verbs,
        f"{verb} [options] {operands}",
        COMMANDS["corpora"][verb],
        command.examples,
        command.notes,
        about=command.about,
        takes_bytes=command.takes_bytes,
    )
    if command.runs_user_code:
        parser.add_argument("job", metavar="FILE.py[:NAME]", help="Python file, and the class or function in it")
        parser.set_defaults(job_arguments=[])
    kinds = "WET or WARC files" if command.reads_archives else "JSON Lines, Parquet, Arrow, text, WET or WARC files"
    metavar = "PATH=WEIGHT" if command.has_weights else "PATH"
    parser.add_argument("paths", nargs="*", metavar=metavar, default=[], help=kinds)
    parser.set_defaults(
        run=run,
        output=None,
        field=None,
        mark=None,
        by=None,
        reducers=None,
        against=None,
        against_field=None,
        report=None,
        partition_by=None,
        html=False,
        tokenizer=None,
        to=None,
        keep_html=False,
        headers=None,
    )
    return parser


def _add_against(group: argparse._ActionsContainer, help_text: str, *, required: bool = False) -> None:
    """Adds ``--against`` and ``--against-field``, which select the reference documents."""
    group.add_argument("--against", action="append", required=required, metavar="PATH", help=f"{help_text}; repeatable")
    group.add_argument(
        "--against-field",
        metavar="NAMES",
        help="comma-separated text columns of the --against files (default: --field)",
    )


def _add_shared(parser: Parser, shared: Shared) -> None:
    """Adds the selected shared options, and the input and execution options of all corpus commands."""
    add = parser.common.add_argument
    output_group = parser.group("output")
    input_group = parser.group("input")
    if Shared.FIELD in shared:
        add(
            "--field",
            metavar="COLUMN",
            help="text column, such as page.body, or a comma-separated list of columns (default: text)",
        )
    if Shared.BY in shared:
        add("--by", metavar="COLUMN", help="report the totals for each value of this column")
    if Shared.MARK in shared:
        output_group.add_argument(
            "--mark",
            metavar="COLUMN",
            help="keep every document, and record in this column whether it would have been removed",
        )
    if Shared.REPORTS in shared:
        output_group.add_argument(
            "--report", metavar="PATH", help="a directory or a URL for the reports (default: DIR.report)"
        )
        output_group.add_argument("--html", action="store_true", help="add _report.html, with plots and examples")
    if Shared.REPORT_TOKENIZER in shared:
        output_group.add_argument(
            "--tokenizer",
            metavar="FILE|NAME",
            help="measure the --html report in this tokenizer's tokens instead of bytes",
        )
    if Shared.PARTITION_BY in shared:
        output_group.add_argument(
            "--partition-by", metavar="COLUMN", help="write a directory COLUMN=VALUE for each value"
        )
    if Shared.OUTPUT in shared:
        default = " (default: standard output)" if Shared.DOCUMENT_OUTPUT in shared else ""
        add("-o", "--output", metavar="PATH", help=f"a directory, a file or a URL{default}")
        add("--overwrite", action="store_true", help="replace existing output")
        add("--resume", action="store_true", help="resume the job in -o DIR; do nothing if it is done")
        output_group.add_argument(
            "--single",
            action="store_true",
            help="write the output as one file; reports are then written only with --report, --by or --html",
        )
    if Shared.DOCUMENT_OUTPUT in shared:
        add_output_compression(output_group)
        add_raw_control_chars(output_group)
    elif Shared.OUTPUT in shared:
        parser.set_defaults(output_compression="auto", raw_control_chars=False)
    add("-j", "--workers", type=int, metavar="N", help="worker processes, 0 for none (default: one per core)")
    add("--memory", metavar="SIZE", help="total memory budget (default: half of available RAM)")
    input_group.add_argument(
        "--format",
        choices=("jsonl", "parquet", "arrow", "text", "warc"),
        help="input format (default: detected from the file name or content)",
    )
    input_group.add_argument("--whole-files", action="store_true", help="each file is a document, with its path as id")
    input_group.add_argument(
        "--duplicates",
        choices=("error", "last"),
        default="error",
        help="if a JSON object has the text field twice, fail (default) or use the last value",
    )
    add_columnar(input_group)
    add_compression(input_group)
    add_execution(parser)


_WRITES = Shared.OUTPUT | Shared.DOCUMENT_OUTPUT
_REPORTS = Shared.BY | Shared.REPORTS
_COPIES = _WRITES | _REPORTS | Shared.REPORT_TOKENIZER | Shared.PARTITION_BY
EDITOR_OPTIONS = _COPIES | Shared.FIELD
FILTER_OPTIONS = EDITOR_OPTIONS | Shared.MARK

CORPUS_COMMANDS = {
    "extract": CorpusCommand(
        "Extract documents from web archives (WET or WARC files), and write them as JSON Lines. For example, "
        "a.warc.wet.gz becomes a.jsonl.gz. With --whole-files, each input file is one document.",
        _EXTRACT,
        lambda parser: None,
        _COPIES,
        None,
        corpus_summaries.written,
        reads_archives=True,
    ),
    "dedup": CorpusCommand(
        "Remove exact or near duplicates of documents, or cut repeated paragraphs, lines, sentences or substrings.",
        _DEDUP,
        _add_dedup,
        FILTER_OPTIONS,
        corpus_steps.dedup,
        corpus_summaries.removed,
        notes=f"{RECORDS_NOTE}\n{_ANY_BYTES}",
        takes_bytes=True,
    ),
    "quality": CorpusCommand(
        "Remove low-quality documents, using the filtering rules published for the Gopher, C4 or FineWeb "
        "training data.",
        _QUALITY,
        _add_quality,
        FILTER_OPTIONS,
        corpus_steps.quality,
        corpus_summaries.removed,
    ),
    "decontaminate": CorpusCommand(
        "Keep test data out of a training corpus, by removing documents that share a sequence of words (13 "
        "by default) with an example from a test set.",
        _DECONTAMINATE,
        _add_decontaminate,
        FILTER_OPTIONS,
        corpus_steps.decontaminate,
        corpus_summaries.removed,
    ),
    "block": CorpusCommand(
        "Remove documents whose domain or URL is on a list.",
        _BLOCK,
        _add_block,
        _COPIES | Shared.MARK,
        corpus_steps.block,
        corpus_summaries.removed,
    ),
    "mask": CorpusCommand(
        "Replace e-mail addresses and public IPv4 addresses with placeholders. This alone does not make the "
        "documents anonymous.",
        _MASK,
        _add_mask,
        EDITOR_OPTIONS,
        corpus_steps.mask,
        corpus_summaries.masked,
    ),
    "classify": CorpusCommand(
        "Label documents with a fastText model, and remove the unwanted ones.",
        _CLASSIFY,
        _add_classify,
        FILTER_OPTIONS,
        corpus_steps.classify,
        corpus_summaries.removed,
    ),
    "score": CorpusCommand(
        "Score documents with a model written in Python, and remove those that score below --min or above --max.",
        _SCORE,
        _add_score,
        FILTER_OPTIONS,
        corpus_steps.score,
        corpus_summaries.removed,
        notes=_MODELS + RECORDS_NOTE,
        runs_user_code=True,
    ),
    "rewrite": CorpusCommand(
        "Replace the text of each document with the result of a Python function.",
        _REWRITE,
        _add_rewrite,
        EDITOR_OPTIONS,
        corpus_steps.rewrite,
        corpus_summaries.changed,
        notes=_FUNCTIONS,
        runs_user_code=True,
    ),
    "stats": CorpusCommand(
        "Print a corpus's size, its document lengths and its share of duplicates.",
        _STATS,
        _add_stats,
        Shared.FIELD | Shared.BY,
        None,
        None,
        notes="",
    ),
    "shuffle": CorpusCommand(
        "Write records unchanged, in a random order determined by the seed.",
        _SHUFFLE,
        _add_shuffle,
        _WRITES,
        corpus_steps.shuffle,
        None,
        notes="",
        takes_bytes=True,
    ),
    "mix": CorpusCommand(
        "Mix several sources into one shuffled training set. A source's weight sets its share of the total "
        "--tokens. The output is documents, or token ids with --to.",
        _MIX,
        _add_mix,
        _WRITES | _REPORTS | Shared.FIELD | Shared.SHARDS,
        None,
        corpus_summaries.mixed,
        notes="",
        has_weights=True,
    ),
    "tokenize": CorpusCommand(
        "Tokenize documents, and write the token ids to binary files (shards) for training a language model.",
        _TOKENIZE,
        _add_tokenize,
        Shared.OUTPUT | _REPORTS | Shared.FIELD | Shared.SHARDS,
        None,
        corpus_summaries.tokenized,
        notes=_SHARDS,
    ),
}
"""The only list of what each corpus command does. ``docs/internals/extending.md`` explains how to add a row."""
