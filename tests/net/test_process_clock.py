"""The stamps of a process over its restarts, while somebody sets the clock of the machine, and on a full disk."""

import random

import pytest

from mrcore.cluster.clocks.hybrid import time_of
from mrcore.errors import CorruptionError
from mrcore.net import process_clock
from mrcore.net.process_clock import LEAD_MS, ProcessClock
from mrcore.storage.journals.clock_file import ClockFile

S = 1_000
HOUR = 3_600_000
MS = 1_000_000


class Machine:
    """Its time and its uptime, in milliseconds, and one process after the other that gives stamps there."""

    def __init__(self, folder):
        self.path = bytes(folder / "clock")
        self.now_ms = 1_000 * HOUR
        self.up_ms = 5 * HOUR
        self.notes = []
        self.given = []
        self.start()

    def start(self):
        """Starts a process. The one before it was killed."""
        self.clock = ProcessClock(lambda: self.now_ms * MS)
        self.file = ClockFile(self.path, lambda: self.up_ms * MS)
        self.clock.keep(self.file, self.notes.append)

    def pass_time(self, ms):
        self.now_ms += ms
        self.up_ms += ms

    def stamp(self):
        self.given.append(self.clock.stamp())
        return self.given[-1]

    def bound(self):
        with open(self.path, "rb") as file:
            return int(file.read().split()[2])


@pytest.fixture
def machine(tmp_path, monkeypatch):
    class Now:  # a thread that does its work when it is started, so that a test knows when that is
        def __init__(self, target, args, **_):
            self.start = lambda: target(*args)

    monkeypatch.setattr(process_clock.threading, "Thread", Now)
    return Machine(tmp_path)


def test_no_stamp_is_given_again_after_a_restart_with_a_clock_that_was_set_back(machine):
    before = [machine.stamp() for _ in range(3)]
    machine.now_ms -= HOUR
    machine.start()
    assert machine.stamp() > before[-1]
    machine.start()
    assert machine.stamp() > machine.given[-2], "also by the process after that"
    machine.pass_time(2 * HOUR)
    machine.start()
    assert time_of(machine.stamp()) - machine.now_ms < S, "in the end it is the time again"


def test_a_machine_that_has_forgotten_the_time_gives_no_stamp_again(machine):
    before = machine.stamp()
    machine.now_ms = 0
    machine.up_ms = 9 * S
    with open(machine.path, "r+b") as file:
        text = file.read()
        file.seek(0)
        file.write(text.replace(text.split()[4], b"another-boot"))
        file.truncate()
    machine.start()
    assert machine.stamp() > before


def test_stamps_after_a_kill_and_restart_stay_close_to_the_wall_clock(machine):
    machine.stamp()
    machine.pass_time(100)
    machine.start()
    assert 0 <= time_of(machine.stamp()) - machine.now_ms < 600
    machine.clock.release(machine.file)
    machine.pass_time(600)
    machine.start()
    assert time_of(machine.stamp()) == machine.now_ms


def test_the_bound_is_durable_before_a_stamp_reaches_it_whatever_the_clock_does(machine):
    rng = random.Random(5)
    for _ in range(300):
        machine.pass_time(rng.choice((0, 1, S, 3 * S, 30 * S)))
        machine.now_ms += rng.choice((0, 0, 0, 0, 0, HOUR, -HOUR))
        if rng.random() < 0.1:
            machine.start()
        assert machine.stamp() < machine.bound()
    assert machine.given == sorted(set(machine.given))


def test_a_new_bound_is_written_once_in_five_seconds(machine):
    bounds = set()
    for _ in range(200):
        machine.pass_time(100)
        machine.stamp()
        bounds.add(machine.bound())
    assert len(bounds) <= 20 * S // (LEAD_MS // 2) + 1


def test_a_counter_overflow_carries_into_the_next_millisecond(machine):
    stamps = [machine.clock.stamp() for _ in range(65_537)]
    assert stamps == list(range(stamps[0], stamps[0] + 65_537))
    assert time_of(stamps[-1]) == machine.now_ms + 1


def test_stamps_continue_if_the_file_is_unwritable_and_that_is_logged_once(machine, tmp_path):
    machine.file.path = bytes(tmp_path / "missing/clock")
    for _ in range(5):
        machine.pass_time(HOUR)
        machine.stamp()
    assert len(machine.notes) == 1 and "cannot write" in machine.notes[0]
    assert machine.given == sorted(set(machine.given))


def test_a_file_of_a_newer_release_is_refused(machine):
    with open(machine.path, "wb") as file:
        file.write(b"mrcore-clock 2 something else\n")
    with pytest.raises(CorruptionError, match="open it with the mrcore that wrote it"):
        machine.start()
