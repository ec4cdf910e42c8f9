"""A source as a user would write it, over files in a folder, and what tests do to such logs."""

import contextlib
import json
import os
import time
import uuid
from pathlib import Path

import pytest

import mrcore as mr


class LogSource(mr.StreamSource):
    """Each partition is a file: a line with its ID and first offset, then a line for each offset.

    Args:
        pending_reads: how many reads find nothing before each batch, as with a client that fetches in the background.
    """

    name = "logs"

    def __init__(self, folder, *, batch=100, pending_reads=0, start="earliest"):
        self.folder = Path(folder)
        self.folder.mkdir(exist_ok=True)
        self.metadata_columns = {"offset": "int", "partition": "string"}
        self.batch = batch
        self.pending_reads = pending_reads
        self.start = start

    def partitions(self):
        self.check_up()
        found = []
        for path in sorted(self.folder.glob("*.log")):
            log_id, first, entries = self.load(path.stem)
            start = len(entries) if self.start == "latest" else None
            found.append(mr.SourcePartition(path.stem, first, len(entries), start, log_id))
        return found

    def open_reader(self, memory):
        return LogReader(self)

    def checkpointed(self, offsets):
        (self.folder / "checkpointed").write_text(json.dumps(offsets))

    def check_up(self):
        if (self.folder / "down").exists():
            raise mr.Unavailable("the logs are down")
        if (self.folder / "broken").exists():
            raise RuntimeError("broken")

    def load(self, partition):
        head, *entries = (self.folder / f"{partition}.log").read_bytes().split(b"\n")[:-1]
        return *json.loads(head), entries

    # ---- for tests

    def create(self, partition="0"):
        """Makes an empty log with a new ID, in the place of any other."""
        self._write(partition, uuid.uuid4().hex, 0, [])

    def append(self, values, partition="0"):
        """Appends messages: dicts as JSON, bytes, None for a tombstone, and ``...`` for an offset without one."""
        if not (self.folder / f"{partition}.log").exists():
            self.create(partition)
        with open(self.folder / f"{partition}.log", "ab") as file:
            file.write(b"".join(_entry(value) + b"\n" for value in values))

    def expire(self, before, partition="0"):
        log_id, _, entries = self.load(partition)
        self._write(partition, log_id, before, entries)

    def change(self, change, partition="0"):
        """Replaces the list of a log's lines. An empty line is an offset without a message."""
        log_id, first, entries = self.load(partition)
        self._write(partition, log_id, first, change(entries))

    @contextlib.contextmanager
    def outage(self):
        (self.folder / "down").touch()
        try:
            yield
        finally:
            (self.folder / "down").unlink()

    def _write(self, partition, log_id, first, entries):
        (self.folder / "new").write_bytes(b"\n".join([json.dumps([log_id, first]).encode(), *entries, b""]))
        os.replace(self.folder / "new", self.folder / f"{partition}.log")


def _entry(value):
    if value is ...:
        return b""
    value = json.dumps(value).encode() if isinstance(value, dict) else value
    return b"-" if value is None else b"+" + value.hex().encode()


class LogReader(mr.SourceReader):
    def __init__(self, source):
        self.source = source
        self.offsets = {}
        self.waits = {}

    def assign(self, partition, offset):
        self.offsets[partition] = offset
        self.waits[partition] = self.source.pending_reads

    def read(self, partition):
        self.source.check_up()
        _, first, entries = self.source.load(partition)
        offset = self.offsets[partition]
        if not first <= offset <= len(entries):
            return self.OUT_OF_RANGE
        if offset == len(entries):
            return self.AT_END
        if self.waits[partition]:
            self.waits[partition] -= 1
            return self.PENDING
        end = min(len(entries), offset + self.source.batch)
        offsets = [at for at in range(offset, end) if entries[at]]
        values = [None if entries[at] == b"-" else bytes.fromhex(entries[at][1:].decode()) for at in offsets]
        self.assign(partition, end)
        metadata = {"offset": offsets, "partition": [partition] * len(offsets)}
        return mr.Messages(values, offsets, end, metadata, is_last=end == len(entries))


class Collected:
    """Collects the rows of a stream in this process."""

    def __init__(self):
        self.rows = []

    def start(self, dataset, state, **options):
        return dataset.submit(mr.ForEachEpoch(lambda epoch, rows: self.rows.extend(rows)), state=state, **options)

    def column(self, name):
        return [row[name] for row in self.rows]


def wait_for(stream, condition):
    """Waits until a condition holds. If the stream ends first, that raises."""
    end = time.monotonic() + 120
    while not condition():
        assert time.monotonic() < end, "the condition has not come true"
        with contextlib.suppress(TimeoutError):
            stream.wait(0.01)
            raise AssertionError("the stream has ended")


def offsets_of(stream):
    """Returns the offset of each partition at the stream's last epoch, in the order of their names."""
    status = stream.describe()
    return [] if status is None else [one.offset for one in sorted(status.partitions, key=lambda one: one.name)]


def run_to(got, dataset, state, offsets, **options):
    stream = got.start(dataset, state, **options)
    wait_for(stream, lambda: offsets_of(stream) == offsets)
    return stream


def crash(stream, logs):
    """Leaves the state as a kill would: with epochs behind its last checkpoint."""
    (logs.folder / "broken").touch()
    with pytest.raises(mr.UserCodeError, match="broken"):
        stream.wait()
    (logs.folder / "broken").unlink()
