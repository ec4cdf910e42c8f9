"""Writes messages with Apache's avro package and Confluent's serializer, which need ``confluent-kafka[avro]``."""

import io
import json


def record(name="Row", /, **fields):
    return {"type": "record", "name": name, "fields": [{"name": key, "type": kind} for key, kind in fields.items()]}


def logical(kind, name, /, **more):
    return {"type": kind, "logicalType": name, **more}


def header(schema_id):
    return b"\0" + schema_id.to_bytes(4)


def encoded(schema, value):
    """Returns a value as Apache's package writes it."""
    import avro.io
    import avro.schema

    out = io.BytesIO()
    avro.io.DatumWriter(avro.schema.parse(json.dumps(schema))).write(value, avro.io.BinaryEncoder(out))
    return out.getvalue()


def written(registry, schema, values, subject="logs-value"):
    """Registers a schema, and returns messages."""
    return [header(registry.register(subject, schema)) + encoded(schema, value) for value in values]


def serialized(registry, topic, schema, values):
    """The same by Confluent's serializer."""
    from confluent_kafka.schema_registry import SchemaRegistryClient
    from confluent_kafka.schema_registry.avro import AvroSerializer
    from confluent_kafka.serialization import SerializationContext

    with SchemaRegistryClient({"url": registry.url}) as client:
        serialize = AvroSerializer(client, json.dumps(schema))
        return [serialize(value, SerializationContext(topic, "value")) for value in values]


def letters_in(state):
    path = state / "skipped.jsonl"
    return [json.loads(line) for line in path.read_text().splitlines()] if path.exists() else []
