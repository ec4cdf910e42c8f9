"""Messages are resolved against the reader's schemas, which a stream keeps."""

import datetime
import io
import itertools
import json
from decimal import Decimal

import pytest
from log_source import wait_for

import mrcore as mr
from mrcore.connectors.kafka.avro import AvroDecoder
from mrcore.connectors.kafka.registry import Registry
from mrcore.formats.message_rules import MessageRules
from tests.stores.kafka_avro.messages import encoded, logical, record, written

pytestmark = pytest.mark.stores


def with_field(schema, name, kind, **more):
    return schema | {"fields": [*schema["fields"], {"name": name, "type": kind, **more}]}


def enum(*symbols, **more):
    return {"type": "enum", "name": "Suit", "symbols": symbols, **more}


def read(logs, registry, **arguments):
    return mr.read_source(logs, format="avro", registry=registry.url, **arguments)


ID = record(id="long")
ORDER = with_field(ID, "quantity", "int", default=1)
INNER = record("Inner", a="int")
VALUES = [
    ("int", 1),
    ("long", 2**40),
    ("float", 0.5),
    ("double", 0.25),
    ("string", "é"),
    ("bytes", b"a"),
    (["null", "int"], None),
    (["null", "string", "double"], "x"),
    (enum("A", "B"), "B"),
    (enum("A", "C", default="A"), "C"),
    ({"type": "fixed", "name": "Fixed", "size": 1}, b"a"),
    ({"type": "fixed", "name": "Fixed", "size": 2}, b"ab"),
    (INNER, {"a": 1}),
    (with_field(INNER, "b", "string", default="b"), {"a": 1, "b": "c"}),
    (with_field(record("Inner"), "c", "double", aliases=["a"]), {"c": 1.5}),
    (["null", record("Other", a="long") | {"aliases": ["Inner"]}], {"a": 3}),
]


@pytest.mark.parametrize("container", ["field", "array", "map"])
def test_a_stated_schema_resolves_as_in_fastavro(registry, container):
    import fastavro

    pairs = {
        "field": VALUES,
        "array": [({"type": "array", "items": kind}, [value]) for kind, value in VALUES],
        "map": [({"type": "map", "values": kind}, {"k": value}) for kind, value in VALUES],
    }[container]
    decoder = AvroDecoder(Registry(registry.url))
    for (kind, value), (wanted, _) in itertools.product(pairs, repeat=2):
        [message] = written(registry, record(x=kind), [{"x": value}])
        rules = MessageRules(resolution="stated", schemas=((json.dumps(record(x=wanted)),),))
        decode = decoder.for_columns({"x": "json"}, rules)
        try:
            expected = fastavro.schemaless_reader(io.BytesIO(message[5:]), record(x=kind), record(x=wanted))
        except fastavro.read.SchemaResolutionError:
            with pytest.raises(mr.BadRecordError, match="reader_schema="):
                decode(message)
        else:
            assert repr(decode(message)) == repr(expected), (kind, wanted)


@pytest.mark.parametrize("is_stated", [False, True])
def test_defaults_have_the_types_of_their_columns(logs, registry, is_stated):
    defaults = {
        "raw": ("bytes", "\xff", b"\xff"),
        "price": (logical("bytes", "decimal", precision=4, scale=2), "\xff", Decimal("-0.01")),
        "day": ([logical("int", "date"), "null"], 1, datetime.date(1970, 1, 2)),
        "inner": (with_field(INNER, "b", enum("A"), default="A"), {"a": 1}, {"a": 1, "b": "A"}),
        "next": (["null", "Row"], None, None),
    }
    schema = ID
    for name, (kind, default, _) in defaults.items():
        schema = with_field(schema, name, kind, default=default)
    logs.append(written(registry, ID, [{"id": 1}]))
    registry.register("other" if is_stated else "logs-value", schema)
    rows = read(logs, registry, reader_schema=schema if is_stated else None).collect()
    assert rows == [{"id": 1} | {name: value for name, (_, _, value) in defaults.items()}]


def test_inferred_schemas_lose_nothing_that_was_written(logs, registry, capfd):
    logs.append(
        written(registry, record(old="int", suit=enum("A"), at=INNER), [{"old": 1, "suit": "A", "at": {"a": 1}}])
    )
    rows = read(logs, registry)
    later = with_field(record(suit=enum("A", "B"), at=with_field(INNER, "b", "int")), "new", "long", aliases=["old"])
    logs.append(written(registry, record("Ping"), [{}]))
    logs.append(written(registry, later, [{"new": 2, "suit": "B", "at": {"a": 1, "b": 2}}]))
    assert [(row["old"], row["suit"], row["at"]) for row in rows.collect()] == [
        (1, "A", {"a": 1}),
        (None, None, None),
        (2, "B", {"a": 1, "b": 2}),
    ]
    assert "Avro messages that lack at, old, suit are read with null" in capfd.readouterr().err
    assert [row["new"] for row in read(logs, registry, schema="new int").collect()] == [1, None, 2]


@pytest.mark.parametrize(("schema", "workers"), [(None, 1), ("id int, quantity int", 2)])
def test_a_stream_keeps_its_schemas_until_an_upgrade(logs, registry, got, state, schema, workers):
    def run(**options):
        count = len(got.rows)
        logs.append(written(registry, ID, [{"id": 2}], "other"))
        rows = read(logs, registry, schema=schema, follow=True)
        stream = got.start(rows, state, executor=mr.Local(workers=workers), **options)
        wait_for(stream, lambda: len(got.rows) > count)
        in_batch = rows.upto(stream.cut()).collect()[-1]
        stream.stop()
        assert in_batch == got.rows[-1]

    registry.register("logs-value", ORDER)
    run()
    registry.register("logs-value", with_field(ID, "quantity", "int", default=5))
    run()
    run(upgrade=True)
    registry.register("logs-value", ID)
    run(upgrade=True)
    assert got.column("quantity") == [1, 1, 5, 5]


def test_a_removed_field_without_a_default_fails_only_if_it_is_read(logs, registry, got, state):
    logs.append(written(registry, record(id="long", price="int"), [{"id": 1, "price": 3}]))
    rows = read(logs, registry, follow=True)
    logs.append(written(registry, ID, [{"id": 2}]))
    assert rows.select("id").submit(state.with_name("ids"), state=state.with_name("other")).drain().rows == 2
    with pytest.raises(mr.BadRecordError, match=r"no field price in Row, and no default.*offset 1"):
        got.start(rows, state).drain()
    got.start(read(logs, registry, follow=True, reader_schema="writer"), state, upgrade=True).drain()
    assert got.column("price") == [3, None]


@pytest.mark.parametrize("follow", [False, True])
@pytest.mark.parametrize("reader_schema", [None, "writer", "stated"])
def test_a_renamed_optional_field_is_counted_or_refused(logs, registry, got, tmp_path, capfd, follow, reader_schema):
    def event(field):
        return record("Event", op="string", after=["null", with_field(ID, field, ["null", "string"], default=None)])

    def run(require_fields):
        arguments = {"reader_schema": event("name") if reader_schema == "stated" else reader_schema, "follow": follow}
        events = read(logs, registry, schema="op string, after.name string", require_fields=require_fields, **arguments)
        names = events.select("op", name=mr.col("after.name"))
        folder = tmp_path / str(require_fields)
        if follow:
            return got.start(names, folder, skip_bad=5).drain().counters
        return names.write_jsonl(folder, executor=mr.Local(workers=1, skip_bad=5, skipped=f"{folder}.jsonl")).counters

    logs.append(written(registry, event("name"), [{"op": "c", "after": {"id": 1, "name": None}}]))
    renamed = {"op": "u", "after": {"id": 1, "title": "a"}}
    logs.append(written(registry, event("title"), [renamed, {"op": "d", "after": None}, renamed]))
    assert run(require_fields=False)["rows_incomplete"] == 2
    (note,) = capfd.readouterr().err.splitlines()
    assert "Avro messages that lack after.name are" in note and "after.title" in note
    counters = run(require_fields=True)
    assert counters["records_skipped"] == 2 and "rows_incomplete" not in counters
    assert "read with null" not in capfd.readouterr().err


def test_a_record_that_is_read_whole_keeps_its_null_defaults(logs, registry):
    logs.append(written(registry, record(at=INNER), [{"at": {"a": 1}}]))
    registry.register("logs-value", record(at=with_field(INNER, "b", ["null", "int"], default=None)))
    rows = read(logs, registry).select("at", b=mr.col("at.b"))
    assert rows.collect() == [{"at": {"a": 1, "b": None}, "b": None}]


def test_a_default_that_is_not_null_satisfies_the_check(logs, registry):
    logs.append(written(registry, ID, [{"id": 1}]))
    registry.register("logs-value", ORDER)
    assert read(logs, registry, require_fields=True).collect() == [{"id": 1, "quantity": 1}]


BRANCHES = [
    "null",
    "boolean",
    logical("int", "date"),
    "long",
    "double",
    "string",
    "bytes",
    enum("A", "B"),
    {"type": "fixed", "name": "Pair", "size": 2},
    {"type": "array", "items": ["double", "string"]},
    {"type": "map", "values": ["null", "long"]},
    "Inner",
    record("Wider", a="int", b="int"),
    record("Texts", a={"type": "array", "items": "string"}),
    record("Outer", a=[record("Leaf", b="int"), {"type": "map", "values": "string"}]),
]
DEFAULTS = [None, True, 1, 2**40, 0.5, "A", "xy", "1.5", "\xff", "€€", [], [1, "2", "x"], {}, {"k": None}]
DEFAULTS += [{"a": 1}, {"a": 1, "b": 2}, {"a": ["x"]}, {"a": {"b": 1}}, {"a": {"b": "1"}}]


@pytest.mark.parametrize("resolution", ["stated", "inferred"])
def test_the_default_of_a_union_has_the_first_branch_that_apache_avro_accepts(registry, resolution):
    import avro.io
    import avro.schema

    old = record(inner=INNER)
    [message] = written(registry, old, [{"inner": {"a": 0}}])
    decoder = AvroDecoder(Registry(registry.url))

    def valid_data(branches, default):
        """Yields each branch of a union that accepts a default, with the default as a value of that branch."""
        for branch in branches:
            parsed = avro.schema.parse(json.dumps(INNER if branch == "Inner" else branch))
            datum = default
            if parsed.type in ("bytes", "fixed") and isinstance(default, str) and "€" not in default:
                datum = default.encode("latin-1")
            elif parsed.type == "int" and type(default) is int and default < 2**31:
                datum = datetime.date(1970, 1, 1) + datetime.timedelta(default)
            elif parsed.type == "record" and isinstance(default, dict):  # extra keys are ignored, as in any record
                datum = {name: value for name, value in default.items() if name in parsed.fields_dict}
            if avro.io.validate(parsed, datum) and (parsed.type == "boolean") == isinstance(default, bool):
                yield parsed, datum

    count = 0
    for branches, default in itertools.product(itertools.permutations(BRANCHES, 2), DEFAULTS):
        for parsed, datum in itertools.islice(valid_data(branches, default), 1):
            body = io.BytesIO(encoded(parsed.to_json(), datum))
            expected = avro.io.DatumReader(parsed).read(avro.io.BinaryDecoder(body))
            schema = json.dumps(with_field(old, "x", branches, default=default))
            decode = decoder.for_columns({"x": "json"}, MessageRules(resolution=resolution, schemas=((schema,),)))
            assert repr(decode(message).get("x")) == repr(expected), (branches, default)
            count += 1
    assert count > 700


def test_a_default_that_matches_no_branch_exactly_is_still_converted(logs, registry):
    logs.append(written(registry, ID, [{"id": 1}]))
    schema = with_field(ID, "price", ["null", "double"], default="1.5")
    schema = with_field(schema, "inner", ["null", with_field(INNER, "b", "int", default=2)], default={"a": 1, "c": 3})
    assert read(logs, registry, reader_schema=schema).collect() == [{"id": 1, "price": 1.5, "inner": {"a": 1, "b": 2}}]
