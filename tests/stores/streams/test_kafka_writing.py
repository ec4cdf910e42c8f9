"""write_kafka() writes tombstones, headers and timestamps, and leaves out the rows that a topic refuses."""

import json
import time

import pytest

import mrcore as mr
from tests.stores.kafka_sink_streams import write_rows

CHANGES = [
    {"k": "a", "gone": False, "v": 'x,"mrcore:delete":\n', "ts": "2024-01-01T00:00:00.0015", "trace": "AP8="},
    {"k": "a", "gone": True, "v": "y", "ts": "2024-01-01T00:00:01"},
    {"k": "b", "v": "z", "ts": "2024-01-01T00:00:02", "trace": ""},
]
SCHEMA = "k string, gone bool, v string, ts timestamp, trace binary"


@pytest.mark.parametrize(
    ("follow", "form", "last_value"),
    [
        (True, {}, b'{"k":"b","v":"z","ts":"2024-01-01T00:00:02"}'),
        (False, {"format": "csv"}, b"b,z,2024-01-01T00:00:02"),
        (False, {"format": "text"}, b"z"),
        (False, {"encode": lambda row: " ".join([*row, row["v"]])}, b"k v ts z"),
    ],
)
def test_tombstones_headers_and_timestamps_are_written(kafka, tmp_path, follow, form, last_value):
    topic = kafka.new_topic()
    options = {"key": "k", "delete": "gone", "timestamp": "ts", "headers": {"trace-id": "trace", "n": mr.lit(7)}}
    write_rows(kafka, topic, tmp_path, CHANGES, SCHEMA, follow=follow, **options, **form)
    messages = kafka.messages(topic)
    assert [(message.key(), message.timestamp()[1], message.headers()) for message in messages] == [
        (b"a", 1704067200001, [("trace-id", b"\0\xff"), ("n", b"7")]),
        (b"a", 1704067201000, [("n", b"7")]),
        (b"b", 1704067202000, [("trace-id", b""), ("n", b"7")]),
    ]
    assert messages[0].value().count(b"mrcore:") == 1
    assert [message.value() for message in messages[1:]] == [None, last_value]


def test_headers_that_were_read_are_written_unchanged(kafka):
    source = kafka.new_topic()
    target = kafka.new_topic()
    headers = [[("a", b"1"), ("a", b"2"), ("null", None), ("empty", b""), ('é"', b"\xff\0")], None]
    producer = kafka.producer()
    for pairs in headers:
        producer.produce(source, b'{"n":1}', headers=pairs)
    producer.flush()
    rows = mr.read_kafka(kafka.brokers, source, schema="n int", headers=True)
    rows.write_kafka(kafka.brokers, target, headers="headers", workers=1)
    written = [(message.value(), message.headers()) for message in kafka.messages(target)]
    assert written == [(b'{"n":1}', pairs) for pairs in headers]


@pytest.mark.parametrize("follow", [False, True])
def test_each_kind_of_refused_row_gives_one_dead_letter(kafka, tmp_path, follow):
    limits = {"max.message.bytes": "2000", "cleanup.policy": "compact", "message.timestamp.before.max.ms": "3600000"}
    topic = kafka.new_topic(config=limits)
    faults = [
        ("MSG_SIZE_TOO_LARGE", {"size": 1930}),  # the broker takes one byte less, and the producer some more
        ("MSG_SIZE_TOO_LARGE", {"size": 9000}),
        ("INVALID_RECORD", {"k": None}),
        ("INVALID_TIMESTAMP", {"ms": 0}),
        ("INVALID_TIMESTAMP", {"ms": 1000}),
        ("TypeError", {"size": None}),
        ("invalid headers", {"h": [1]}),
    ]
    good = {"k": "k", "size": 1929, "ms": int(1000 * time.time())}
    rows = [good | {"n": n} | (faults[n // 2][1] if n % 2 else {}) for n in range(2 * len(faults))]
    options = {"key": "k", "timestamp": "ms", "headers": "h", "encode": lambda row: str(row["n"]).ljust(row["size"])}
    schema = "n int, k string, size int, ms int, h json"
    letters = write_rows(kafka, topic, tmp_path, rows, schema, follow=follow, skip_bad=len(faults), **options)
    assert [int(message.value()) for message in kafka.messages(topic)] == list(range(0, len(rows), 2))
    assert [json.loads(letter["text"])["n"] for letter in letters] == list(range(1, len(rows), 2))
    for letter, (reason, _) in zip(letters, faults, strict=True):
        assert reason in letter["reason"] and topic in letter["sink"]
