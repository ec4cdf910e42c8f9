"""Validates the Kafka and PostgreSQL URLs and options of a command line, without connecting to a server."""

from __future__ import annotations

import argparse
import re

from mrcore.base.server_urls import (
    DATABASE_FORM,
    KAFKA,
    POSTGRES,
    TOPIC_FORM,
    check_registry,
    database_url,
    refuse_password,
    server_kind,
    topic_url,
)
from mrcore.base.shell import quote
from mrcore.cli.arguments.server_options import MESSAGE_FORMATS, SERVER_OUTPUT, TOPIC_INPUT, given_flags
from mrcore.cli.parser import parser_of
from mrcore.errors import UsageError, shown

PARTITIONS_MAX = 1 << 20
# The metavars of arguments that take a path or a URL.
_LOCATION_METAVARS = ("PATH", "FILE", "DIR", "STATE", "VIEW", "DIR|URL", "JOB.py[:NAME]", "PATH=WEIGHT", "FILE|NAME")
_FILE_INPUT_DEFAULTS: dict[str, object] = {
    **dict.fromkeys(("quote", "escape", "comment", "decimal", "thousands", "header", "skip_lines")),
    **dict.fromkeys(("lazy_quotes", "skip_spaces")),
    **dict.fromkeys(("has_header", "drop_empty_rows", "fill", "all_files", "no_statistics"), False),
    **dict.fromkeys(("no_pandas_index", "clip_dates"), False),
    **dict.fromkeys(("hive_partitioning", "rebase_dates", "compression"), "auto"),
    "null": [],
    "encoding": "utf-8",
    "errors": "strict",
    "duplicates": "error",
}
"""The input options that apply to files but not to topics, with their defaults."""
_FILE_OUTPUT_DEFAULTS: dict[str, object] = {
    **dict.fromkeys(("overwrite", "resume", "single", "plain_types", "escape_formulas", "detach"), False),
    "reducers": None,
    "partition_by": [],
    "output_compression": "auto",
    "compact": None,
}
_ONLY_FOR = {KAFKA: ("delivery",), POSTGRES: ("table", "create", "invalid_text")}
_FORMS = {KAFKA: TOPIC_FORM, POSTGRES: DATABASE_FORM}
_NOUNS = {KAFKA: "a topic", POSTGRES: "a database"}


def check_servers(parser: argparse.ArgumentParser, arguments: argparse.Namespace) -> None:
    """Raises UsageError if the Kafka or PostgreSQL arguments are inconsistent, or if a URL contains a password.

    Args:
        parser: the top-level parser.
    """
    command_parser = parser_of(parser, (arguments.verb, getattr(arguments, "action", None)))
    server_urls = [
        (action, str(value))
        for action in command_parser._actions
        for argument in [getattr(arguments, action.dest, None)]
        for value in (argument if isinstance(argument, list) else [argument])
        if server_kind(value) and action.metavar in _LOCATION_METAVARS
    ]
    for _, url in server_urls:  # first, because other messages show the URL
        refuse_password(url)
    if getattr(arguments, "registry", None) is not None:
        check_registry(arguments.registry)
    for action, url in server_urls:
        _check_url_allowed(command_parser.prog, action, url, arguments)
    if "metadata_prefix" in arguments:
        _check_input(arguments)
    if "format_flag" in arguments:
        _check_output(arguments)


def _check_url_allowed(command: str, action: argparse.Action, url: str, arguments: argparse.Namespace) -> None:
    """Raises UsageError unless the argument ``action`` of ``command`` may be the given topic or database URL."""
    kind = server_kind(url)
    if action.metavar == "DIR|URL" or (action.dest == "output" and "format_flag" in arguments):
        return
    if "--output" in action.option_strings:
        remedy = f"write files, and send them with 'mrcore convert -o {_FORMS[kind]}'"
        raise UsageError(f"'{command}' cannot write to {_NOUNS[kind]}: {shown(url)}: {remedy}")
    if action.dest != "paths":
        name = "".join(action.option_strings[-1:]) or action.metavar
        raise UsageError(f"{name} cannot be {_NOUNS[kind]}: {shown(url)}: name a path")
    if kind == POSTGRES:
        remedy = "to write to the database, put -o before the URL; to read a table, export it with psql's \\copy"
        raise UsageError(f"a database can only be an output: {shown(url)}: {remedy}")
    if "metadata_prefix" not in arguments and "format_flag" not in arguments:
        remedy = f"copy it to a file first, with `mrcore convert -o FILE {quote(url)}`"
        raise UsageError(f"'{command}' cannot read a topic: {remedy}")
    topic_url(url)


def _check_input(arguments: argparse.Namespace) -> None:
    """Raises UsageError if the input topics conflict with each other, with input files or with the options."""
    topics = [topic_url(path) for path in arguments.paths if server_kind(path)]
    if not topics:
        is_raw_text = arguments.format == "text" and "keep_dotted_i" in arguments  # valid for the counting commands
        formats = [f"--format {arguments.format}"] if arguments.format in MESSAGE_FORMATS and not is_raw_text else []
        if flags := [*given_flags(arguments, TOPIC_INPUT), *formats]:
            raise UsageError(f"{flags[0]} applies only to a topic, such as {TOPIC_FORM}: remove it")
        return
    if "left_on" not in arguments:  # a join may mix a topic and a file; file options then apply to the file
        if len(topics) < len(arguments.paths):
            raise UsageError("a topic and files cannot be one input: run a command for each, or use union() in Python")
        if other := next((topic for topic in topics if sorted(topic.brokers) != sorted(topics[0].brokers)), None):
            raise UsageError(
                f"all input topics need the same brokers, but those of {topics[0]} and {other} differ: correct one "
                "of the URLs"
            )
    if len(topics) == len(arguments.paths):
        _check_format(arguments)
    if arguments.registry is not None and arguments.format not in (None, "avro"):
        raise UsageError(f"--registry applies only to Avro, but the format is {arguments.format}: remove one of them")
    if getattr(arguments, "group", None) is not None and not arguments.follow:
        raise UsageError("--group applies only to streams, since a batch job commits no offsets: add --follow")
    partition_numbers(arguments.partitions)


def _check_format(arguments: argparse.Namespace) -> None:
    """Rejects the input format options that do not apply to a topic."""
    if flag := _first_changed_flag(arguments, _FILE_INPUT_DEFAULTS):
        remedy = "name the columns with --schema" if flag == "--header" else "remove it"
        raise UsageError(f"{flag} applies only to files, not to a topic: {remedy}")
    if arguments.format not in (None, "jsonl", "csv", *MESSAGE_FORMATS):
        raise UsageError(f"--format {arguments.format} applies only to files: write jsonl, csv, text or avro")
    if arguments.delimiter is not None and arguments.format != "csv":
        raise UsageError("--delimiter applies only to CSV: add --format csv, or remove --delimiter")


def _check_output(arguments: argparse.Namespace) -> None:
    """Raises UsageError if the output options do not suit the kind of output: files, a topic or a database."""
    kind = server_kind(arguments.output)
    form = output_format(arguments)
    for server, names in _ONLY_FOR.items():
        if kind != server and (flags := given_flags(arguments, names)):
            raise UsageError(f"{flags[0]} applies only to -o {_FORMS[server]}: remove it")
    if not kind:
        if flags := [
            *given_flags(arguments, SERVER_OUTPUT),
            *([f"{arguments.format_flag} text"] if form == "text" else []),
        ]:
            forms = TOPIC_FORM + (f" or {DATABASE_FORM}" if flags[0] == "--output-key" else "")
            raise UsageError(f"{flags[0]} applies only to -o {forms}: remove it")
        return
    if flag := _first_changed_flag(arguments, _FILE_OUTPUT_DEFAULTS):
        raise UsageError(f"{flag} applies only to files, not to {_NOUNS[kind]}: remove it")
    if kind == KAFKA:
        topic_url(arguments.output)
        if form not in (None, "jsonl", "csv", "text"):
            raise UsageError(f"{arguments.format_flag} {form} applies only to files: write jsonl, csv or text")
        is_stream = getattr(arguments, "state", None) is not None or getattr(arguments, "follow", False)
        if arguments.delivery == "exactly-once" and not is_stream:
            raise UsageError(
                "a batch job supports only at-least-once delivery to a topic: remove --delivery, or run a stream"
            )
        return
    if database_url(arguments.output).below or arguments.table is None:
        raise UsageError(f"writing to a database needs the name of a table: write -o {DATABASE_FORM} --table NAME")
    if form is not None:
        raise UsageError(f"{arguments.format_flag} does not apply to a database: remove it")


def _first_changed_flag(arguments: argparse.Namespace, defaults: dict[str, object]) -> str:
    """Returns the flag of the first option in ``defaults`` whose value differs from its default, or ""."""
    name = next((name for name, default in defaults.items() if getattr(arguments, name, default) != default), "")
    return name and f"--{name.replace('_', '-')}"


def output_format(arguments: argparse.Namespace) -> str | None:
    """Returns the format that the user has chosen for the output."""
    form: str | None = getattr(arguments, arguments.format_flag.removeprefix("--"))
    return form


def partition_numbers(text: str | None) -> list[int] | None:
    """Parses a ``--partitions`` value such as ``0,4-7`` into a list. Raises UsageError if it is invalid."""
    if text is None:
        return None
    numbers: list[int] = []
    for part in text.split(","):
        match = re.fullmatch(r"\s*([0-9]{1,7})(?:-([0-9]{1,7}))?\s*", part)
        span = range(int(match[1]), int(match[2] or match[1]) + 1) if match else range(0)
        if not 0 < len(span) <= PARTITIONS_MAX - len(numbers):
            raise UsageError(f"invalid --partitions {shown(text)}: write numbers and ranges, such as 0,4-7")
        numbers += span
    return numbers
