"""What windows hold does not depend on the order in which partitions are read, nor on how many events come at once."""

import random

import pytest
from hypothesis import given
from hypothesis import strategies as st
from windows_reference import answer, story_of

from mrcore.streaming.operators.row_windows import FixedWindows, SessionWindows
from mrcore.windowing.lattice import Lattice
from mrcore.windowing.sessions import Queued
from mrcore.windowing.times import TIME_MAX
from mrcore.windowing.watermarks import PartitionClock, Watermarks
from mrcore.windowing.windows import Sessions, Sliding, Tumbling

WINDOWS = (
    Tumbling("10us"),
    Tumbling("7us", offset="3us"),
    Sliding("12us", every="4us"),
    Sliding("10us", every="4us"),
    Sessions("6us"),
)


def draw_story(draw):
    """Partitions of events whose times mostly rise."""
    return {
        name: [(max(0, 2 * number - draw.choice((0, 0, 1, 5, 20))), draw.choice("abc")) for number in range(length)]
        for name, length in (("p", draw.randrange(40)), ("q", draw.randrange(40)), ("r", draw.randrange(10)))
    }


def read(partitions, windows, disorder, grace, draw, most):
    """The rows and late events if the partitions are read in a random order, up to ``most`` events at a time."""
    if isinstance(windows, Sessions):
        found = SessionWindows(windows.gap, grace)
    else:
        every = windows.every if isinstance(windows, Sliding) else windows.size
        found = FixedWindows(Lattice(windows.size, every, windows.offset), grace)
    watermarks = Watermarks()
    rows = []
    clocks = {name: PartitionClock(disorder) for name in partitions}
    places = dict.fromkeys(partitions, 0)
    for name in partitions:
        watermarks.find(name)
    while places:
        name = draw.choice(sorted(places))
        first = places[name]
        for position in range(first, min(first + draw.randint(1, most), len(partitions[name]))):
            (time, key) = partitions[name][position]
            places[name] = position + 1
            found.take(Queued(clocks[name].watermark, name, position, (key, time, (name, position))))
            clocks[name].take(time)
        if places[name] == len(partitions[name]):
            del places[name]
            watermarks.finish(name)
        else:
            watermarks.advance(name, clocks[name].watermark)
        rows += found.advance(watermarks.combined, watermarks.slowest)
    assert watermarks.combined == TIME_MAX and not found.advance(TIME_MAX)
    return rows, found.late


def check(partitions, windows, disorder, grace, draw, most):
    rows, late = read(partitions, windows, disorder, grace, draw, most)
    wanted = answer(story_of(partitions, disorder), windows, grace)
    assert sorted(late) == sorted(wanted.late)
    on_time = {(row.window, row.key): row.rows for row in rows if row.kind == "on_time"}
    assert on_time == {one: tuple(sorted(events)) for one, events in wanted.first.items()}
    assert len(on_time) == sum(row.kind == "on_time" for row in rows)
    last = {}
    for row in rows:
        for replaced in row.replaces:
            del last[replaced, row.key]
        last[row.window, row.key] = row.rows
    assert last == {one: tuple(sorted(events)) for one, events in wanted.last.items()}


@pytest.mark.slow
@pytest.mark.parametrize("windows", WINDOWS, ids=repr)
def test_a_thousand_interleavings_of_one_input_give_correct_windows(windows):
    draw = random.Random(17)
    partitions = draw_story(draw)
    for _ in range(1000 // len(WINDOWS)):
        check(partitions, windows, 5, 0, draw, draw.choice((1, 7, 1024)))


@given(st.randoms(use_true_random=False), st.sampled_from(WINDOWS), st.integers(0, 12), st.integers(0, 12))
def test_any_interleaving_of_any_input_gives_correct_windows(draw, windows, disorder, grace):
    check(draw_story(draw), windows, disorder, grace, draw, draw.choice((1, 7, 1024)))
