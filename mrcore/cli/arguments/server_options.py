"""The options for Kafka topics and PostgreSQL tables. :mod:`mrcore.cli.servers` checks and uses them."""

from __future__ import annotations

import argparse

from mrcore.cli.parser import Parser

TOPIC_INPUT = ("start", "partitions", "metadata", "metadata_prefix", "registry", "group", "avro_schema")
SERVER_OUTPUT = ("table", "output_key", "create", "invalid_text", "delivery")
MESSAGE_FORMATS = ("text", "avro")
"""Formats of messages that files do not have."""
TOPIC_HELP = "PATH may also be a topic: kafka://HOST:PORT[,HOST:PORT]/TOPIC."
_GROUP = "Kafka and PostgreSQL"


def add_kafka_config(group: argparse._ActionsContainer) -> None:
    """Adds the option that says how to log in to brokers, unless the command has it."""
    if "--kafka-config" not in group._option_string_actions:
        group.add_argument(
            "--kafka-config",
            metavar="FILE",
            help="lines such as sasl.password=..., for librdkafka (default: $MRCORE_KAFKA_CONFIG)",
        )


def add_topic_input(parser: Parser) -> None:
    """Lets a verb with ``--format`` read topics."""
    group = parser.group(_GROUP)
    _add_choices(parser, "--format", MESSAGE_FORMATS, "; of a topic: jsonl (default), csv, text or avro")
    parser.epilog = f"{str(parser.epilog).rstrip()}\n\n{TOPIC_HELP}"
    group.add_argument("--start", metavar="START", help="earliest (default), latest, or a time: 2026-01-31T12:00")
    group.add_argument("--partitions", metavar="LIST", help="read only these partitions, such as 0,4-7")
    group.add_argument("--metadata", action="store_true", help="add the columns key, timestamp, partition and offset")
    group.add_argument("--metadata-prefix", metavar="TEXT", help="add them with this prefix, such as kafka_")
    group.add_argument("--registry", metavar="URL", help="schema registry; implies --format avro")
    group.add_argument("--avro-schema", metavar="FILE", help="the reader's schema; writer: missing fields are null")
    add_kafka_config(group)


def add_consumer_group(parser: Parser) -> None:
    """Adds the option of a verb that can follow topics."""
    parser.group(_GROUP).add_argument(
        "--group", metavar="NAME", help="with --follow, commit offsets to this consumer group, for lag monitors"
    )


def add_server_output(parser: Parser, format_flag: str = "--to") -> None:
    """Lets a verb with ``-o`` write to a topic or a table."""
    group = parser.group(_GROUP)
    _add_choices(parser, format_flag, ("text",), "; for a topic: jsonl (default), csv or text")
    parser.set_defaults(format_flag=format_flag)
    group.add_argument("--table", metavar="NAME", help="the table of -o postgresql://USER@HOST:PORT/DATABASE")
    group.add_argument(
        "--output-key",
        action="append",
        metavar="COLUMN",
        help="upsert by these columns (a,b); with -o kafka://HOST:PORT/TOPIC, the key of each message",
    )
    group.add_argument("--create", action="store_true", help="create the table if it is missing")
    group.add_argument(
        "--invalid-text", choices=("fail", "replace"), help="for NUL and invalid UTF-8 in a table (default: fail)"
    )
    group.add_argument(
        "--delivery",
        choices=("exactly-once", "at-least-once"),
        help="to a topic (default: exactly-once for streams; batch jobs have only at-least-once)",
    )
    add_kafka_config(group)


def _add_choices(parser: Parser, flag: str, choices: tuple[str, ...], about: str) -> None:
    action = parser._option_string_actions[flag]
    action.choices = (*(action.choices or ()), *choices)
    action.help = f"{action.help}{about}"


def given_flags(arguments: argparse.Namespace, names: tuple[str, ...]) -> list[str]:
    """Returns the flags of those options that the user has given. Their defaults must be None or False."""
    values = {name: getattr(arguments, name, None) for name in names}
    return [f"--{name.replace('_', '-')}" for name, value in values.items() if value is not None and value is not False]


def may_use_servers(arguments: argparse.Namespace) -> bool:
    """Whether a command line has any of these options, or a URL. If not, there is nothing to check."""
    if any("://" in word for word in arguments.command):
        return True
    if "kafka_config" not in arguments:
        return False
    formats = getattr(arguments, "format", None), getattr(arguments, "to", None)
    has_flag = given_flags(arguments, (*TOPIC_INPUT, *SERVER_OUTPUT, "kafka_config"))
    return bool(has_flag) or any(name in MESSAGE_FORMATS for name in formats)


def names_server(*paths: str | None) -> bool:
    """Whether any of these inputs or outputs is a topic or a database."""
    if not (urls := [path for path in paths if path and "://" in path]):
        return False
    from mrcore.base.server_urls import server_kind

    return any(map(server_kind, urls))
