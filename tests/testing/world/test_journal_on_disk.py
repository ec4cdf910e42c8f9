"""The real journal on a simulated disk: what it said to be durable is there, in order, whatever the disk does.

What was appended without a sync is there as long as power does not fail and the disk makes no error.
"""

import random

import pytest

from mrcore.errors import MrcoreError
from mrcore.testing.world.coverage import Coverage
from mrcore.testing.world.disk import KINDS, PowerCutError, SimulatedDisk
from mrcore.testing.world.faults import DiskFaults

journal = pytest.importorskip("mrcore.storage.journals.journal")
FAULTS = DiskFaults(full=0.02, sync_fails=0.05)


class Story:
    """A journal that is opened again after each end, and what it must hold."""

    def __init__(self, seed, coverage):
        self.rng = random.Random(seed)
        self.disk = SimulatedDisk(self.rng, coverage, FAULTS, rots=lambda path: False)
        # all records, and how many of them were said to be durable
        self.appended = []
        self.durable = 0
        self.written = 0  # how many must be there because only the process has ended

    def live(self):
        """From one opening to an end: a clean one, a kill, an error of the disk, or a power cut."""
        if self.rng.random() < 0.7:
            self.disk.cut_power_after(self.rng.randrange(25))
        opened, recovery = journal.open_journal(self.disk.directory(b"/journal"), self.rng.getrandbits(64))
        found = [*(recovery.snapshot or b"").split(), *recovery.records]
        assert len(found) >= max(self.durable, self.written), "what was kept is there"
        assert found == self.appended[: len(found)], "and nothing else than what was appended behind it"
        self.appended = found
        self.durable = len(found)
        with opened:
            for _ in range(self.rng.randrange(12)):
                self.go_on(opened)
            if self.rng.random() < 0.3:
                opened.abandon()
        self.written = len(self.appended)

    def fail(self, *, power):
        """The disk failed, or has lost power."""
        self.written = 0
        if power:
            self.disk.crash()

    def go_on(self, opened):
        position = opened.position
        before = len(self.appended)
        sizes = [self.rng.choice([0, 10, 700, 5000]) for _ in range(self.rng.randrange(4))]
        records = [b"%d:" % (before + number) + b"x" * size for number, size in enumerate(sizes)]
        self.appended += records
        drawn = self.rng.random()
        opened.append(records, sync=drawn < 0.4)
        if drawn < 0.2:
            opened.compact(b" ".join(self.appended[:before]), position)
        if drawn < 0.5:
            opened.sync()
            self.durable = len(self.appended)


def test_records_survive_every_fault_of_the_disk():
    coverage = Coverage(f"disk.{kind}" for kind in KINDS if kind != "flip")
    for seed in range(150):
        story = Story(seed, coverage)
        for _ in range(8):
            try:
                story.live()
            except PowerCutError:
                story.fail(power=True)
            except MrcoreError:
                story.fail(power=story.rng.random() < 0.5)
    assert coverage.below(1) == [], coverage.table()
