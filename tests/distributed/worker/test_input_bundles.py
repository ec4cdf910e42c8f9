"""Many small input files reach a worker that cannot see them, in a few blobs."""

import os
from pathlib import Path

import pytest

from mrcore.base.ids import AttemptId
from mrcore.distributed.driver.task_packer import TaskPacker
from mrcore.distributed.sent_tasks import read_task
from mrcore.engine.spec import Span, decode_spec
from mrcore.errors import InputError
from mrcore.storage.inputs.mapped import state_of
from mrcore.storage.intermediate.budget import DiskBudget
from mrcore.testing.executor_work import counting
from tests.distributed.worker.test_worker_job import Here, Machine

TEXTS = [b"%03d\n" % number * number * 20 for number in range(400)] + [b"large\n" * 100_000]


class Readers(Here):
    """Reads the input of each attempt instead of running it."""

    def start(self, start, environment):
        (span,) = decode_spec(start.spec).spans
        self.started.append(Path(os.fsdecode(span.copy)).read_bytes())

    def close(self):
        pass


@pytest.fixture
def specs(tmp_path):
    """A task for each text."""
    specs = []
    for number, text in enumerate(TEXTS):
        path = tmp_path / f"{number}.txt"
        path.write_bytes(text)
        specs.append(counting(number, Span(bytes(path), 0, len(text), len(text), state=state_of(path.stat()))))
    return specs


def pack(specs, folder):
    return TaskPacker("j1", bytes(folder), 0, 1000, hedge=False).pack(specs, None, 0, stays=True)


def test_small_files_share_blobs_and_arrive_as_they_were_planned(specs, tmp_path):
    with open(tmp_path / "7.txt", "ab") as file:
        file.write(b"appended later\n")
    _, payload, paths = pack(specs, tmp_path)
    assert len(payload.files) == 4  # the context, two bundles and the large file

    readers = Readers()
    disk = DiskBudget.create(bytes(tmp_path / "budget"), None)
    machine = Machine(tmp_path, readers, lambda say: readers, disk)
    for name, path in paths.items():
        machine.there.put(name, Path(os.fsdecode(path)).read_bytes())
    for path in tmp_path.glob("*.txt"):
        path.unlink()
    tasks = machine.there.read(payload.tasks[0].name)
    for attempt in range(2):
        for number in range(len(specs)):
            machine.start(read_task(tasks, number), AttemptId("j1-p0", 0, number, attempt))
    assert readers.started == TEXTS * 2
    assert disk.held == sum(map(len, TEXTS[:-1]))
    machine.job.close()
    assert disk.held == 0
    disk.close()


def test_a_file_that_has_shrunk_is_an_error(specs, tmp_path):
    os.truncate(tmp_path / "7.txt", 4)
    with pytest.raises(InputError, match=r"input changed while it was read: .*/7\.txt"):
        pack(specs, tmp_path)
