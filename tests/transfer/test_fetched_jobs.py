"""Jobs whose tasks fetch the outputs of others from data ports write the bytes that others write."""

import os
import queue
import random
import socket

from apart import Apart

import mrcore as mr
from mrcore.engine.environment import worker_copy_name
from mrcore.runtime.job_scope import JobScope
from mrcore.transfer.fetch_events import Input, Place
from mrcore.transfer.fetcher import Fetched, Fetcher
from mrcore.transfer.segment_server import SegmentServer

KEY = bytes(range(32))


class Fetching(Apart):
    """An executor that has a data port for each of its machines.

    Attributes:
        fetched: how many files went from one to another.
    """

    fetched = 0

    def __enter__(self):
        super().__enter__()
        self._servers = {}
        for machine in self._machines:
            listener = socket.create_server(("127.0.0.1", 0))
            address = f"127.0.0.1:{listener.getsockname()[1]}"
            self._servers[machine] = SegmentServer(listener), address
            self._servers[machine][0].serve("job", KEY, machine)
        return self

    def __exit__(self, *error):
        for server, _ in self._servers.values():
            server.close()
        super().__exit__(*error)

    def _bring(self, name, partition, machine):
        place = self._places.get(os.path.basename(name))
        if place in (None, machine):  # the driver's files come by another way
            return super()._bring(name, partition, machine)
        news = queue.SimpleQueue()
        with Fetcher(machine, "job", KEY, news.put) as fetcher:
            _, address = self._servers[place]
            base = os.path.basename(name).decode()
            target = worker_copy_name(name).decode()
            fetcher.add([Input(base, partition, (Place("w", (address,)),), target=target)])
            assert isinstance(told := news.get(timeout=30), Fetched), told
        self.fetched += 1
        return None


def test_tasks_read_fetched_files_like_local_ones(tmp_path, monkeypatch):
    rng = random.Random(7)
    for number in range(4):
        (tmp_path / f"{number}.txt").write_text(" ".join(f"{rng.randrange(900):x}" for _ in range(3000)))
    text = mr.read_text(tmp_path / "*.txt")
    pairs = text.flat_map(bytes.split).map(lambda word: (len(word), word)).reduce_by_key(max)
    jobs = {"words": text.words().count(), "two-shuffles": pairs.map(lambda pair: (pair[1][:1], 1)).reduce_by_key(max)}

    def write(place):
        for name, job in jobs.items():
            job.write_tsv(tmp_path / place / name, split="file", reducers=3, executor=mr.Inline())
        parts = sorted((tmp_path / place).glob("*/part*"))
        return {f"{part.parent.name}/{part.name}": part.read_bytes() for part in parts}

    used = []

    def executor(self, *args, **how):
        used.append(Fetching(self.work.path, self.disk))
        return self._stack.enter_context(used[-1])

    (tmp_path / "here").mkdir()
    (tmp_path / "fetched").mkdir()
    wanted = write("here")
    monkeypatch.setattr(JobScope, "executor", executor)
    assert write("fetched") == wanted and len(wanted) == 6
    assert len(used) == 2 and all(one.fetched > 3 for one in used)
