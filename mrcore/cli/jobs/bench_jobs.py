"""Builds the jobs of ``mrcore bench`` from command lines, which each command's own parser validates."""

from __future__ import annotations

import argparse
import os
import shlex
import sys
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from mrcore.base.notes import rewritten_notes
from mrcore.base.shell import quote_command
from mrcore.base.urls import without_secrets
from mrcore.bench.corpus import Corpus
from mrcore.bench.report import Setting
from mrcore.bench.trial import Job
from mrcore.cli.overview import COMMANDS
from mrcore.cli.parser import subcommand_parsers
from mrcore.cli.parsing import parse
from mrcore.errors import MrcoreError, UsageError, shown
from mrcore.formats.discovery.paths import copied_paths, table_paths

_STANDARD = ("wordcount", "dedup", "dedup --near", "quality --rules gopher")
_STANDARD_ON_TEXT = ("ngrams -n 2", "index")
# The options that a benchmarked command must not have, each with the remedy for the error message.
_REFUSED = {
    **dict.fromkeys(("workers", "parallel"), "write -j before --"),
    **dict.fromkeys(("memory", "buffer_size"), "write --memory before --"),
    "tmp": "write --tmp before --",
    "output": "remove it, because the job's output is discarded; to name the report directory, write -o before --",
    **dict.fromkeys(("resume", "dry_run", "follow", "skipped", "check", "files0_from", "store"), "remove it"),
}


class _Word(str):
    """A command-line word that can be marked as an input path after parsing.

    Comparing text would not work, because an option's value may equal a path.
    """

    is_input = False


class Workload(NamedTuple):
    """The jobs of a benchmark, their input, and warnings about how they read it."""

    jobs: list[Job]
    corpus: Corpus
    warnings: list[str]


def workload_of(arguments: argparse.Namespace, named_commands: Mapping[str, str]) -> Workload:
    """Returns what to benchmark: the command after ``--`` and those of ``--job``, or else the standard jobs."""
    paths = [] if arguments.paths == ["-"] else arguments.paths
    if (paths and arguments.job_arguments) or not (paths or arguments.job_arguments or named_commands):
        raise UsageError("bench takes either paths or a command: write 'bench corpus/' or 'bench -- wordcount corpus/'")
    if not arguments.job_arguments and not named_commands:
        return _standard_workload(arguments)
    if arguments.field is not None:
        raise UsageError("bench's own --field applies only to the standard jobs: make it part of the job's command")
    commands: dict[str | None, Sequence[str]] = {None: arguments.job_arguments} if arguments.job_arguments else {}
    commands |= {shown(name): _words_of(name, command) for name, command in named_commands.items()}
    if None in commands and "mrcore" in commands:
        raise UsageError("the job after -- is named mrcore in the report: give the other job another name")
    jobs = []
    parsed_commands = []
    for name, words in commands.items():
        job, parsed = _job_of(_with_input(words, paths))
        own_paths = [*map(str, parsed.paths)]
        paths = paths or own_paths
        if own_paths != paths:
            raise UsageError(
                f"the job {name} reads {quote_command(own_paths)}, but the benchmark's input is "
                f"{quote_command(paths)}: leave the paths out of the job's command"
            )
        jobs.append(job._replace(name=name))
        parsed_commands.append(parsed)
    corpus = _corpus_of(parsed_commands[0])
    line_verbs = dict.fromkeys(parsed.verb for parsed in parsed_commands if _takes_lines_as_documents(parsed, corpus))
    remedy = "add --whole-files if each file is a document, else --format text"
    return Workload(jobs, corpus, [f"{verb} treated each line as a document: {remedy}" for verb in line_verbs])


def _words_of(name: str, command: str) -> list[str]:
    """Splits the command of a ``--job`` as a shell does. The word ``mrcore`` at its start is optional."""
    try:
        words = shlex.split(command)
    except ValueError as error:
        raise UsageError(f"invalid command of the job {shown(name)}: {error}: check its quotes") from None
    return words[1:] if words[0] == "mrcore" and words[1:] else words


def _with_input(words: Sequence[str], paths: Sequence[str]) -> Sequence[str]:
    """Returns a command with the benchmark's input paths added, unless it names its own."""
    if not paths or getattr(parse(words), "paths", None) not in ([], ["-"]):
        return words
    end = words.index("--") if "--" in words else len(words)  # the arguments of a Python job come after the paths
    return [*words[:end], *paths, *words[end:]]


def _corpus_of(parsed: argparse.Namespace) -> Corpus:
    """Returns the input files of a command."""
    options = vars(parsed)
    paths_of = table_paths if "format" in options and "field" not in options else copied_paths
    return Corpus(
        paths_of([path for path, _ in _operands_of(parsed)], all_files=options.get("all_files", False)),
        has_roles=parsed.verb in ("join", "run", "mix"),
        has_lines=not any(options.get(name) for name in ("record_size", "zero_terminated", "whole_files")),
    )


def _takes_lines_as_documents(parsed: argparse.Namespace, corpus: Corpus) -> bool:
    """Returns whether a corpus job treats each line as a document, although the user has not asked for that.

    The job prints such a note itself, but the benchmark hides its output.
    """
    if parsed.verb not in COMMANDS["corpora"] or parsed.verb in ("extract", "shuffle"):
        return False
    if parsed.whole_files or parsed.format:  # the user chose the format explicitly
        return False
    from mrcore.corpus.sources import documents_in
    from mrcore.plan.nodes import Scan

    try:
        with rewritten_notes(lambda text: ""):
            return isinstance(documents_in(corpus.paths, None, None, all_files=parsed.all_files), Scan)
    except MrcoreError:  # the job reports it
        return False


def _standard_workload(arguments: argparse.Namespace) -> Workload:
    """Returns the default jobs, for a benchmark that was given only paths."""
    first = arguments.paths[0]
    if not os.path.lexists(first) and any(first in verbs for verbs in COMMANDS.values()):
        raise UsageError(f"{first} is a command, not a path: put -- before it")
    if arguments.peer:
        raise UsageError("--peer needs one job to compare with: add an mrcore command, as in '-- wordcount corpus/'")
    corpus = Corpus(copied_paths(arguments.paths))
    field = [f"--field={arguments.field or 'text'}"] if arguments.field or corpus.is_table() else []
    commands = _STANDARD if field else _STANDARD + _STANDARD_ON_TEXT
    jobs = []
    for words in commands:
        job, _ = _job_of([*words.split(), *field, *corpus.paths])
        # A job's error names options that bench itself does not have.
        jobs.append(job._replace(remedy=f"To give this job options, run `mrcore bench -- {job.title} OPTIONS PATH`"))
    remedy = "if each file is a document, run 'mrcore bench -- dedup --whole-files PATH'"
    warning = f"dedup and quality treated each line as a document: {remedy}"
    return Workload(jobs, corpus, [warning] if _takes_lines_as_documents(parse(["dedup"]), corpus) else [])


def _job_of(argv: Sequence[str]) -> tuple[Job, argparse.Namespace]:
    """Returns the job and the parsed arguments for a command line."""
    words = [_Word(word) for word in argv]
    parsed = parse(words)
    _check(parsed, words[0])
    for path in parsed.paths:
        if isinstance(path, _Word):
            path.is_input = True
    input_indexes = [index for index, word in enumerate(words) if word.is_input]
    if not input_indexes:
        raise UsageError(f"{words[0]} has no input, and a benchmark cannot read standard input: name a file")
    other_words = [word for word in words if not word.is_input]
    insert_index = input_indexes[-1] + 1 - len(input_indexes)
    has_output = "-o" in subcommand_parsers(parsed.parser)[parsed.verb]._option_string_actions
    slash = "/" if parsed.verb == "sort" and parsed.reducers else ""  # a trailing slash makes sort write part files
    weights = [weight for _, weight in _operands_of(parsed) if weight]

    def command(paths: list[str], output: str, setting: Setting) -> list[str]:
        bench_options = ["--json", "-j", str(setting.workers), *(["-o", output + slash] if has_output else [])]
        if setting.memory:
            bench_options += ["--memory", str(setting.memory)]
        if weights:
            paths = [path + weight for path, weight in zip(paths, weights, strict=True)]
        return [
            sys.executable,
            "-P",
            "-m",
            "mrcore",
            other_words[0],
            *bench_options,
            *other_words[1:insert_index],
            *paths,
            *other_words[insert_index:],
        ]

    hidden_count = len(getattr(parsed, "job_arguments", ()))
    title_words = [*map(without_secrets, other_words[: len(other_words) - hidden_count]), *["..."] * hidden_count]
    title_words[1:1] = [f"...{weight}" for weight in weights]  # so that a baseline with other weights does not match
    job_file = getattr(parsed, "job", None)
    file_index = next((index for index, word in enumerate(other_words) if word is job_file), None)
    return Job(quote_command(title_words), command, file_index=file_index, has_secrets=hidden_count > 0), parsed


def _operands_of(parsed: argparse.Namespace) -> list[tuple[str, str]]:
    """Returns a (path, suffix) pair for each input. The suffix is ``=WEIGHT`` for ``mix``, and otherwise empty."""
    if parsed.verb != "mix":
        return [(str(path), "") for path in parsed.paths]
    operands = []
    for operand in parsed.paths:
        path, _, weight = operand.rpartition("=")
        if not path:
            raise UsageError(f"source has no weight: {shown(operand)}: write PATH=WEIGHT, as in web/=0.7")
        operands.append((path, f"={weight}"))
    return operands


def _check(parsed: argparse.Namespace, verb: str) -> None:
    """Raises UsageError unless the command is a local batch job without options that conflict with benchmarking."""
    options = vars(parsed)
    if not {"paths", "workers", "memory", "json"} <= options.keys() or "action" in options or verb == "submit":
        raise UsageError(f"{shown(verb)} does not run a local batch job: name a command such as wordcount, sort or run")
    if options.get("executor", "local") != "local":
        raise UsageError(f"a benchmark measures only this machine: remove --executor {parsed.executor} and its options")
    for name, remedy in _REFUSED.items():
        if options.get(name) is not None and options[name] is not False:
            raise UsageError(f"the job of a benchmark cannot have --{name.replace('_', '-')}: {remedy}")
