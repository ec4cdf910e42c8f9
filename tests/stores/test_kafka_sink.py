"""What write_kafka() sends: formats, keys and partitions, in streams and batch jobs."""

from __future__ import annotations

import contextlib
import datetime
import json
import pickle
from pathlib import Path

import pytest

import mrcore as mr
from mrcore.connectors.kafka.clients import Brokers
from mrcore.connectors.kafka.outgoing import MessageForm
from mrcore.connectors.kafka.sink import KafkaSink, TransactionalKafkaSink
from tests.stores import kafka_server
from tests.stores.kafka_proxy import INIT_PRODUCER_ID, PRODUCE, KafkaProxy
from tests.stores.kafka_server import PASSWORD
from tests.stores.kafka_sink_streams import Numbers, wait_until
from tests.stores.test_executors import Cluster

TYPES = {
    "s": "string", "i": "int", "f": "float", "b": "bool", "d": "date", "t": "timestamp", "x": "binary", "j": "json",
}  # fmt: skip
LINES = r"""
{"s":"a \"q\", é\nz","i":-7,"f":1.5,"b":true,"d":"2024-02-29","t":"2024-02-29T01:02:03","x":"AP8K","j":{"k":[1,"a"]}}
{"s":"null","i":0,"f":2.0,"b":false,"d":"1970-01-01","t":"1970-01-01T00:00:00","x":"","j":"1"}
{"s":""}
{"j":1}
""".lstrip()


@pytest.fixture
def numbers(kafka, tmp_path):
    with contextlib.closing(Numbers(kafka, tmp_path)) as numbers:
        yield numbers


@pytest.fixture(params=["batch", "stream"])
def written(request, kafka, tmp_path):
    """Returns the keys and the values that a dataset of a file gives; ``read`` takes its path and ``follow``."""

    def write(read, text, **options):
        topic = kafka.new_topic()
        path = tmp_path / f"{topic}.txt"
        path.write_bytes(text if isinstance(text, bytes) else text.encode())
        if request.param == "batch":
            read(path, follow=False).write_kafka(kafka.brokers, topic, **options)
        else:
            sink = read(path, follow=True).write_kafka(kafka.brokers, topic, run=False, **options)
            mr.submit([sink], state=tmp_path / topic).drain()
        messages = kafka.messages(topic)
        return [message.key() for message in messages], [message.value() for message in messages]

    return write


def typed(path, follow):
    return mr.read_jsonl(path, schema=TYPES, follow=follow)


def file_written(tmp_path, method: str) -> bytes:
    (tmp_path / "in.jsonl").write_text(LINES)
    getattr(typed(tmp_path / "in.jsonl", False), method)(tmp_path / "out", single=True)
    return (tmp_path / "out").read_bytes()


def test_a_message_is_a_line_of_write_jsonl(written, tmp_path):
    assert written(typed, LINES) == ([None] * 4, file_written(tmp_path, "write_jsonl").splitlines())


def test_a_message_is_a_row_of_write_csv(written, tmp_path):
    keys, values = written(typed, LINES, format="csv", key="i")
    assert keys == [b"-7", b"0", None, None]
    assert b"\n".join([b"s,i,f,b,d,t,x,j", *values, b""]) == file_written(tmp_path, "write_csv")


@pytest.mark.parametrize(
    ("column", "texts"),
    [
        ("s", ['a "q", é\nz'.encode(), b"null", b"", None]),
        ("i", [b"-7", b"0", None, None]),
        ("f", [b"1.5", b"2.0", None, None]),
        ("b", [b"true", b"false", None, None]),
        ("d", [b"2024-02-29", b"1970-01-01", None, None]),
        ("t", [b"2024-02-29T01:02:03", b"1970-01-01T00:00:00", None, None]),
        ("x", [b"\x00\xff\n", b"", None, None]),
        ("j", [b'{"k":[1,"a"]}', b"1", None, b"1"]),
    ],
)
def test_a_column_is_the_same_text_as_a_key_and_as_a_value(written, column, texts):
    def read(path, follow):
        return typed(path, follow).select(column)

    assert written(read, LINES, format="text", key=column) == (texts, texts)


def test_a_key_keeps_its_type_after_a_function(written):
    def read(path, follow):
        return typed(path, follow).filter(lambda row: row["i"] is not None)

    assert written(read, LINES, key="x")[0] == [b"\x00\xff\n", b""]


def test_text_is_the_column_besides_the_key(written):
    keys, values = written(lambda path, follow: typed(path, follow).select("i", "b"), LINES, format="text", key="b")
    assert (keys[0], values[0]) == (b"true", b"-7")


def test_several_columns_are_a_json_object(written):
    keys, _ = written(typed, LINES, key=["i", "d"])
    assert keys == [b'{"i":-7,"d":"2024-02-29"}', b'{"i":0,"d":"1970-01-01"}', *[b'{"i":null,"d":null}'] * 2]


def test_lines_of_text_are_sent_as_they_are(written):
    assert written(mr.read_text, b'a\t"b"\\\n\n\xff\n', format="text")[1] == [b'a\t"b"\\', b"", b"\xff"]


def test_encode_gets_the_rows_of_collect(written, tmp_path):
    keys, values = written(typed, LINES, encode=pickle.dumps, key="b")
    (tmp_path / "in.jsonl").write_text(LINES)
    assert keys == [b"true", b"false", None, None]
    assert list(map(pickle.loads, values)) == typed(tmp_path / "in.jsonl", False).collect()


def test_encode_gets_other_elements_and_may_return_text_or_none(written):
    def read(path, follow):
        return mr.read_text(path, follow=follow).map(lambda line: datetime.date(2024, 1, int(line)))

    _, values = written(read, "1\n2\n", encode=lambda date: date.strftime("%d é") if date.day == 1 else None)
    assert values == ["01 é".encode(), None]


def test_dicts_of_a_function_have_keys(written):
    def read(path, follow):
        return mr.read_text(path, follow=follow).map(lambda line: {"id": int(line), "name": f"n{int(line)}"})

    keys, values = written(read, "1\n2\n", key="name")
    assert (keys, json.loads(values[1])) == ([b"n1", b"n2"], {"id": 2, "name": "n2"})
    with pytest.raises(mr.UsageError, match="key= needs dicts with 'nme'"):
        written(read, "1\n", key="nme")


def test_a_value_that_cannot_be_a_message_is_refused(written):
    with pytest.raises(mr.UsageError, match="has returned int: 5"):
        written(typed, LINES, encode=lambda row: 5)
    with pytest.raises(mr.UsageError, match="needs lines, got int: 1"):
        written(lambda path, follow: mr.read_text(path, follow=follow).map(int), "1\n", format="text")
    with pytest.raises(mr.UserCodeError, match="ZeroDivisionError"):
        written(typed, LINES, encode=lambda row: 1 / 0)


def test_no_rows_give_no_messages(written):
    assert written(lambda path, follow: typed(path, follow).filter(i=99), LINES, key="s") == ([], [])


def test_keys_stay_with_their_rows_across_pieces_and_a_full_queue(written):
    def read(path, follow):
        return mr.read_csv(path, schema={"n": "int", "s": "string"}, follow=follow)

    rows = [f'{n},"{"x" * (n % 90)}\n,"'.encode() for n in range(12_000)]
    small_queue = {"queue.buffering.max.messages": 1000}
    found = written(read, b"\n".join([b"n,s", *rows, b""]), format="csv", key="n", config=small_queue)
    assert found == ([b"%d" % n for n in range(12_000)], rows)


def java_murmur2(data: bytes) -> int:
    """Utils.murmur2 of Kafka's Java client, as an unsigned number."""
    factor = 0x5BD1E995
    mask = 0xFFFFFFFF
    whole = len(data) & ~3
    state = 0x9747B28C ^ len(data)
    for at in range(0, whole, 4):
        word = int.from_bytes(data[at : at + 4], "little") * factor & mask
        state = (state * factor ^ (word ^ word >> 24) * factor) & mask
    if data[whole:]:
        state = (state ^ int.from_bytes(data[whole:], "little")) * factor & mask
    state = (state ^ state >> 13) * factor & mask
    return state ^ state >> 15


def test_keys_have_the_partitions_of_the_java_client(kafka):
    assert [java_murmur2(key) - (1 << 32) for key in (b"21", b"foobar")] == [-973932308, -790332482]  # from Java
    topic = kafka.new_topic(7)
    keys = ["", "é", *[str(n**3) for n in range(200)]]
    mr.from_dicts([{"k": key} for key in keys]).write_kafka(kafka.brokers, topic, key="k")
    found = {message.key(): message.partition() for message in kafka.messages(topic)}
    assert found == {key.encode(): (java_murmur2(key.encode()) & 0x7FFFFFFF) % 7 for key in keys}


def test_the_messages_and_their_partitions_are_the_same_for_any_number_of_workers(kafka, tmp_path):
    (tmp_path / "in").mkdir()
    for number in range(3):
        lines = [f"{1000 * number + n},u{n % 50},2024-01-01T00:{n // 20:02}:00\n" for n in range(1000)]
        (tmp_path / "in" / f"{number}.csv").write_text("n,user,ts\n" + "".join(lines))
    found = []
    for workers in (1, 3):
        topic = kafka.new_topic(3)
        windows = mr.read_csv(tmp_path / "in", follow=True).with_time("ts").window(mr.Tumbling("1d"))
        sink = windows.group_by("user").agg(total=mr.sum("n")).write_kafka(kafka.brokers, topic, key="user", run=False)
        mr.submit([sink], state=tmp_path / topic, executor=mr.Local(workers=workers)).drain()
        found.append(sorted([(one.partition(), one.key(), one.value()) for one in kafka.messages(topic)]))
    assert found[0] == found[1] and len(found[0]) == 50


def test_a_stream_writes_to_kafka_beside_other_sinks(numbers, kafka, tmp_path):
    rows = numbers.rows()
    other = kafka.new_topic()
    sinks = [
        rows.write_kafka(kafka.brokers, numbers.topic, key="user", run=False),
        rows.write_kafka(kafka.brokers, other, format="csv", run=False),
        rows.write_kafka(kafka.brokers, other, format="csv", name="again", run=False),
        rows.write_csv(tmp_path / "out", run=False),
    ]
    numbers.append(3)
    numbers.streams.append(mr.submit(sinks, state=numbers.state))
    numbers.assert_exact()
    assert [message.value() for message in kafka.messages(other)] == [b"0,u0", b"1,u1", b"2,u2"] * 2
    assert mr.read_csv(tmp_path / "out").size() == 3


def test_the_last_message_of_a_key_has_its_updated_result(numbers, kafka):
    counts = numbers.rows().group_by("user").agg(rows=mr.count()).changes(every="10ms")
    for total in (2, 4):
        numbers.append(14)
        sink = counts.write_kafka(kafka.brokers, numbers.topic, key="user", run=False)
        stream = mr.submit([sink], state=numbers.state)
        wait_until(lambda total=total: any(row["rows"] == total for row in kafka.rows(numbers.topic)))
        stream.stop()
    updates = [json.loads(one.value())["rows"] for one in kafka.messages(numbers.topic) if one.key() == b"u3"]
    assert updates == [2, 4]


def test_counts_of_words_have_their_word_as_key(kafka, tmp_path):
    topic = kafka.new_topic()
    (tmp_path / "in.txt").write_text("a b a\n")
    counts = mr.read_text(tmp_path / "in.txt", follow=True).words().count().changes(every="10ms")
    mr.submit([counts.write_kafka(kafka.brokers, topic, key="word", run=False)], state=tmp_path / "state").drain()
    assert {one.key(): json.loads(one.value())["count"] for one in kafka.messages(topic)} == {b"a": 2, b"b": 1}


@pytest.mark.parametrize("executor", [mr.Local(workers=1), mr.Local(workers=2)])
def test_a_batch_job_writes_to_kafka_beside_other_sinks(numbers, kafka, tmp_path, executor):
    numbers.append(5000)
    rows = mr.read_jsonl(numbers.input)
    sink = rows.write_kafka(kafka.brokers, numbers.topic, key="user", run=False)
    mr.run([sink, rows.write_csv(tmp_path / "out", run=False)], executor=executor, split=20_000)
    assert mr.read_csv(tmp_path / "out").size() == 5000
    assert numbers.committed() == list(range(5000))
    assert sum(kafka.end_offsets(numbers.topic)) == 5000  # a transaction would have left markers


def test_a_job_on_a_cluster_keeps_the_password_from_its_workers(numbers, kafka, shell, tmp_path):
    numbers.append(5000)
    (tmp_path / "cluster").mkdir()
    with contextlib.ExitStack() as stack:
        cluster = Cluster(shell, tmp_path / "cluster", stack)
        cluster.add_worker({})
        executor = mr.Cluster(cluster.words[3], cluster.words[5], tmp=str(tmp_path))
        mr.read_text(numbers.input).write_kafka(
            kafka.secure_brokers, numbers.topic, format="text", config=kafka.secure_config, executor=executor
        )
    assert numbers.committed() == list(range(5000))
    source = Path(kafka_server.__file__).read_bytes()  # which goes to workers as a module of the program
    stored = [path.read_bytes() for path in tmp_path.rglob("*") if path.is_file()]
    assert not [data for data in stored if PASSWORD.encode() in data and data != source]


class TestContract(mr.testing.SinkContract):
    @pytest.fixture
    def topic(self, kafka):
        return kafka.new_topic(2)

    kind = TransactionalKafkaSink

    @pytest.fixture
    def new_sink(self, kafka, topic, monkeypatch):
        monkeypatch.setattr("mrcore.connectors.kafka.sink.TRANSACTION_ROWS", 5000)
        return lambda: self.kind(Brokers(kafka.brokers), topic, MessageForm("jsonl", ("id",)), "topic", "jsonl")

    @pytest.fixture
    def read_rows(self, kafka, topic):
        return lambda: kafka.rows(topic)


class TestContractWithoutCursor(TestContract):
    kind = KafkaSink
    test_each_stream_has_its_own_cursor = None
    test_rows_and_cursor_agree_after_a_failed_commit = None
    test_a_former_holder_writes_nothing_twice = None
    test_an_expiring_cursor_can_be_stored_alone = None
    test_a_stream_writes_each_row_once = None


def test_at_least_once_resumes_without_transactions(numbers, kafka):
    for _ in range(2):
        stream = numbers.start(delivery="at_least_once")
        numbers.add(50)
        stream.stop()
    assert numbers.committed() == list(range(100))
    assert sum(kafka.end_offsets(numbers.topic)) == 100


def test_a_batch_job_repeats_only_what_was_not_acknowledged(numbers, kafka, monkeypatch):
    monkeypatch.setattr("mrcore.connectors.kafka.sink.TRANSACTION_ROWS", 256)
    numbers.append(1024)
    topic = kafka.new_topic()
    with KafkaProxy.of(kafka) as proxy:
        for _ in range(2):  # the producer's attempt, and its only retry
            proxy.hold(PRODUCE, skip=2)
        config = {"retries": 1, "enable.idempotence": False, "linger.ms": 60_000}
        mr.read_jsonl(numbers.input).write_kafka(kafka.proxied_brokers, topic, encode=json.dumps, config=config)
        assert proxy.counts[INIT_PRODUCER_ID] == 0
    found = [row["n"] for row in kafka.rows(topic)]
    assert sorted(set(found)) == list(range(1024))
    assert len(found) < 1024 + 2 * 256  # a part that the producer has sent in several requests may repeat some rows


def test_small_messages_fit_a_topic_with_a_small_limit(numbers, kafka):
    numbers.topic = kafka.new_topic(config={"max.message.bytes": "2000"})
    numbers.append(2000)
    numbers.start()
    numbers.assert_exact()


def test_a_message_may_be_as_large_as_the_topic_allows(kafka):
    topic = kafka.new_topic(config={"max.message.bytes": "3000000"})
    mr.from_dicts([{"s": "x" * 2_000_000}]).write_kafka(kafka.brokers, topic, format="text")
    assert [len(message.value()) for message in kafka.messages(topic)] == [2_000_000]


@pytest.mark.parametrize("delivery", ["exactly_once", "at_least_once"])
@pytest.mark.parametrize("config", [{}, {"message.max.bytes": 100_000}], ids=["by the producer", "by the broker"])
def test_a_refused_message_is_named_and_sent_when_the_topic_allows_it(numbers, kafka, config, delivery):
    from confluent_kafka.admin import AlterConfigOpType, ConfigEntry, ConfigResource

    numbers.topic = kafka.new_topic(config={"max.message.bytes": "2000"})
    numbers.append(5)

    def encode(row):
        return json.dumps(row).ljust(5000 if row["n"] == 3 else 0)

    with pytest.raises(mr.MrcoreError, match=r'too large: .*has 5,072 bytes.*allows 2,000.*row 4 of epoch .: {"n":3'):
        numbers.start(encode=encode, config=config, delivery=delivery).drain()
    limit = ConfigEntry("max.message.bytes", "9000", incremental_operation=AlterConfigOpType.SET)
    resource = ConfigResource("topic", numbers.topic, incremental_configs=[limit])
    admin = kafka.admin()
    admin.incremental_alter_configs([resource])[resource].result()
    wait_until(lambda: admin.describe_configs([resource])[resource].result()["max.message.bytes"].value == "9000")
    numbers.start(encode=encode, config=config, delivery=delivery).drain()
    found = numbers.committed()
    assert (found if delivery == "exactly_once" else sorted(set(found))) == list(range(5))


@pytest.mark.parametrize("delivery", ["exactly_once", "at_least_once"])
def test_a_compacted_topic_needs_keys(numbers, kafka, delivery):
    numbers.topic = kafka.new_topic(config={"cleanup.policy": "compact"})
    numbers.append(5)
    with pytest.raises(mr.MrcoreError, match="give each message a key"):
        numbers.start(key=None, delivery=delivery).drain()


def test_a_missing_topic_is_found_before_any_input_is_read(numbers, kafka):
    numbers.topic = "no-such-topic"
    with pytest.raises(mr.UsageError, match=f"no such topic: Kafka at {kafka.brokers}, writing topic no-such-topic"):
        numbers.start().wait()
    with pytest.raises(mr.UsageError, match="no such topic"):
        mr.from_dicts([{"n": 0}]).map(lambda row: 1 / 0).write_kafka(kafka.brokers, numbers.topic)


def test_sasl_and_tls_leave_the_password_nowhere(numbers, kafka, capfd):
    sink = numbers.rows().write_kafka(kafka.secure_brokers, numbers.topic, config=kafka.secure_config, run=False)
    stream = mr.submit([sink], state=numbers.state)
    numbers.streams.append(stream)
    numbers.add(10)
    shown = [repr(sink), repr(sink.stream_end), sink.steps, repr(stream), repr(stream.describe()), repr(stream.stop())]
    batch = mr.read_jsonl(numbers.input).write_kafka(
        kafka.secure_brokers, kafka.new_topic(), config=kafka.secure_config, run=False
    )
    shown += [batch.explain(), repr(batch.place), repr(mr.run([batch])), *capfd.readouterr()]
    stored = [path.read_bytes() for path in numbers.state.rglob("*") if path.is_file()]
    assert numbers.committed() == list(range(10))
    assert stored and PASSWORD.encode() not in b"".join(stored) + "".join(shown).encode()


def test_a_wrong_password_is_no_outage(numbers, kafka, capfd):
    numbers.start(kafka.secure_brokers, config=kafka.secure_config).stop()
    with pytest.raises(mr.AuthenticationError, match="login refused") as raised:
        numbers.start(kafka.secure_brokers, config=kafka.secure_config | {"sasl.password": "mistyped"}).wait()
    assert "mistyped" not in str(raised.value) + "".join(capfd.readouterr())


def test_the_settings_of_transactions_cannot_be_changed(numbers):
    with pytest.raises(mr.UsageError, match=r"cannot change Kafka's setting transactional\.id"):
        numbers.start(config={"transactional.id": "mine"}).wait()


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"key": "usr"}, "no column 'usr'.*'user'"),
        ({"key": ["n", "n"]}, "name distinct columns"),
        ({"key": mr.col("n")}, "name distinct columns"),
        ({"key": 'a"b'}, "rename"),
        ({"format": "avro"}, "or pass encode="),
        ({"format": "text"}, "needs one column besides the key"),
        ({"format": "csv", "encode": repr}, "both format= and encode="),
        ({"encode": "json"}, "needs a function"),
        ({"delivery": "once"}, "write 'exactly_once' or 'at_least_once'"),
        ({"delivery": "exactly_once"}, "of a batch job is at-least-once"),
        ({"delete": mr.col("n") > 0}, "needs key="),
        ({"timestamp": "user"}, "has the type string"),
        ({"headers": "n"}, "put its name in a list"),
        ({"headers": {"source": "shop"}}, "no column 'shop'.*mr.lit"),
        ({"name": ""}, "write a name"),
        ({"keys": "n"}, "keys"),
    ],
)
def test_invalid_arguments_are_refused(options, message):
    with pytest.raises(mr.UsageError, match=message):
        mr.from_dicts([{"n": 1, "user": "a", 'a"b': 2}]).write_kafka("127.0.0.1:1", "t", run=False, **options)


@pytest.mark.parametrize(("form", "value"), [("jsonl", b'{"k":"a","n":1,"pane":"on_time"}'), ("csv", b"a,1,on_time")])
@pytest.mark.parametrize("written", ["stream"], indirect=True)
def test_a_window_keeps_its_pane_beside_a_timestamp(written, form, value):
    def read(path, follow):
        windows = mr.read_csv(path, follow=follow).with_time("ts").window(mr.Tumbling("1m"), grace="1m")
        return windows.group_by("k").agg(n=mr.count()).select("k", "n")

    assert written(read, "k,ts\na,2024-01-01T00:00:00\n", format=form, timestamp="n")[1] == [value]
