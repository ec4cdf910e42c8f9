"""Kafka and PostgreSQL get the rows of several workers in the order of one."""

import json

from ordered_streams import append_events, timed, windows

import mrcore as mr


def test_windows_of_a_key_ascend_and_an_upsert_by_another_key_keeps_the_last_row(kafka, database, tmp_path):
    class Scans(mr.KeyedProcess):  # local, because workers cannot import this module
        def on_row(self, depot, row, ctx):
            yield {"parcel": row["v"] % 17, "scan": row["v"]}

    append_events(tmp_path / "in", [[number, f"depot {number % 5}", number] for number in range(400)])
    rows = timed(tmp_path / "in")
    topic = kafka.new_topic()
    scans = rows.group_by("user").process(Scans(), schema="parcel int, scan int")
    sinks = [
        windows(rows).write_kafka(kafka.brokers, topic, key="user", run=False),
        scans.write_postgres(database.dsn, "parcels", key="parcel", create=True, run=False),
    ]
    mr.submit(sinks, state=tmp_path / "state", executor=mr.Local(workers=2)).drain()
    assert [json.loads(message.value())["v"] for message in kafka.messages(topic)] == list(range(400))
    assert database.run("select scan from parcels order by scan") == [(number,) for number in range(383, 400)]
