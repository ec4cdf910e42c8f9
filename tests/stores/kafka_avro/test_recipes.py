"""Avro from a real broker, and the manual's recipes for Confluent's deserializers and for Debezium."""

import contextlib
import datetime
import json
from decimal import Decimal

import pytest
from log_source import wait_for

import mrcore as mr
from tests.stores.kafka_avro.messages import letters_in, logical, record, serialized

NUMBER = record(seconds="long")


def test_an_avro_topic_is_read_with_all_settings_from_one_file(kafka, registry, got, state, tmp_path, monkeypatch):
    topic = kafka.new_topic(2)
    schema = record(at=logical("long", "timestamp-millis"), user="string")
    start = datetime.datetime(2026, 1, 1, tzinfo=datetime.UTC)
    events = [{"at": start + datetime.timedelta(seconds=second), "user": "ann"} for second in range(120)]
    messages = serialized(registry, topic, schema, events)
    registry.login = "ann:secret"
    settings = kafka.secure_config | {
        "schema.registry.url": registry.url,
        "basic.auth.credentials.source": "USER_INFO",
        "basic.auth.user.info": registry.login,
    }
    (tmp_path / "settings").write_text("".join(f"{name}={value}\n" for name, value in settings.items()))
    monkeypatch.setenv("MRCORE_KAFKA_CONFIG", str(tmp_path / "settings"))
    clicks = mr.read_kafka(kafka.secure_brokers, topic, format="avro", follow=True)  # while it is empty
    kafka.send(topic, messages[::2], 0)
    kafka.send(topic, messages[1::2], 1)
    got.start(clicks.with_time("at").window(mr.Tumbling("1m")).group_by("user").agg(n=mr.count()), state).drain()
    assert got.column("n") == [60, 60]


def test_a_batch_job_in_workers_waits_for_the_registry(kafka, registry):
    topic = kafka.new_topic(2)
    kafka.send(topic, serialized(registry, topic, NUMBER, [{"seconds": 1}]), 0)
    evolved = record(note="string", seconds="int")
    kafka.send(topic, serialized(registry, topic, evolved, [{"note": "a", "seconds": 2}]), 1)
    rows = mr.read_kafka(kafka.brokers, topic, format="avro", registry=registry.url)
    registry.requests.clear()

    def overloaded(handler):
        handler.reply(*((503, {}) if len(registry.requests) < 5 else registry.answer(handler.path, None)))

    registry.fault = overloaded
    found = rows.sort("seconds").collect(mr.Local(workers=2))
    assert found == [{"note": None, "seconds": 1}, {"note": "a", "seconds": 2}]
    assert len(registry.requests) > 5


def avro_recipe(registry, topic):
    url = registry.url
    cache = []

    def decode(value):
        from confluent_kafka.schema_registry import SchemaRegistryClient
        from confluent_kafka.schema_registry.avro import AvroDeserializer
        from confluent_kafka.serialization import SerializationContext

        if not cache:  # in the worker, because a client cannot be pickled
            cache.append(AvroDeserializer(SchemaRegistryClient({"url": url, "max.retries": 0})))
        return cache[0](value, SerializationContext(topic, "value"))

    return decode, serialized(registry, topic, NUMBER, [{"seconds": 1}, {"seconds": 2}])


def protobuf_recipe(registry, topic):
    from confluent_kafka.schema_registry import SchemaRegistryClient
    from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
    from confluent_kafka.serialization import SerializationContext
    from google.protobuf import descriptor_pb2, descriptor_pool, message_factory

    def message_class():
        """Returns what protoc would generate."""
        field = {"name": "seconds", "number": 1, "type": "TYPE_INT64", "label": "LABEL_OPTIONAL"}
        file = descriptor_pb2.FileDescriptorProto(name="row.proto", message_type=[{"name": "Row", "field": [field]}])
        pool = descriptor_pool.DescriptorPool()
        pool.Add(file)
        return message_factory.GetMessageClass(pool.FindMessageTypeByName("Row"))

    url = registry.url
    cache = []

    def decode(value):
        if not cache:
            client = SchemaRegistryClient({"url": url, "max.retries": 0})
            cache.append(ProtobufDeserializer(message_class(), schema_registry_client=client))
        return {"seconds": cache[0](value, SerializationContext(topic, "value")).seconds}

    with SchemaRegistryClient({"url": url}) as writing:
        row = message_class()
        serialize = ProtobufSerializer(row, writing)
        return decode, [serialize(row(seconds=n), SerializationContext(topic, "value")) for n in (1, 2)]


@pytest.mark.parametrize("outage", ["refused", 503, 429])
@pytest.mark.parametrize("recipe", [avro_recipe, protobuf_recipe])
def test_confluents_deserializers_wait_for_the_registry(kafka, registry, got, state, recipe, outage):
    topic = kafka.new_topic()
    decode, (first, second) = recipe(registry, topic)
    kafka.send(topic, [first, b"\0\0\0\0\7" + first[5:], second])
    rows = mr.read_kafka(kafka.brokers, topic, decode=decode, schema={"seconds": int}, follow=True)
    with registry.stopped() if outage == "refused" else contextlib.nullcontext():
        registry.fault = outage
        stream = got.start(rows, state, skip_bad=100)
        wait_for(stream, lambda: "decode=" in repr(stream.describe()))
        registry.fault = None
    stream.drain()
    assert got.column("seconds") == [1, 2]
    assert [letter["offset"] for letter in letters_in(state)] == [1]


@pytest.mark.parametrize("form", ["avro", "json", "json with schemas"])
def test_debezium_change_events_are_read(kafka, registry, got, state, form):
    topic = kafka.new_topic()
    price = Decimal if form == "avro" else str  # as with decimal.handling.mode=string
    rows = [{"id": 1, "price": price("1.50")}, {"id": 1, "price": price("2.25")}]
    changes = zip([None, *rows], [*rows, None], "cud", strict=True)
    events = [{"before": old, "after": new, "source": {"lsn": 5}, "op": op, "ts_ms": 9} for old, new, op in changes]
    if form == "avro":
        value = record("Value", id="int", price=logical("bytes", "decimal", precision=10, scale=2))
        envelope = record(
            "db.public.items.Envelope",
            before=["null", value],
            after=["null", "Value"],
            source=record("io.debezium.connector.postgresql.Source", lsn=["null", "long"]),
            op="string",
            ts_ms=["null", "long"],
        )
        kafka.send(topic, [*serialized(registry, topic, envelope, events), None])
        changed = mr.read_kafka(kafka.brokers, topic, format="avro", registry=registry.url, follow=True)
    elif form == "json":
        kafka.send(topic, [*events, None])
        changed = mr.read_kafka(kafka.brokers, topic, types={"after.price": "decimal(2)"}, follow=True)
    else:
        kafka.send(topic, [*[{"schema": {"type": "struct"}, "payload": event} for event in events], None])
        changed = mr.read_kafka(
            kafka.brokers,
            topic,
            decode=lambda value: json.loads(value)["payload"],
            follow=True,
            types={"after.price": "decimal(2)"},
        )
    current = changed.filter(mr.col("op") != "d").select("op", id=mr.col("after.id"), price=mr.col("after.price"))
    got.start(current, state).drain()
    assert got.rows == [{"op": "c", "id": 1, "price": Decimal("1.50")}, {"op": "u", "id": 1, "price": Decimal("2.25")}]
