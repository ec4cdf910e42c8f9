"""What a clock's stamps say of it: the time of a third clock, and messages that were late, do not count."""

from mrcore.cluster import HybridClock
from mrcore.cluster.clocks.offset import ClockOffset


def heard(ahead_ms, delays=(3, 40, 900, 3), third_ms=None):
    """By how much a clock seems to be ahead. It may hear of a third one just before each message."""
    offset = ClockOffset()
    there = HybridClock()
    here = HybridClock()
    for number, delay_ms in enumerate(delays):
        now_ms = 9_000_000 + 2_000 * number
        if third_ms is not None:
            there.receive((now_ms + third_ms) << 16, now_ms + ahead_ms)
        stamp = there.stamp(now_ms + ahead_ms)
        now_ms += delay_ms
        here.receive(stamp, now_ms)
        offset.hear(stamp, (stamp >> 16) - now_ms)
    return offset


def test_the_offset_is_estimated_from_the_least_delayed_message():
    assert [heard(ahead_ms).ahead_ms for ahead_ms in (300, 0, -300)] == [297, -3, -303]


def test_the_lead_of_a_third_clock_is_not_attributed_to_the_peer():
    assert heard(-100, third_ms=300).ahead_ms is None


def test_two_messages_are_too_few_to_judge_a_clock():
    assert heard(0, delays=(3, 3)).wrong_ms is None


def test_an_offset_within_the_tolerance_is_not_reported():
    assert [heard(ahead_ms).wrong_ms for ahead_ms in (400, -400, 600, -3_600_000)] == [0, 0, 597, -3_600_003]


def test_a_clock_that_was_set_back_gives_stamps_that_are_ahead():
    offset = ClockOffset()
    there = HybridClock()
    there.stamp(3_600_000 + 1_000_000)
    for now_ms in (1_000_000, 1_002_000, 1_006_000):
        stamp = there.stamp(now_ms)
        offset.hear(stamp, (stamp >> 16) - now_ms)
    assert offset.wrong_ms == 3_600_000
