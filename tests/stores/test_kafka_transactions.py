"""write_kafka() delivers each row once to a consumer with read_committed, whatever happens to its requests."""

from __future__ import annotations

import contextlib
import gc
import itertools
import json
import os
import shutil
import signal
import subprocess
import sys
import threading
import time
from pathlib import Path

import pytest

import mrcore as mr
from mrcore.connectors import outages
from mrcore.connectors.kafka import sink, transactions, writer
from mrcore.connectors.kafka.clients import Brokers
from mrcore.streaming.runner.state_folder import StateFolder
from tests.stores.kafka_proxy import (
    ADD_OFFSETS_TO_TXN,
    ADD_PARTITIONS_TO_TXN,
    END_TXN,
    INIT_PRODUCER_ID,
    OFFSET_FETCH,
    PRODUCE,
    TXN_OFFSET_COMMIT,
    KafkaProxy,
)
from tests.stores.kafka_sink_streams import WAIT_S, Numbers, wait_until

IN_A_TRANSACTION = [ADD_PARTITIONS_TO_TXN, PRODUCE, ADD_OFFSETS_TO_TXN, TXN_OFFSET_COMMIT, END_TXN]


@pytest.fixture
def wire(kafka):
    with KafkaProxy.of(kafka) as proxy:
        yield proxy


@pytest.fixture
def numbers(kafka, wire, tmp_path):
    with contextlib.closing(Numbers(kafka, tmp_path)) as numbers:
        yield numbers


def start(numbers, **options):
    """Starts a stream behind the proxy, and waits until it has committed some rows."""
    stream = numbers.start(numbers.kafka.proxied_brokers, **options)
    numbers.add(10)
    stream.cut()
    return stream


def cursors(numbers) -> dict:
    """Returns the epoch of each group that has a cursor for the topic."""
    from confluent_kafka import ConsumerGroupTopicPartitions, TopicPartition

    admin = numbers.kafka.admin()
    found = {}
    for group in admin.list_consumer_groups().result(WAIT_S).valid:
        asked = ConsumerGroupTopicPartitions(group.group_id, [TopicPartition(numbers.topic, 0)])
        (cursor,) = admin.list_consumer_group_offsets([asked])[group.group_id].result(WAIT_S).topic_partitions
        if cursor.offset >= 0:
            found[group.group_id] = cursor.offset
    return found


def group_of(numbers) -> str:
    """Returns the group of the cursor, whose name is also the transactional.id."""
    (name,) = cursors(numbers)
    return name


def fence(kafka, name: str) -> None:
    kafka.producer({"transactional.id": name}).init_transactions(WAIT_S)


def delete_group(kafka, name: str) -> None:
    admin = kafka.admin()
    admin.delete_consumer_groups([name])[name].result(WAIT_S)


@pytest.mark.parametrize("moment", [PRODUCE, ADD_OFFSETS_TO_TXN, END_TXN])
def test_a_delayed_commit_request_commits_no_part_of_the_next_transaction(numbers, kafka, wire, moment):
    """With the messages and without the cursor, rows would be repeated; the other way round, they would be lost."""
    start(numbers)
    name = group_of(numbers)
    late = wire.hold(END_TXN)
    numbers.add(50)
    fault = wire.before(moment, lambda: (late.deliver(), fence(kafka, name)))
    numbers.append(50)
    fault.wait()
    numbers.assert_exact()


def test_a_delayed_cursor_does_not_replace_the_next_one(numbers, wire):
    stream = start(numbers)
    late = wire.hold(TXN_OFFSET_COMMIT)
    numbers.add(50)
    fault = wire.before(END_TXN, late.deliver)
    numbers.add(50)
    fault.wait()
    stream.stop()
    start(numbers)
    numbers.assert_exact()


def test_without_faults_one_producer_serves_all_epochs(numbers, wire):
    start(numbers)
    numbers.add(10)  # the first requests to a new cluster are repeated until it has its coordinators
    producers = wire.counts[INIT_PRODUCER_ID]
    for _ in range(5):
        numbers.add(10)
    numbers.assert_exact()
    assert wire.counts[INIT_PRODUCER_ID] == producers


@pytest.mark.parametrize("api_key", IN_A_TRANSACTION)
def test_a_lost_response_neither_loses_nor_repeats_rows(numbers, wire, api_key):
    start(numbers)
    fault = wire.lose_response(api_key)
    numbers.add(50)
    fault.wait()
    numbers.add(50)
    numbers.assert_exact()


def test_a_commit_in_doubt_is_not_repeated(numbers, kafka, wire):
    start(numbers)
    name = group_of(numbers)
    fault = wire.after(END_TXN, lambda: fence(kafka, name))
    numbers.append(50)
    fault.wait()
    numbers.assert_exact()


@pytest.mark.parametrize("api_key", IN_A_TRANSACTION)
def test_a_fenced_producer_is_replaced(numbers, kafka, wire, api_key):
    start(numbers)
    name = group_of(numbers)
    fault = wire.before(api_key, lambda: fence(kafka, name))
    numbers.append(50)
    fault.wait()
    numbers.assert_exact()


def test_a_replaced_producer_ends_without_a_garbage_collection(numbers, kafka, wire):
    def clients() -> int:
        names = []
        for path in Path("/proc/self/task").glob("*/comm"):
            with contextlib.suppress(OSError):
                names.append(path.read_text())
        return names.count("rdk:main\n")

    start(numbers)
    name = group_of(numbers)
    gc.collect()
    before = clients()
    gc.disable()
    try:
        for api_key in IN_A_TRANSACTION:
            wire.before(api_key, lambda: fence(kafka, name))
            numbers.add(10)
        assert 0 < clients() <= before
    finally:
        gc.enable()


def test_a_request_that_ignores_its_timeout_is_abandoned(kafka, monkeypatch):
    monkeypatch.setattr(writer, "ANSWER_S", 0.1)
    monkeypatch.setattr(writer, "OVERDUE_S", 0.1)
    is_over = threading.Event()
    with contextlib.closing(writer.TopicWriter(Brokers(kafka.brokers), "unused", lambda: False)) as opened:
        opened.open_producer()
        with pytest.raises(mr.Unavailable, match="no answer"):
            opened.request(lambda timeout_s: is_over.wait(WAIT_S))
    is_over.set()


def test_a_stream_that_has_lost_its_state_does_not_fence_its_successor(numbers, kafka, monkeypatch):
    is_taken = threading.Event()

    def check_held(self):
        if is_taken.is_set():
            raise mr.MrcoreError("a standby has taken over")

    monkeypatch.setattr(StateFolder, "check_held", check_held)
    stream = start(numbers)
    successor = kafka.producer({"transactional.id": group_of(numbers)})
    successor.init_transactions(WAIT_S)
    is_taken.set()
    numbers.append(10)
    with pytest.raises(mr.MrcoreError, match="a standby has taken over"):
        stream.wait(WAIT_S)
    successor.begin_transaction()
    successor.produce(numbers.topic, b'{"n": 10}')
    successor.commit_transaction(WAIT_S)
    assert numbers.committed() == list(range(11))


def test_a_transaction_that_has_timed_out_is_repeated(numbers, kafka, wire):
    start(numbers, config={"transaction.timeout.ms": 1500})

    def wait_for_the_abort_markers():
        ends = kafka.end_offsets(numbers.topic)
        wait_until(lambda: kafka.end_offsets(numbers.topic) != ends)

    fault = wire.before(ADD_OFFSETS_TO_TXN, wait_for_the_abort_markers)
    numbers.append(50)
    fault.wait()
    numbers.assert_exact()
    assert len(kafka.messages(numbers.topic, "read_uncommitted")) >= 110


def test_an_epoch_may_outlast_the_timeout_of_a_transaction(numbers):
    def slowly(row):
        time.sleep(0.001)
        return json.dumps(row)

    numbers.append(3000)
    numbers.start(encode=slowly, config={"transaction.timeout.ms": 2000})
    numbers.wait_for_last()
    numbers.assert_exact()


def test_a_long_epoch_resumes_after_its_last_transaction(numbers, kafka, wire, monkeypatch):
    monkeypatch.setattr(sink, "TRANSACTION_ROWS", 500)
    start(numbers, encode=json.dumps, epoch="1s").stop()
    name = group_of(numbers)
    faults = [wire.before(END_TXN, lambda: fence(kafka, name), skip) for skip in (1, 3)]
    numbers.append(3000)
    numbers.start(kafka.proxied_brokers, encode=json.dumps, epoch="1s")
    numbers.assert_exact()
    assert all(fault.happened.is_set() for fault in faults)


def test_a_failure_aborts_the_transaction_at_once(numbers, kafka):
    def failing(row):
        if row["n"] == 600:
            wait_until(lambda: sum(kafka.end_offsets(numbers.topic)) > 0)
            raise ValueError("no such row")
        return json.dumps(row)

    numbers.append(1000)
    with pytest.raises(mr.UserCodeError, match="no such row"):
        numbers.start(encode=failing).drain()
    for partition in (0, 1):  # a consumer gets nothing behind an open transaction
        kafka.send(numbers.topic, [{"n": -1}], partition)
    assert numbers.committed() == [-1, -1]
    numbers.start(encode=json.dumps).drain()
    assert numbers.committed() == [-1, -1, *range(1000)]


def test_an_expired_cursor_is_taken_from_the_state(numbers, kafka):
    start(numbers).stop()
    delete_group(kafka, group_of(numbers))
    start(numbers)
    numbers.assert_exact()


def test_an_idle_stream_renews_its_cursor(numbers, kafka, monkeypatch):
    monkeypatch.setattr(sink.TransactionalKafkaSink, "refresh_seconds", 1.0)
    start(numbers)
    before = cursors(numbers)
    delete_group(kafka, *before)
    wait_until(lambda: cursors(numbers) == before)
    numbers.add(10)
    numbers.assert_exact()


def test_an_expired_cursor_with_a_commit_in_doubt_stops_the_stream(numbers, kafka, wire):
    stream = start(numbers)
    name = group_of(numbers)
    wire.after(END_TXN, lambda: (fence(kafka, name), delete_group(kafka, name)))
    numbers.append(50)
    with pytest.raises(mr.UsageError, match="cursor has expired"):
        stream.wait(WAIT_S)
    with pytest.raises(mr.UsageError, match="cursor has expired"):
        numbers.start().drain()
    assert numbers.committed() == list(range(60))


def test_a_cursor_that_a_consumer_has_overwritten_is_refused(numbers, kafka):
    from confluent_kafka import TopicPartition

    start(numbers).stop()
    with contextlib.closing(kafka.consumer({"group.id": group_of(numbers)})) as consumer:
        consumer.commit(offsets=[TopicPartition(numbers.topic, 0, 7)], asynchronous=False)
    with pytest.raises(mr.UsageError, match=r"invalid cursor: .* has offset 7"):
        numbers.start().drain()


def test_an_old_copy_of_the_state_is_refused(numbers, tmp_path):
    start(numbers).stop()
    shutil.copytree(numbers.state, tmp_path / "copy")
    start(numbers).stop()
    with pytest.raises(mr.UsageError, match=r"ahead of the state: .* has epoch \d+, but .* epochs up to \d+"):
        numbers.start(state=tmp_path / "copy").drain()
    assert numbers.committed() == list(range(20))


@pytest.mark.parametrize("delivery", ["exactly_once", "at_least_once"])
def test_a_recreated_topic_is_refused(numbers, kafka, delivery):
    from confluent_kafka import TopicCollection

    def topic_id():
        admin = kafka.admin()
        return str(admin.describe_topics(TopicCollection([numbers.topic]))[numbers.topic].result(WAIT_S).topic_id)

    stream = start(numbers, delivery=delivery)
    ids = [topic_id()]
    kafka.delete_topic(numbers.topic)
    kafka.new_topic(2, numbers.topic)
    ids.append(topic_id())
    numbers.append(10)
    for run in (stream.drain, lambda: numbers.start(delivery=delivery).drain()):
        with pytest.raises(mr.UsageError, match="deleted and created again") as raised:
            run()
        assert all(one in str(raised.value) for one in ids)
    assert numbers.committed() == []


def test_a_deleted_topic_stops_the_stream(numbers, kafka):
    stream = start(numbers)
    kafka.delete_topic(numbers.topic)
    numbers.append(10)
    with pytest.raises(mr.UsageError, match=r"no such topic: .* it had the ID"):
        stream.wait(WAIT_S)


def test_a_broker_restart_within_a_transaction_neither_loses_nor_repeats_rows(numbers, kafka, wire):
    def restart():
        with kafka.stopped():
            pass

    start(numbers)
    fault = wire.before(END_TXN, restart)
    numbers.append(50)
    fault.wait()
    numbers.assert_exact()


def test_reading_pauses_during_an_outage(numbers, wire, monkeypatch):
    monkeypatch.setattr(writer, "ANSWER_S", 0.5)
    encoded = set()

    def encode(row):
        encoded.add(row["n"])
        return json.dumps(row)

    stream = start(numbers, encode=encode, config={"queue.buffering.max.messages": 100})
    with wire.outage():
        numbers.append(2000)
        wait_until(lambda: stream._plan.outages.current)
        epoch = stream.stream.epoch
        numbers.append(2000)
        time.sleep(0.3)
        assert stream.stream.epoch == epoch and len(encoded) < 1000
    numbers.assert_exact()


def test_a_stop_ends_the_wait_for_an_outage(numbers, wire, monkeypatch):
    monkeypatch.setattr(outages, "STOPPING_S", 0.1)
    stream = start(numbers)
    with wire.outage():
        numbers.append(50)
        wait_until(lambda: len(os.listdir(numbers.state / "staged-0")) > 0)
        with pytest.raises(mr.Unavailable, match="no answer"):
            stream.stop()
    start(numbers)
    numbers.assert_exact()


def test_an_idle_producer_keeps_no_statistics(kafka, monkeypatch):
    monkeypatch.setattr(transactions, "DISCARD_S", 0.01)
    topic = kafka.new_topic()
    opened = transactions.Transactions(writer.TopicWriter(Brokers(kafka.brokers), topic, lambda: False), topic)
    with contextlib.closing(opened):
        opened.open(lambda: None)
        opened._statistics.clear()
        wait_until(lambda: opened._statistics)


def test_a_killed_worker_is_replaced_while_the_producer_is_open(numbers):
    def children():
        paths = [f"/proc/self/task/{thread}/children" for thread in os.listdir("/proc/self/task")]
        return {int(word) for path in paths for word in Path(path).read_text().split()}

    others = children()
    start(numbers, workers=2)
    os.kill(min(children() - others), signal.SIGKILL)
    numbers.add(50)
    numbers.assert_exact()


PROGRAM = """
import json, sys
import mrcore as mr
from mrcore.connectors.kafka import sink

sink.TRANSACTION_ROWS = 256
path, brokers, topic, state = sys.argv[1:]
rows = mr.read_jsonl(path, follow=True, schema={"n": "int", "user": "string"})
rows.write_kafka(brokers, topic, key="user", encode=json.dumps, state=state)
"""


@pytest.mark.parametrize("moment", ["before", "after"])
def test_a_kill_at_any_request_neither_loses_nor_repeats_rows(numbers, kafka, wire, moment):
    command = [sys.executable, "-P", "-c", PROGRAM, numbers.input, kafka.proxied_brokers, numbers.topic, numbers.state]
    places = [*itertools.product(IN_A_TRANSACTION, [0, 2]), (INIT_PRODUCER_ID, 0), (OFFSET_FETCH, 0)]
    for api_key, skip in places:
        numbers.append(1000)
        has_come = threading.Event()
        is_dead = threading.Event()
        fault = getattr(wire, moment)(api_key, lambda a=has_come, b=is_dead: (a.set(), b.wait()), skip)
        with subprocess.Popen(command) as process:
            try:
                wait_until(lambda a=has_come, b=process: a.is_set() or b.poll() is not None)
            finally:
                process.kill()
                process.wait()
                is_dead.set()
        assert process.returncode == -signal.SIGKILL
        fault.wait()
    numbers.start(encode=json.dumps)
    numbers.assert_exact()
