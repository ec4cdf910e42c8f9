"""How long epochs read while input waits, for sinks with different costs."""

import time

import pytest

import mrcore as mr
from mrcore.streaming.epochs.backlog import READ_US_MAX, Backlog
from mrcore.streaming.runner import loop

EPOCH_US = 100_000


def read_times(commit_us_of, *, input_waits=True, may_grow=True, epochs=20):
    """Returns for how long each epoch is held open. ``commit_us_of`` gets the time for which the epoch has read."""
    backlog = Backlog(EPOCH_US, may_grow=may_grow)
    now_us = 0
    held = [EPOCH_US]
    for _ in range(epochs):
        now_us += held[-1]
        backlog.note_cut(now_us, input_waits=input_waits)
        now_us += commit_us_of(held[-1])
        backlog.note_reading(now_us)
        held.append(backlog.remaining_us(now_us))
    return held[1:]


def test_a_fast_sink_holds_no_epoch():
    assert set(read_times(lambda read_us: 10_000)) == {0}


@pytest.mark.parametrize(("commit_us", "last_us"), [(200_000, 800_000), (60_000_000, READ_US_MAX)])
def test_epochs_grow_for_a_fixed_cost(commit_us, last_us):
    assert read_times(lambda read_us: commit_us)[-3:] == [last_us] * 3


def test_epochs_stay_small_for_a_cost_that_grows_with_the_rows():
    assert max(read_times(lambda read_us: 50 * read_us)) == 2 * EPOCH_US


@pytest.mark.parametrize("how", [{"input_waits": False}, {"may_grow": False}])
def test_epochs_grow_only_for_a_backlog_and_without_a_stated_length(how):
    assert set(read_times(lambda read_us: 2_000_000, **how)) == {EPOCH_US}


def test_a_slow_sink_gets_many_waiting_files_at_a_time(tmp_path, monkeypatch):
    """The clock stands still but for the sink, so that the speed of this machine does not count."""
    clock = {"now_us": 0}
    sizes = []

    def now_us():
        clock["now_us"] += 1000
        return clock["now_us"]

    def store(epoch, rows):
        sizes.append(len(list(rows)))
        clock["now_us"] += 2_000_000

    monkeypatch.setattr(loop, "_now_us", now_us)
    (tmp_path / "in").mkdir()
    for number in range(400):
        (tmp_path / "in" / f"{number:03}.csv").write_text(f"n\n{number}\n")
    stream = mr.read_csv(tmp_path / "in", follow=True).submit(mr.ForEachEpoch(store), state=tmp_path / "state")
    try:
        while sum(sizes) < 400:
            time.sleep(0.02)
    finally:
        stream.stop()
    assert len(sizes) < 15
