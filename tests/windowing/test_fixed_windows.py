"""Tumbling and sliding windows, and calendar days: which have a time, and that panes make them up."""

import datetime
from zoneinfo import ZoneInfo

import pytest
from hypothesis import given
from hypothesis import strategies as st
from windows_reference import windows_of

from mrcore.errors import UsageError
from mrcore.windowing.calendar_days import CalendarDays
from mrcore.windowing.lattice import Lattice
from mrcore.windowing.times import DAY, TIME_MAX, TIME_MIN
from mrcore.windowing.windows import Sessions, Sliding, Tumbling

EPOCH = datetime.datetime(1970, 1, 1, tzinfo=datetime.UTC)
HOUR = 3_600_000_000


def ends(layout, time):
    """The ends of all windows that have a time."""
    pane = layout.pane_of(time)
    found = [layout.first_end(pane)]
    while found[-1] < layout.last_end(pane):
        found.append(layout.end_after(found[-1]))
    return found


@given(
    st.integers(1, 12),
    st.integers(1, 12),
    st.integers(0, 12),
    st.integers(-40, 40) | st.integers(TIME_MIN + 1, TIME_MAX - 1),
)
def test_a_time_is_assigned_to_the_windows_that_contain_it(size, every, offset, time):
    size = max(size, every)
    windows = Sliding(f"{size}us", f"{every}us", f"{offset}us")
    layout = Lattice(size, every, offset)
    found = [layout.window(end) for end in ends(layout, time)]
    assert found == windows_of(windows, time)
    assert all(one.start <= time < one.end for one in found) and len(found) in (size // every, -(-size // every))
    pane = layout.pane_of(time)
    assert pane <= time < pane + layout.pane_size
    assert all(one.start <= pane and pane + layout.pane_size <= one.end for one in found)


def test_window_assignment_matches_the_test_suite_of_flink():
    # SlidingEventTimeWindowsTest, TumblingEventTimeWindowsTest
    for (size, every, offset), time, starts in [
        ((5000, 1000, 0), 0, range(-4000, 1, 1000)),
        ((5000, 1000, 0), 4999, range(0, 4001, 1000)),
        ((5000, 1000, 0), 5000, range(1000, 5001, 1000)),
        ((5000, 1000, 100), 100, range(-3900, 101, 1000)),
        ((5000, 1000, 100), 5099, range(100, 4101, 1000)),
        ((5000, 1000, 500), 100, range(-4500, -499, 1000)),
        ((5000, 5000, 0), 4999, [0]),
        ((5000, 5000, 0), 5000, [5000]),
        ((5000, 5000, 100), 5099, [100]),
        ((5000, 5000, 100), 0, [-4900]),
    ]:
        layout = Lattice(size, every, offset)
        assert [layout.window(end).start for end in ends(layout, time)] == [*starts]


def microseconds(moment):
    return (moment - EPOCH) // datetime.timedelta(microseconds=1)


def days_in(zone, count=1, offset=0):
    """Calendar days as clocks of the standard library show them."""
    place = ZoneInfo(zone)

    def shift_at(time):
        shift = (EPOCH + datetime.timedelta(microseconds=time)).astimezone(place).utcoffset()
        return shift // datetime.timedelta(microseconds=1)

    return CalendarDays(count, offset, shift_at)


@pytest.mark.parametrize(
    ("zone", "day", "hours"),
    [
        ("Europe/Berlin", (2026, 3, 29), 23),
        ("Europe/Berlin", (2026, 10, 25), 25),
        ("Europe/Berlin", (2026, 3, 30), 24),
        ("America/Sao_Paulo", (2018, 11, 4), 23),  # clocks went from midnight to one o'clock
        ("America/Havana", (2026, 11, 1), 25),
        ("Asia/Kolkata", (2026, 1, 1), 24),
        ("Pacific/Apia", (2011, 12, 31), 24),
        ("Pacific/Apia", (2011, 12, 29), 24),  # the 30th did not exist
    ],
)
def test_the_length_of_a_day_follows_the_local_clock(zone, day, hours):
    noon = microseconds(datetime.datetime(*day, 12, tzinfo=ZoneInfo(zone)))
    days = days_in(zone)
    window = days.window(days.end_after(noon))
    assert window.end - window.start == hours * HOUR
    first = (EPOCH + datetime.timedelta(microseconds=window.start)).astimezone(ZoneInfo(zone))
    assert (first.year, first.month, first.day) == day and first.hour == (zone == "America/Sao_Paulo" and hours == 23)


@given(
    st.sampled_from(["Europe/Berlin", "America/St_Johns", "Australia/Lord_Howe", "Pacific/Apia", "Africa/Casablanca"]),
    st.integers(-20 * 365, 60 * 365),
    st.integers(0, DAY - 1),
    st.sampled_from([(1, 0), (7, 4 * DAY), (1, 6 * HOUR)]),
)
def test_days_follow_one_another(zone, day, time, kind):
    days = days_in(zone, *kind)
    time = day * DAY + time
    window = days.window(days.end_after(time))
    assert window.start <= time < window.end
    assert days.window(days.end_after(window.end)).start == window.end
    assert days.window(days.end_after(window.start - 1)).end == window.start
    assert days.pane_of(window.start) == days.pane_of(window.end - 1) == window.start


def test_the_repr_of_a_window_matches_its_definition():
    made = [
        Tumbling("10s"),
        Tumbling("7d", offset="4d"),
        Tumbling("1d", zone="Europe/Berlin"),
        Sliding("60s", every="10s"),
        Sliding("1h30m", every="1h", offset="5s"),
        Sessions(gap="30m"),
    ]
    assert [eval(repr(one)) for one in made] == made and len({*made}) == len(made)
    assert repr(made[0]) == "Tumbling('10s')" and repr(made[3]) == "Sliding('1m', every='10s')"


@pytest.mark.parametrize(
    ("make", "message"),
    [
        (lambda: Sliding("10s", every="11s"), "events between windows would be dropped"),
        (lambda: Tumbling("36h", zone="Europe/Berlin"), "a zone requires whole days"),
        (lambda: Tumbling("0s"), "size='0s': it must be more than 0"),
        (lambda: Tumbling(10), "size=10 is not a duration"),
        (lambda: Sessions("10"), "gap='10' is not a duration"),
    ],
)
def test_invalid_windows_are_refused(make, message):
    with pytest.raises(UsageError, match=message):
        make()
