"""``mrcore grep``: prints matching lines, with the options, output and exit status of GNU grep in the C locale."""

from __future__ import annotations

import argparse

from mrcore.cli.arguments.encoding_options import add_encoding
from mrcore.cli.arguments.input_options import add_store
from mrcore.cli.arguments.output_options import add_output_compression, add_raw_control_chars
from mrcore.cli.parser import Commands, Parser, add_command
from mrcore.cli.text.gnu_options import parse_gnu
from mrcore.errors import UsageError
from mrcore.version import __version__

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

NO_MATCH = 1
"""The exit status if no line was selected."""
ERROR_STATUS = 2
"""The exit status of every failure."""

_EXAMPLES = """\
mrcore grep -n timeout app.log
mrcore grep -c -i 'disk full' logs/
mrcore grep -oE 'user=[a-z0-9]+' logs/*.gz
mrcore grep -F -w -f ids.txt --output found.txt s3://bucket/logs/
"""
_NOTES = """\
PATTERN is a basic regular expression, unless -E or -F is given. If it has several lines, each line is a separate
pattern. Back-references are not supported.

By default, text is matched byte by byte, so -i, -w and classes such as [[:alpha:]] cover only ASCII. With --unicode or
--encoding, text is matched by characters, as with LC_ALL=C.UTF-8.

Some searches need the RE2 regex library, which is installed with mrcore[arrow]. These are most --unicode searches, and
patterns that compile to a large automaton, such as 'a.{30}b.*c'. A byte-by-byte search for fixed strings never needs
RE2, however many strings there are.

-o must print the longest match, which the RE2 library does not always find. In a search that uses RE2, mrcore therefore
rejects -o if the pattern could give a shorter match.

PATH is a file, a directory, a quoted glob, a URL, or - for standard input. Compressed files are decompressed. A
directory is searched recursively in path order. By default, the search follows symlinks, and visits each directory
once.

mrcore searches several files, or several parts of a large file, in parallel. The output is still in input order.

The exit status is 0 if a line was selected, 1 if none was, and 2 after an error. With -q, a selected line gives status
0 even after an error. If a file cannot be read, the other files are still searched.
"""
_REFUSALS = {
    ("-P", "--perl-regexp"): "use -E, with [0-9] for \\d; for \\K or look-around, pipe the output of -o through cut",
    ("-I",): "all files are searched as text: leave files out with --include or --exclude",
    ("-b", "--byte-offset"): "use -n for line numbers",
    ("-z", "--null-data"): "lines end with a newline: convert the input with tr '\\0' '\\n'",
    ("-Z", "--null"): "convert the output of -l with tr '\\n' '\\0'",
    ("-T", "--initial-tab"): "remove it",
    ("-d", "--directories"): "directories are always searched: leave some out with --exclude-dir",
    ("-D", "--devices"): "devices and pipes are read only if they are named",
    ("--exclude-from",): "give each pattern with --exclude",
    ("--group-separator", "--no-group-separator"): "remove the separators with mrcore grep -vx -e --",
}
_REFUSED = {flag: remedy for flags, remedy in _REFUSALS.items() for flag in flags}
# The long options that mrcore adds to those of GNU grep.
_OWN_FLAGS = (
    "--memory", "--output", "--output-compression", "--overwrite", "--raw-control-chars", "--store", "--verbose",
    "--workers", "--unicode", "--encoding", "--errors", "--help-all",
)  # fmt: skip


class _AppendNameRule(argparse._AppendAction):
    """Collects ``--include`` and ``--exclude`` in one list, ``name_rules``, because their order matters."""

    def __call__(
        self, parser: argparse.ArgumentParser, arguments: argparse.Namespace, pattern: object, flag: str | None = None
    ) -> None:
        arguments.name_rules = [*arguments.name_rules, (pattern, self.dest == "include")]


def add_parser(verbs: Commands) -> None:
    """Registers ``mrcore grep``."""
    about = (
        "Print the lines that match a pattern. The options and output are the same as for GNU grep -a under LC_ALL=C."
    )
    parser = add_command(
        verbs,
        "grep [options] PATTERN [PATH ...]",
        "print the lines that match, like GNU grep",
        _EXAMPLES,
        _NOTES,
        about=about,
        is_grouped=True,
        help_flags=("--help",),
    )
    parser.set_defaults(
        run=run, failure_status=ERROR_STATUS, no_match_status=NO_MATCH, needs_msgspec=False, name_rules=[]
    )
    parser.parse_words = parse
    parser.featured = ("-o", "-l", "-q", "-m", "-h", "-A", "-B", "-C", "--output", "-r", "--include", "--exclude")
    parser.add_argument("paths", nargs="*", metavar="PATH", default=[], help="input (default: standard input)")
    add = parser.common.add_argument
    add("-i", "--ignore-case", action="store_true", help="match A-Z and a-z alike; with --unicode, all letters")
    add("-v", "--invert-match", action="store_true", help="select the lines that do not match")
    add("-n", "--line-number", action="store_true", help="print the number of each line")
    add("-c", "--count", action="store_true", help="print only the number of selected lines in each file")
    add("-V", "--version", action="version", version=f"mrcore {__version__}")
    _add_patterns(parser)
    _add_output(parser)
    _add_input(parser)
    add = parser.group("execution").add_argument
    add("-j", "--workers", type=int, metavar="N", help="search in at most N threads (default: one per core)")
    add("--memory", metavar="SIZE", help="memory budget (default: half of available RAM)")
    add("--verbose", action="store_true", help="show internal tracebacks on errors")
    _add_ignored(parser)


def _add_patterns(parser: Parser) -> None:
    add = parser.group("pattern").add_argument
    add("-E", "--extended-regexp", action="store_true", help="patterns are extended regular expressions")
    add("-F", "--fixed-strings", action="store_true", help="patterns are plain text")
    add("-G", "--basic-regexp", action="store_true", help="patterns are basic regular expressions (default)")
    add("-e", "--regexp", action="append", default=[], metavar="PATTERN", help="a pattern; may be repeated")
    add(
        "-f",
        "--file",
        action="append",
        default=[],
        dest="pattern_files",
        metavar="FILE",
        help="read patterns from FILE, one per line; may be repeated",
    )
    add("-w", "--word-regexp", action="store_true", help="match only whole words")
    add("-x", "--line-regexp", action="store_true", help="match only whole lines")
    add("--unicode", action="store_true", help="match UTF-8 characters instead of bytes")
    add("--no-ignore-case", action="store_false", dest="ignore_case", default=False, help="undo -i")


def _add_output(parser: Parser) -> None:
    group = parser.group("output")
    add = group.add_argument
    add("-o", "--only-matching", action="store_true", help="print each match on a line of its own")
    add(
        "-l",
        "--files-with-matches",
        action="store_const",
        const="names",
        dest="lists",
        help="print only the names of the files with a selected line",
    )
    add(
        "-L",
        "--files-without-match",
        action="store_const",
        const="other names",
        dest="lists",
        help="print only the names of the files without a selected line",
    )
    add("-q", "--silent", "--quiet", action="store_true", help="print nothing, and stop at the first selected line")
    add("-m", "--max-count", type=int, metavar="N", help="stop reading a file after N selected lines")
    add(
        "-H",
        "--with-filename",
        action="store_const",
        const=True,
        dest="shows_names",
        help="print the file's name before each line (default for several files)",
    )
    add(
        "-h",
        "--no-filename",
        action="store_const",
        const=False,
        dest="shows_names",
        help="never print file names before lines",
    )
    add("-A", "--after-context", type=int, metavar="N", help="also print N lines after each selected one")
    add("-B", "--before-context", type=int, metavar="N", help="also print N lines before each selected one")
    add("-C", "--context", type=int, metavar="N", help="the default for both -A and -B; -3 means -C 3")
    add("-s", "--no-messages", action="store_true", help="do not report files that cannot be read")
    add("--output", metavar="PATH", help="write to this file, which appears only if there was no error")
    add("--overwrite", action="store_true", help="replace the --output file if it exists")
    add_output_compression(group)
    add_raw_control_chars(group)


def _add_input(parser: Parser) -> None:
    group = parser.group("input")
    add = group.add_argument
    add(
        "-r",
        "--recursive",
        action="store_true",
        help="search directories without following symlinks in them; without a PATH, search the current directory",
    )
    add("-R", "--dereference-recursive", action="store_true", help="like -r, but follow all symlinks")
    add("--include", action=_AppendNameRule, metavar="GLOB", help="search only the files whose name matches")
    add("--exclude", action=_AppendNameRule, metavar="GLOB", help="skip the files whose name matches")
    add("--exclude-dir", action="append", default=[], metavar="GLOB", help="skip the directories whose name matches")
    add("--label", default="(standard input)", metavar="NAME", help="the name to print for standard input")
    add_encoding(group)
    add_store(group)


def _add_ignored(parser: Parser) -> None:
    """Adds the GNU grep options that are accepted for compatibility but have no effect."""
    add = parser.group("compatibility").add_argument
    add("-a", "--text", action="store_true", help="ignored: all files are searched as text")
    add("-U", "--binary", action="store_true", help="ignored: CR is always an ordinary byte")
    add("--binary-files", choices=("text",), help="ignored, like -a")
    add("--line-buffered", action="store_true", help="ignored: output is always written as it is found")
    add("--colour", "--color", nargs="?", const="auto", choices=("auto", "never"), help="ignored: there is no colour")


def parse(parser: Parser, words: Sequence[str]) -> argparse.Namespace:
    """Parses and validates the words after ``mrcore grep``.

    In the result, ``regexp`` has the patterns, and ``links`` selects which symlinks in directories are followed.
    """
    flags = [*parser._option_string_actions, *_REFUSED]
    arguments = parse_gnu(parser, words, [flag for flag in flags if flag not in _OWN_FLAGS], _REFUSED, "-C")
    if not arguments.regexp and not arguments.pattern_files:
        if not arguments.paths:
            parser.error("a pattern is required")
        arguments.regexp = [arguments.paths.pop(0)]
    if arguments.extended_regexp + arguments.fixed_strings + arguments.basic_regexp > 1:
        raise UsageError("conflicting kinds of pattern: give only one of -E, -F and -G")
    contexts = {"-A": arguments.after_context, "-B": arguments.before_context, "-C": arguments.context}
    for flag, number in (contexts | {"-j": arguments.workers}).items():
        if number is not None and number < 0:
            raise UsageError(f"{flag} out of range: {number}: write 0 or more")
    prints_matches = arguments.only_matching and not (arguments.count or arguments.lists or arguments.silent)
    if prints_matches and any(number is not None for number in contexts.values()):
        raise UsageError("-o is not supported with -A, -B or -C, because it prints no context: remove one of them")
    if arguments.dereference_recursive:
        arguments.links = "all"
    elif arguments.recursive:
        arguments.links = "none"
    else:
        arguments.links = "once"
    arguments.recursive |= arguments.dereference_recursive
    if arguments.output == "":
        raise UsageError("empty output path: name a file with --output")
    return arguments


def run(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Runs ``mrcore grep``. Returns 0 if a line was selected, 1 if none was, and 2 after an error."""
    from mrcore.cli.text.grep_run import run_grep

    has_selected, has_failed = run_grep(arguments, closed)
    if has_failed:
        return ERROR_STATUS
    return 0 if has_selected else NO_MATCH
