"""The recipe for change data capture, as it is printed, behind Debezium itself.

It needs ``tests/stores/install DIR debezium``.
"""

import contextlib
import datetime
import random
import re
import time

import pytest

from tests.docs.test_pages import Reader
from tests.stores.launcher import Launcher, installed, program
from tests.stores.postgres_server import PASSWORD, USER
from tests.stores.test_stream_guides import BROKER, DATABASE, blocks_at, rows_of, running, without_password

PAGE = "docs/guides/change-data-capture.md"
TOPIC = "shop.public.products"
COLUMNS = "id, name, price, changed, launched, extract(epoch from checked)"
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
        "insert into products values (%(id)s, %(name)s, %(cents)s / 100.0, now(), %(time)s, %(time)s) "
        "on conflict do nothing",
        "update products set price = %(cents)s / 100.0, changed = null, launched = null where id = %(id)s",
        "update products set id = -id where id = %(id)s and -id not in (select id from products)",
        "delete from products where id = %(id)s",
    )
    with database.connect() as connection:
        for statement in draw.choices(statements, weights=(5, 3, 1, 2), k=400):
            name = draw.choice([None, "", "NA", 'Käse, "reif"\n\\.', draw.randbytes(5000).hex()])
            key = draw.randrange(-KEY_COUNT, KEY_COUNT)
            moment = datetime.datetime(1900, 1, 1) + datetime.timedelta(microseconds=draw.randrange(6 * 10**15))
            connection.execute(statement, {"id": key, "name": name, "cents": draw.randrange(10**12), "time": moment})


def wait_until_equal(process, source, copy):
    expected = rows_of(source, "products", COLUMNS)
    assert len(expected) > 10
    end_s = time.monotonic() + PATIENCE_S
    while rows_of(copy, "products", COLUMNS) != expected and process.poll() is None and time.monotonic() < end_s:
        time.sleep(0.5)
    assert rows_of(copy, "products", COLUMNS) == expected


@pytest.mark.timeout(900)
@pytest.mark.parametrize("has_envelope", [False, True])
def test_the_copy_equals_its_source_through_kills_and_up_to_a_rename(kafka, postgres, tmp_path, capfd, has_envelope):
    source = postgres.new_database()
    copy = postgres.new_database()
    table, settings, recipe = blocks_at(PAGE, {BROKER: kafka.brokers, DATABASE: without_password(copy)})
    if has_envelope:
        settings = settings._replace(text=re.sub(r".*schemas\.enable=false\n", "", settings.text))
        recipe = recipe._replace(text=recipe.text.replace('prefix = ""', 'prefix = "payload."'))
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
        with running(reader, recipe) as process:
            wait_until_equal(process, source, copy)
            expected = rows_of(copy, "products", COLUMNS)
            source.run("alter table products rename name to title; update products set price = 0")
            assert process.wait(PATIENCE_S) == 1
        assert rows_of(copy, "products", COLUMNS) == expected
        errors = capfd.readouterr().err
        assert re.search(r"lacks the field \S*after.name, and has .*after.title", errors)
        assert "read with null" not in errors
    source.run("select pg_drop_replication_slot(slot_name) from pg_replication_slots")
    kafka.delete_topic(TOPIC)
