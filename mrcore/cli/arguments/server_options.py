"""The options for Kafka topics and PostgreSQL tables. :mod:`mrcore.cli.servers` checks and uses them."""

from __future__ import annotations

import argparse

from mrcore.cli.parser import Parser

TOPIC_INPUT = (
    "start",
    "partitions",
    "metadata",
    "metadata_prefix",
    "registry",
    "group",
    "avro_schema",
    "require_fields",
)
SERVER_OUTPUT = ("table", "output_key", "create", "invalid_text", "delivery")
MESSAGE_FORMATS = ("text", "avro")
"""Formats that apply only to Kafka messages, not to files."""
TOPIC_HELP = "PATH may also be a Kafka topic: kafka://HOST:PORT[,HOST:PORT]/TOPIC."
_GROUP = "Kafka and PostgreSQL"


def add_kafka_config(group: argparse._ActionsContainer) -> None:
    """Adds ``--kafka-config``, unless the command already has it."""
    if "--kafka-config" not in group._option_string_actions:
        group.add_argument(
            "--kafka-config",
            metavar="FILE",
            help="file of librdkafka settings, such as sasl.password=... (default: $MRCORE_KAFKA_CONFIG)",
        )


def add_topic_input(parser: Parser) -> None:
    """Adds the options for reading Kafka topics to a command that has ``--format``."""
    group = parser.group(_GROUP)
    add_choices(parser, "--format", MESSAGE_FORMATS, ". Kafka topics use jsonl (default), csv, text or avro")
    parser.epilog = f"{str(parser.epilog).rstrip()}\n\n{TOPIC_HELP}"
    group.add_argument(
        "--start",
        metavar="START",
        help="where to start reading a Kafka topic: earliest (default), latest, or a time such as 2026-01-31T12:00",
    )
    group.add_argument("--partitions", metavar="LIST", help="read only these Kafka partitions, such as 0,4-7")
    group.add_argument(
        "--metadata",
        action="store_true",
        help="add each Kafka message's key, timestamp, partition and offset as columns",
    )
    group.add_argument(
        "--metadata-prefix",
        metavar="TEXT",
        help="like --metadata, but start the column names with this prefix, such as kafka_",
    )
    group.add_argument("--registry", metavar="URL", help="schema registry; implies --format avro")
    group.add_argument(
        "--avro-schema", metavar="FILE", help="Avro reader schema, or 'writer' to read missing fields as null"
    )
    group.add_argument(
        "--require-fields",
        action="store_true",
        help="treat a Kafka message that lacks a field as malformed, instead of reading the field as null",
    )
    add_kafka_config(group)


def add_consumer_group(parser: Parser) -> None:
    """Adds ``--group`` to a command that can follow Kafka topics."""
    parser.group(_GROUP).add_argument(
        "--group",
        metavar="NAME",
        help="with --follow, commit offsets to this Kafka consumer group, so that monitoring tools can show the lag",
    )


def add_server_output(parser: Parser, format_flag: str = "--to") -> None:
    """Adds the options for writing to a Kafka topic or a PostgreSQL table to a command that has ``-o``."""
    group = parser.group(_GROUP)
    add_choices(parser, format_flag, ("text",), ". Kafka topics use jsonl (default), csv or text")
    parser.set_defaults(format_flag=format_flag)
    group.add_argument(
        "--table", metavar="NAME", help="table to write to, with -o postgresql://USER@HOST:PORT/DATABASE"
    )
    group.add_argument(
        "--output-key",
        action="append",
        metavar="COLUMN",
        help="key columns, such as a,b. PostgreSQL rows are upserted by this key. With -o kafka://HOST:PORT/TOPIC, it "
        "is the message key",
    )
    group.add_argument("--create", action="store_true", help="create the PostgreSQL table if it is missing")
    group.add_argument(
        "--invalid-text",
        choices=("fail", "replace"),
        help="how to handle NUL and invalid UTF-8 when writing to PostgreSQL (default: fail)",
    )
    group.add_argument(
        "--delivery",
        choices=("exactly-once", "at-least-once"),
        help="delivery guarantee when writing to Kafka (default: exactly-once for streams; batch jobs have only "
        "at-least-once)",
    )
    add_kafka_config(group)


def add_choices(parser: Parser, flag: str, choices: tuple[str, ...], extra_help: str) -> None:
    """Extends the choices and the help text of an existing option."""
    action = parser._option_string_actions[flag]
    action.choices = (*(action.choices or ()), *choices)
    action.help = f"{action.help}{extra_help}"


def given_flags(arguments: argparse.Namespace, names: tuple[str, ...]) -> list[str]:
    """Returns the flags of the options in ``names`` that the user has set. Their defaults must be None or False."""
    values = {name: getattr(arguments, name, None) for name in names}
    return [f"--{name.replace('_', '-')}" for name, value in values.items() if value is not None and value is not False]


def may_use_servers(arguments: argparse.Namespace) -> bool:
    """Whether the command line has a URL, or a Kafka or PostgreSQL option, that needs validation."""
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
