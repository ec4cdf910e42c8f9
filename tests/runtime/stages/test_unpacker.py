"""The driver's thread that unpacks input: pieces are there until their task is done, and its errors are the tasks'."""

from __future__ import annotations

import contextlib
import gzip
import itertools
import os
import threading
import time

import pytest

from mrcore.engine.environment import TaskEnv
from mrcore.engine.scan.unpacking import TEXT as TEXT_FILE
from mrcore.engine.scan.unpacking import plain
from mrcore.engine.spec import CountKeys, PartWrite, Span, TaskSpec, TextSource
from mrcore.errors import BudgetError, InputError
from mrcore.runtime.stages.unpacker import Unpacker
from mrcore.storage.intermediate.budget import DiskBudget

TEXT = b"".join(b"line %d\n" % number for number in range(60_000))
ENDS = [0, 100_000, 200_000, 300_000, 400_000, -1]


class Bench:
    """A folder with a compressed file, and the tasks that read it."""

    def __init__(self, folder, packed=None, limit=None):
        self.folder = os.fsencode(folder)
        self.path = os.path.join(self.folder, b"f.gz")
        with open(self.path, "wb") as file:
            file.write(gzip.compress(TEXT) if packed is None else packed)
        self.disk = DiskBudget.create(os.path.join(self.folder, b"disk"), limit, replace=True)
        self.specs = [
            TaskSpec(task, TextSource((self.span(piece),)), (CountKeys(),), PartWrite(), 0, False)
            for task, piece in enumerate(itertools.pairwise(ENDS))
        ]

    def span(self, piece):
        return Span(self.path, 0, 1, 1, packing="gzip", piece=piece)

    def read(self, task):
        env = TaskEnv()
        source = self.specs[task].source
        env.folder = self.folder
        env.output = os.path.join(self.folder, b"out%d" % task)
        env.disk = self.disk
        with plain(source.spans[0], source, env) as found, open(found.file, "rb") as file:
            file.seek(found.start)
            return file.read(found.stop - found.start)

    def left(self):
        return sorted(set(os.listdir(self.folder)) - {b"f.gz", b"disk"})

    def pieces_on_disk(self):
        """The names of the pieces that take room; the unpacker's thread goes on writing and renaming meanwhile."""
        found = []
        for name in self.left():
            with contextlib.suppress(FileNotFoundError):
                if os.path.getsize(os.path.join(self.folder, name)) > 0:
                    found.append(name)
        return found


def test_tasks_get_their_pieces_and_may_ask_again(tmp_path):
    bench = Bench(tmp_path)
    with Unpacker(bench.specs, bench.folder, bench.disk, 2) as unpacker:
        read = []
        for spec in bench.specs:
            read.append(bench.read(spec.task))
            assert bench.read(spec.task) == read[-1]  # as a second attempt does
            unpacker.release(spec.task)
            assert bench.read(spec.task) == read[-1]  # its output was lost
            assert len(bench.pieces_on_disk()) <= 5  # two pieces, and one that is written
        assert b"".join(read) == TEXT
    assert (bench.left(), bench.disk.held) == ([], 0)
    assert bench.read(1) == read[1]  # the step is over


def test_a_step_that_is_left_early_leaves_nothing(tmp_path):
    bench = Bench(tmp_path)
    with pytest.raises(KeyError), Unpacker(bench.specs, bench.folder, bench.disk, 1):
        bench.read(0)
        raise KeyError
    assert (bench.left(), bench.disk.held) == ([], 0)
    assert not [thread for thread in threading.enumerate() if thread.name == "mrcore-unpacker"]


def test_an_error_of_the_unpacking_thread_is_raised_in_the_task(tmp_path):
    bench = Bench(tmp_path, gzip.compress(TEXT)[:-1000])
    with Unpacker(bench.specs, bench.folder, bench.disk, 9):
        assert TEXT.startswith(bench.read(0))
        with pytest.raises(InputError, match="truncated gzip data"):
            bench.read(len(bench.specs) - 1)
    assert (bench.left(), bench.disk.held) == ([], 0)


def test_no_piece_more_is_written_unless_a_task_waits_for_it(tmp_path, monkeypatch):
    """Slow tasks would else find the disk budget full of pieces."""
    monkeypatch.setattr("mrcore.runtime.stages.unpacker.STALL_TIMEOUT_S", 0.01)
    bench = Bench(tmp_path)
    with Unpacker(bench.specs, bench.folder, bench.disk, 2):
        first = bench.read(0)
        time.sleep(0.3)
        assert len([name for name in bench.pieces_on_disk() if name.endswith(TEXT_FILE)]) == 2
        assert first + b"".join(bench.read(task) for task in range(1, len(bench.specs))) == TEXT
    assert (bench.left(), bench.disk.held) == ([], 0)


def test_pieces_wait_for_room_in_the_disk_budget(tmp_path):
    """Each piece takes 1 MiB of the budget at least, and a task that unpacks by itself would need another one."""
    bench = Bench(tmp_path, limit=5 << 20)
    with Unpacker(bench.specs, bench.folder, bench.disk, 9) as unpacker:
        read = []
        for spec in bench.specs:
            read.append(bench.read(spec.task))
            unpacker.release(spec.task)
        assert b"".join(read) == TEXT
    none = Bench(tmp_path, limit=1000)
    with Unpacker(none.specs, none.folder, none.disk, 9), pytest.raises(BudgetError, match="raise --tmp-limit"):
        none.read(0)
