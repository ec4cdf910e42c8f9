"""Logs of machines whose clocks differ, merged by their first columns."""

import itertools

from mrcore.cli.daemon import log_line, write_line
from mrcore.cli.printing.stamp_text import stamp_text
from mrcore.net.process_clock import ProcessClock
from mrcore.wire.stamped_frames import StampedFrames
from tests.simulation.planted import planted

MS = 1_000_000
STORY = ["gives out the task", "runs the task", "has run the task", "counts the task"]


class Machine:
    """A machine with a log."""

    def __init__(self, ahead_ms, times):
        self.clock = ProcessClock(lambda: (next(times) + ahead_ms) * MS)
        self.frames = StampedFrames(self.clock)
        self.log = []

    def note(self, text):
        self.log.append(log_line(self.clock, text))


def merged(worker_ahead_ms):
    """What two machines say that speak with each other, one event in each millisecond."""
    times = itertools.count(1_772_000_000_000)
    coordinator = Machine(0, times)
    worker = Machine(worker_ahead_ms, times)
    coordinator.note(STORY[0])
    list(worker.frames.feed(coordinator.frames.encode(b"start")))
    worker.note(STORY[1])
    worker.note(STORY[2])
    list(coordinator.frames.feed(worker.frames.encode(b"end")))
    coordinator.note(STORY[3])
    return [line[30:] for line in sorted(coordinator.log + worker.log)]


def test_merged_logs_keep_causal_order_despite_clock_skew():
    assert [merged(ahead_ms) for ahead_ms in (-300, 0, 300)] == [STORY] * 3


def test_merged_logs_lose_causal_order_without_timestamp_propagation():
    with planted("net/process_clock.py", "self._clock.receive(stamp, now_ms)", "pass"):
        assert merged(0) == STORY
        assert merged(-300) == [*STORY[1:3], STORY[0], STORY[3]]
        assert merged(300) == [STORY[0], STORY[3], *STORY[1:3]]


def test_lines_of_a_clock_that_is_too_wrong_are_marked():
    clock = ProcessClock(lambda: 1_772_000_000_123 * MS)
    assert log_line(clock, "works") == "2026-02-25 06:13:20.12300000Z works"
    clock.wrong_ms = -2_500
    assert log_line(clock, "works") == "2026-02-25 06:13:20.12300001Z [clock 2.5 s behind] works"


def test_a_text_of_several_lines_keeps_them_and_their_order_when_logs_are_merged(capsys):
    write_line("refused:\nz\na")
    assert [line.split()[-1] for line in sorted(capsys.readouterr().err.splitlines())] == ["refused:", "z", "a"]


def test_texts_of_stamps_sort_as_stamps_do():
    stamps = [(1_772_000_000_000 << 16) + more for more in (0, 9, 10, 65_535, 65_536, 999 << 16, 1000 << 16)]
    assert sorted(map(stamp_text, stamps)) == list(map(stamp_text, stamps))
