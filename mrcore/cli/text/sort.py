"""``mrcore sort``: sorts lines, with the options, output and exit status of GNU sort in the C locale."""

from __future__ import annotations

import argparse
import os
import re

from mrcore.cli.arguments.encoding_options import add_encoding, decoding_in
from mrcore.cli.arguments.input_options import add_store
from mrcore.cli.arguments.options import add_execution
from mrcore.cli.arguments.output_options import add_output_compression, add_raw_control_chars
from mrcore.cli.parser import Commands, Parser, add_command
from mrcore.cli.text.gnu_options import parse_gnu
from mrcore.errors import UsageError, shown
from mrcore.version import __version__

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.formats.text.line_order import LineOrder

ERROR_STATUS = 2
"""The exit status of every failure, because 1 means that ``-c`` found the input unsorted."""

_EXAMPLES = """\
mrcore sort names.txt
mrcore sort -t, -k3,3nr -k1,1 -o sales.csv sales.csv
mrcore sort -u -S 2G -o all.txt.zst logs/*.gz
mrcore sort -o sorted/ --reducers 16 --resume huge.txt
mrcore sort --record-size 100 --record-key 0:10 -o out.bin in.bin
"""
_NOTES = """\
A sort key (-k) has the form START[,END]. For example, -k2,2 sorts by the second field, and -k2 by everything from that
field to the end of the line. START and END are each written FIELD[.CHAR], and both numbers count from 1.

Either position in a sort key may be followed by ordering letters (bdfghiMnrV), which replace the global ordering
options for that key. For example, -k3,3nr sorts by the third field numerically, in reverse.

When two lines have equal keys, the whole lines are compared byte by byte, unless -s or -u is given.

FILE is a file, or - for standard input. Compressed files are decompressed. With --executor cluster, HOST:PATH is a file
on a worker, and cluster:NAME is a dataset stored on the workers.

A plain number after -S is in KiB. For another unit, add b (bytes), K, M, G, T, P or E, or % for a percentage of
physical memory.

The exit status is 1 if -c or -C finds a line out of order, and 2 after an error.
"""
_ORDERINGS = {
    "b": ("--ignore-leading-blanks", "skip blanks at the start of a key"),
    "d": ("--dictionary-order", "compare only letters, digits and blanks"),
    "f": ("--ignore-case", "compare a-z as A-Z"),
    "g": ("--general-numeric-sort", "compare as floating-point numbers, such as 1e-3"),
    "h": ("--human-numeric-sort", "compare as sizes, such as 2K and 1G"),
    "i": ("--ignore-nonprinting", "compare only printable ASCII characters"),
    "M": ("--month-sort", "compare as months, from JAN to DEC"),
    "n": ("--numeric-sort", "compare as decimal numbers of any length"),
    "V": ("--version-sort", "compare as version numbers, so 1.9 is before 1.10"),
    "r": ("--reverse", "sort in descending order"),
}
_SORT_WORDS = {"general-numeric": "g", "human-numeric": "h", "month": "M", "numeric": "n", "version": "V"}
_REFUSED = {
    **dict.fromkeys(
        ("-R", "--random-sort", "--random-source"),
        "use shuf for a random order, or --reducers to set the number of part files",
    ),
    "--debug": "use --dry-run to print the keys and the plan",
    "+": "write keys with -k, which counts from 1, or put ./ before the name of a file",
}
_GNU_FLAGS = (
    *[flag for flag, _ in _ORDERINGS.values()],
    *[flag for flag in _REFUSED if flag.startswith("--")],
    "--batch-size",
    "--buffer-size",
    "--check",
    "--compress-program",
    "--field-separator",
    "--files0-from",
    "--help",
    "--key",
    "--merge",
    "--output",
    "--parallel",
    "--sort",
    "--stable",
    "--temporary-directory",
    "--unique",
    "--version",
    "--zero-terminated",
)
_UNITS = "bKMGTPE"


def add_parser(verbs: Commands) -> None:
    """Registers ``mrcore sort``."""
    about = "Sort lines, with the same options and output as GNU sort under LC_ALL=C."
    parser = add_command(
        verbs,
        "sort [options] [FILE ...]",
        "sort lines, like GNU sort",
        _EXAMPLES,
        _NOTES,
        about=about,
        is_grouped=True,
        help_flags=("--help",),
    )
    parser.set_defaults(run=run, failure_status=ERROR_STATUS, skip_bad=0, skipped=None)
    parser.parse_words = parse
    parser.add_argument("paths", nargs="*", metavar="FILE", default=[], help="input files (default: standard input)")
    add = parser.common.add_argument
    add("-k", "--key", action="append", default=[], metavar="KEY", help="sort by this key; repeat it to break ties")
    add("-t", "--field-separator", action="append", metavar="CHAR", help="field separator (default: runs of blanks)")
    add("-u", "--unique", action="store_true", help="keep only the first of the lines with equal keys")
    add("-s", "--stable", action="store_true", help="keep lines with equal keys in input order")
    add(
        "-o",
        "--output",
        action="append",
        dest="outputs",
        metavar="PATH",
        help="output file, which may replace an input, or DIR/ to write several files in order (default: standard "
        "output)",
    )
    add("-S", "--buffer-size", action="append", metavar="SIZE", help="memory budget (default: half of available RAM)")
    add("-T", "--temporary-directory", dest="tmp", metavar="DIR", help="temporary directory (default: $TMPDIR or /tmp)")
    add("--parallel", type=int, metavar="N", help="maximum worker processes (default: one per core)")
    add("--version", action="version", version=f"mrcore {__version__}")
    _add_orderings(parser)
    _add_modes(parser)
    _add_files(parser)
    add = parser.group("execution").add_argument
    add("-j", "--workers", type=int, metavar="N", help="use exactly N worker processes, even for small input (0: none)")
    add("--memory", metavar="SIZE", help="memory budget; unlike -S, fail if it is too small")
    add("--batch-size", type=int, metavar="N", help="accepted for compatibility, and ignored")
    add("--compress-program", metavar="NAME", help="accepted for compatibility, and ignored")
    add_execution(parser, may_skip=False)


def _add_orderings(parser: Parser) -> None:
    add = parser.group("ordering").add_argument
    for letter, (flag, text) in _ORDERINGS.items():
        add(f"-{letter}", flag, action="append_const", const=letter, dest="letters", default=[], help=text)
    add("--sort", action="append", default=[], choices=tuple(_SORT_WORDS), help="the same as -g, -h, -M, -n or -V")


def _add_modes(parser: Parser) -> None:
    add = parser.group("mode").add_argument
    add("-c", action="append_const", const="diagnose-first", dest="check", help="report the first line out of order")
    add("-C", action="append_const", const="quiet", dest="check", help="like -c, but only set the exit status")
    add(
        "--check",
        action="append",
        nargs="?",
        const="diagnose-first",
        choices=("diagnose-first", "quiet", "silent"),
        help="the same as -c; --check=quiet and --check=silent are the same as -C",
    )
    add("-m", "--merge", action="store_true", help="merge files that are sorted already")


def _add_files(parser: Parser) -> None:
    add = parser.group("input").add_argument
    add("-z", "--zero-terminated", action="store_true", help="lines end with NUL, not newline")
    add("--files0-from", metavar="FILE", help="read the names of the inputs from FILE, each ended by NUL")
    add("--record-size", type=int, metavar="N", help="sort fixed-size records of N bytes instead of lines")
    add(
        "--record-key",
        action="append",
        default=[],
        metavar="A:B",
        help="with --record-size, sort by the B bytes that start at offset A (counted from 0); may be repeated",
    )
    add("--compression", choices=("auto", "none"), default="auto", help="none: do not decompress the input")
    add_encoding(parser.group("input"))
    add_store(parser.group("input"))
    output = parser.group("output")
    output.add_argument(
        "--reducers", type=int, metavar="N", help="number of output files in -o DIR/ (default: one per 256 MiB)"
    )
    output.add_argument("--overwrite", action="store_true", help="replace existing output in -o DIR/")
    output.add_argument("--resume", action="store_true", help="resume the job in -o DIR/; do nothing if it is done")
    add_output_compression(output)
    add_raw_control_chars(output)


def parse(parser: Parser, words: Sequence[str]) -> argparse.Namespace:
    """Parses and validates the words after ``mrcore sort``."""
    arguments = parse_gnu(parser, words, _GNU_FLAGS, _REFUSED)
    arguments.output = _only(arguments.outputs, "multiple output files: give -o once")
    checks = ["quiet" if mode == "silent" else mode for mode in arguments.check or ()]
    arguments.check = _only(checks, "options '-cC' are incompatible: remove one")
    arguments.buffer_size = max(map(_buffer_bytes, arguments.buffer_size or ()), default=None)
    for flag, minimum in ("--parallel", 1), ("--batch-size", 2), ("--record-size", 1):
        if (number := getattr(arguments, flag[2:].replace("-", "_"))) is not None and number < minimum:
            raise UsageError(f"{flag} out of range: {number}: write {minimum} or more")
    arguments.decoding = decoding_in(arguments)
    if arguments.decoding and arguments.record_size:
        raise UsageError(
            "--record-size cannot be combined with --encoding or --errors, which change the number of bytes: remove "
            "--encoding and --errors"
        )
    if arguments.check and arguments.output is not None:
        raise UsageError("options '-co' are incompatible: a check writes no output: remove -o")
    if arguments.files0_from is not None and arguments.paths:
        raise UsageError(
            f"extra operand {shown(arguments.paths[0])!r}: --files0-from names all inputs: remove the operand"
        )
    return arguments


def _only(values: Sequence[str] | None, conflict: str) -> str | None:
    """Returns the value of an option that may be repeated, but only with the same value."""
    if values and len(set(values)) > 1:
        raise UsageError(conflict)
    return values[0] if values else None


def _buffer_bytes(text: str) -> int:
    """Parses a ``-S`` size such as ``512M`` or ``25%`` into bytes. As in GNU sort, the default unit is KiB."""
    match = re.fullmatch(r"\s*\+?(\d{1,30}|(?=[A-Za-z]))([bkKmMgGtTPE%]?)", text, re.ASCII)
    if match is None:
        raise UsageError(f"invalid -S argument {shown(text)!r}: write a whole number and a unit, such as 512M or 25%")
    number = int(match[1] or 1)
    unit = match[2] or "K"
    if unit == "%":
        size = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") * number // 100
    else:
        size = number << 10 * _UNITS.index(unit if unit == "b" else unit.upper())
    if size >> 64:
        raise UsageError(f"-S argument {shown(text)!r} is too large: write less than 16E")
    return size


def run(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Runs ``mrcore sort`` and returns the exit status."""
    from mrcore.cli.text.sort_run import run_sort

    return run_sort(_order_of(arguments), arguments, closed)


def _order_of(arguments: argparse.Namespace) -> LineOrder:
    """Returns the sort order defined by the key, ordering and record options."""
    from mrcore.formats.text.sort_options import line_order, separator_byte

    if len({separator_byte(text) for text in arguments.field_separator or ()}) > 1:
        raise UsageError("incompatible tabs: give -t once")
    return line_order(
        arguments.key,
        "".join([*arguments.letters, *[_SORT_WORDS[word] for word in arguments.sort]]),
        separator=arguments.field_separator and arguments.field_separator[0],
        stable=arguments.stable,
        unique=arguments.unique,
        zero_terminated=arguments.zero_terminated,
        record_size=arguments.record_size or 0,
        record_keys=arguments.record_key,
    )
