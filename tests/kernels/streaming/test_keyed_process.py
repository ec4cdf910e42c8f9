"""The calls of a keyed function: rows, keys, state, timers, results and errors.

``tests/engine/keyed/test_operators.py`` compares whole histories with a reference.
"""

import datetime
import decimal
import itertools
import math
import pickle
import random
import threading

import pytest
from keyed_reference import (
    EPOCH,
    MICROSECOND,
    VALUES,
    block_of,
    damaged_copies,
    event,
    moment,
    ordered,
    records_of,
    row_bytes,
    rows_of,
    time_word,
    word,
)

from mrcore.engine.keyed.user_calls import row_encoder
from mrcore.errors import BudgetError, CorruptionError, UserCodeError
from mrcore.formats.row_form import Column
from mrcore.kernels.python.chain import YieldError
from mrcore.kernels.python.codec import ValueCodec
from mrcore.kernels.streaming.event_records import OutputRows
from mrcore.kernels.streaming.keyed_process import KeyedCalls, RowEncoder, plain_datetime
from mrcore.kernels.streaming.keyed_table import KeyedTable
from mrcore.kernels.streaming.sorted_records import RecordBuffer
from mrcore.windowing.times import EVENT_MAX, EVENT_MIN, TIME_MAX

PLUS_TWO = datetime.timezone(datetime.timedelta(hours=2))


class UnfitState(Exception):
    pass


class Driver:
    """Gives rows, whose columns are named by their indices, to the kernel. Without a schema, results are objects."""

    def __init__(
        self, on_row, on_timer=None, types=("int",), key=(0,), schema=(), memory=1 << 20, ttl=TIME_MAX, table=None
    ):
        self.types = types
        self.key = key
        self.schema = schema
        self.table = table or KeyedTable(4 << 20, None)
        self.wake_ups = RecordBuffer()
        self.output = OutputRows(schema or ["binary"])
        self.skipped = []
        encoder = row_encoder([Column(str(index), kind) for index, kind in enumerate(schema)])
        self.calls = KeyedCalls(
            on_row,
            on_timer,
            list(map(str, range(len(types)))),
            types,
            key,
            self.table,
            self.wake_ups,
            ValueCodec(pickle.dumps, pickle.loads),
            encoder,
            self.output,
            memory,
            ttl,
            self.on_error,
            self.on_unfit,
        )

    def on_error(self, error, key, argument):
        if not self.calls.may_skip:
            raise error
        self.skipped.append((key, argument))

    def on_unfit(self, key, error, is_loading):
        raise UnfitState(key, is_loading)

    def events(self, rows):
        """Encodes rows that begin with their time."""
        records = []
        for at, (time, *values) in enumerate(rows):
            key = ordered([self.types[index] for index in self.key], [values[index] for index in self.key])
            records.append(event(time, b"\0" + word(at), 0, key, row_bytes(self.types, values)))
        return block_of(records)

    def take(self, events, limit=None):
        rows = []
        offset = 0
        while offset is not None:
            offset = self.calls.run(events, limit, offset)
            rows += rows_of(self.output.batches())
        assert [row[-2:] for row in rows] == sorted({row[-2:] for row in rows})
        return [row[:-2] if self.schema else (row[1], pickle.loads(row[0])) for row in rows]

    def run(self, rows, limit=None):
        return self.take(self.events(rows), limit)


def count_rows(key, row, ctx):
    ctx.state = (ctx.state or 0) + 1
    yield ctx.state


def tell_timer(key, name, ctx):
    yield name


def setting(**times):
    def on_row(key, row, ctx):
        for name, time in times.items():
            ctx.set_timer(name, moment(time))

    return on_row


def test_rows_and_keys_of_all_types_arrive():
    rng = random.Random(0)
    types = list(VALUES)
    rows = [[rng.choice([None, *values]) for values in VALUES.values()] for _ in range(100)]
    driver = Driver(lambda key, row, ctx: [(key, row)], types=types, key=range(len(types)))
    for values, (_, (key, row)) in zip(rows, driver.run([(0, *row) for row in rows]), strict=True):
        assert repr(row) == repr({str(index): value for index, value in enumerate(values)})
        assert repr(key) == repr(tuple([value + 0.0 if type(value) is float else value for value in values]))


@pytest.mark.parametrize("kind", VALUES)
def test_a_timer_gets_its_key_after_a_restart(kind):
    values = [None, *VALUES[kind]]
    first = Driver(setting(end=5), types=[kind])
    assert first.run([(0, value) for value in values], time_word(1)) == []
    first.calls.save()
    second = Driver(None, lambda key, name, ctx: [key], types=[kind], table=first.table)
    keys = [repr(key) for _, key in second.take(b"".join(first.wake_ups.take_sorted(1 << 20)))]
    assert sorted(keys) == sorted({repr(value + 0.0 if type(value) is float else value) for value in values})


def test_the_key_of_both_zeros_is_positive():
    driver = Driver(lambda key, row, ctx: [math.copysign(1, key)], types=["float"])
    assert driver.run([(0, -0.0), (1, 0.0)]) == [(0, 1), (1, 1)]


def test_nulls_and_nans_are_keys_like_others():
    rows = [(0, value) for value in (None, math.nan, 0.0, None, -math.nan, -0.0)]
    assert [count for _, count in Driver(count_rows, types=["float"]).run(rows)] == [1, 1, 1, 2, 2, 2]


def test_state_survives_a_small_cache():
    def on_row(key, row, ctx):
        ctx.state = ctx.state or []
        ctx.state.append(row["1"])
        yield sum(ctx.state)

    rng = random.Random(0)
    rows = [(at, rng.randrange(50), at) for at in range(5000)]
    totals = dict.fromkeys(range(50), 0)
    expected = []
    for time, key, value in rows:
        totals[key] += value
        expected.append((time, totals[key]))
    driver = Driver(on_row, types=["int", "int"], memory=20_000)
    assert driver.run(rows) == expected
    assert driver.calls.count == 5000


def test_a_key_without_state_and_timers_is_deleted():
    def on_row(key, row, ctx):
        ctx.state = None if ctx.state else "some"

    driver = Driver(on_row)
    for is_stored in (True, False):
        driver.run([(0, 7)])
        driver.calls.save()
        assert bool(driver.table.get(ordered(["int"], [7]))) == is_stored


@pytest.mark.parametrize("start", [EVENT_MIN, -15, EVENT_MAX - 37])
def test_state_expires_when_its_key_has_had_no_row_for_the_ttl(start):
    rows = [(start + time, 0) for time in (0, 9, 18, 28, 37)]
    assert [count for _, count in Driver(count_rows, ttl=10).run(rows)] == [1, 2, 3, 1, 2]


def test_state_without_a_ttl_lasts_from_the_first_time_to_the_last():
    def on_row(key, row, ctx):
        ctx.state = [*(ctx.state or ()), ctx.time]
        ctx.set_timer("last", datetime.datetime.max)

    driver = Driver(on_row, lambda key, name, ctx: [ctx.state], memory=500)
    found = driver.run([(EVENT_MIN, 0), (0, 1), (EVENT_MAX, 0)])
    assert found == [(EVENT_MAX, [datetime.datetime.min, datetime.datetime.max]), (EVENT_MAX, [EPOCH])]


def test_timers_fire_after_the_rows_of_their_time_and_past_ones_at_once():
    def on_row(key, row, ctx):
        yield key
        if key == 1:
            setting(b=5, a=5, later=6, past=4, earlier=-3, cancelled=5)(key, row, ctx)
            ctx.cancel_timer("cancelled")
        ctx.cancel_timer("unknown")

    found = Driver(on_row, tell_timer).run([(5, 1), (5, 2), (7, 3)])
    assert found == [(5, 1), (5, "earlier"), (5, "past"), (5, 2), (5, "a"), (5, "b"), (6, "later"), (7, 3)]


@pytest.mark.parametrize("count", [3, 17, 200])
def test_any_number_of_timers_can_be_moved_and_cancelled(count):
    rng = random.Random(count)
    names = ["", "é", "\ud800", *map(str, range(count))][:count]
    timers = {}

    def change(ctx):
        name = rng.choice(names)
        if rng.random() < 0.2:
            timers.pop(name, None)
            ctx.cancel_timer(name)
        else:
            timers[name] = ctx.time + rng.randint(1, 300) * MICROSECOND
            ctx.set_timer(name, timers[name])

    def on_row(key, row, ctx):
        if not key:
            assert all(time >= ctx.time for time in timers.values())
            change(ctx)

    def on_timer(key, name, ctx):
        assert (ctx.time, name) == min([(time, name) for name, time in timers.items()])
        del timers[name]
        if rng.random() < 0.5:
            change(ctx)
        yield None

    rows = [(3 * at - 2000, rng.randrange(1, 99) if rng.random() < 0.05 else 0) for at in range(2000)]
    assert len(Driver(on_row, on_timer, memory=8000).run(rows)) > 3
    assert timers == {}


def test_a_timer_that_moves_on_makes_one_wake_up():
    driver = Driver(lambda key, row, ctx: ctx.set_timer("quiet", ctx.time + 500 * MICROSECOND), tell_timer)
    assert driver.run([(time, 0) for time in range(100)], time_word(100)) == []
    wake_ups = b"".join(driver.wake_ups.take_sorted(1 << 20))
    assert len(records_of(wake_ups)) == 1
    assert driver.take(wake_ups) == [(599, "quiet")]


def test_timers_of_timers_end_with_the_last_event():
    def on_timer(key, name, ctx):
        ctx.set_timer(name, ctx.time + 10 * MICROSECOND)
        yield name

    driver = Driver(setting(tick=10, far=1000), on_timer)
    driver.calls.last_event = 30
    assert driver.run([(0, 0)]) == [(10, "tick"), (20, "tick"), (30, "tick"), (1000, "far")]


def test_a_timer_that_is_set_to_its_own_time_for_ever_is_an_error():
    with pytest.raises(UserCodeError, match="keeps setting the timer 'again' of key 7"):
        Driver(setting(again=1), lambda key, name, ctx: ctx.set_timer(name, ctx.time)).run([(0, 7)])


def test_times_of_any_zone_and_class_set_timers():
    class Moment(datetime.datetime):
        pass

    times = [datetime.datetime(1970, 1, 1, 2, 0, 1, tzinfo=PLUS_TWO), Moment(1970, 1, 1, 0, 0, 1)]
    for time in (*times, datetime.datetime(1970, 1, 1, 0, 0, 1, fold=1)):
        assert repr(plain_datetime(time)) == repr(moment(10**6))
        driver = Driver(lambda key, row, ctx, time=time: ctx.set_timer("a", time), tell_timer)
        assert driver.run([(0, 0)]) == [(10**6, "a")]


@pytest.mark.parametrize("arguments", [(1, EPOCH), ("a", 5), ("a", EPOCH.date()), ("a", None)])
def test_a_timer_needs_a_name_and_a_datetime(arguments):
    with pytest.raises(TypeError, match="needs a str and a datetime"):
        Driver(lambda key, row, ctx: ctx.set_timer(*arguments)).run([(0, 0)])


def test_a_context_is_of_no_use_after_its_call():
    kept = []
    Driver(lambda key, row, ctx: kept.append(ctx)).run([(0, 0)])
    uses = [
        lambda ctx: ctx.state,
        lambda ctx: ctx.time,
        lambda ctx: setattr(ctx, "state", 1),
        lambda ctx: ctx.set_timer("a", EPOCH),
        lambda ctx: ctx.cancel_timer("a"),
    ]
    for use in uses:
        with pytest.raises(RuntimeError, match="was used after"):
            use(kept[0])


def test_a_skipped_call_leaves_no_state_timer_or_row():
    def on_row(key, row, ctx):
        ctx.state = ctx.state or []
        ctx.state.append(row["1"])
        ctx.set_timer(str(row["1"]), moment(10))
        yield list(ctx.state)
        if row["1"] < 0:
            ctx.cancel_timer("1")
            raise ValueError

    def on_timer(key, name, ctx):
        ctx.state.append(name)
        yield list(ctx.state)
        if name == "2":
            raise ValueError

    driver = Driver(on_row, on_timer, types=["int", "int"])
    driver.calls.may_skip = True
    found = driver.run([(0, 7, value) for value in (-1, 1, 2, 3, -2)])
    assert [state for _, state in found] == [[1], [1, 2], [1, 2, 3], [1, 2, 3, "1"], [1, 2, 3, "1", "3"]]
    assert driver.skipped == [(7, {"0": 7, "1": -1}), (7, {"0": 7, "1": -2}), (7, "2")]


def test_a_row_that_python_cannot_hold_can_be_skipped():
    driver = Driver(count_rows, types=["int", "date"])
    driver.calls.may_skip = True
    key = ordered(["int"], [7])
    events = [event(days, b"\0", 0, key, row_bytes(["int", "int"], (7, days))) for days in (-(10**9), 0)]
    assert driver.take(block_of(events)) == [(0, 1)]
    assert len(driver.skipped) == 1


def test_results_of_all_types_are_encoded():
    rng = random.Random(0)
    rows = [tuple([rng.choice([None, *values]) for values in VALUES.values()]) for _ in range(50)]
    dicts = [{str(at): value for at, value in enumerate(row) if value is not None or at % 2} for row in rows]
    assert repr(Driver(lambda key, row, ctx: dicts, schema=list(VALUES)).run([(0, 0)])) == repr(rows)


def test_results_are_converted_to_their_declared_types():
    result = {"0": 3, "1": datetime.datetime(1970, 1, 1, 2, tzinfo=PLUS_TWO), "2": decimal.Decimal("1.5")}
    found = Driver(lambda key, row, ctx: result, schema=["float", "timestamp", "decimal(2)"]).run([(0, 0)])
    assert repr(found) == repr([(3.0, EPOCH, decimal.Decimal("1.50"))])


@pytest.mark.parametrize(
    ("result", "message"),
    [(5, "returned int"), ("text", "returned str"), ([5], "must yield dicts"), ({"0": 1, "x": 2}, "'x' is not in")],
)
def test_results_that_are_no_rows_are_refused(result, message):
    with pytest.raises(YieldError, match=message):
        Driver(lambda key, row, ctx: result, schema=["int"]).run([(0, 0)])


@pytest.mark.parametrize(
    ("kind", "value"),
    [("int", 2**63), ("int", "1"), ("int", 1.5), ("bool", 2), ("string", "\ud800"), ("binary", 1), ("date", 5)],
)
def test_a_value_of_another_type_fails_its_call(kind, value):
    driver = Driver(lambda key, row, ctx: [{}, {"0": value}] if key else {}, schema=[kind])
    driver.calls.may_skip = True
    assert driver.run([(0, 1), (0, 0)]) == [(None,)]
    assert driver.skipped == [(1, {"0": 1})]


def test_an_encoder_needs_a_name_for_each_column():
    with pytest.raises(ValueError, match="1 names for 2 columns"):
        RowEncoder(["a"], ["int", "int"], None)


def test_the_rows_of_a_call_and_the_state_of_a_key_are_bounded():
    with pytest.raises(BudgetError, match="one call for key 7 has yielded"):
        Driver(lambda key, row, ctx: itertools.repeat(bytes(1000))).run([(0, 7)])
    with pytest.raises(BudgetError, match="the state of key 7 has"):
        Driver(lambda key, row, ctx: setattr(ctx, "state", bytes(2 << 20))).run([(0, 7)])


def test_a_state_that_cannot_be_pickled_is_reported_with_its_key():
    with pytest.raises(UnfitState) as caught:
        Driver(lambda key, row, ctx: setattr(ctx, "state", threading.Lock())).run([(0, 7)])
    assert caught.value.args == (7, False)


def test_damaged_timers_and_states_are_errors():
    def on_row(key, row, ctx):
        ctx.state = "some state"
        setting(first=5, second=6)(key, row, ctx)

    key = ordered(["int"], [7])
    first = Driver(on_row)
    first.run([(0, 7)], time_word(1))
    first.calls.save()
    value = first.table.get(key)
    for size in range(9, len(value)):
        driver = Driver(count_rows)
        driver.table.put(key, value[:size])
        with pytest.raises((CorruptionError, UnfitState)):
            driver.run([(1, 7)])


def test_damaged_events_raise_nothing_but_corruption_errors():
    types = ["binary", "int"]
    first = Driver(setting(end=5), types=types, key=(0, 1))
    events = first.events([(at, b"a\0b", at) for at in range(3)])
    first.take(events, time_word(3))
    events += b"".join(first.wake_ups.take_sorted(1 << 20))
    errors = 0
    for block in damaged_copies(events, random.Random(0), 500):
        try:
            Driver(setting(end=5), lambda key, name, ctx: None, types=types, key=(0, 1)).take(block)
        except CorruptionError:
            errors += 1
    assert errors > 50
