"""Builds the datasets that read Kafka topics and the sinks that write topics or tables, from validated options."""

from __future__ import annotations

import argparse
import os
from typing import Any

from mrcore.base.server_urls import KAFKA, database_url, server_kind, topic_url
from mrcore.cli.arguments.input_options import delimiter_of, types_of
from mrcore.cli.servers.usage import output_format, partition_numbers
from mrcore.errors import UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.dataflow.dataset import Dataset
    from mrcore.dataflow.sink import Sink
    from mrcore.plan.nodes import Node


def use_kafka_config(path: str) -> None:
    """Makes all Kafka clients in this process and its children use a settings file. Raises UsageError if invalid."""
    from mrcore.connectors.kafka.clients import CONFIG_VARIABLE, read_settings

    if os.path.exists(path) and not os.path.isfile(path):
        raise UsageError(
            "--kafka-config needs a regular file, because each client reads it: write the settings to a file"
        )
    read_settings(path)
    os.environ[CONFIG_VARIABLE] = os.path.abspath(path)


def read_topics(arguments: argparse.Namespace, *, as_bytes: bool = False) -> Dataset[Any]:
    """Returns a dataset of the topics in ``arguments.paths``.

    With ``as_bytes``, each message is left unparsed in the column ``value``.
    """
    from mrcore.dataflow.readers.messages import read_kafka

    urls = [topic_url(path) for path in arguments.paths]
    types = {"value": "binary"} if as_bytes else types_of(arguments)
    default_format = "text" if as_bytes else "jsonl"
    avro: dict[str, Any] = {} if arguments.registry is None else {"registry": arguments.registry}
    return read_kafka(
        urls[0].brokers,
        [url.topic for url in urls],
        format="avro" if avro else arguments.format or default_format,
        schema=arguments.schema,
        types=types,
        follow=getattr(arguments, "follow", False),
        start=arguments.start or "earliest",
        partitions=partition_numbers(arguments.partitions),
        metadata=arguments.metadata_prefix or arguments.metadata,
        delimiter=delimiter_of(arguments) or ",",
        group=getattr(arguments, "group", None),
        reader_schema=arguments.avro_schema,
        require_fields=arguments.require_fields,
        **avro,
    )


def text_of_topics(arguments: argparse.Namespace) -> Node:
    """Returns the plan node that reads Kafka messages as text: whole, or only their column ``--field``."""
    from mrcore.dataflow.expr.expressions import col
    from mrcore.dataflow.methods.column_checks import check_column
    from mrcore.plan.properties import fields_of

    if arguments.field is None:
        if arguments.format not in (None, "text") or arguments.registry is not None:
            raise UsageError(
                "--format and --registry read the topic as a table, so they require a text column: add --field COLUMN"
            )
        return read_topics(arguments, as_bytes=True).field("value").plan
    rows = read_topics(arguments)
    types = {column.name: column.type for column in fields_of(rows.plan) or ()}
    check_column(arguments.field, types)  # JSON rows may have any key, so field() would silently yield nothing
    if types[arguments.field] != "string":
        return rows.select(text=col(arguments.field).cast(str)).field("text").plan
    return rows.field(arguments.field).plan


def server_sink(rows: Dataset[Any], arguments: argparse.Namespace) -> Sink:
    """Returns the sink that writes a dataset to the topic or table named by ``-o``."""
    from mrcore.plan.properties import columns_of

    columns = [column.name for column in columns_of(rows.plan) or ()]
    key = [name for text in arguments.output_key or () for name in ([text] if text in columns else text.split(","))]
    if server_kind(arguments.output) == KAFKA:
        url = topic_url(arguments.output)
        delivery = arguments.delivery and arguments.delivery.replace("-", "_")
        return rows.write_kafka(
            url.brokers, url.topic, key=key or None, format=output_format(arguments), delivery=delivery, run=False
        )
    return rows.write_postgres(
        database_url(arguments.output).dsn,
        arguments.table,
        key=key,
        create=arguments.create,
        invalid_text=arguments.invalid_text or "fail",
        run=False,
    )
