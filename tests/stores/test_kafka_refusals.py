"""write_kafka() finds the messages that a broker refuses, also when it cannot predict them."""

import contextlib
import json
import random
import time

import pytest

import mrcore as mr
from mrcore.connectors.kafka.limits import TopicLimits
from mrcore.connectors.kafka.writer import TopicWriter
from tests.stores.kafka_sink_streams import Numbers, wait_until, write_rows


def numbers_in(letters):
    return [json.loads(letter["text"])["n"] for letter in letters]


@pytest.mark.parametrize("delivery", ["exactly_once", "at_least_once"])
@pytest.mark.parametrize(
    ("fault", "reason"),
    [
        ({"k": None}, "INVALID_RECORD"),
        ({"ms": 5}, "INVALID_TIMESTAMP"),
        ({"ms": 1 << 50}, "INVALID_TIMESTAMP"),
        ({"s": "x" * 40_000}, "MSG_SIZE_TOO_LARGE"),
    ],
)
def test_refused_rows_are_handled_without_access_to_the_topic_settings(
    kafka, tmp_path, monkeypatch, delivery, fault, reason
):
    producers = []
    monkeypatch.setattr(TopicWriter, "read_limits", lambda writer: producers.append(1) or TopicLimits())
    hour = {f"message.timestamp.{side}.max.ms": "3600000" for side in ("before", "after")}
    topic = kafka.new_topic(config={"max.message.bytes": "39000", "cleanup.policy": "compact", **hour})
    good = {"k": "k", "ms": int(1000 * time.time())}
    rows = [good | {"n": n} | (fault if n % 3 == 2 else {}) for n in range(300)]
    options = {"key": "k", "timestamp": "ms", "delivery": delivery, "skip_bad": 100}
    letters = write_rows(kafka, topic, tmp_path, rows, "n int, k string, ms int, s string", follow=True, **options)
    written = [row["n"] for row in kafka.rows(topic)]
    assert (written if delivery == "exactly_once" else sorted(set(written))) == [n for n in range(300) if n % 3 != 2]
    assert numbers_in(letters) == list(range(2, 300, 3))
    assert all(reason in letter["reason"] for letter in letters)
    assert len(producers) < 20


def test_with_compression_only_the_broker_knows_what_is_too_large(kafka, tmp_path):
    topic = kafka.new_topic(config={"max.message.bytes": "2000"})
    rows = [{"n": n, "s": text} for n, text in enumerate(["", random.Random(1).randbytes(4000).hex(), "x" * 9000])]
    config = {"message.max.bytes": 100_000, "compression.type": "gzip"}
    letters = write_rows(kafka, topic, tmp_path, rows, "n int, s string", follow=True, skip_bad=1, config=config)
    assert ([row["n"] for row in kafka.rows(topic)], numbers_in(letters)) == ([0, 2], [1])


def test_thousands_of_refusals_abort_no_transaction(kafka, tmp_path):
    topic = kafka.new_topic(config={"cleanup.policy": "compact"})
    rows = [{"n": n, "k": None if n % 2 else "k"} for n in range(20_000)]
    letters = write_rows(kafka, topic, tmp_path, rows, "n int, k string", follow=True, skip_bad="50%", key="k")
    assert numbers_in(letters) == list(range(1, 20_000, 2))
    assert len(kafka.messages(topic, "read_uncommitted")) == 10_000


def test_a_running_stream_follows_a_changed_size_limit_of_its_topic(kafka, tmp_path):
    from confluent_kafka.admin import AlterConfigOpType, ConfigEntry, ConfigResource

    admin = kafka.admin()

    def set_limit(size):
        limit = ConfigEntry("max.message.bytes", size, incremental_operation=AlterConfigOpType.SET)
        topic = ConfigResource("topic", numbers.topic, incremental_configs=[limit])
        admin.incremental_alter_configs([topic])[topic].result()
        wait_until(lambda: admin.describe_configs([topic])[topic].result()[limit.name].value == size)

    with contextlib.closing(Numbers(kafka, tmp_path)) as numbers:
        stream = numbers.start(encode=lambda row: json.dumps(row).ljust(0 if row["n"] % 2 else 5000), skip_bad=9)
        numbers.add(2)
        for size in ("2000", "9000"):
            set_limit(size)
            numbers.add(2)
        assert stream.drain().counters["records_skipped"] == 1
        assert numbers.committed() == [0, 1, 3, 4, 5]


def test_an_upgrade_adds_headers_to_a_stream_that_a_refused_row_has_ended(kafka, tmp_path):
    with contextlib.closing(Numbers(kafka, tmp_path)) as numbers:
        numbers.topic = kafka.new_topic(config={"cleanup.policy": "compact"})
        numbers.input.write_text('{"n":-1}\n')
        numbers.append(1)
        with pytest.raises(mr.MrcoreError, match=r'give each message a key.*row 1 of epoch .: {"n":-1.*skip_bad'):
            numbers.start().wait()
        numbers.append(1)
        numbers.start(headers=["user"], upgrade=True, skip_bad=1)
        numbers.assert_exact()
        assert [message.headers() for message in kafka.messages(numbers.topic)] == [None, [("user", b"u1")]]
