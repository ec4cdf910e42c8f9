"""Laws of the clocks, over histories in which nodes work, send and receive in any order, by clocks that are wrong."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from mrcore.cluster import HybridClock, IntervalClock, LamportClock, Order, VectorClock
from mrcore.cluster.clocks.hybrid import AHEAD_MAX_MS, time_of

NODES = ("a", "b", "c")
steps = st.lists(
    st.tuples(st.sampled_from(NODES), st.sampled_from(("work", "send", "receive")), st.integers(0, 5)), max_size=60
)


def history(plan):
    """Plays a plan; returns of each event its node, all events that it knows of, and the message that it receives."""
    known = dict.fromkeys(NODES, frozenset())
    sent = []
    events = []
    for number, (node, what, which) in enumerate(plan):
        message = sent[which % len(sent)] if what == "receive" and sent else None
        causes = known[node] if message is None else known[node] | events[message][1] | {message}
        events.append((node, causes, message))
        known[node] = causes | {number}
        sent += [number] if what == "send" else []
    return events


@settings(deadline=None)
@given(steps, st.lists(st.integers(-10_000, 10_000), min_size=60, max_size=60))
def test_timestamps_respect_causality_and_vector_clocks_detect_concurrency(plan, drifts):
    lamport, hybrid = ({node: kind() for node in NODES} for kind in (LamportClock, lambda: HybridClock(0, 1 << 40)))
    vector = dict.fromkeys(NODES, VectorClock())
    stamps = []
    all_causes = []
    for (node, causes, message), drift in zip(history(plan), drifts, strict=False):
        now_ms = 1_000_000 + drift
        if message is None:
            first = lamport[node].stamp()
            vector[node] = vector[node].stamp(node)
        else:
            number, stamp, counts = stamps[message]
            first = lamport[node].receive(number)
            vector[node] = vector[node].receive(counts, node)
            assert hybrid[node].receive(stamp, now_ms)
        stamps.append((first, hybrid[node].stamp(now_ms), vector[node]))
        all_causes.append(causes)
    for late, causes in enumerate(all_causes):
        for early in range(late):
            orders = stamps[early][2].order(stamps[late][2]), stamps[late][2].order(stamps[early][2])
            if early in causes:
                assert stamps[early][0] < stamps[late][0] and stamps[early][1] < stamps[late][1]
                assert orders == (Order.BEFORE, Order.AFTER)
            else:
                assert orders == (Order.CONCURRENT, Order.CONCURRENT)


def test_a_hybrid_stamp_is_the_time_and_never_goes_back():
    clock = HybridClock()
    stamps = [clock.stamp(now_ms) for now_ms in (1_000_000, 1_000_000, 1_003_600_000, 5, 1_003_600_001)]
    assert stamps == sorted(stamps) and len(set(stamps)) == 5
    assert [time_of(stamp) for stamp in stamps] == [1_000_000, 1_000_000, 1_003_600_000, 1_003_600_000, 1_003_600_001]
    again = HybridClock(clock.last)
    assert again.stamp(0) > stamps[-1]


def test_a_full_counter_moves_the_time_ahead():
    clock = HybridClock()
    first = clock.stamp(7)
    last = [clock.stamp(7) for _ in range(65_536)][-1]
    assert last == first + 65_536 and time_of(last) == 8
    assert clock.stamp(8) == last + 1


def test_a_stamp_that_is_far_ahead_is_not_taken_over():
    clock = HybridClock()
    wrong = HybridClock()
    before = clock.stamp(10_000)
    assert not clock.receive(wrong.stamp(10_001 + AHEAD_MAX_MS), 10_000)
    assert clock.stamp(10_000) == before + 1
    assert clock.receive(HybridClock().stamp(10_000 + AHEAD_MAX_MS), 10_000)
    assert time_of(clock.stamp(10_000)) == 10_000 + AHEAD_MAX_MS


@given(st.integers(0, 500), st.integers(0, 500), st.integers(-500, 500), st.integers(-500, 500))
def test_after_a_commit_wait_every_clock_is_later_than_the_stamp(one, other, off, off_there):
    """The clocks are wrong by ``off`` and ``off_there``, within what each says of itself."""
    here = IntervalClock(max(one, abs(off), 1))
    there = IntervalClock(max(other, abs(off_there), 1))
    true_ns = 1_000_000
    stamp = here.now(true_ns + off).latest_ns
    assert not here.is_over(stamp, true_ns + off) and stamp >= true_ns
    true_ns += here.wait_ns(stamp, true_ns + off)
    assert here.is_over(stamp, true_ns + off) and true_ns > stamp
    assert there.now(true_ns + off_there).latest_ns > stamp and not there.is_to_come(stamp, true_ns + off_there)


def test_zero_clock_uncertainty_must_be_requested_explicitly():
    with pytest.raises(ValueError, match="uncertainty of 0 ns"):
        IntervalClock(0)
    assert IntervalClock(0, is_exact=True).now(5) == (5, 5)
    with pytest.raises(ValueError, match="negative event count"):
        VectorClock({"a": -1})
