"""Streams from Apache Kafka. Plain clients write the topics, and say what they hold."""

import contextlib
import datetime
import json
import subprocess
import sys
import time

import pytest
from log_source import Collected, offsets_of, wait_for

import mrcore as mr
from mrcore.connectors.kafka.clients import Brokers
from mrcore.connectors.kafka.source import KafkaSource
from mrcore.testing import SourceContract
from tests.stores.kafka_server import PASSWORD, WAIT_S


@pytest.fixture
def got():
    return Collected()


@pytest.fixture
def state(tmp_path):
    return tmp_path / "state"


def rows(*bounds):
    return [{"n": number} for number in range(*bounds)]


def numbers(brokers, topic, **arguments):
    return mr.read_kafka(brokers, topic, schema={"n": int}, follow=True, **arguments)


def counts(dataset, **clock):
    return dataset.with_time("n", unit="s", disorder="0s", **clock).window(mr.Tumbling("10s")).agg(count=mr.count())


def run_to(got, dataset, state, offsets, **options):
    stream = got.start(dataset, state, **options)
    wait_for(stream, lambda: offsets_of(stream) == offsets)
    return stream


@contextlib.contextmanager
def transaction(kafka, topic, values, *, commits=True):
    producer = kafka.producer({"transactional.id": topic})
    producer.init_transactions(WAIT_S)
    producer.begin_transaction()
    for value in values:
        producer.produce(topic, json.dumps(value), partition=0)
    producer.flush(WAIT_S)
    yield
    (producer.commit_transaction if commits else producer.abort_transaction)(WAIT_S)
    end = time.monotonic() + WAIT_S
    while kafka.consumer().get_watermark_offsets(partition_of(topic), WAIT_S)[1] < kafka.end_offsets(topic)[0]:
        assert time.monotonic() < end  # the marker is written after the commit has returned


def partition_of(topic, number=0):
    from confluent_kafka import TopicPartition

    return TopicPartition(topic, number)


class TestKafkaSource(SourceContract):
    @pytest.fixture
    def source(self, kafka):
        return KafkaSource(Brokers(kafka.brokers), [kafka.new_topic(2)])

    @pytest.fixture
    def append(self, kafka, source):
        return lambda partition, values: kafka.send(source.topics[0], values, partition)


def test_a_drain_ends_after_markers_and_takes_no_aborted_message(kafka, got, state):
    topic = kafka.new_topic()
    with transaction(kafka, topic, rows(5)):
        pass
    with transaction(kafka, topic, rows(100, 105), commits=False):
        pass
    got.start(numbers(kafka.brokers, topic, group=topic), state).drain()
    assert got.rows == kafka.rows(topic) == rows(5)
    (committed,) = kafka.consumer({"group.id": topic}).committed([partition_of(topic)], WAIT_S)
    assert [committed.offset] == kafka.end_offsets(topic) == [12]


def test_a_drain_ends_in_a_partition_whose_messages_have_all_expired(kafka, got, state):
    topic = kafka.new_topic()
    with transaction(kafka, topic, rows(5)):
        pass
    kafka.expire(topic, 0, 6)
    assert got.start(numbers(kafka.brokers, topic), state).drain().is_drained
    assert got.rows == []


def test_an_open_transaction_makes_its_partition_neither_idle_nor_drained(kafka, got, state):
    topic = kafka.new_topic()
    kafka.send(topic, rows(5))
    with transaction(kafka, topic, rows(5, 8)):
        stream = run_to(got, counts(numbers(kafka.brokers, topic), idle="10ms"), state, [5], snapshot="10ms")
        stream.ask_to_end(drains=True)
        time.sleep(1)
        status = stream.describe()
        assert (status.partitions[0].state, status.lag_messages, got.rows) == ("active", 3, [])
    stream.wait()
    assert got.column("count") == [8]


def test_expired_offsets_fail_with_both_offsets_unless_they_may_be_skipped(kafka, got, state):
    topic = kafka.new_topic()
    kafka.send(topic, rows(5))
    run_to(got, numbers(kafka.brokers, topic), state, [5]).stop()
    kafka.send(topic, rows(5, 10))
    kafka.expire(topic, 0, 8)
    with pytest.raises(
        mr.InputError, match=f"kafka://{topic}/0: the next offset to read is 5, but .* has offsets 8 to 9"
    ):
        got.start(numbers(kafka.brokers, topic), state).wait()
    assert got.start(numbers(kafka.brokers, topic), state, on_gap="skip").drain().counters == {"gaps_skipped": 1}
    assert got.column("n") == [0, 1, 2, 3, 4, 8, 9]


def test_offsets_that_expire_under_a_running_stream_are_an_error(kafka, got, state):
    topic = kafka.new_topic()
    kafka.send(topic, rows(5))
    with kafka.proxy() as proxy:
        stream = run_to(got, numbers(kafka.proxied_brokers, topic), state, [5])
        with proxy.outage():
            kafka.send(topic, rows(5, 10))
            kafka.expire(topic, 0, 8)
        with pytest.raises(mr.InputError, match=r"is 5, but .* has offsets 8 to 9"):
            stream.wait(WAIT_S)
    assert got.rows == rows(5)


@pytest.fixture
def late_listing(monkeypatch):
    """Makes the consumer win the race after an outage: it gets messages before the partitions are listed again."""
    monkeypatch.setattr("mrcore.connectors.messages.enumerator.LIST_S", 10 * WAIT_S)


@pytest.mark.usefixtures("late_listing")
@pytest.mark.parametrize("is_running", [False, True])
def test_a_recreated_topic_is_not_read_from_the_old_offset(kafka, got, state, is_running):
    topic = kafka.new_topic()
    kafka.send(topic, rows(5))
    with kafka.proxy() as proxy:
        dataset = numbers(kafka.proxied_brokers, topic)
        stream = run_to(got, dataset, state, [5])
        if not is_running:
            stream.stop()
        with proxy.outage():
            kafka.delete_topic(topic)
            kafka.send(kafka.new_topic(name=topic), rows(100, 110))
        with pytest.raises(
            mr.InputError, match=r"created again.* of the log with ID \S+, but its ID is \S+, and it has"
        ):
            (stream if is_running else got.start(dataset, state)).wait(WAIT_S)
        assert got.rows == rows(5)
        got.start(dataset, state, on_gap="skip").drain()
    assert got.rows == rows(5) + rows(100, 110)


@pytest.mark.usefixtures("late_listing")
def test_skipping_gaps_reads_a_topic_that_was_recreated_during_an_outage_once(kafka, got, state):
    topic = kafka.new_topic()
    kafka.send(topic, rows(5))
    with kafka.proxy() as proxy:
        stream = run_to(got, numbers(kafka.proxied_brokers, topic), state, [5], on_gap="skip")
        with proxy.outage():
            kafka.delete_topic(topic)
            kafka.send(kafka.new_topic(name=topic), rows(100, 110))
        wait_for(stream, lambda: offsets_of(stream) == [10])
        stream.drain()
    assert got.rows == rows(5) + rows(100, 110)


def test_new_partitions_are_read_from_their_beginning(kafka, got, state):
    topic = kafka.new_topic()
    kafka.send(topic, rows(5))
    dataset = numbers(kafka.brokers, topic, start="latest")
    run_to(got, dataset, state, [5]).stop()
    kafka.add_partitions(topic, 2)
    kafka.send(topic, rows(5, 7), 1)
    stream = run_to(got, dataset, state, [5, 2], executor=mr.Local(workers=2))
    kafka.add_partitions(topic, 3)
    kafka.send(topic, rows(7, 10), 2)
    wait_for(stream, lambda: len(got.rows) == 5)
    stream.stop()
    assert got.rows == rows(5, 10)


def test_a_stream_reads_several_topics_from_a_start_time_with_metadata(kafka, got, state):
    topics = sorted([kafka.new_topic(2), kafka.new_topic(2)])
    noon = datetime.datetime.now().replace(microsecond=0)
    noon_ms = int(1000 * noon.replace(tzinfo=datetime.UTC).timestamp())
    producer = kafka.producer()
    for topic in topics:
        for number, key in enumerate([b"old", None, 'é"'.encode()]):
            for partition in (0, 1):
                producer.produce(topic, json.dumps({"n": number}), key, partition, timestamp=noon_ms + number - 1)
    producer.flush(WAIT_S)
    got.start(numbers(kafka.brokers, topics, start=noon, partitions=[1], metadata=True), state).drain()
    later = noon + datetime.timedelta(milliseconds=1)
    assert sorted(got.rows, key=lambda row: (row["topic"], row["n"])) == [
        {"n": number, "key": key, "timestamp": stamp, "partition": 1, "offset": number, "topic": topic}
        for topic in topics
        for number, key, stamp in [(1, None, noon), (2, 'é"', later)]
    ]


def test_a_binary_key_needs_its_type(kafka, got, tmp_path):
    topic = kafka.new_topic()
    kafka.send(topic, rows(1), key=b"\xff\0")
    with pytest.raises(mr.BadRecordError, match=r"types=\{'key': 'binary'\}.*offset 0"):
        got.start(numbers(kafka.brokers, topic, metadata=True), tmp_path / "a").wait()
    got.start(numbers(kafka.brokers, topic, metadata=True, types={"key": "binary"}), tmp_path / "b").drain()
    assert got.column("key") == [b"\xff\0"]


@pytest.mark.parametrize("codec", ["none", "gzip", "snappy", "lz4", "zstd"])
def test_large_and_compressed_messages_are_read(kafka, got, state, codec):
    topic = kafka.new_topic(config={"max.message.bytes": str(8 << 20)})
    producer = kafka.producer({"message.max.bytes": 8 << 20, "compression.type": codec})
    texts = ["a", "b" * (3 << 20), "c"]
    for text in texts:
        producer.produce(topic, json.dumps({"s": text}))
    producer.flush(WAIT_S)
    got.start(mr.read_kafka(kafka.brokers, topic, follow=True).select("s"), state).drain()
    assert got.column("s") == texts


def test_an_outage_makes_no_partition_idle(kafka, got, state):
    """The outage lasts longer than ``idle``. Whatever became idle before it, event time must stand still during it."""
    topic = kafka.new_topic(2)
    kafka.send(topic, rows(5), 0)
    kafka.send(topic, rows(5), 1)
    with kafka.proxy() as proxy:
        stream = run_to(got, counts(numbers(kafka.proxied_brokers, topic), idle="4s"), state, [5, 5], snapshot="50ms")
        with proxy.outage():
            wait_for(stream, lambda: stream.describe().outages)
            time.sleep(0.5)  # for an epoch
            before = stream.describe()
            time.sleep(5)
            after = stream.describe()
            assert (after.watermark, after.partitions) == (before.watermark, before.partitions)
        wait_for(stream, lambda: got.rows)
        stream.stop()
    assert got.column("count") == [10]


def test_a_stream_stops_during_an_outage(kafka, got, state):
    topic = kafka.new_topic()
    kafka.send(topic, rows(5))
    with kafka.proxy() as proxy:
        stream = run_to(got, numbers(kafka.proxied_brokers, topic, group=topic), state, [5])
        with proxy.outage():
            wait_for(stream, lambda: stream.describe().outages)
            assert not stream.stop().is_drained
    got.start(numbers(kafka.brokers, topic), state).drain()
    assert got.rows == rows(5)


def test_a_stream_outlives_a_restart_of_the_broker(kafka, got, state):
    topic = kafka.new_topic()
    kafka.send(topic, rows(5))
    stream = run_to(got, numbers(kafka.brokers, topic), state, [5])
    with kafka.stopped():
        wait_for(stream, lambda: stream.describe().outages)
    kafka.send(topic, rows(5, 10))
    stream.drain()
    assert got.rows == rows(10)


def test_tls_and_sasl_work_and_do_not_leak_the_password(kafka, got, state, tmp_path, capfd):
    topic = kafka.new_topic()
    kafka.send(topic, rows(5))
    dataset = numbers(kafka.secure_brokers, topic, config=kafka.secure_config)
    stream = run_to(got, dataset, state, [5], executor=mr.Local(workers=2))
    shown = repr((dataset, stream.describe(), stream.drain(), capfd.readouterr()))
    assert got.rows == rows(5)
    assert PASSWORD not in shown
    assert not [path for path in tmp_path.rglob("*") if path.is_file() and PASSWORD.encode() in path.read_bytes()]


@pytest.mark.parametrize(
    ("setting", "complaint"),
    [
        ({"sasl.password": "a-wrong-password"}, "login refused"),
        ({"ssl.ca.location": "probe"}, "TLS has failed"),
    ],
)
def test_a_refused_login_is_no_outage(kafka, got, state, setting, complaint):
    dataset = numbers(kafka.secure_brokers, kafka.new_topic(), config=kafka.secure_config | setting)
    with pytest.raises(mr.AuthenticationError, match=complaint) as failure:
        got.start(dataset, state).wait()
    assert "a-wrong-password" not in str(failure.value)


def test_mistakes_are_named(kafka, got, state):
    topic = kafka.new_topic(2, "visits-of-the-day")
    for dataset, complaint in [
        (numbers(kafka.brokers, "visits-of-the-dya"), f"no such topic: visits-of-the-dya .*did you mean '{topic}'"),
        (numbers(kafka.brokers, topic, partitions=[2]), "no partition 2: .* has 2"),
        (numbers(kafka.brokers, topic, config={"sasl.pasword": "x"}), "No such configuration property"),
    ]:
        with pytest.raises(mr.MrcoreError, match=complaint):
            got.start(dataset, state).wait(WAIT_S)
        assert not state.exists()
    with pytest.raises(mr.UsageError, match="cannot change Kafka's setting isolation"):
        numbers(kafka.brokers, topic, config={"isolation.level": "read_uncommitted"})


MEASURED = """
import re, sys, time
import mrcore as mr

brokers, topic, state = sys.argv[1:]
counted = []
def peak():
    return int(re.search(r"VmHWM:\\s*(\\d+)", open("/proc/self/status").read())[1])

def slowly(epoch, rows):
    time.sleep(0.1 if counted else 2)
    counted.extend(row["count"] for row in rows)

rows = mr.read_kafka(brokers, topic, schema={"n": int}, follow=True).with_time("n", unit="ms")
counts = rows.window(mr.Tumbling("100s")).agg(count=mr.count())
before = peak()
counts.submit(mr.ForEachEpoch(slowly), state=state, executor=mr.Local(workers=1, memory="64MiB")).drain()
print(sum(counted), peak() - before >> 10)
"""


def test_a_backlog_with_a_partition_far_ahead_fits_the_memory(kafka, state):
    topic = kafka.new_topic(4)
    for partition in range(4):
        first = 10**9 if partition else 0
        kafka.send(topic, [b'{"n":%d}' % number for number in range(first, first + 400_000)], partition)
    ended = subprocess.run([sys.executable, "-P", "-c", MEASURED, kafka.brokers, topic, state], capture_output=True)
    assert ended.returncode == 0, ended.stderr.decode()
    count, mebibytes = map(int, ended.stdout.split())
    assert count == 1_600_000
    assert mebibytes < 64
