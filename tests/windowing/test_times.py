"""Durations as users write them, and times near the ends of int64."""

import datetime

import pytest
from hypothesis import given
from hypothesis import strategies as st

from mrcore.errors import UsageError
from mrcore.windowing.times import DURATION_MAX, TIME_MAX, TIME_MIN, add, parse_duration, show_duration


@pytest.mark.parametrize(
    ("written", "microseconds"),
    [
        ("250ms", 250_000),
        ("10s", 10_000_000),
        ("1h30m", 5_400_000_000),
        ("1d", 86_400_000_000),
        ("0s", 0),
        ("1 m 1 us", 60_000_001),
        (datetime.timedelta(days=1, seconds=2, microseconds=3), 86_402_000_003),
    ],
)
def test_durations_are_parsed_to_microseconds(written, microseconds):
    assert parse_duration(written, "gap") == microseconds


@pytest.mark.parametrize("written", [10, 10.0, "10", "", "s", "10 sec", "1s-", "1.5s", "10S", None, b"10s"])
def test_a_duration_without_a_unit_is_refused(written):
    with pytest.raises(UsageError, match=r"gap=.* is not a duration: write it with its unit"):
        parse_duration(written, "gap")


@pytest.mark.parametrize(
    ("written", "least"), [("0s", 1), ("-1s", 0), (datetime.timedelta(-1), 0), ("292472d" * 400, 0)]
)
def test_durations_out_of_range_are_refused(written, least):
    with pytest.raises(UsageError, match="it must be"):
        parse_duration(written, "size", least=least)


@given(st.integers(0, DURATION_MAX))
def test_a_duration_is_shown_as_it_is_written(microseconds):
    assert parse_duration(show_duration(microseconds), "size") == microseconds


def test_sums_stay_in_range():
    assert add(TIME_MAX - 1, 5) == TIME_MAX and add(TIME_MIN, -1) == TIME_MIN and add(3, -5) == -2
