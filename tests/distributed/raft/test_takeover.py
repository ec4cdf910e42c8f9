"""What a new leader waits for."""

import time

import pytest

from mrcore.cluster.clocks.interval import IntervalClock
from mrcore.distributed.raft import takeover
from mrcore.distributed.raft.replica import Replica
from mrcore.distributed.raft.takeover import Takeover, uncertainty
from mrcore.resources import KernelClock

MS = 1_000_000


class Leader:
    """A coordinator that leads since just now, and answers when it is told to."""

    def __init__(self, time_ns):
        self.replica = Replica()
        self.replica.time_ns = time_ns
        self.reads = []
        self.fetches = []

    def read(self, term, told):
        self.reads.append(told)

    def fetch(self, blobs, told):
        self.fetches.append(told)


def test_a_takeover_waits_for_committed_entries_and_job_files(monkeypatch):
    monkeypatch.setattr(takeover, "uncertainty", lambda: IntervalClock(0, is_exact=True))
    leader = Leader(0)
    waiting = Takeover(leader, 1)
    assert not waiting.is_over(7) and not leader.fetches
    leader.reads.pop()(8)
    assert not waiting.is_over(7)
    assert not waiting.is_over(8)
    leader.fetches.pop()()
    assert waiting.is_over(8) and not leader.reads


def test_a_takeover_waits_until_the_last_write_is_past_on_every_clock(monkeypatch):
    """The clock of the last leader is ahead by 200 ms, and both know their clocks to 100 ms."""
    now = [time.time_ns()]
    monkeypatch.setattr(takeover.time, "time_ns", lambda: now[0])
    monkeypatch.setattr(takeover, "uncertainty", lambda: IntervalClock(100 * MS))
    written = IntervalClock(100 * MS).now(now[0] + 200 * MS).latest_ns
    leader = Leader(written)
    waiting = Takeover(leader, 1)
    waiting.is_over(1)
    leader.reads.pop()(1)
    waiting.is_over(1)
    leader.fetches.pop()()
    now[0] += 400 * MS  # the true time may be 100 ms less, and so that of the last leader what it has written
    assert not waiting.is_over(1)
    now[0] += 1
    assert waiting.is_over(1)


@pytest.mark.parametrize(
    ("known", "wrong_ms"),
    [(KernelClock(3 * MS, True), 3), (KernelClock(3 * MS, False), 250), (KernelClock(9000 * MS, True), 250)],
)
def test_clock_uncertainty_comes_from_the_kernel_and_is_capped(monkeypatch, known, wrong_ms):
    monkeypatch.setattr(takeover, "kernel_clock", lambda: known)
    assert uncertainty().uncertainty_ns == wrong_ms * MS
