"""What a worker does with the files of steps that have ended."""

import os
import queue

from mrcore.distributed.worker.removal import Removal
from mrcore.storage.intermediate.budget import DiskBudget


class Loop:
    """Has calls wait until the test runs them."""

    def __init__(self):
        self.calls = queue.SimpleQueue()
        self.soon = self.calls.put


def test_removing_a_step_frees_its_files_and_keeps_later_ones(tmp_path):
    folder = tmp_path / "job"
    disk = DiskBudget.create(os.fsencode(tmp_path / "disk"), None)
    loop = Loop()
    gone = []
    folder.mkdir()
    for name in ("j-p0.0.0.0", "j-p0.0.1.0", "j-p0.0.1.0.copy", "j-p01.0.0.0", "j-p1.0.0.0"):
        (folder / name).write_bytes(b"12345678")
    os.link(folder / "j-p0.0.1.0", folder / "j-p1.0.2.0")  # an attempt reads it
    disk.take(100, b"")
    held = disk.held
    removal = Removal(disk, loop)
    removal.begin("j", os.fsencode(folder), b"j-p0.", lambda: gone.append(sorted(os.listdir(folder))))
    loop.calls.get(timeout=20)()
    assert gone == [["j-p01.0.0.0", "j-p1.0.0.0", "j-p1.0.2.0"]]
    assert disk.held == held - 16
    assert not removal.is_busy()
    removal.close()
