"""A topic and a table are the same for 1 to 4 workers, also through kills. As a script, this runs the killed stream."""

import os
import random
import signal
import subprocess
import sys
import threading
import time
from pathlib import Path

import pytest
from ordered_streams import FINAL, append_events, events, timed

import mrcore as mr

KILLS = int(os.environ.get("MRCORE_TEST_KILLS", "100"))
ROWS_A_START = 1200
PIECE_ROWS = 60


def start(folder, brokers, dsn, workers, topics):
    """Starts all programs as one stream. Each has a topic, and two tables that are named after it."""
    # In a directory, a file that is reopened comes after the others, which would change the order of equal times.
    paths = sorted(Path(folder, "in").iterdir())
    sinks = []
    for program, topic in zip(FINAL.values(), topics, strict=True):
        rows = program(timed(paths)).with_columns(label=mr.coalesce(mr.col("v"), 0) % 37)
        sinks.append(rows.write_kafka(brokers, topic, key="label", run=False))
        sinks.append(rows.write_postgres(dsn, table_of(topic, "last"), key="label", create=True, run=False))
        sinks.append(rows.write_postgres(dsn, table_of(topic, "all"), create=True, run=False))
    executor = mr.Local(workers=int(workers), memory="2GiB")
    return mr.submit(sinks, state=Path(folder, topics[0]), epoch="20ms", snapshot="1s", executor=executor)


def table_of(topic, kind):
    return f"{kind}_{topic.replace('-', '_')}"


def drained(folder, kafka, database, workers, topics=None):
    """Returns for each program the messages in the order of each partition, and the rows of its tables."""
    topics = topics or [kafka.new_topic(2) for _ in FINAL]
    start(folder, kafka.brokers, database.dsn, workers, topics).drain()
    results = {}
    for name, topic in zip(FINAL, topics, strict=True):
        messages = sorted(kafka.messages(topic), key=lambda message: (message.partition(), message.offset()))
        results[name, "topic"] = [(message.partition(), message.key(), message.value()) for message in messages]
        for kind in ("last", "all"):
            results[name, kind] = database.run(f"select t::text from {table_of(topic, kind)} t order by 1")
        assert len(results[name, "all"]) == len(messages) > 0
    return results


def differences(results, expected):
    return [name for name in expected if results[name] != expected[name]]


def test_any_number_of_workers_gives_the_same_messages_and_tables(kafka, database, tmp_path):
    append_events(tmp_path / "in", events(3000))
    expected = drained(tmp_path, kafka, database, 1)
    for workers in (2, 3, 4):
        assert not differences(drained(tmp_path, kafka, database, workers), expected), workers


@pytest.mark.soak
@pytest.mark.timeout(3600)
def test_kills_with_changing_worker_counts_give_the_same_messages_and_tables(kafka, database, tmp_path):
    draw = random.Random(0)
    topics = [kafka.new_topic(2) for _ in FINAL]
    rows = events(KILLS * ROWS_A_START)
    environment = os.environ | {"PYTHONPATH": os.pathsep.join(filter(None, sys.path))}
    append_events(tmp_path / "in", [])
    workers = 0
    for kill in range(KILLS):
        workers = draw.choice([count for count in (1, 2, 3, 4) if count != workers])
        command = [sys.executable, "-P", __file__, kill, tmp_path, kafka.brokers, database.dsn, workers, *topics]
        with subprocess.Popen(list(map(str, command)), env=environment, stdout=subprocess.PIPE) as process:
            try:
                process.stdout.readline()  # the stream has begun
                for first in range(kill * ROWS_A_START, (kill + 1) * ROWS_A_START, PIECE_ROWS):
                    append_events(tmp_path / "in", rows[first : first + PIECE_ROWS])
                    time.sleep(0.05)
                assert process.wait(300) == -signal.SIGKILL
            finally:
                process.kill()
    assert not differences(drained(tmp_path, kafka, database, 2, topics), drained(tmp_path, kafka, database, 1))


def run_until_killed(seed, folder, brokers, dsn, workers, *topics):
    """With an even seed, it dies within a commit while the next epoch is read; with an odd one, at any later moment."""
    draw = random.Random(seed)
    commits_left = draw.randrange(2 * len(topics))

    def die():
        os.kill(os.getpid(), signal.SIGKILL)

    def dying(read):
        def pieces(rows):
            nonlocal commits_left
            yield from read(rows)
            commits_left -= 1
            if commits_left < 0 and int(seed) % 2:
                threading.Timer(draw.uniform(0, 3), die).start()
                commits_left = sys.maxsize
            elif commits_left < 0:
                time.sleep(draw.uniform(0, 0.2))
                die()

        return pieces

    stream = start(folder, brokers, dsn, workers, topics)
    if not int(seed) % 2:
        stream.cut()  # a replay does not read ahead
    mr.EpochRows.csv = dying(mr.EpochRows.csv)
    mr.EpochRows.json_lines = dying(mr.EpochRows.json_lines)
    print(flush=True)
    stream.wait()


if __name__ == "__main__":
    run_until_killed(*sys.argv[1:])
