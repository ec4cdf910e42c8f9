"""Tombstones, keys, headers, open transactions and ACLs on a real broker."""

import datetime
import json
import threading
import uuid
from decimal import Decimal

import pytest
from log_source import Collected, offsets_of, wait_for

import mrcore as mr
from mrcore.connectors.kafka import reader
from tests.stores.kafka_avro.messages import letters_in, logical, record, written
from tests.stores.schema_registry import SchemaRegistry

pytestmark = pytest.mark.stores

MOMENT = datetime.datetime(2023, 11, 14, 22, 13, 20)


def topic_with(kafka, messages):
    """Returns a new topic with triples of key, value and headers."""
    topic = kafka.new_topic(config={"retention.ms": "-1"})
    producer = kafka.producer({"enable.idempotence": False})
    for key, value, headers in messages:
        producer.produce(topic, value, key, headers=headers, timestamp=1_700_000_000_000)
    assert producer.flush(60) == 0
    return topic


@pytest.mark.parametrize("form", ["jsonl", "csv", "text", "avro", "decode"])
def test_a_tombstone_has_its_key_time_and_headers(kafka, tmp_path, form):
    with SchemaRegistry() as registry:
        schema = "id int, value string"
        avro = written(registry, record(id="int", value="string"), [{"id": 7, "value": "a"}])[0]
        key, value, arguments = {
            "jsonl": (b'{"id":7}', b'{"timestamp":1,"id":7,"value":"a","key":{}}', {"schema": schema}),
            "csv": (b"7", b"7\ta", {"format": "csv", "schema": schema, "delimiter": "\t"}),
            "text": (b"7", b"a", {"format": "text", "key_format": "text"}),
            "avro": (
                *written(registry, record(id="int"), [{"id": 7}]),
                avro,
                {"format": "avro", "registry": registry.url},
            ),
            "decode": (b'{"schema":{},"payload":{"id":7}}', b"a", {"decode": lambda raw: {"value": raw.decode()}}),
        }[form]
        headers = [("a.b", b"1"), ("raw", b"\xff\n"), ("a.b", b"2"), ("null", None)]
        topic = topic_with(kafka, [(key, value, []), (key, None, headers)])
        arguments |= {"key_schema": "id int", "tombstones": "gone", "metadata": True}
        arguments |= {"headers": {"all": "*", "a.b": "a.b", "raw": "raw"}, "types": {"a.b": int, "raw": "binary"}}
        listed = [
            {"key": "a.b", "value": "1"},
            {"key": "raw", "base64": "/wo="},
            {"key": "a.b", "value": "2"},
            {"key": "null", "value": None},
        ]
        names = ["id", "value", "gone", "timestamp", "a.b", "raw", "all"]
        expected = [
            [7, "a", False, MOMENT, None, None, "[]"],
            [7, None, True, MOMENT, 2, b"\xff\n", json.dumps(listed, separators=(",", ":"))],
        ]
        got = Collected()
        rows = mr.read_kafka(kafka.brokers, topic, follow=True, **arguments).with_time("timestamp").select(*names)
        assert not got.start(rows, tmp_path / "state").drain().counters
        for result in (got.rows, mr.read_kafka(kafka.brokers, topic, **arguments).collect()):
            assert [[row[name] for name in names] for row in result] == expected


@pytest.mark.parametrize("follow", [False, True])
def test_wide_decimals_and_times_of_avro_reach_their_columns(kafka, database, tmp_path, follow):
    row = {"price": Decimal("-12345678901234567890123456.000000000001"), "opens": datetime.time(23, 59, 58, 123456)}
    schema = record(price=logical("bytes", "decimal", precision=38, scale=12), opens=logical("long", "time-micros"))
    database.run("create table offers (price numeric(38, 12), opens time)")
    with SchemaRegistry() as registry:
        topic = topic_with(kafka, [(None, *written(registry, schema, [row]), [])])
        rows = mr.read_kafka(kafka.brokers, topic, format="avro", registry=registry.url, follow=follow)
        if follow:
            mr.submit([rows.write_postgres(database.dsn, "offers", run=False)], state=tmp_path / "state").drain()
        else:
            rows.write_postgres(database.dsn, "offers")
    assert database.run("select price, opens from offers") == [tuple(row.values())]


def test_a_key_that_does_not_fit_is_a_dead_letter(kafka, tmp_path):
    good = b'{"day":"31.01.2026",\n"sum":1234567890123456.78}'
    bad = [None, b"", b"\xff", b"7", b'{"day":null}', b'{"day":"x","sum":1}']
    topic = topic_with(kafka, [(key, None, []) for key in (good, *bad, good)])
    key_schema = "day date(%d.%m.%Y), sum decimal(2)"
    rows = mr.read_kafka(kafka.brokers, topic, schema="n int", key_schema=key_schema, tombstones="gone", follow=True)
    got = Collected()
    got.start(rows, tmp_path / "state", skip_bad=10).drain()
    row = {"n": None, "day": datetime.date(2026, 1, 31), "sum": Decimal("1234567890123456.78"), "gone": True}
    assert got.rows == [row, row]
    assert [letter["offset"] for letter in letters_in(tmp_path / "state")] == [1, 2, 3, 4, 5, 6]


@pytest.mark.parametrize(("start", "expected"), [("latest", ["debit", "credit"]), ("high_watermark", ["credit"])])
def test_a_stream_can_start_during_an_open_transaction(kafka, tmp_path, start, expected):
    topic = topic_with(kafka, [(None, "old", [])])
    producer = kafka.producer({"transactional.id": uuid.uuid4().hex})
    producer.init_transactions(60)
    producer.begin_transaction()
    producer.produce(topic, "debit")
    producer.flush(60)
    got = Collected()
    stream = got.start(mr.read_kafka(kafka.brokers, topic, format="text", start=start, follow=True), tmp_path / "state")
    wait_for(stream, lambda: any(offsets_of(stream)))
    producer.produce(topic, "credit")
    producer.commit_transaction(60)
    stream.drain()
    assert got.column("value") == expected


def test_a_silent_stream_sleeps_until_a_message_or_a_partition_comes(kafka, tmp_path, monkeypatch):
    def is_sleeping():
        return any(thread.name == "mrcore-kafka-poll" for thread in threading.enumerate())

    monkeypatch.setattr(reader, "SILENT_S", 0.0)
    topic = kafka.new_topic(2)
    got = Collected()
    stream = got.start(mr.read_kafka(kafka.brokers, topic, schema="n int", follow=True), tmp_path / "state")
    for partition in (1, 2):
        wait_for(stream, is_sleeping)
        if partition == 2:
            kafka.add_partitions(topic, 3)
        kafka.send(topic, 3 * [{"n": partition}], partition)
        wait_for(stream, lambda count=3 * partition: len(got.rows) >= count)
    wait_for(stream, is_sleeping)
    stream.drain()
    assert got.column("n") == [1, 1, 1, 2, 2, 2]
    assert not is_sleeping()
