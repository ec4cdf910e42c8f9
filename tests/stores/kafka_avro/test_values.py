"""Columns and values of Avro messages, and those that are malformed."""

import contextlib
import datetime
import math
import pickle
import random
import uuid
from decimal import Decimal

import pytest
from log_source import wait_for

import mrcore as mr
from mrcore.connectors.kafka.avro import AvroDecoder
from mrcore.connectors.kafka.registry import Registry
from tests.stores.kafka_avro.messages import encoded, header, letters_in, logical, record, serialized, written

pytestmark = pytest.mark.stores

MOMENT = datetime.datetime(1969, 12, 31, 23, 59, 58, 123000)
IN_UTC = MOMENT.replace(tzinfo=datetime.UTC)
UUID = uuid.UUID(int=0x1234 << 100)
WIDE = "-12345678901234567890123456.000000000001"
FIELDS = {  # Avro's type, what is written, our type, what is read
    "long": ("long", -(2**63), "int", -(2**63)),
    "double": ("double", -math.inf, "float", -math.inf),
    "flag": ("boolean", True, "bool", True),
    "text": ("string", 'é"\n\0', "string", 'é"\n\0'),
    "raw": ("bytes", b"\xff\n\0", "binary", b"\xff\n\0"),
    "fixed": ({"type": "fixed", "name": "Two", "size": 2}, b"\xfe\0", "binary", b"\xfe\0"),
    "suit": ({"type": "enum", "name": "Suit", "symbols": ["A", "B"]}, "B", "string", "B"),
    "again": (["null", "Suit"], "A", "string", "A"),
    "absent": (["null", "int"], None, "int", None),
    "mixed": (["null", "long", "string"], "one", "json", "one"),
    "millis": (logical("long", "timestamp-millis"), IN_UTC, "timestamp", MOMENT),
    "micros": (["null", logical("long", "timestamp-micros")], IN_UTC, "timestamp", MOMENT),
    "day": (logical("int", "date"), MOMENT.date(), "date", MOMENT.date()),
    "time": (logical("int", "time-millis"), MOMENT.time(), "string", "23:59:58.123000"),
    "price": (
        logical("bytes", "decimal", precision=18, scale=2),
        Decimal("-9999999999999999.99"),
        "decimal(2)",
        Decimal("-9999999999999999.99"),
    ),
    "tiny": (logical("bytes", "decimal", precision=12, scale=12), Decimal("1e-12"), "decimal(12)", Decimal("1e-12")),
    "wide": (logical("bytes", "decimal", precision=38, scale=12), Decimal(WIDE), "string", WIDE),
    "id": (logical("string", "uuid"), str(UUID), "string", str(UUID)),
    "items": ({"type": "array", "items": record("Item", n="int")}, [{"n": 1}], "json", [{"n": 1}]),
    "tags": ({"type": "map", "values": "double"}, {"a": 0.5}, "json", {"a": 0.5}),
    "user": (record("User", name="string"), {"name": "ann"}, "json", {"name": "ann"}),
}
NUMBER = record(n="long")


def read(logs, registry, **arguments):
    return mr.read_source(logs, format="avro", registry=registry.url, follow=True, **arguments)


@pytest.mark.parametrize("writer", ["apache", "confluent"])
def test_every_avro_type_gives_its_value_and_column_type(logs, registry, got, state, writer):
    schema = record(**{name: field[0] for name, field in FIELDS.items()})
    values = [{name: field[1] for name, field in FIELDS.items()}]
    logs.append(written(registry, schema, values) if writer == "apache" else serialized(registry, "t", schema, values))
    rows = read(logs, registry)
    got.start(rows, state).drain()
    assert got.rows == [{name: field[3] for name, field in FIELDS.items()}]
    assert {name: rows.schema[name] for name in FIELDS} == {name: field[2] for name, field in FIELDS.items()}


@pytest.mark.parametrize(
    ("kind", "body", "expected"),
    [
        (logical("long", "local-timestamp-nanos"), -1_876_999_001, MOMENT),
        (logical("fixed", "uuid", name="Id", size=16), UUID.bytes, str(UUID)),
        (
            logical("fixed", "duration", name="Span", size=12),
            b"\1\0\0\0\2\0\0\0\3\0\0\0",
            {"months": 1, "days": 2, "milliseconds": 3},
        ),
        (logical("fixed", "decimal", name="D", size=2, precision=2, scale=1), (12345).to_bytes(2), Decimal("1234.5")),
        ("bytes", b"without a length", b"without a length"),
        ("string", b"\2a", "a"),
        (logical("long", "stardate"), 7, 7),
    ],
)
def test_non_record_messages_and_rare_types_become_a_value_column(logs, registry, got, state, kind, body, expected):
    schema_id = registry.register("logs-value", kind if isinstance(kind, dict) else f'"{kind}"')
    logs.append([header(schema_id) + (body if isinstance(body, bytes) else encoded("long", body))])
    got.start(read(logs, registry), state).drain()
    assert got.rows == [{"value": expected}]


def test_nested_fields_have_their_types_and_types_overrides(logs, registry, got, state):
    order = record("Order", at=logical("long", "timestamp-millis"), sum=FIELDS["price"][0], raw="bytes")
    schema = record(order=["null", order], wide=FIELDS["wide"][0])
    first = {"order": {"at": IN_UTC, "sum": Decimal("1.10"), "raw": b"\xff"}, "wide": Decimal("2.500000000000")}
    logs.append(written(registry, schema, [first, first | {"order": None}]))
    rows = read(logs, registry, types={"wide": "decimal(1)"}).select("order.at", "order.sum", "order.raw", "wide")
    got.start(rows, state).drain()
    assert [list(row.values()) for row in got.rows] == [
        [MOMENT, Decimal("1.10"), b"\xff", Decimal("2.5")],
        [None, None, None, Decimal("2.5")],
    ]
    with pytest.raises(mr.UsageError, match="did you mean 'wide'"):
        read(logs, registry, types={"wid": str}).columns  # noqa: B018


def test_an_empty_topic_has_the_columns_of_its_subject(logs, registry):
    with pytest.raises(mr.InputError, match="no subject logs-value"):
        read(logs, registry).columns  # noqa: B018
    registry.register("logs-value", record(old="int"))
    registry.register("logs-value", record(n="int", day=logical("int", "date")))
    columns = read(logs, registry, metadata=True).schema
    assert columns == {"n": "int", "day": "date", "offset": "int", "partition": "string"}


def test_schemas_evolve_and_a_stream_keeps_its_columns(logs, registry, got, state, capfd):
    second = record(n="double", added="string")
    second["fields"][1]["default"] = "x"
    logs.append(written(registry, record(n="int", gone="string"), [{"n": 1, "gone": "a"}]))
    logs.append(written(registry, second, [{"n": 2.5, "added": "b"}]))
    stream = got.start(read(logs, registry), state)
    wait_for(stream, lambda: len(got.rows) == 2)
    stream.stop()
    assert got.rows == [{"n": 1.0, "added": "x", "gone": "a"}, {"n": 2.5, "added": "b", "gone": None}]
    assert "Avro messages that lack gone are read with null" in capfd.readouterr().err
    logs.expire(2)
    logs.append(written(registry, record(added="string", n="double"), [{"n": 3.0, "added": "c"}]))
    got.start(read(logs, registry), state).drain()
    assert got.rows[2:] == [{"n": 3.0, "added": "c", "gone": None}]


def test_a_field_evolves_between_string_and_bytes(logs, registry, got, state):
    def message(outer, inner):
        schema = record(a=outer, b=["null", record("Inner", c=inner)])
        values = {"string": "abcd", "bytes": b"abcd"}
        return written(registry, schema, [{"a": values[outer], "b": {"c": values[inner]}}])

    logs.append(message("string", "bytes"))
    rows = read(logs, registry).select("a", "b.c")
    logs.append(message("bytes", "string"))
    got.start(rows, state).drain()
    assert got.rows == 2 * [{"a": "abcd", "b.c": b"abcd"}]


def test_schema_references_and_several_event_types_are_read(logs, registry, got, state):
    def reference(name):
        return {"name": f"shop.{name}", "subject": f"shop/{name}", "version": 1}

    money = record("Money", cents="long") | {"namespace": "shop"}
    registry.register("shop/Money", money)
    registry.register("shop/Paid", record("shop.Paid", id="int", sum="Money"), references=[reference("Money")])
    registry.register("shop/Lost", record("shop.Lost", id="int", fee="shop.Money"), references=[reference("Money")])
    schema_id = registry.register(
        "logs-value", ["shop.Paid", "shop.Lost"], references=[reference("Paid"), reference("Lost")]
    )
    whole = [record("shop.Paid", id="int", sum=money), record("shop.Lost", id="int", fee="shop.Money")]
    events = [{"id": 1, "sum": {"cents": 5}}, {"id": 2, "fee": {"cents": 7}}]
    logs.append([header(schema_id) + encoded(whole, event) for event in events])
    got.start(read(logs, registry), state).drain()
    assert got.rows == [events[0] | {"fee": None}, events[1] | {"sum": None}]
    del registry.subjects["shop/Money"]
    with pytest.raises(mr.InputError, match="version 1 of subject shop/Money") as caught:
        AvroDecoder(Registry(registry.url))(header(schema_id))
    assert not isinstance(caught.value, mr.BadRecordError)


def test_malformed_messages_are_dead_letters(logs, registry, got, state):
    def message(schema, body, **more):
        return header(registry.register("other", schema, **more)) + body

    huge = encoded("long", 1 << 40)
    empty = record("Empty")
    linked = record("Node", next=["null", "Node"])
    [good] = written(registry, NUMBER, [{"n": 300}])
    bad = [
        (b"", "too short for the ID"),
        (good[:4], "too short for the ID"),
        (b"\1" + good[1:], "begins with byte 1"),
        (header(999) + good[5:], "schema ID 999"),
        (good[:-1], "too short for its schema"),
        (good + b"\0\0", "longer than its schema 1 says, by 2 B"),
        (message(record(s="string"), huge + b"a"), "too short"),
        (message(record(s="string"), b"\2\xff"), "utf-8"),
        (message(record(s=["null", "int"]), b"\4"), "no such branch"),
        (message(record(s={"type": "array", "items": "int"}), huge + b"\2"), "too short"),
        (message(record(s={"type": "array", "items": "null"}), huge + b"\0"), "items that take no bytes"),
        (message(record(s={"type": "array", "items": empty}, t="Empty"), huge + b"\0"), "items that take no bytes"),
        (message(linked, b"\2" * 500_000 + b"\0"), "nested more than 64 deep"),
        (message(record(s=logical("long", "timestamp-millis")), encoded("long", 1 << 60)), "does not fit"),
        (message(record(s="Undefined"), b""), "Undefined is not defined"),
        (message("{", b""), "is invalid"),
        (message("syntax = 'proto3';", b"", schemaType="PROTOBUF"), "PROTOBUF and not AVRO"),
    ]
    sound = [message(linked, b"\2" * 63 + b"\0"), message(record(s={"type": "array", "items": "null"}), b"\0")]
    logs.append([good, *[value for value, _ in bad], None, *sound, good])
    got.start(read(logs, registry, schema={"n": int}), state, skip_bad=100).drain()
    assert got.column("n") == [300, None, None, 300]
    letters = letters_in(state)
    assert [letter["offset"] for letter in letters] == list(range(1, len(bad) + 1))
    for letter, (_, reason) in zip(letters, bad, strict=True):
        assert reason in letter["reason"]


def test_damaged_bytes_raise_nothing_but_bad_records(registry):
    schema = record(**{name: field[0] for name, field in FIELDS.items()})
    [whole] = written(registry, schema, [{name: field[1] for name, field in FIELDS.items()}])
    decode = AvroDecoder(Registry(registry.url))
    for size in range(len(whole)):
        with pytest.raises(mr.BadRecordError):
            decode(whole[:size])
    draw = random.Random(1)
    for _ in range(3000):
        at = draw.randrange(5, len(whole))
        with contextlib.suppress(mr.BadRecordError):
            assert decode(whole[:at] + draw.randbytes(3) + whole[at + 3 :]).keys() == FIELDS.keys()


def test_a_schema_is_asked_for_once_and_an_unknown_id_again(registry):
    decode = AvroDecoder(Registry(registry.url))
    with pytest.raises(mr.BadRecordError):
        decode(header(1) + b"\2")
    messages = written(registry, NUMBER, [{"n": 1}, {"n": 2}])
    assert list(map(decode, messages)) == [{"n": 1}, {"n": 2}]
    assert len(registry.requests) == 2
    assert pickle.loads(pickle.dumps(decode))(messages[0]) == {"n": 1}


@pytest.mark.parametrize(
    ("field", "message"),
    [
        ({"name": "new", "type": "int", "aliases": "old"}, "its aliases 'old' a list of strings"),
        ({"name": None, "type": "int"}, "the name None must be a string"),
        ({"name": "new", "type": "double", "aliases": ["old"]}, "two fields of Row read old with different types"),
        ({"name": "new", "type": "int", "default": "12"}, "no field new in Row, and no default of its type"),
    ],
)
def test_an_invalid_field_of_the_reader_is_named(logs, registry, got, state, field, message):
    schema = record(old="int")
    logs.append(written(registry, schema, [{"old": 7}]))
    schema["fields"].append(field)
    with pytest.raises(mr.MrcoreError, match=message):
        got.start(read(logs, registry, reader_schema=schema), state).drain()


def test_a_float_meets_its_threshold(logs, registry, got, state):
    schema = record(score="float", user=record("User", score="float"))
    logs.append(written(registry, schema, [{"score": 0.7, "user": {"score": 0.7}}]))
    got.start(read(logs, registry).select(mr.col("score") >= 0.7, inner=mr.col("user.score") == 0.7), state).drain()
    assert got.rows == [{"score": True, "inner": True}]
