"""Rows with random values reach Kafka and PostgreSQL once, although each run dies amid the transactions of an epoch."""

import os

import pytest
from log_source import LogSource

import mrcore as mr
from mrcore.connectors.kafka import sink, transactions

ROWS = 6000


@pytest.mark.parametrize("is_in_store", [False, True])
def test_a_partly_committed_epoch_of_random_rows_neither_loses_nor_repeats_rows(
    kafka, database, bucket, tmp_path, monkeypatch, is_in_store
):
    monkeypatch.delenv("MRCORE_STRICT_REPLAY")
    monkeypatch.setattr(sink, "TRANSACTION_ROWS", 1)  # a transaction for each batch
    commit = transactions.Transactions.commit
    logs = LogSource(tmp_path / "logs", batch=ROWS)
    logs.append([{"n": n} for n in range(ROWS)])
    topic = kafka.new_topic()

    def token(row) -> str:
        return os.urandom(100).hex()

    def drain(**options):
        rows = mr.read_source(logs, schema={"n": int}, follow=True).with_columns(token=token)
        sinks = [
            rows.write_postgres(database.dsn, "tokens", create=True, run=False),
            rows.write_kafka(kafka.brokers, topic, run=False),
        ]
        mr.submit(sinks, state=f"{bucket.url}/" if is_in_store else tmp_path / "state", **options).drain()

    def commit_and_die(self, cursor):
        commit(self, cursor)
        if cursor.rows:
            raise mr.MrcoreError("died")

    options = {"on_partial": "resume"} if is_in_store else {}
    with monkeypatch.context() as patch:
        patch.setattr(transactions.Transactions, "commit", commit_and_die)
        for _ in range(2):
            with pytest.raises(mr.MrcoreError, match="died"):
                drain(**options)
    if is_in_store:  # the staged files were in the cache of the last run
        with pytest.raises(mr.UsageError, match="on_partial='resume'"):
            drain()
    drain(**options)
    assert [row["n"] for row in kafka.rows(topic)] == list(range(ROWS))
    assert database.run("select n from tokens order by n") == [(n,) for n in range(ROWS)]
