"""Batch jobs on Apache Kafka. Plain clients write the topics, and say what they hold."""

import base64
import contextlib
import datetime
import json
import os
import re
import shutil
import tempfile
import threading
import time
import zlib
from pathlib import Path

import pytest
from log_source import Collected, wait_for

import mrcore as mr
from mrcore.connectors import outages
from tests.distributed.dask_ray.test_dask_and_ray import ENGINES, Engine
from tests.stores import kafka_server
from tests.stores.kafka_server import PASSWORD, WAIT_S
from tests.stores.test_executors import Cluster

HERE = mr.Inline()
N = {"n": int}


def rows(*bounds):
    return [{"n": n} for n in range(*bounds)]


def numbers(brokers, topic, **options):
    return mr.read_kafka(brokers, topic, schema=N, **options)


@contextlib.contextmanager
def transaction(kafka, topic, values, *, commits=True):
    producer = kafka.producer({"transactional.id": topic})
    producer.init_transactions(WAIT_S)
    producer.begin_transaction()
    for value in values:
        producer.produce(topic, json.dumps(value), partition=0)
    producer.flush(WAIT_S)
    yield
    before = kafka.end_offsets(topic)
    (producer.commit_transaction if commits else producer.abort_transaction)(WAIT_S)
    while kafka.end_offsets(topic) == before:  # the marker is written after the call has returned
        time.sleep(0.01)


@pytest.mark.parametrize("ends_aborted", [False, True])
def test_splits_may_begin_and_end_in_markers_and_aborted_transactions(kafka, tmp_path, ends_aborted):
    topic = kafka.new_topic(2)
    for number in range(3 + ends_aborted):
        with transaction(kafka, topic, rows(10 * number, 10 * number + 10), commits=number % 2 == 0):
            pass
    numbers(kafka.brokers, topic).write_jsonl(tmp_path / "out", split=70, executor=HERE)
    assert mr.read_jsonl(tmp_path / "out", schema=N).collect(HERE) == kafka.rows(topic) == rows(10) + rows(20, 30)


@pytest.mark.parametrize("before", [0, 5])
def test_a_job_ends_in_front_of_an_open_transaction_and_says_so(kafka, capfd, before):
    topic = kafka.new_topic()
    kafka.send(topic, rows(before))
    with transaction(kafka, topic, rows(100, 103)):
        kafka.send(topic, rows(200, 202))
        assert numbers(kafka.brokers, topic).collect(HERE) == kafka.rows(topic) == rows(before)
    assert f"open transaction: the job reads the messages before offset {before}," in capfd.readouterr().err


def test_a_job_reads_topics_with_empty_and_expired_partitions(kafka):
    topic = kafka.new_topic(3)
    assert numbers(kafka.brokers, topic).collect(HERE) == []
    for partition in 0, 1:
        kafka.send(topic, rows(5), partition)
    kafka.expire(topic, 0, 5)
    kafka.expire(topic, 1, 2)
    assert numbers(kafka.brokers, topic).collect(HERE) == kafka.rows(topic) == rows(2, 5)


def test_a_job_reads_a_compacted_topic(kafka, tmp_path):
    config = {"cleanup.policy": "compact", "segment.ms": "10", "min.cleanable.dirty.ratio": "0.001"}
    topic = kafka.new_topic(config=config)
    kafka.send(topic, rows(300), key="many")
    kafka.send(topic, [None], key="gone")
    end = time.monotonic() + WAIT_S
    while len(kafka.messages(topic)) > 200:
        assert time.monotonic() < end
        kafka.send(topic, rows(1), key=str(time.monotonic()))  # which closes a segment
        time.sleep(0.5)
    result = numbers(kafka.brokers, topic, metadata=True).write_jsonl(tmp_path / "out", split=120, executor=HERE)
    expected = [{"offset": one.offset()} for one in kafka.messages(topic) if one.value() is not None]
    assert mr.read_jsonl(tmp_path / "out").select("offset").collect(HERE) == expected
    assert result.counters["tombstones_skipped"] == 1


def test_a_job_reads_chosen_partitions_of_several_topics_from_a_time_with_metadata(kafka):
    topics = [kafka.new_topic(3), kafka.new_topic(3)]
    producer = kafka.producer()
    now_s = int(time.time())
    for topic, partition, n in [(topic, partition, n) for topic in topics for partition in range(3) for n in range(6)]:
        producer.produce(topic, json.dumps({"n": n}), f"k{n}", partition, timestamp=1000 * (now_s + n))
    producer.flush(WAIT_S)
    start = datetime.datetime.fromtimestamp(now_s + 4, datetime.UTC)
    got = mr.read_kafka(kafka.brokers, topics, start=start, partitions=[0, 2], metadata=True).collect(HERE)
    assert [(row["topic"], row["partition"], row["offset"], row["key"], row["n"]) for row in got] == [
        (topic, one.partition(), one.offset(), one.key().decode(), one.offset())
        for topic in topics
        for one in kafka.messages(topic)
        if one.partition() != 1 and one.offset() >= 4
    ]


def test_a_large_message_needs_memory(kafka):
    topic = kafka.new_topic(config={"max.message.bytes": str(8 << 20)})
    producer = kafka.producer({"message.max.bytes": 8 << 20})
    producer.produce(topic, json.dumps({"n": 0, "text": "x" * (5 << 20)}))
    producer.flush(WAIT_S)
    assert numbers(kafka.brokers, topic).collect(mr.Inline(memory="100MiB")) == rows(1)
    with pytest.raises(mr.BudgetError, match=f"kafka://{topic}/0, offset 0"):
        numbers(kafka.brokers, topic).collect(mr.Inline(memory="20MiB"))


def test_functions_with_a_memory_limit_leave_room_for_the_client(kafka):
    topic = kafka.new_topic()
    kafka.send(topic, rows(50))
    executor = mr.Local(workers=1, resources={"memory": "16MiB"})
    data = numbers(kafka.secure_brokers, topic, config=kafka.secure_config)
    assert data.map(lambda row: row["n"]).collect(executor) == list(range(50))


@contextlib.contextmanager
def between_partitions(folder, change):
    """Yields a function for rows, which has another thread of this process make a change at the row with n = 0."""
    asked = folder / "asked"
    done = folder / "done"
    is_over = threading.Event()

    def watch():
        while not asked.exists():
            if is_over.wait(0.01):
                return
        try:
            change()
        finally:
            done.touch()

    def step(row):
        if row["n"] == 0:
            asked.touch()
            while not done.exists():
                time.sleep(0.01)
        return row

    thread = threading.Thread(target=watch)
    thread.start()
    try:
        yield step
    finally:
        is_over.set()
        thread.join()


@pytest.fixture
def topic(kafka):
    name = kafka.new_topic(2)
    kafka.send(name, rows(10))
    kafka.send(name, rows(10, 20), 1)
    return name


def test_messages_that_arrive_during_a_job_are_not_read(kafka, topic, tmp_path):
    with between_partitions(tmp_path, lambda: kafka.send(topic, rows(20, 30), 1)) as step:
        assert numbers(kafka.brokers, topic).map(step).collect(HERE) == rows(20)


@pytest.mark.parametrize("count", [None, 0, 3, 30])
def test_a_topic_deleted_or_recreated_during_a_job_is_an_error(kafka, topic, tmp_path, count):
    def recreate():
        kafka.delete_topic(topic)
        if count is not None:
            kafka.new_topic(2, topic)
            kafka.send(topic, rows(100, 100 + count), 1)

    what = "which is gone: no such topic" if count is None else r"with ID \S+, but its ID is \S+,"
    with between_partitions(tmp_path, recreate) as step, pytest.raises(mr.InputError, match=f"offsets 0 to 9 .*{what}"):
        numbers(kafka.brokers, topic).map(step).collect(HERE)


def test_messages_that_expire_during_a_job_are_an_error(kafka, topic, tmp_path):
    error = pytest.raises(mr.InputError, match=f"expired: kafka://{topic}/1: .* offset 0, but .* has offsets 4 to 9")
    with between_partitions(tmp_path, lambda: kafka.expire(topic, 1, 4)) as step, error:
        numbers(kafka.brokers, topic).map(step).collect(HERE)


def test_a_short_outage_is_waited_for(kafka, topic, tmp_path):
    with kafka.proxy() as proxy, contextlib.ExitStack() as outage:

        def begin():
            outage.enter_context(proxy.outage())
            threading.Timer(1.5, outage.close).start()

        with between_partitions(tmp_path, begin) as step:
            assert numbers(kafka.proxied_brokers, topic).map(step).collect(HERE) == rows(20)


def test_a_job_is_resumed_after_a_long_outage(kafka, topic, tmp_path, monkeypatch):
    how = {"split": "file", "executor": mr.Local(workers=1)}
    with kafka.proxy() as proxy, contextlib.ExitStack() as outage:
        with between_partitions(tmp_path, lambda: outage.enter_context(proxy.outage())) as step:
            data = numbers(kafka.proxied_brokers, topic).map(step)
            with monkeypatch.context() as patch, pytest.raises(mr.InputUnavailableError, match=r"no answer.*resume"):
                patch.setattr(outages, "BATCH_S", 3)
                data.write_jsonl(tmp_path / "out", **how)
        outage.close()
        kafka.send(topic, rows(20, 30), 1)
        data.write_jsonl(tmp_path / "out", resume=True, **how)
    assert mr.read_jsonl(tmp_path / "out").collect(HERE) == rows(20)


def test_a_job_reads_up_to_the_cut_of_a_running_stream(kafka, topic, tmp_path):
    data = numbers(kafka.brokers, topic, follow=True)
    got = Collected()
    stream = got.start(data, tmp_path / "state")
    try:
        wait_for(stream, lambda: len(got.rows) == 20)
        cut = stream.cut()
        kafka.send(topic, rows(20, 30))
        assert data.upto(cut).collect(HERE) == rows(20)
    finally:
        stream.stop()


# ---- passwords


def has_password(data):
    """Also finds it in the variable that workers get, which is compressed."""
    found = [data]
    for text in re.findall(rb"eJ[A-Za-z0-9+/]{100,}=*", data):
        with contextlib.suppress(ValueError, zlib.error):
            found.append(zlib.decompressobj().decompress(base64.b64decode(text[: len(text) // 4 * 4])))
    return any(PASSWORD.encode() in one for one in found)


def files_with_password(paths):
    own_module = Path(kafka_server.__file__).read_bytes()  # which defines it, and is sent to a cluster with the job
    found = []
    for path in paths:
        with contextlib.suppress(OSError):  # it is gone
            if path.is_file() and has_password(data := path.read_bytes()) and data != own_module:
                found.append(path)
    return found


def check_that_only_workers_have_the_password(kafka, topic, executor, tmp_path, *folders, during=lambda: None):
    folders = [tmp_path, Path(os.environ["HOME"]), *folders]
    leaks = []
    workers = []

    def search():
        leaks.extend(files_with_password(path for folder in folders for path in folder.rglob("*")))

    def search_during_the_job():
        search()
        workers.append(int((tmp_path / "pid").read_text()))
        assert has_password(Path(f"/proc/{workers[0]}/environ").read_bytes())
        leaks.extend(files_with_password([Path(f"/proc/{workers[0]}/cmdline")]))
        during()
        workers.append("searched")

    def with_pid(row):
        if row["n"] == 0 and not (tmp_path / "pid").exists():
            (tmp_path / "pid").write_text(str(os.getpid()))
        return row

    data = numbers(kafka.secure_brokers, topic, config=kafka.secure_config)
    with between_partitions(tmp_path, search_during_the_job) as step:
        data.map(with_pid).map(step).write_jsonl(tmp_path / "out", split="file", executor=executor)
    assert mr.read_jsonl(tmp_path / "out").collect(HERE) == rows(20)
    assert data.group_by("n").count().collect(executor) == [row | {"count": 1} for row in rows(20)]
    search()
    assert workers[1:] == ["searched"] and not leaks and PASSWORD not in data.explain() + repr(data)


def test_local_workers_get_the_password(kafka, topic, tmp_path):
    check_that_only_workers_have_the_password(kafka, topic, mr.Local(workers=2, tmp=str(tmp_path)), tmp_path)


def test_the_workers_of_a_cluster_get_the_password(kafka, topic, shell, tmp_path):
    (tmp_path / "cluster").mkdir()
    with contextlib.ExitStack() as stack:
        cluster = Cluster(shell, tmp_path / "cluster", stack)
        cluster.add_worker({})

        def replace_the_worker():
            cluster.kill(cluster.workers[-1])
            cluster.add_worker({})

        executor = mr.Cluster(cluster.words[3], cluster.words[5], tmp=str(tmp_path))
        check_that_only_workers_have_the_password(kafka, topic, executor, tmp_path, during=replace_the_worker)


@pytest.mark.engines
@pytest.mark.parametrize("name", ENGINES)
def test_the_workers_of_an_engine_get_the_password(kafka, topic, name, tmp_path, monkeypatch):
    monkeypatch.setenv("RAY_raylet_start_wait_time_s", "200")  # on a busy machine
    (tmp_path / "engine").mkdir()
    tmp = Path(tempfile.mkdtemp(prefix="mr", dir="/tmp"))  # the path of a socket may have about a hundred bytes
    with contextlib.ExitStack() as stack:
        stack.callback(shutil.rmtree, tmp)
        engine = stack.enter_context(contextlib.closing(Engine(name, tmp_path / "engine", tmp, ENGINES[name][1])))
        monkeypatch.setenv("HOME", engine.environment["HOME"])  # where Ray has put its token
        monkeypatch.chdir(tmp_path)  # Ray's workers import from the driver's directory, and a checkout has no kernels
        executor = {"dask": mr.Dask, "ray": mr.Ray}[name](engine.address, tmp=str(tmp_path))
        check_that_only_workers_have_the_password(kafka, topic, executor, tmp_path, tmp)
