"""Python functions on several workers, from a topic into a table."""

import json

import pytest

import mrcore as mr

pytestmark = pytest.mark.stores

ROWS = 600


@pytest.mark.parametrize("is_grouped", [False, True])
def test_an_upsert_has_the_last_row_of_each_key(kafka, postgres, tmp_path, is_grouped):
    topic = kafka.new_topic(3)
    producer = kafka.producer({"enable.idempotence": False})
    for number in range(ROWS):
        producer.produce(topic, json.dumps({"id": number % 6, "v": number}), partition=number % 3)
    assert producer.flush(60) == 0
    database = postgres.new_database()
    database.run("create table latest (id bigint primary key, v bigint, tags text[])")

    def twice(row):
        return [row, {**row, "v": -row["v"] // bool(row["v"] % 100)}]

    source = mr.read_kafka(kafka.brokers, topic, schema="id int, v int", follow=True)
    rows = source.flat_map(twice).named(id=int, v=int)
    if is_grouped:
        rows = rows.group_by("id").agg(v=mr.last("v")).changes()
    else:
        (tmp_path / "tags.jsonl").write_text('{"id": 0, "tags": ["a", "b"]}\n')
        rows = rows.join(mr.read_jsonl(tmp_path / "tags.jsonl"), on="id", how="left")
    sink = rows.write_postgres(database.dsn, "latest", key="id", run=False)
    stream = mr.submit(sink, state=tmp_path / "state", executor=mr.Local(workers=2), skip_bad=100)
    assert stream.drain().counters == {"records_skipped": ROWS // 100}
    assert stream.workers == 2
    with database.connect() as connection:
        assert connection.execute("select * from latest order by id").fetchall() == [
            (key, -(ROWS - 6 + key), None if key or is_grouped else ["a", "b"]) for key in range(6)
        ]
