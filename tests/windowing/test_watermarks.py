"""How far time has come: event by event in a partition, and in all partitions together."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from mrcore.windowing.times import TIME_MAX, TIME_MIN
from mrcore.windowing.watermarks import PartitionClock, Watermarks


def test_the_watermark_is_behind_the_greatest_time_by_the_disorder_and_one():
    clock = PartitionClock(disorder=5)
    found = [clock.watermark]
    for time in (10, 7, 20, 12):
        clock.take(time)
        found.append(clock.watermark)
    assert found == [TIME_MIN, 4, 4, 14, 14]


def test_without_a_disorder_nothing_is_late():
    clock = PartitionClock(disorder=None)
    clock.take(10)
    assert clock.watermark == TIME_MIN


@pytest.mark.parametrize(
    ("times", "greatest"),
    [
        ((1000, 1050, 9000, 1060, 1070), [None, 1050, 1050, 1060, 1070]),  # one wrong clock
        ((9000, 1000, 1010, 1020), [None, None, 1010, 1020]),  # also at the beginning
        ((1000, 1050, 5000, 5010, 9000, 13000), [None, 1050, 1050, 5010, 5010, 9000]),  # quiet nights
        ((0, 10, 5000, 4950, 4960), [None, 10, 10, 5000, 5000]),
    ],
)
def test_a_time_far_ahead_moves_time_if_the_next_one_agrees(times, greatest):
    clock = PartitionClock(disorder=0, future=100)
    found = []
    for time in times:
        clock.take(time)
        found.append(clock.greatest)
    assert found == greatest


def test_a_partition_that_comes_back_is_not_behind_the_others():
    clock = PartitionClock(disorder=0, floor=50)
    clock.take(10)
    assert clock.watermark == 50
    clock.raise_floor(70)
    clock.take(60)
    assert clock.watermark == 70


def test_the_watermark_stays_in_range_for_extreme_times():
    clock = PartitionClock(disorder=10)
    clock.take(TIME_MIN + 1)
    assert clock.watermark == TIME_MIN
    clock.take(TIME_MAX - 1)
    assert clock.watermark == TIME_MAX - 12


def test_the_combined_watermark_is_the_minimum_of_the_partitions():
    all_of_them = Watermarks()
    assert all_of_them.find("a") == all_of_them.find("b") == TIME_MIN
    all_of_them.advance("a", 100)
    assert all_of_them.combined == TIME_MIN and all_of_them.state("b") == "waiting"
    all_of_them.advance("b", 30)
    assert all_of_them.combined == 30
    all_of_them.finish("b")
    assert all_of_them.combined == 100 and all_of_them.find("c") == 100
    all_of_them.finish("c")
    all_of_them.finish("a")
    assert all_of_them.combined == TIME_MAX


def test_an_idle_partition_blocks_no_other_and_rejoins_at_the_floor():
    both = Watermarks()
    both.find("a"), both.find("b")
    both.advance("a", 10), both.advance("b", 5)
    both.rest("b", 1000)
    assert both.combined == 10
    both.advance("a", 90)
    both.advance("b", 6)
    assert (both.combined, both.slowest) == (90, "a")
    both.advance("a", 100)
    assert (both.combined, both.slowest) == (90, "b")  # not 6, where b's own events are


def test_time_follows_the_clock_if_all_partitions_are_idle():
    both = Watermarks()
    both.find("a"), both.find("b")
    both.rest("a", 1000)
    assert both.combined == TIME_MIN  # b may have anything
    both.advance("b", 500)
    both.rest("b", 30)
    assert both.combined == 530
    both.rest("b", 40)
    assert both.combined == 540


def test_a_finished_partition_has_no_more_events():
    one = Watermarks()
    one.find("a")
    one.finish("a")
    with pytest.raises(AssertionError, match=r"a partition in state finished .* event advanced"):
        one.advance("a", 1)
    with pytest.raises(ValueError, match="was already added"):
        one.find("a")


STEPS = st.tuples(st.sampled_from("abc"), st.sampled_from(("advance", "rest", "finish")), st.integers(-50, 50))


@given(st.lists(STEPS))
def test_the_combined_watermark_never_decreases(steps):
    watermarks = Watermarks()
    last = TIME_MIN
    for name in "abc":
        watermarks.find(name)
    for name, what, number in steps:
        if watermarks.state(name) == "finished":
            continue
        if what == "finish":
            watermarks.finish(name)
        else:
            getattr(watermarks, what)(name, abs(number) if what == "rest" else number)
        assert watermarks.combined >= last
        last = watermarks.combined
