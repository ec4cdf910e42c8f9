"""Makes the dataset of a command's topics, and the sink for its topic or table, after the checks of their usage."""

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
    """Makes a file the settings of all clients of this process and its children, or raises UsageError."""
    from mrcore.connectors.kafka.clients import CONFIG_VARIABLE, read_settings

    if os.path.exists(path) and not os.path.isfile(path):
        raise UsageError("--kafka-config needs a regular file, because each client reads it: write the settings to one")
    read_settings(path)
    os.environ[CONFIG_VARIABLE] = os.path.abspath(path)


def read_topics(arguments: argparse.Namespace, *, as_bytes: bool = False) -> Dataset[Any]:
    """Returns the rows of the topics that are the paths; with ``as_bytes``, each message is the column ``value``."""
    from mrcore.dataflow.readers.messages import read_kafka

    urls = [topic_url(path) for path in arguments.paths]
    types = {"value": "binary"} if as_bytes else types_of(arguments)
    usual_format = "text" if as_bytes else "jsonl"
    avro: dict[str, Any] = {} if arguments.registry is None else {"registry": arguments.registry}
    return read_kafka(
        urls[0].brokers,
        [url.topic for url in urls],
        format="avro" if avro else arguments.format or usual_format,
        schema=arguments.schema,
        types=types,
        follow=getattr(arguments, "follow", False),
        start=arguments.start or "earliest",
        partitions=partition_numbers(arguments.partitions),
        metadata=arguments.metadata_prefix or arguments.metadata,
        delimiter=delimiter_of(arguments) or ",",
        group=getattr(arguments, "group", None),
        reader_schema=arguments.avro_schema,
        **avro,
    )


def text_of_topics(arguments: argparse.Namespace) -> Node:
    """Returns the node whose elements are the messages, or the text of their column ``--field``."""
    from mrcore.dataflow.expr.expressions import col
    from mrcore.dataflow.methods.column_checks import check_column
    from mrcore.plan.properties import fields_of

    if arguments.field is None:
        if arguments.format not in (None, "text") or arguments.registry is not None:
            raise UsageError("table options require a text column: add --field COLUMN")
        return read_topics(arguments, as_bytes=True).field("value").plan
    rows = read_topics(arguments)
    types = {column.name: column.type for column in fields_of(rows.plan) or ()}
    check_column(arguments.field, types)  # rows of JSON may have any key, so field() would count nothing
    if types[arguments.field] != "string":
        return rows.select(text=col(arguments.field).cast(str)).field("text").plan
    return rows.field(arguments.field).plan


def server_sink(rows: Dataset[Any], arguments: argparse.Namespace) -> Sink:
    """Returns the end that writes a dataset to the topic or table of ``-o``."""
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
