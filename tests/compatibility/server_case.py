"""A stream from Kafka to Kafka and PostgreSQL, and what the servers keep of it. Fixtures hold it: change nothing.

A fixture cannot hold a server. So it has the stream's state and a dump of the messages, rows and cursors, which
:meth:`Pipeline.restore` puts into a new server. The dump is made and restored without the help of mrcore.
"""

import contextlib
import json
from unittest import mock

import mrcore as mr
from tests.compatibility.stream_cases import COLUMNS, SCHEMA, events
from tests.stores.postgres_server import Database

TABLES = ("clicks", "mrcore_cursors")
_COLUMNS_OF_TABLE = """select string_agg(quote_ident(attname) || ' ' || format_type(atttypid, atttypmod)
|| case when attnotnull then ' not null' else '' end || coalesce(' default ' || pg_get_expr(adbin, adrelid), ''),
', ' order by attnum) from pg_attribute left join pg_attrdef on (adrelid, adnum) = (attrelid, attnum)
where attrelid = %s::regclass and attnum > 0"""
_CONSTRAINTS_OF_TABLE = """select pg_get_constraintdef(oid) from pg_constraint
where conrelid = %s::regclass and contype <> 'n'"""


def same_topic_ids():
    """Lets the ID of a topic follow from its name. A broker draws it at random, and a stream refuses another one."""
    from confluent_kafka.admin import TopicDescription

    topic_id = property(lambda description: f"id-of-{description.name}", lambda description, drawn_id: None)
    return mock.patch.object(TopicDescription, "topic_id", topic_id, create=True)


class Pipeline:
    """Creates two topics and a database, whose names have the release that began the stream."""

    def __init__(self, kafka, postgres, release):
        name = f"release_{release.replace('.', '_')}"
        self.kafka = kafka
        self.source_topic = kafka.new_topic(name=f"{name}_in")
        self.sink_topic = kafka.new_topic(name=f"{name}_out")
        Database(postgres.port, "postgres").run(f"create database {name}")
        self.database = Database(postgres.port, name)

    def send(self, part):
        self.kafka.send(self.source_topic, [dict(zip(COLUMNS, event, strict=True)) for event in events(part)])

    def start(self):
        """Returns the running stream, whose state is in the current folder."""
        messages = mr.read_kafka(self.kafka.brokers, self.source_topic, schema=SCHEMA, follow=True)
        clicks = messages.select("id", "user", "n")
        topic = clicks.write_kafka(self.kafka.brokers, self.sink_topic, run=False)
        table = clicks.write_postgres(self.database.dsn, "clicks", create=True, run=False)
        return mr.submit([topic, table], state="state", snapshot="1h", executor=mr.Local(workers=1))

    def group_offsets(self):
        """Returns the offset and its metadata for each consumer group that has read the sink's topic."""
        from confluent_kafka import TopicPartition

        admin = self.kafka.admin()
        offsets = {}
        for group in admin.list_consumer_groups().result().valid:
            with contextlib.closing(self.kafka.consumer({"group.id": group.group_id})) as consumer:
                (committed,) = consumer.committed([TopicPartition(self.sink_topic, 0)], timeout=60)
            if committed.offset >= 0:
                offsets[group.group_id] = [committed.offset, committed.metadata]
        return offsets

    def dump(self):
        tables = {}
        for table in TABLES:
            definitions = self.database.run(_COLUMNS_OF_TABLE, [table])
            definitions += self.database.run(_CONSTRAINTS_OF_TABLE, [table])
            tables[table] = {
                "columns": ", ".join(definition for (definition,) in definitions),
                "rows": self.database.run(f"select json_agg({table}) from {table}")[0][0],
            }
        messages = {topic: self.kafka.rows(topic) for topic in (self.source_topic, self.sink_topic)}
        return {"messages": messages, "group_offsets": self.group_offsets(), "tables": tables}

    def restore(self, dump):
        from confluent_kafka import TopicPartition

        for topic, messages in dump["messages"].items():
            self.kafka.send(topic, messages)
        for group, (offset, metadata) in dump["group_offsets"].items():
            with contextlib.closing(self.kafka.consumer({"group.id": group})) as consumer:
                consumer.commit(offsets=[TopicPartition(self.sink_topic, 0, offset, metadata)], asynchronous=False)
        for name, table in dump["tables"].items():
            self.database.run(f"create table {name} ({table['columns']})")
            insert = f"insert into {name} select * from json_populate_recordset(null::{name}, %s)"
            self.database.run(insert, [json.dumps(table["rows"])])
