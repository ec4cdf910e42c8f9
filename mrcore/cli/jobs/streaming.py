"""``mrcore streaming``: runs a Hadoop Streaming job, and accepts Hadoop's command-line syntax."""

from __future__ import annotations

import argparse
import re

from mrcore.cli.arguments.options import add_compression, add_execution
from mrcore.cli.parser import Commands, Parser, add_command
from mrcore.errors import did_you_mean, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

_EXAMPLES = """\
mrcore streaming -input books/ -output counts -mapper map.py -reducer sum.py
mrcore streaming -input 'logs/*.gz' -output urls -mapper 'cut -d " " -f 7'
mrcore streaming -D mapreduce.job.reduces=8 -files map.py,stop.txt \\
    -input books/ -output counts -mapper 'python3 map.py' -reducer aggregate
"""
_NOTES = """\
Use 'mrcore streaming' instead of 'hadoop jar hadoop-streaming.jar' or 'mapred streaming'. Programs read lines from
standard input and write 'key TAB value' lines. A reducer gets its lines sorted by key, and a key's values in input
order. Partitioning, sort order, counters and environment variables such as map_input_file work as in Hadoop.

Mapper, combiner and reducer commands run without a shell. A command is split into arguments at spaces and quotes, and |
is an ordinary character. For a pipeline, write "sh -c 'a | b'".

Each program runs in its own working directory. The directory contains the files sent with options such as -files, and
any files named in the command.

The memory budget (--memory) limits mrcore's own processes, but not your programs.

A task attempt fails if its program exits with a nonzero status, writes 64 MiB to standard error, or leaves processes
running. It also fails if the program is silent for longer than mapreduce.task.timeout (10 minutes by default).
"""
_MULTI_VALUE_FLAGS = ("-input", "-file", "-cacheFile", "-cacheArchive")  # take all words up to the next option
_PROPERTIES = {  # options that set a property and override -D
    "-numReduceTasks": ("N", "number of output files (default: 1); with 0, the map output is written unsorted"),
    "-partitioner": ("NAME", "HashPartitioner (default) or KeyFieldBasedPartitioner"),
    "-inputformat": (
        "NAME",
        "TextInputFormat (default), or NLineInputFormat, which gives each line to its own map task as 'offset TAB "
        "line'",
    ),
    "-outputformat": ("NAME", "only TextOutputFormat is supported"),
}
# Unsupported Hadoop options, each with the explanation for the error message.
_REFUSED = {
    "-io": "programs read and write lines of text",
    "-inputreader": "records are lines, or end in -D textinputformat.record.delimiter=TEXT",
    "-libjars": "no Java class can run here",
    **dict.fromkeys(("-fs", "-dfs"), "write whole URLs in -input and -output, such as hdfs://HOST:8020/PATH"),
    **dict.fromkeys(("-jt", "-cluster"), "name a cluster with --coordinator"),
    "-tokenCacheFile": "see --store for the credentials of stores",
    "-lazyOutput": "each partition gets its part file, even if that is empty",
    "-background": "end the command line with &, or use --detach on a cluster",
    **dict.fromkeys(
        ("-mapdebug", "-reducedebug"), "the error message already shows the last lines of the program's log"
    ),
}
# Unsupported options that are ignored when they have these values.
_HARMLESS = (("-fs", "local"), ("-fs", "file:///"), ("-jt", "local"), ("-io", "text"))
_SECRET = re.compile(r"(?i)secret|passw|token|credential|(?:access|account|api|private)[._-]?key")


def add_parser(verbs: Commands) -> None:
    """Registers ``mrcore streaming``."""
    parser = add_command(
        verbs,
        "streaming -input PATH -output DIR -mapper COMMAND [options]",
        "run a Hadoop Streaming job",
        _EXAMPLES,
        _NOTES,
        about="Run any programs as mapper, combiner and reducer, with the options of Hadoop Streaming.",
        is_grouped=True,
    )
    parser.set_defaults(run=run, skip_bad=0, skipped=None)
    parser.parse_words = parse
    add = parser.common.add_argument
    add(
        "-input",
        action="append",
        default=[],
        dest="inputs",
        metavar="PATH",
        help="files, directories, quoted patterns or URLs, separated by commas; may be repeated",
    )
    add("-o", "-output", dest="output", metavar="PATH", help="directory or URL for the part files")
    add("-mapper", metavar="CMD", help="program that turns input lines into key-value pairs")
    add(
        "-reducer",
        metavar="CMD",
        help="a program, Hadoop's 'aggregate' reducer, or NONE to skip sorting (default: write the sorted map output)",
    )
    add("-combiner", metavar="CMD", help="a reducer for the output of each map task")
    add(
        "-files",
        action="append",
        default=[],
        metavar="PATH",
        help="files, directories or URLs to copy to each task, as in a.py,b#name, where #name renames the copy",
    )
    add(
        "-D",
        action="append",
        default=[],
        dest="properties",
        metavar="NAME=VALUE",
        help="set one of Hadoop's properties",
    )
    add("--overwrite", action="store_true", help="replace existing output")
    add("--resume", action="store_true", help="resume the job in -output; do nothing if it is done")
    add("-j", "--workers", type=int, metavar="N", help="tasks that run at a time (default: one per core)")
    add("--memory", metavar="SIZE", help="total memory budget (default: half of available RAM)")
    add = parser.group("Hadoop").add_argument
    for flag, (metavar, text) in _PROPERTIES.items():
        add(flag, metavar=metavar, help=text)
    add(
        "-file",
        action="append",
        default=[],
        metavar="PATH",
        help="copy a file or directory to each task; may be repeated",
    )
    add("-cacheFile", action="append", dest="files", metavar="PATH", help="the same as -files")
    add(
        "-archives",
        action="append",
        default=[],
        metavar="PATH",
        help="tar or zip files to unpack for each task, as in a.zip,b.tgz#name",
    )
    add("-cacheArchive", action="append", dest="archives", metavar="PATH", help="the same as -archives")
    add(
        "-conf",
        action="append",
        default=[],
        metavar="FILE",
        help="read properties from Hadoop's XML; -D overrides them",
    )
    add(
        "-cmdenv",
        action="append",
        default=[],
        metavar="NAME=VALUE",
        help="set an environment variable for the programs",
    )
    add("--env", action="append", metavar="NAME", help="pass on an environment variable, such as a secret")
    add("-jobconf", action="append", default=[], metavar="NAME=VALUE", help="the same as -D")
    add_compression(parser.group("input"))
    add_execution(parser, may_skip=False)


def parse(parser: Parser, words: Sequence[str]) -> argparse.Namespace:
    """Parses the words after ``mrcore streaming``. Hadoop's options may have one dash or two."""
    actions = parser._option_string_actions
    normalized: list[str] = []  # the words for argparse, in the form FLAG=VALUE
    seen_flags: list[str] = []
    remaining = list(reversed(words))
    while remaining:
        word = remaining.pop()
        flag, equals, value = ("-D", "=", word[2:]) if word.startswith("-D") and word != "-D" else word.partition("=")
        flag = {"-verbose": "--verbose", "-help": "--help", "-info": "--help-all"}.get(flag, flag)
        if flag not in actions and flag[1:] in (*actions, *_REFUSED):
            flag = flag[1:]
        if remaining and (flag, remaining[-1]) in _HARMLESS:
            remaining.pop()
        elif flag in _REFUSED:
            parser.error(f"{flag} is not supported: {_REFUSED[flag]}")
        elif re.fullmatch(r"-j\d+", word):
            normalized.append(word)
        elif flag not in actions:
            _refuse_word(parser, flag)
        elif actions[flag].nargs == 0:
            normalized.append(flag + equals + value)
        else:
            if not equals and not remaining:
                parser.error(f"{flag} needs a value")
            if flag in ("-output", "-mapper", "-reducer", "-combiner") and flag in seen_flags:
                parser.error(f"{flag} is given twice: remove one")
            seen_flags.append(flag)
            normalized.append(f"{flag}={value if equals else remaining.pop()}")
            while flag in _MULTI_VALUE_FLAGS and remaining and not remaining[-1].startswith("-"):
                normalized.append(f"{flag}={remaining.pop()}")
    arguments = parser.parse_args(normalized)
    for flag, is_missing in (("-input PATH", not arguments.inputs), ("-output DIR", not arguments.output)):
        if is_missing:
            parser.error(f"a required option is missing: add {flag}")
    from mrcore.stages.hadoop.syntax import input_paths_of, path_of

    arguments.paths = [path for text in arguments.inputs for path in input_paths_of(text)]
    arguments.output = path_of(arguments.output)
    return arguments


def _refuse_word(parser: Parser, word: str) -> None:
    """Raises UsageError for an unknown option or a stray argument, with a hint at the likely cause."""
    if word.endswith(".jar"):
        parser.error(f"unexpected argument: {shown(word)}: remove it, because streaming jobs need no jar here")
    if not word.startswith("-"):
        parser.error(f"unexpected argument: {shown(word)}: put quotes around a command that has several words")
    parser.error(f"unknown option {shown(word)}{did_you_mean(word, parser._option_string_actions)}")


def redact_command(command: Sequence[str]) -> tuple[str, ...]:
    """Returns a command line for the job's history, without the values of ``-cmdenv`` and of secret properties."""
    words = []
    for before, word in zip(["", *command], command, strict=False):
        assignment = re.fullmatch(r"(?P<option>--?(?:cmdenv|jobconf)=|--?D=?)?(?P<name>[^=]*)=.*", word, re.DOTALL)
        if assignment and ("cmdenv" in (assignment["option"] or before) or _SECRET.search(assignment["name"])):
            words.append(f"{word[: assignment.end('name')]}=...")
        else:
            words.append(word)
    return tuple(words)


def run(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Runs ``mrcore streaming`` and returns the exit status."""
    from mrcore.cli.jobs.streaming_run import run_streaming

    arguments.command = redact_command(arguments.command)
    run_streaming(arguments)
    return 0
