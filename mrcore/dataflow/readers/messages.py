"""The readers of messages: from Kafka, and from any :class:`mrcore.StreamSource`."""

from __future__ import annotations

import datetime
import os
from typing import Any

from mrcore.dataflow.arguments import explains_calls, require_function, whole_number
from mrcore.errors import UsageError, did_you_mean

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping, Sequence

    from mrcore.connectors.sources import StreamSource
    from mrcore.dataflow.dataset import Dataset
    from mrcore.dataflow.readers.sources import Schema
    from mrcore.formats.message_rules import MessageRules

FORMATS = ("jsonl", "csv", "text", "avro")


@explains_calls()
def read_kafka(
    brokers: str | Sequence[str],
    topic: str | Sequence[str],
    *,
    format: str = "jsonl",  # noqa: A002 - the name that users expect
    schema: Schema | None = None,
    types: Mapping[str, str | type] | None = None,
    follow: bool = False,
    start: str | datetime.datetime = "earliest",
    partitions: Iterable[int] | None = None,
    metadata: bool | str = False,
    decode: Callable[[bytes], dict[str, Any]] | None = None,
    delimiter: str = ",",
    group: str | None = None,
    config: Mapping[str, Any] | None = None,
    registry: str | Mapping[str, Any] | None = None,
    headers: bool | str | Sequence[str] | Mapping[str, str] = False,
    tombstones: str | None = None,
    key_schema: Schema | None = None,
    key_format: str | None = None,
    reader_schema: str | os.PathLike[str] | Mapping[str, Any] | Sequence[Any] | None = None,
    require_fields: bool = False,
) -> Dataset[dict[str, Any]]:
    """Returns a dataset of the messages of a Kafka topic: one row for each. It needs the extra ``kafka``.

    Only committed messages are read. A stream keeps its offsets in its own state directory, and finds new partitions
    within seconds. During a broker outage, the stream waits, and does not treat the silent partitions as idle.

    A stream fails if messages expire before it reads them, or if the topic is deleted and recreated. Pass
    ``on_gap="skip"`` to continue instead.

    A batch job reads the messages that exist when it starts, and reads the same range if you resume it with
    ``resume=True``. Batch jobs have these limits:

    - Each map task opens its own connection, so a very small ``split`` is slow.
    - The byte counts that the job reports are estimates.
    - Nested JSON values are written to Parquet as text.
    - Clusters that use PBFT (Byzantine fault tolerance) refuse jobs that read Kafka.

    A stream detects a recreated topic by checking the topic's ID once a second, and before it continues after losing
    the connection to all brokers. If a topic is recreated and refilled between two checks, some of the new messages may
    be read before the error is raised. A batch job checks the ID after reading, and fails if it has changed.

    Avro types become column types as follows:

    - Primitives, enum, fixed, date and unions with null become the matching column types.
    - Timestamps are truncated to microseconds.
    - Decimals of more than 18 digits, UUIDs and times of day become ``string``.
    - Records, arrays, maps, durations and other unions become ``json``. A record's field keeps its own type when you
      name it by its path, as in ``after.price``.

    An Avro message is malformed if its schema ID is unknown, a value does not fit its column's type, records are nested
    more than 64 deep, or it has an array of type null.

    An HTTP redirect from the schema registry is an error. If your messages carry their schema IDs in headers, or depend
    on the registry's rules, decode them with your own ``decode`` function.

    Args:
        brokers: ``host:port``, or a list of these.
        topic: the name of a topic, or a list of topics with the same columns.
        format: the format of each message: ``jsonl`` for a JSON object, ``csv`` for one row without a header, ``text``
            for a single column named ``value``, or ``avro`` for Avro in Confluent's wire format.
        schema: the columns, as for :func:`mrcore.read_csv`; CSV needs it. By default they are inferred from about
            2,000 messages, and a stream keeps them in its state.
        types: types by column, overriding inference, as for :func:`mrcore.read_jsonl`.
        follow: read without end, as a stream. By default a job reads the messages that are there when it starts.
        start: where a batch job or a new stream begins reading. A resumed stream ignores this argument, and reads any
            partitions that were added later from their beginning.
            - ``earliest`` starts at the oldest message.
            - ``latest`` starts at the last stable offset, which is before any open transaction.
            - ``high_watermark`` starts at the very end, after the messages of open transactions.
            - A time starts at the messages from that time on. It is in UTC unless it has a zone.
        partitions: the numbers of the partitions to read; by default all. Several streams can divide a topic this way.
        metadata: add the columns ``key``, ``timestamp``, ``partition`` and ``offset``, and ``topic`` if there are
            several topics. Pass a string instead of True to add it as a prefix to these names. The key is text, unless
            ``types`` makes it ``binary``. A message field with one of these names is hidden by the metadata column, and
            must not be in the schema.
        decode: a function that converts the bytes of a message to a dict, for other formats such as Protobuf. If the
            function raises an exception, the message counts as malformed. After :class:`mrcore.Unavailable` or a
            connection error, the call is retried instead.
        delimiter: the field delimiter for CSV.
        group: a consumer group under which a stream commits its offsets at each checkpoint, so that monitoring tools
            can show its lag. The stream does not resume from these offsets.
        config: settings of librdkafka, such as ``security.protocol`` and ``sasl.password``. They override those in
            the file that the variable ``MRCORE_KAFKA_CONFIG`` names, and are never stored.
        registry: the URL of the schema registry for Avro, or a dict with ``url`` and any of ``basic.auth.user.info``,
            ``bearer.auth.token``, ``ssl.ca.location``, ``ssl.certificate.location``, ``ssl.key.location`` and
            ``ssl.key.password``. You can also put these settings in the ``MRCORE_KAFKA_CONFIG`` file, with the prefix
            ``schema.registry.``. The file's ``schema.registry.url`` is then the default registry, and the file's
            settings apply only to that URL. The reader waits out an outage of the registry.
        headers: the names of headers to add as columns, or a dict from column names to header names. A column holds the
            header's last value, or null if the message lacks the header. Values are text unless ``types`` says
            otherwise. The name ``*`` gives all headers as JSON text, such as
            ``[{"key":"a","value":"text"},{"key":"b","base64":"/w=="}]``, which ``write_kafka(headers=)`` writes
            unchanged. True means ``{"headers": "*"}``.
        tombstones: the name of a bool column to add. A message without a value then becomes a row with true in that
            column, and null in the value's columns. By default such a message is skipped and counted.
        key_schema: columns to read from each message's key, such as ``"id int"``. They replace any columns of the same
            names from the message's value. A message is malformed if its key is missing or lacks one of these columns.
        key_format: the format of message keys, for ``key_schema``. With ``json``, a key is a JSON object, or a single
            JSON value if there is only one key column. With ``text``, a key is that single value without quotes.
            ``avro`` is the default for Avro messages, and ``json`` for all others.
        reader_schema: the Avro schema against which messages are resolved: a dict, JSON or a path. By default, the
            columns, default values and aliases come from the newest schema of the registry subject ``TOPIC-value``,
            together with the schemas of sampled messages. A stream keeps using these until you restart it with
            ``upgrade=True``. With ``reader_schema="writer"``, a field that a message lacks is null.
        require_fields: treat a message as malformed if it lacks a field that the program reads. By default the column
            is null, and if it was declared, a note names it and the counter ``rows_incomplete`` counts the row. A field
            that is null, a field inside an object that is null, and a tombstone do not count as missing. A stream needs
            no upgrade to change this argument.

    Raises:
        UsageError: an argument is invalid, or confluent-kafka or fastavro is missing.
        InputError: the topic does not exist.
        AuthenticationError: the broker or the registry refuses the login.
        Unavailable: no broker answers within ten seconds, or the schema registry does not answer.

    Example:
        This needs a Kafka broker with the topic ``clicks``. The stream runs until it is interrupted.

        >>> mr.read_kafka("localhost:9092", "clicks", metadata=True).show(5)  # doctest: +SKIP
        >>> clicks = mr.read_kafka("localhost:9092", "clicks", follow=True).with_time("ts")  # doctest: +SKIP
        >>> clicks.window(mr.Tumbling("1m")).len().write_csv("counts/", state="state/")  # doctest: +SKIP
    """
    from mrcore.connectors.kafka.clients import Brokers, checked_topic, confluent
    from mrcore.connectors.kafka.source import KafkaSource

    names = [topic] if isinstance(topic, str) or not hasattr(topic, "__iter__") else list(topic)
    topics = list(dict.fromkeys(map(checked_topic, names or [topic])))
    if group is not None and (not isinstance(group, str) or not group):
        raise UsageError(f"group={group!r}: write the name of a consumer group")
    source = KafkaSource(
        Brokers(brokers, config),
        topics,
        numbers=_numbers_of(partitions),
        start=_start_of(start),
        group=group,
        headers=_headers_of(headers),
    )
    confluent()
    return read_source(
        source,
        format=format,
        schema=schema,
        types=types,
        follow=follow,
        metadata=metadata,
        decode=decode,
        delimiter=delimiter,
        registry=registry,
        tombstones=tombstones,
        key_schema=key_schema,
        key_format=key_format,
        reader_schema=reader_schema,
        require_fields=require_fields,
    )


def _headers_of(headers: Any) -> dict[str, str]:
    """Validates the ``headers`` argument, and returns a dict from column names to header names."""
    if headers is True or not headers:
        return {"headers": "*"} if headers else {}
    names = headers if isinstance(headers, list | tuple) else [headers]
    pairs = headers.items() if hasattr(headers, "items") else [(name, name) for name in names]
    if not all(isinstance(name, str) for pair in pairs for name in pair):
        raise UsageError(f"headers={headers!r}: write True, a list of names, or a dict such as {{'trace': 'trace-id'}}")
    return dict(pairs)


def _numbers_of(partitions: Iterable[int] | None) -> list[int] | None:
    """Validates the ``partitions`` argument, and returns the sorted partition numbers, or None for all."""
    if partitions is None:
        return None
    numbers = list(partitions) if hasattr(partitions, "__iter__") else [partitions]
    if not numbers:
        raise UsageError("partitions= is empty: name at least one, or remove it to read all")
    return sorted({whole_number(number, 0, "partitions") for number in numbers})


def _start_of(start: object) -> str | int:
    """Parses the ``start`` argument to ``earliest``, ``latest``, ``high_watermark``, or milliseconds since 1970."""
    if isinstance(start, str) and start in ("earliest", "latest", "high_watermark"):
        return start
    try:
        moment = start if isinstance(start, datetime.datetime) else datetime.datetime.fromisoformat(str(start))
    except ValueError:
        raise UsageError(f"start={start!r}: write 'earliest', 'latest', or a time such as '2026-01-31T12:00'") from None
    moment = moment if moment.tzinfo else moment.replace(tzinfo=datetime.UTC)
    return max(0, -(-round(1e6 * moment.timestamp()) // 1000))


@explains_calls()
def read_source(
    source: StreamSource,
    *,
    format: str = "jsonl",  # noqa: A002
    schema: Schema | None = None,
    types: Mapping[str, str | type] | None = None,
    follow: bool = False,
    metadata: bool | str = False,
    decode: Callable[[bytes], dict[str, Any]] | None = None,
    delimiter: str = ",",
    registry: str | Mapping[str, Any] | None = None,
    tombstones: str | None = None,
    key_schema: Schema | None = None,
    key_format: str | None = None,
    reader_schema: str | os.PathLike[str] | Mapping[str, Any] | Sequence[Any] | None = None,
    require_fields: bool = False,
) -> Dataset[dict[str, Any]]:
    """Returns a dataset of the messages of your own :class:`mrcore.StreamSource`: one row for each.

    The other arguments work as in :func:`mrcore.read_kafka`, with these differences:

    - ``metadata`` adds the columns that the source lists in ``metadata_columns``.
    - For Avro, the schema registry subject is ``NAME-value``, where ``NAME`` is the source's ``name``.
    - ``key_schema`` requires the source to have a metadata column named ``key``.

    :class:`mrcore.StreamSource` has an example.

    Raises:
        UsageError: an argument is invalid.
    """
    from mrcore.connectors.kafka.source import KafkaSource
    from mrcore.connectors.sources import StreamSource
    from mrcore.dataflow.readers.message_tables import MessageTable
    from mrcore.engine.scan.message_rows import MessageFormat
    from mrcore.formats.message_rules import HEADER, MessageRules

    if not isinstance(source, StreamSource):
        raise UsageError(f"read_source() needs an instance of a subclass of mr.StreamSource, got {source!r}")
    if not isinstance(source.name, str) or not source.name or not source.name.isprintable():
        raise UsageError(
            f"{type(source).__name__} has the invalid name {source.name!r}: set its 'name' attribute to a non-empty, "
            "printable str"
        )
    format_name = "jsonl" if format == "json" else format
    if format_name not in FORMATS:
        remedy = did_you_mean(str(format), FORMATS, "write 'jsonl', 'csv', 'text' or 'avro', or pass decode=")
        raise UsageError(f"format={format!r}{remedy}")
    if decode is not None and format_name != "jsonl":
        raise UsageError(f"decode= cannot be combined with format={format!r}: remove one of them")
    if not isinstance(metadata, bool | str):
        raise UsageError(f"metadata={metadata!r}: write True, or a prefix for the names of its columns")
    if metadata and not source.metadata_columns:
        raise UsageError(f"{type(source).__name__} has no metadata_columns: remove metadata=")
    prefix = metadata if isinstance(metadata, str) else ""
    added = [(prefix + name, name) for name in source.metadata_columns] if metadata else []
    if isinstance(source, KafkaSource):
        added += [(column, HEADER + name) for column, name in source.headers.items()]
    key_types = _key_types(key_schema)
    if key_types and key_format is None:
        key_format = "avro" if format_name == "avro" else "json"
    if tombstones is not None and (not isinstance(tombstones, str) or not tombstones):
        raise UsageError(
            f"tombstones={tombstones!r}: name the column that marks tombstone messages, as in tombstones='deleted'"
        )
    rules = MessageRules(tuple(added), tuple(key_types), key_format or "", tombstones or "", revision=1)
    _check_rules(source, rules)
    if isinstance(source, KafkaSource):
        source.fetched = rules.fetched
    if not isinstance(require_fields, bool):
        raise UsageError(f"require_fields={require_fields!r}: write True or False")
    decode = None if decode is None else require_function("decode", decode)
    message_format = MessageFormat(format_name, decode, rules, requires_fields=require_fields)
    table_class = MessageTable
    if reader_schema is not None and format_name != "avro":
        raise UsageError("reader_schema= is only for Avro: add format='avro', or remove it")
    if "avro" in (format_name, key_format):
        from mrcore.connectors.kafka.avro import AvroDecoder
        from mrcore.connectors.kafka.registry import Registry
        from mrcore.dataflow.readers.avro_tables import AvroTable, with_reader_schema

        topics = source.topics if isinstance(source, KafkaSource) else [source.name]
        decoder = AvroDecoder(Registry(registry), [f"{topic}-value" for topic in topics])
        message_format = message_format._replace(decode_key=decoder.key_of)
        if format_name == "avro":
            message_format = message_format._replace(decode=decoder, rules=with_reader_schema(rules, reader_schema))
            table_class = AvroTable
    elif registry is not None:
        raise UsageError("registry= is only for Avro: add format='avro', or remove it")
    return table_class(source, message_format, key_types, delimiter).dataset(schema, types, follow=follow)


def _key_types(key_schema: Any) -> dict[str, str]:
    """Returns the type of each column in a ``key_schema`` argument. None gives an empty dict."""
    from mrcore.dataflow.readers.reader_arguments import types_translated
    from mrcore.formats.schemas.schema import read_schema

    if not isinstance(key_schema, str | bytes | os.PathLike):
        return {} if key_schema is None else types_translated(key_schema)
    columns = read_schema(key_schema, is_json=True)
    return {column.name: f"{column.type}({column.format})" if column.format else column.type for column in columns}


def _check_rules(source: StreamSource, rules: MessageRules) -> None:
    """Raises ``UsageError`` if the key options are inconsistent, or two added columns have the same name."""
    if rules.key_format not in ("", "json", "text", "avro"):
        raise UsageError(f"key_format={rules.key_format!r}: write 'json', 'text' or 'avro'")
    if rules.key_format and not rules.key_columns:
        raise UsageError("key_format= needs the columns of the key: add them, as in key_schema='id int'")
    if rules.key_format == "text" and len(rules.key_columns) > 1:
        raise UsageError("key_format='text' gives one column: remove the others from key_schema=")
    if rules.key_columns and "key" not in source.metadata_columns:
        raise UsageError(f"{type(source).__name__} has no 'key' in its metadata_columns: remove key_schema=")
    if duplicate := next((name for name in rules.added if rules.added.count(name) > 1), None):
        raise UsageError(f"the reader adds the column {duplicate!r} twice: rename one, as with metadata='kafka_'")
