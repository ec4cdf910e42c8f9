"""The pages about Kafka, PostgreSQL and failover, as they are printed, with only the addresses replaced."""

import contextlib
import subprocess
from decimal import Decimal

import pytest

from tests.docs.test_pages import How, Reader, blocks
from tests.service.running_service import wait_for
from tests.stores.kafka_avro.messages import logical, record, serialized
from tests.stores.postgres_server import PASSWORD
from tests.stores.schema_registry import SchemaRegistry

BROKER = "broker:9092"
REGISTRY = "https://registry:8081"
DATABASE = "postgresql://app@db/shop"
BUCKET = "s3://bucket"
VISIT_MODULE = """\
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory

field = {"name": "seconds", "number": 1, "type": "TYPE_INT64", "label": "LABEL_OPTIONAL"}
pool = descriptor_pool.DescriptorPool()
pool.Add(descriptor_pb2.FileDescriptorProto(name="visit.proto", message_type=[{"name": "Visit", "field": [field]}]))
Visit = message_factory.GetMessageClass(pool.FindMessageTypeByName("Visit"))
"""  # in the place of what protoc generates


@pytest.fixture
def reader(tmp_path):
    reader = Reader(tmp_path)
    reader.env["PGPASSWORD"] = PASSWORD
    return reader


@pytest.fixture
def new_topic(kafka):
    """Creates a topic with a page's name and some messages, and deletes it after the test."""
    with contextlib.ExitStack() as stack:

        def create(name, values=()):
            stack.callback(kafka.delete_topic, kafka.new_topic(name=name))
            kafka.send(name, values)

        yield create


def without_password(database):
    return database.dsn.replace(f":{PASSWORD}", "")


def blocks_at(page, addresses):
    found = blocks(page)
    for printed, real in addresses.items():
        found = [block._replace(text=block.text.replace(printed, real)) for block in found]
    return found


@contextlib.contextmanager
def running(reader, block):
    """Runs a block that does not end by itself."""
    command = ["bash", "-c", f"exec {block.text}"] if block.language == "sh" else ["python", "-c", block.text]
    with subprocess.Popen(command, cwd=reader.here, env=reader.env, stdin=subprocess.DEVNULL) as process:
        try:
            yield process
        finally:
            process.kill()


def wait_while_running(process, condition):
    wait_for(lambda: process.poll() is not None or condition())
    assert process.poll() is None


def rows_of(database, table, columns):
    exists = database.run("select to_regclass(%s)", [table]) != [(None,)]
    return sorted(database.run(f"select {columns} from {table}")) if exists else []


def test_the_guide_from_kafka_to_a_database_works(kafka, new_topic, database, minio, reader):
    store = minio.fresh()
    reader.env |= store.env
    (reader.here / "shops.csv").write_text("shop,city\n1,Bonn\n2,Bonn\n3,Lyon\n")
    orders = [("00:01", 1), ("00:02", 2), ("00:03", 3), ("01:10", 1), ("01:11", 1)]
    new_topic("orders", [{"ts": f"2026-03-02T10:{time}", "shop": shop} for time, shop in orders])
    new_topic("sales")
    addresses = {BROKER: kafka.brokers, DATABASE: without_password(database), BUCKET: store.url}
    (block,) = [block for block in blocks_at("docs/guides/kafka.md", addresses) if "write_postgres" in block.text]
    assert len(block.text.removeprefix("import mrcore as mr\n\n").splitlines()) == 5
    with running(reader, block) as process:
        wait_while_running(process, lambda: rows_of(database, "sales", "n"))
        reader.sh(f"mrcore stream drain {store.url}/sales/")
        assert process.wait(60) == 0
    expected = [("Bonn", 2), ("Bonn", 2), ("Lyon", 1)]
    assert rows_of(database, "sales", "city, n") == expected
    assert sorted((row["city"], row["n"]) for row in kafka.rows("sales")) == expected


def test_the_stream_and_commands_of_the_kafka_guide_work(kafka, new_topic, reader):
    clicks = [{"ts": f"2026-03-02T10:{time}", "user": "ann"} for time in ("00:01", "00:02", "01:10", "01:11")]
    new_topic("clicks", clicks)
    new_topic("counts")
    new_topic("copy")
    stream, *_, commands = blocks_at("docs/guides/kafka.md", {BROKER: kafka.brokers})
    with running(reader, stream) as process:
        wait_while_running(process, lambda: kafka.rows("counts"))
    assert [(row["user"], row["n"]) for row in kafka.rows("counts")] == [("ann", 2)]
    reader.sh(commands.text)
    assert kafka.rows("copy") == clicks


def test_the_recipes_and_settings_of_the_kafka_guide_work(kafka, new_topic, reader):
    from confluent_kafka.schema_registry import SchemaRegistryClient
    from confluent_kafka.schema_registry.protobuf import ProtobufSerializer
    from confluent_kafka.serialization import SerializationContext

    (reader.here / "visit_pb2.py").write_text(VISIT_MODULE)
    module = {}
    exec(VISIT_MODULE, module)
    item = record("Item", price=logical("bytes", "decimal", precision=10, scale=2))
    envelope = record("Envelope", after=["null", item], op="string")
    events = [{"after": {"price": Decimal("1.50")}, "op": "c"}, {"after": None, "op": "d"}]
    with SchemaRegistry() as registry, SchemaRegistryClient({"url": registry.url}) as client:
        serialize = ProtobufSerializer(module["Visit"], client)
        new_topic("visits", [serialize(module["Visit"](seconds=40), SerializationContext("visits", "value"))])
        new_topic("items", [*serialized(registry, "items", envelope, events), None])
        addresses = {BROKER: kafka.secure_brokers, REGISTRY: registry.url}
        _, _, protobuf, visits, debezium, prices, settings, _ = blocks_at("docs/guides/kafka.md", addresses)

        user = kafka.secure_config["sasl.username"]
        password = kafka.secure_config["sasl.password"]
        text = settings.text.replace("=app", f"={user}").replace("PASSWORD", password)
        (reader.here / "kafka.conf").write_text(f"{text}ssl.ca.location={kafka.secure_config['ssl.ca.location']}\n")
        reader.env["MRCORE_KAFKA_CONFIG"] = str(reader.here / "kafka.conf")
        reader.do(visits, How("printed"), reader.python(protobuf.text))
        registry.login = f"{user}:{password}"
        reader.do(prices, How("printed"), reader.python(debezium.text))


def test_the_examples_of_the_postgres_guide_work(database, reader):
    for block in blocks_at("docs/guides/postgres.md", {DATABASE: without_password(database)}):
        reader.do(block, How(block.language), "")
    assert rows_of(database, "totals", "country, total") == [("DE", 60.5), ("FR", 7.25)]
    assert rows_of(database, "sales", "count(*)") == [(4,)]


def test_running_one_command_twice_provides_failover(kafka, new_topic, database, minio, reader):
    store = minio.fresh()
    reader.env |= store.env
    new_topic("posts", [{"text": "to be"}])
    addresses = {BROKER: kafka.brokers, DATABASE: without_password(database), BUCKET: store.url}
    (command,) = blocks_at("docs/operations/stream-failover.md", addresses)
    with running(reader, command) as holder:
        wait_while_running(holder, lambda: rows_of(database, "words", "word"))
        with running(reader, command) as standby:
            holder.kill()
            holder.wait()
            kafka.send("posts", [{"text": "be"}])
            wait_while_running(standby, lambda: rows_of(database, "words", "word, count") == [("be", 2), ("to", 1)])
