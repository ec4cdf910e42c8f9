"""What an operator makes depends on its rows alone: not on memory, watermarks, checkpoints or restarts."""

import collections
import itertools
import random

import pytest
from keyed_reference import EPOCH, MICROSECOND, batches_of, interval_join, moment, reopened, rows_of, run_folder, seeds

from mrcore.engine.column_names import ORDER, TIMES
from mrcore.engine.keyed import operators, steps
from mrcore.engine.keyed.keyed_process import KeyedProcess
from mrcore.engine.keyed.runs import ARRIVED
from mrcore.formats.row_form import Column
from mrcore.streaming.state.sorted_runs import start_first_slice
from mrcore.windowing.times import EVENT_MAX, EVENT_MIN, TIME_MAX, TIME_MIN

SIDE = steps.Side((Column("t", "int"), Column("k", "string"), Column("n", "int"), Column("pad", "binary")), ("k",))
NULLS = (None,) * 4
COLUMNS = (*SIDE.columns, *[Column(name, "int") for name in TIMES], Column("unused", "int"), Column("rest", "binary"))
SPAN = 400  # of the times of a history
LITTLE = 64 << 10
MUCH = 64 << 20


class Halves:
    """Both halves of an operator, as a worker of a stream has them."""

    def __init__(self, step, function, memory, folder, columns=COLUMNS):
        self.types = [column.type for column in columns[:-2]]
        inputs = dict.fromkeys(range(len(step.input_sides)), columns)
        self.buffer = operators.SortBuffer(step, inputs, memory // 8, folder)
        self.operator = operators.operator_of(step, function, memory, folder, self.skip)

    def skip(self, error, reason, row):
        if "on purpose" not in reason:
            raise error

    def add(self, number, rows, position, watermark):
        for batch in batches_of(self.types, [(*row, row[0], watermark) for row in rows]):
            self.buffer.add(number, batch, position)

    def close(self, watermark):
        return rows_of(self.operator.run([self.buffer.release(watermark)], watermark))

    def checkpoint(self):
        return itertools.chain(self.buffer.checkpoint(), *map(start_first_slice, self.operator.checkpoint()))

    def restore(self, files, watermark):
        for file in files:
            (self.buffer if file.segment.partition == ARRIVED else self.operator).restore(file, watermark)


def some_rows(rng, count, start):
    """Returns rows in the order of their arrival, which is that of their numbers."""
    keys = [None, "", "\0", "k" * 300, *map(str, range(rng.choice([2, 60])))]
    times = [start + min(SPAN, max(0, at * SPAN // count + rng.randint(-30, 30))) for at in range(count)]
    return [(time, rng.choice(keys), at, bytes(rng.choice([0, 10, 700]))) for at, time in enumerate(times)]


def in_one_go(make, inputs):
    halves = make(MUCH)
    for number, rows in enumerate(inputs):
        halves.add(number, rows, 0, TIME_MIN)
    return halves.close(TIME_MAX)


def in_epochs(make, inputs, rng, path, delay=0):
    """Returns the results of a stream that writes its checkpoints in slices between epochs, and often crashes."""
    halves = make(LITTLE)
    places = [0] * len(inputs)
    watermark = TIME_MIN
    results = []
    complete = [], list(places), watermark, 0
    writing = None
    while watermark < TIME_MAX:
        for number, rows in enumerate(inputs):
            count = rng.randrange(25)
            halves.add(number, rows[places[number] : places[number] + count], places[number], watermark)
            places[number] += count
        before = watermark
        to_come = [row[0] - 1 for rows, place in zip(inputs, places, strict=True) for row in rows[place:]]
        if rng.random() < 0.8:
            watermark = min(to_come, default=TIME_MAX)
        made = halves.close(watermark)
        assert all(before - delay < row[-2] <= watermark for row in made)
        assert halves.buffer.take_late() == 0
        results += made
        if writing is None and rng.random() < 0.6:
            writing = halves.checkpoint()
            pending = [], list(places), watermark, len(results)
        if writing is not None:
            count = rng.choice([1, 5, 1000])
            items = list(itertools.islice(writing, count))
            pending[0].extend(items)
            if len(items) < count:
                complete = pending
                writing = None
        if rng.random() < 0.12:
            runs, places, watermark, count = complete
            places = list(places)
            del results[count:]
            writing = None
            halves = make(rng.choice([LITTLE, LITTLE, MUCH]))
            halves.restore(reopened(path, runs), watermark)
    assert halves.buffer.size == halves.operator.timers.size == 0
    return results


def without_order(rows):
    """Returns results by their times and orders. The bytes of the latter depend on the positions of batches."""
    assert len({row[-2:] for row in rows}) == len(rows)
    return [row[:-1] for row in sorted(rows, key=lambda row: row[-2:])]


def both_ways(step, inputs, rng, path, function=None, prepare=lambda operator: None):
    folder = run_folder(path)

    def make(memory):
        halves = Halves(step, function, memory, folder)
        prepare(halves.operator)
        return halves

    results = without_order(in_one_go(make, inputs))
    assert without_order(in_epochs(make, inputs, rng, path, step.delay)) == results
    return results


def some_start(rng):
    return rng.choice([EVENT_MIN + 100, -SPAN // 2, EVENT_MAX - 2 * SPAN])


@pytest.mark.sampled(3)
@pytest.mark.parametrize("seed", seeds(2, 8))
@pytest.mark.parametrize("how", ["inner", "left", "right", "outer", "semi", "anti"])
def test_an_interval_join_equals_nested_loops(how, seed, tmp_path):
    rng = random.Random(f"{how} {seed}")
    before, after = rng.choice([(0, 0), (40, 0), (0, 40), (7, 150), (-5, 60), (60, -5), (1 << 60, 1 << 60)])
    step = steps.IntervalJoin(how, before, after, sides=(SIDE, SIDE), input_sides=(0, 1))
    start = some_start(rng)
    inputs = [some_rows(rng, 300, start) for _ in range(2)]
    pairs = interval_join(*inputs, how, before, after)
    expected = [(*(one or NULLS), *(other or NULLS), time) for time, one, other in pairs]
    assert collections.Counter(both_ways(step, inputs, rng, tmp_path)) == collections.Counter(expected)


@pytest.mark.parametrize("seed", seeds(2, 8))
@pytest.mark.parametrize("tolerance", [None, 0, 50])
def test_an_asof_join_equals_nested_loops(tolerance, seed, tmp_path):
    rng = random.Random(f"{tolerance} {seed}")
    is_exact = seed % 2
    step = steps.AsofJoin(tolerance, sides=(SIDE, SIDE), input_sides=(1, 0) if is_exact else (0, 1))
    start = some_start(rng)
    left, right = [some_rows(rng, 500, start) for _ in range(2)]
    expected = []
    for one in sorted(left, key=lambda row: row[0]):
        least = TIME_MIN if tolerance is None else one[0] - tolerance
        earlier = [row for row in right if row[1] == one[1] is not None and least <= row[0] < one[0] + is_exact]
        expected.append((*one, *max(earlier, default=NULLS), one[0]))
    assert both_ways(step, [right, left] if is_exact else [left, right], rng, tmp_path) == expected


def test_rows_of_equal_time_are_ordered_by_input_and_position(tmp_path):
    rng = random.Random(0)
    inputs = [some_rows(rng, 300, 0) for _ in range(3)]
    step = steps.TimeOrder(sides=(SIDE,), input_sides=(0, 0, 0))
    expected = sorted(itertools.chain(*inputs), key=lambda row: row[0])
    assert both_ways(step, inputs, rng, tmp_path) == [(*row, row[0]) for row in expected]


def test_the_order_of_another_operator_counts_and_late_rows_are_counted(tmp_path):
    columns = [Column(ORDER, "int") if column.name == "n" else column for column in COLUMNS]
    step = steps.TimeOrder(sides=(steps.Side(tuple(columns[:4]), ()),), input_sides=(0,))
    halves = Halves(step, None, MUCH, run_folder(tmp_path), columns)
    halves.add(0, [(time, "", order, b"") for time, order in [(6, 2), (5, 0), (6, -1), (4, 0), (6, 1)]], 0, 5)
    assert [row[2] for row in halves.close(6)] == [-1, 1, 2]
    assert [halves.buffer.take_late() for _ in range(2)] == [2, 0]


class Erratic:
    """Uses state and timers at random, but as a function of its arguments, and tells of each call."""

    def __init__(self, fails):
        self.fails = fails

    def on_row(self, key, row, ctx):
        rng = random.Random(row["n"])
        if rng.random() < 0.1:
            ctx.state = None
        elif ctx.state is None:
            ctx.state = [row["pad"]]
        return self.act(rng, key, str(row["n"]), ctx, rng.choice([0, 1, 1, 2, 25]))

    def on_timer(self, key, name, ctx):
        rng = random.Random(f"{name} {ctx.time} {ctx.state}")
        return self.act(rng, key, name, ctx, int(ctx.state is not None and rng.random() < 0.5))

    def act(self, rng, key, cause, ctx, timers):
        yield {"key": key, "cause": cause, "state": repr(ctx.state and ctx.state[1:])}
        if ctx.state is not None:
            ctx.state[1:] = [*ctx.state[1:][-3:], rng.getrandbits(30)]
        for _ in range(timers):
            ctx.set_timer(f"timer {rng.randrange(30)}", ctx.time + rng.choice([-3, 0, 1, 5, 20, 90]) * MICROSECOND)
        ctx.cancel_timer(f"timer {rng.randrange(30)}")
        if self.fails and rng.random() < 0.1:
            raise ValueError("on purpose")


class PlainContext:
    """The context of the reference. It works on copies, so that a call can be undone."""

    def __init__(self, now, state, timers, is_timer):
        self.time = moment(now)
        self.state = state and list(state)
        self.timers = dict(timers)
        self.is_timer = is_timer

    def set_timer(self, name, time):
        self.timers[name] = (time - EPOCH) // MICROSECOND, self.is_timer

    def cancel_timer(self, name):
        self.timers.pop(name, None)


def process_one_key(function, key, rows, ttl, last_event):
    """Returns the results for the rows of a key, which are in the order of their times."""
    state = None
    timers = {}
    touched = TIME_MIN
    results = []

    def call(now, method, argument):
        nonlocal state, timers, touched
        ctx = PlainContext(now, None if ttl and touched + ttl <= now else state, timers, isinstance(argument, str))
        try:
            results.extend([(*row.values(), now) for row in method(key, argument, ctx)])
        except ValueError:
            return
        state = ctx.state
        timers = ctx.timers
        touched = touched if ctx.is_timer else now

    def fire_before(end, now):
        while timers and (first := min([(time, name) for name, (time, _) in timers.items()]))[0] < end:
            now = max(now, first[0])
            _, is_of_timer = timers.pop(first[1])
            if not is_of_timer or now <= last_event:
                call(now, function.on_timer, first[1])

    for row, end in zip(rows, [*[row[0] for row in rows[1:]], TIME_MAX], strict=True):
        call(row[0], function.on_row, {"n": row[2], "pad": row[3]})
        fire_before(end, row[0])
    return results


@pytest.mark.sampled(2)
@pytest.mark.parametrize("seed", seeds(2, 8))
@pytest.mark.parametrize("fails", [False, True])
@pytest.mark.parametrize("ttl", [None, 25])
def test_a_process_equals_a_loop_over_each_key(ttl, fails, seed, tmp_path):
    rng = random.Random(f"{ttl} {fails} {seed}")
    schema = tuple([Column(name, "string") for name in ("key", "cause", "state")])
    step = steps.Process("Erratic", schema, ttl, sides=(SIDE,), input_sides=(0,))
    rows = some_rows(rng, 400, some_start(rng))
    last_event = max([row[0] for row in rows])

    def prepare(operator):
        operator.calls.may_skip = fails
        operator.calls.last_event = last_event

    results = both_ways(step, [rows], rng, tmp_path, Erratic(fails), prepare)
    for key in {row[1] for row in rows}:
        expected = process_one_key(Erratic(fails), key, sorted([row for row in rows if row[1] == key]), ttl, last_event)
        assert [row for row in results if row[0] == key] == expected


@pytest.mark.parametrize("kind", ["join", "join_asof", "process"])
def test_state_that_expires_stays_small(kind, tmp_path):
    class Keeps(KeyedProcess):
        def on_row(self, key, row, ctx):
            ctx.state = row["pad"]

    step = {
        "join": steps.IntervalJoin("outer", 50, 50, sides=(SIDE, SIDE), input_sides=(1, 0)),
        "join_asof": steps.AsofJoin(50, sides=(SIDE, SIDE), input_sides=(1, 0)),
        "process": steps.Process("Keeps", (), 50, sides=(SIDE,), input_sides=(0,)),
    }[kind]
    halves = Halves(step, Keeps(), 4 * LITTLE, run_folder(tmp_path))
    for first in range(0, 6000, 100):
        halves.add(0, [(time, str(time), 0, bytes(500)) for time in range(first, first + 100)], first, first - 1)
        halves.close(first + 99)
    assert 0 < halves.operator.size < 1_000_000
