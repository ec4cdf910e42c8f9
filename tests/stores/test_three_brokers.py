"""A stream from Kafka to Kafka goes on while three brokers are restarted in turn, and writes each row once."""

import collections
import contextlib
import itertools
import json
import signal
import threading
import time

import pytest

import mrcore as mr
from tests.stores.kafka_cluster import BROKER_COUNT, kafka_cluster

pytestmark = [pytest.mark.stores, pytest.mark.soak, pytest.mark.timeout(1800)]

PARTITION_COUNT = 6
WINDOW_MS = 20
PATIENCE_S = 180  # less than the five minutes after which a client renews its metadata anyway


@contextlib.contextmanager
def producing(cluster, topic):
    """Sends about 100 events a second to each partition during the block."""
    producer = cluster.producer()
    is_over = threading.Event()

    def produce():
        for time_ms in itertools.count():
            for sensor in range(PARTITION_COUNT):
                producer.produce(topic, json.dumps({"ts": time_ms, "sensor": sensor}), partition=sensor)
            producer.poll(0)
            if is_over.wait(0.01):
                return

    thread = threading.Thread(target=produce)
    thread.start()
    try:
        yield
    finally:
        is_over.set()
        thread.join()
    assert producer.flush(PATIENCE_S) == 0


def epoch_count(stream):
    status = stream.describe()
    return 0 if status is None else status.epochs


def wait_for_epochs(stream):
    """Returns the seconds until the stream has published more epochs than can have been under way."""
    began_s = time.monotonic()
    wanted = epoch_count(stream) + 5
    while epoch_count(stream) < wanted:
        assert time.monotonic() - began_s < PATIENCE_S, stream.describe()
        with contextlib.suppress(TimeoutError):
            stream.wait(0.2)
    return time.monotonic() - began_s


def test_a_stream_survives_rolling_restarts_and_kills_of_brokers(tmp_path):
    with kafka_cluster() as cluster:
        source = cluster.new_topic(PARTITION_COUNT)
        target = cluster.new_topic(PARTITION_COUNT)
        events = mr.read_kafka(cluster.brokers, source, schema="ts int, sensor int", follow=True)
        windows = events.with_time("ts", unit="ms", disorder="0s").window(mr.Tumbling(f"{WINDOW_MS}ms"))
        counts = windows.group_by("sensor").agg(start=mr.min("ts"), n=mr.count())
        sink = counts.write_kafka(cluster.brokers, target, key="sensor", run=False)
        stream = mr.submit([sink], state=tmp_path / "state", executor=mr.Local(2))
        try:
            with producing(cluster, source):
                wait_for_epochs(stream)
                for ending, node in itertools.product((signal.SIGTERM, signal.SIGKILL), range(BROKER_COUNT)):
                    with cluster.without_broker(node, ending):
                        away_s = wait_for_epochs(stream)
                    back_s = wait_for_epochs(stream)
                    print(f"{ending.name} to broker {node}: five epochs took {away_s:.1f} s, and then {back_s:.1f} s")
            # A drain needs the end of each partition from its present leader.
            began_s = time.monotonic()
            stream.ask_to_end(drains=True)
            assert stream.wait(PATIENCE_S).counters == {}
            print(f"the drain took {time.monotonic() - began_s:.1f} s")
        finally:
            stream.stop()
        expected = collections.Counter(
            (event["sensor"], event["ts"] // WINDOW_MS * WINDOW_MS) for event in cluster.rows(source)
        )
        by_sensor = sorted(cluster.rows(target), key=lambda row: row["sensor"])  # each in the order of its partition
        assert [((row["sensor"], row["start"]), row["n"]) for row in by_sensor] == sorted(expected.items())
