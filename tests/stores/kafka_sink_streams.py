"""A stream from a growing file to a topic, for the tests of write_kafka()."""

from __future__ import annotations

import json
import time
from collections.abc import Callable
from pathlib import Path

import mrcore as mr

WAIT_S = 120


def wait_until(is_true: Callable[[], object]) -> None:
    end = time.monotonic() + WAIT_S
    while not is_true():
        assert time.monotonic() < end, "waited in vain"
        time.sleep(0.01)


class Numbers:
    """A file of rows that are numbered from 0, a new topic with two partitions, and the streams between them."""

    def __init__(self, kafka, folder: Path) -> None:
        self.kafka = kafka
        self.topic = kafka.new_topic(2)
        self.input = folder / "numbers.jsonl"
        self.state = folder / "state"
        self.count = 0
        self.streams = []
        self.input.touch()

    def append(self, count: int) -> None:
        numbers = range(self.count, self.count + count)
        with self.input.open("a") as file:
            file.write("".join([json.dumps({"n": n, "user": f"u{n % 7}"}) + "\n" for n in numbers]))
        self.count += count

    def rows(self) -> mr.Dataset:
        return mr.read_jsonl(self.input, follow=True, schema={"n": "int", "user": "string"})

    def start(self, brokers: str = "", *, state: Path | None = None, workers: int = 1, **options):
        """Starts a stream, and returns its handle."""
        options = {"key": "user", "epoch": "10ms"} | options
        sink = self.rows().write_kafka(brokers or self.kafka.brokers, self.topic, run=False, **options)
        self.streams.append(mr.submit([sink], state=state or self.state, executor=mr.Local(workers=workers)))
        return self.streams[-1]

    def committed(self) -> list[int]:
        """Returns the numbers that a consumer with read_committed gets, sorted."""
        return sorted([row["n"] for row in self.kafka.rows(self.topic)])

    def wait_for_last(self) -> None:
        """Waits until the last row is committed, or raises the error of the last stream."""

        def has_last() -> bool:
            if self.streams and self.streams[-1].status != "running":
                self.streams[-1].wait()
            return self.count - 1 in self.committed()

        wait_until(has_last)

    def add(self, count: int) -> None:
        self.append(count)
        self.wait_for_last()

    def assert_exact(self) -> None:
        """Drains the last stream, and checks that the topic has each row once."""
        self.streams[-1].drain()
        found = self.committed()
        distinct = len(set(found))
        assert found == list(range(self.count)), f"{self.count - distinct} lost, {len(found) - distinct} repeated"

    def close(self) -> None:
        for stream in self.streams:
            if stream.status == "running":
                stream.stop()


def write_rows(kafka, topic, folder, rows, schema, *, follow, skip_bad=0, **options) -> list[dict]:
    """Writes rows to a topic with a stream or a batch job, and returns the dead letters."""
    (folder / "in.jsonl").write_text("".join([json.dumps(row) + "\n" for row in rows]))
    source = mr.read_jsonl(folder / "in.jsonl", schema=schema, follow=follow)
    sink = source.write_kafka(kafka.brokers, topic, run=False, **options)
    skipping = {"skip_bad": skip_bad, "skipped": folder / "skipped.jsonl"}
    if follow:
        result = mr.submit([sink], state=folder / "state", executor=mr.Local(1), **skipping).drain()
    else:
        (result,) = mr.run([sink], executor=mr.Local(1, **skipping))
    letters = list(map(json.loads, (folder / "skipped.jsonl").read_text().splitlines()))
    assert result.counters.get("records_skipped", 0) == len(letters)
    return letters
