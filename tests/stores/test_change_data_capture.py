"""The recipe for change data capture, as it is printed, behind Debezium itself.

It needs ``tests/stores/install DIR debezium``.
"""

import contextlib
import random
import time

import pytest

from tests.docs.test_pages import Reader
from tests.stores.launcher import Launcher, installed, program
from tests.stores.postgres_server import PASSWORD, USER
from tests.stores.test_stream_guides import BROKER, DATABASE, blocks_at, rows_of, running, without_password

PAGE = "docs/guides/change-data-capture.md"
TOPIC = "shop.public.products"
COLUMNS = "id, name, price, changed"
KEY_COUNT = 60
PATIENCE_S = 300

WORKER_SETTINGS = """
bootstrap.servers={brokers}
listeners=http://{address}
offset.storage.file.filename=offsets
plugin.discovery=service_load
key.converter=org.apache.kafka.connect.json.JsonConverter
value.converter=org.apache.kafka.connect.json.JsonConverter
"""
DATABASE_SETTINGS = f"""
name=products
database.hostname=127.0.0.1
database.port={{port}}
database.dbname={{name}}
database.user={USER}
database.password={PASSWORD}
"""


@contextlib.contextmanager
def debezium(kafka, database, settings):
    with contextlib.ExitStack() as stack:
        launcher = Launcher(stack)
        (launcher.home / "worker").write_text(WORKER_SETTINGS.format(brokers=kafka.brokers, address=launcher.address))
        (launcher.home / "source").write_text(
            settings + DATABASE_SETTINGS.format(port=database.port, name=database.name)
        )
        java = [program("java"), "-Xmx512m", "-XX:TieredStopAtLevel=1", "--class-path", f"{installed('debezium')}/*"]
        launcher.start([*java, "org.apache.kafka.connect.cli.ConnectStandalone", "worker", "source"])
        launcher.wait_until(lambda: database.run("select 1 from pg_replication_slots where active")[0])
        yield


def change(database, draw):
    """Inserts, updates, renumbers and deletes rows. Some names are too long to be stored in their rows."""
    statements = (
        "insert into products values (%(id)s, %(name)s, %(cents)s / 100.0, now()) on conflict do nothing",
        "update products set price = %(cents)s / 100.0, changed = null where id = %(id)s",
        "update products set id = -id where id = %(id)s and -id not in (select id from products)",
        "delete from products where id = %(id)s",
    )
    with database.connect() as connection:
        for statement in draw.choices(statements, weights=(5, 3, 1, 2), k=400):
            name = draw.choice([None, "", "NA", 'Käse, "reif"\n\\.', draw.randbytes(5000).hex()])
            key = draw.randrange(-KEY_COUNT, KEY_COUNT)
            connection.execute(statement, {"id": key, "name": name, "cents": draw.randrange(10**12)})


def wait_until_equal(process, source, copy):
    expected = rows_of(source, "products", COLUMNS)
    assert len(expected) > 10
    end_s = time.monotonic() + PATIENCE_S
    while rows_of(copy, "products", COLUMNS) != expected and process.poll() is None and time.monotonic() < end_s:
        time.sleep(0.5)
    assert rows_of(copy, "products", COLUMNS) == expected


@pytest.mark.timeout(900)
def test_the_copy_equals_its_source_through_kills(kafka, postgres, tmp_path):
    source = postgres.new_database()
    copy = postgres.new_database()
    table, settings, recipe = blocks_at(PAGE, {BROKER: kafka.brokers, DATABASE: without_password(copy)})
    source.run("alter system set wal_level = logical")
    with postgres.stopped():
        kafka.new_topic(3, TOPIC, {"cleanup.policy": "compact", "segment.ms": 500, "min.cleanable.dirty.ratio": 0})
    reader = Reader(tmp_path)
    reader.env["PGPASSWORD"] = PASSWORD
    draw = random.Random(0)
    source.run(table.text)
    change(source, draw)  # which Debezium reads as a snapshot
    with debezium(kafka, source, settings.text):
        for _ in range(3):
            with running(reader, recipe) as process:
                change(source, draw)
                wait_until_equal(process, source, copy)
                change(source, draw)
    kafka.delete_topic(TOPIC)
