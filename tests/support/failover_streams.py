"""A source and a sink that stand for servers, and streams between them that other processes take over.

``python -m failover_streams FOLDER OPTIONS`` runs :func:`submit`, given its arguments as JSON. SIGTERM stops the
stream, SIGUSR1 drains it, and its result is printed.
"""

import json
import os
import signal
import subprocess
import sys
from collections import Counter
from pathlib import Path

import mrcore as mr
from mrcore.storage.stores import lease

SCHEMA = {"ts": int, "user": int}
USERS = 50
WINDOW_S = 100


class Log(mr.StreamSource):
    """One partition, whose messages are the lines of a file."""

    name = "log"

    def __init__(self, folder):
        self.path = Path(folder, "log")

    def lines(self):
        return self.path.read_bytes().split(b"\n")[:-1] if self.path.exists() else []

    def send(self, *lines):
        with self.path.open("a") as file:
            file.write("".join([line + "\n" for line in lines]))

    def send_clicks(self, count):
        """Appends a click for each second."""
        first = len(self.lines())
        self.send(*[json.dumps({"ts": ts, "user": ts * ts % USERS}) for ts in range(first, first + count)])

    def partitions(self):
        return [mr.SourcePartition("0", 0, len(self.lines()))]

    def open_reader(self, memory):
        return LogReader(self)


class LogReader(mr.SourceReader):
    def __init__(self, log):
        self.log = log

    def assign(self, partition, offset):
        self.offset = offset

    def read(self, partition):
        first = self.offset
        values = self.log.lines()[first:]
        self.offset += len(values)
        return mr.Messages(values, range(first, self.offset), self.offset) if values else self.AT_END


class Chain(mr.StreamSink):
    """Keeps each epoch in a file that is named after the one before. It takes no lock, which a suspension would keep.

    ``calls`` has the process of each call that a server would have got.
    """

    name = "chain"

    def __init__(self, folder):
        self.folder = Path(folder, "chain")
        self.folder.mkdir(exist_ok=True)

    def epochs(self):
        found = []
        while (path := self.folder / f"after-{found[-1]['epoch'] if found else 0}").exists():
            found.append(json.loads(path.read_text()))
        return found

    def rows(self):
        return [row for epoch in self.epochs() for row in epoch["rows"]]

    def calls(self):
        return [int(pid) for pid in (self.folder / "calls").read_text().split()]

    def _note_call(self):
        with (self.folder / "calls").open("a") as file:
            file.write(f"{os.getpid()}\n")

    def open(self, stream_id):
        self._note_call()
        epochs = self.epochs()
        return mr.SinkCursor(epochs[-1]["epoch"], epochs[-1]["checksum"]) if epochs else None

    def commit(self, epoch, previous, rows):
        self._note_call()
        new = self.folder / f"new-{os.urandom(8).hex()}"
        stored = {"epoch": epoch, "checksum": rows.checksum, "pid": os.getpid(), "rows": [*rows]}
        new.write_text(json.dumps(stored, default=str))
        try:
            os.link(new, self.folder / f"after-{previous}")
        except FileExistsError:
            raise mr.Unavailable("the cursor has moved") from None


def clicks(folder):
    return mr.read_source(Log(folder), schema=SCHEMA, follow=True)


def counts(rows):
    return rows.with_time("ts", unit="s").window(mr.Tumbling(f"{WINDOW_S}s")).group_by("user").agg(n=mr.count())


def expected_counts(folder):
    """Returns the pairs of a user and a count that all windows give, sorted."""
    rows = map(json.loads, Log(folder).lines())
    return sorted([(user, n) for (_, user), n in Counter((row["ts"] // WINDOW_S, row["user"]) for row in rows).items()])


def found_counts(folder):
    return sorted([(row["user"], row["n"]) for row in Chain(folder).rows()])


def submit(folder, *, factor=None, workers=1, **options):
    """Starts to count clicks in windows; or with a factor, to multiply their times in a function."""
    rows = clicks(folder)
    rows = counts(rows) if factor is None else rows.map(lambda row: {"ts": row["ts"], "product": factor * row["ts"]})
    return rows.submit(Chain(folder), executor=mr.Local(workers), **{"epoch": "20ms", "snapshot": "200ms"} | options)


def start(folder, env, **options):
    """Starts :func:`submit` in a process."""
    return subprocess.Popen(
        [sys.executable, "-P", "-m", __name__, folder, json.dumps(options)],
        text=True,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        env=env | {"PYTHONPATH": os.pathsep.join(filter(None, sys.path))},
    )


if __name__ == "__main__":
    import failover_streams  # whose classes workers can import

    lease.PERMANENT_RENEW_S = 0.1
    lease.PERMANENT_EXPIRY_S = 1.0
    stream = failover_streams.submit(sys.argv[1], **json.loads(sys.argv[2]))
    signal.signal(signal.SIGTERM, lambda *_: stream.cancel())
    signal.signal(signal.SIGUSR1, lambda *_: stream.ask_to_end(drains=True))
    print("submitted", flush=True)
    print(json.dumps(stream.wait()._asdict()))
