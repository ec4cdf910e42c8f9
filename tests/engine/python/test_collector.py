"""One map task's pairs: through table and buffer into runs, folded on the way, whatever is full when."""

import os
import random
from collections import defaultdict

import numpy as np
import pytest
from each import each

from mrcore.engine.aggregates import Count, Max, Mean, Sum
from mrcore.engine.aggregates.list_aggregates import Collect
from mrcore.engine.context import Context
from mrcore.engine.operators.program import Program, Shuffle
from mrcore.engine.python.collector import Collector, PairStore, scheme_of, value_of
from mrcore.engine.value_pickles import loads
from mrcore.errors import UserCodeError
from mrcore.kernels.python.chain import Chain
from mrcore.kernels.python.codec import decode_key
from mrcore.kernels.python.groups import read_groups
from mrcore.storage.intermediate.runfile import RunReader, RunWriter

LEAST = 4 << 20


class Taken:
    """Runs a collector over pairs and reads back what it wrote."""

    def __init__(self, path, shuffle, pairs, *, partitions=1, memory=LEAST, store=None, verify=False, task=0):
        program = Program(shuffle=shuffle, verify=verify)
        self.ctx = Context(task, "map", lambda kind, text: None)
        self.store = store or PairStore(scheme_of(program, partitions, memory))
        with RunWriter(path, partitions, kind="values", sync=False, disk=None) as run:
            self.collector = Collector(self.store, program, self.ctx, run, lambda: "here")
            Chain([], self.collector.sink).push_all(pairs, "test")
            self.collector.finish()
        self.parts = []
        with RunReader(path) as reader:
            self.segments = reader.check_footer()
            for p in range(partitions):
                found = defaultdict(list)
                for segment in reader.segments(p):
                    for key, values in read_groups(reader.blocks(segment), loads):
                        found[key] += values
                self.parts.append(found)

    def groups(self):
        """Key and values, of all partitions."""
        kinds = self.collector.keys.type
        return {decode_key(key, kinds): values for part in self.parts for key, values in part.items()}


@pytest.fixture
def path(tmp_path):
    return os.fsencode(tmp_path / "run")


def numbers(count, keys, seed=1):
    draw = random.Random(seed)
    return [(f"key {draw.randrange(keys)}", draw.randrange(-9, 9)) for _ in range(count)]


def sums(pairs):
    found = defaultdict(int)
    for key, value in pairs:
        found[key] += value
    return found


@pytest.mark.sampled(4)
@pytest.mark.parametrize(("count", "keys"), [(0, 1), (1, 1), (1000, 10), (300_000, 100), (400_000, 200_000)])
def test_sums_in_the_table_are_correct_with_and_without_spills(path, count, keys):
    pairs = numbers(count, keys)
    taken = Taken(path, Shuffle(aggregate=Sum()), pairs)
    assert {key: sum(values) for key, values in taken.groups().items()} == sums(pairs)
    assert (taken.collector.spills > 0) == (keys == 200_000)


def test_one_flush_of_the_table_writes_each_key_once(path):
    pairs = numbers(100_000, 5000)
    taken = Taken(path, Shuffle(aggregate=Sum()), pairs)
    assert taken.collector.writer.added == 0
    assert {key: len(values) for key, values in taken.groups().items()} == dict.fromkeys(sums(pairs), 1)


def test_values_that_bypass_the_table_are_folded_with_those_in_it(path):
    """Of each key there is one state, though its values came in two ways."""
    large = 1 << 70
    pairs = [(key, value) for key in "abc" for value in (1, large, 2, large)]
    taken = Taken(path, Shuffle(aggregate=Sum()), pairs)
    assert taken.collector.writer.added == 6
    assert len(taken.segments) == 1
    assert taken.groups() == {key: [3 + 2 * large] for key in "abc"}


def test_a_store_serves_task_after_task(path, tmp_path):
    first = Taken(path, Shuffle(aggregate=Sum()), [("a", 1), ("b", 2.5)])
    second = Taken(os.fsencode(tmp_path / "next"), Shuffle(aggregate=Sum()), [("a", 5)], store=first.store)
    assert second.groups() == {"a": [5]}


@pytest.mark.sampled(4)
@pytest.mark.parametrize("aggregate", [Sum(), Mean()], ids=["sum", "mean"])
@pytest.mark.parametrize(
    ("count", "keys", "least", "most"),
    [  # states and values that reach the buffer
        (0, 1, 0, 0),
        (1, 1, 1, 1),
        (100_000, 100, 100, 100),  # the table holds them all
        (90_000, 200_000, 70_000, 90_000),  # it is given up after a trial
        pytest.param(400_000, 45_000, 80_000, 250_000, marks=pytest.mark.slow),  # it is full now and then
    ],
)
def test_floats_are_added_up_before_the_buffer(tmp_path, aggregate, count, keys, least, most):
    draw = random.Random(count)
    pairs = [(f"key {draw.randrange(keys)}", draw.choice([0.1, 1e-3, 1e9]) * draw.random()) for _ in range(count)]
    path = os.fsencode(tmp_path / f"{aggregate} {count}")
    taken = Taken(path, Shuffle(aggregate=aggregate), pairs, memory=64 << 20)
    groups = defaultdict(list)
    for key, value in pairs:
        groups[key].append(value)
    found = taken.groups()
    assert found.keys() == groups.keys()
    assert all(aggregate.result(found[key]) == aggregate.result(values) for key, values in groups.items())
    assert taken.collector.writer.pairs == count
    assert least <= taken.collector.writer.added <= most
    assert taken.collector.memory_peak < 64 << 20


def test_floats_and_other_numbers_of_one_key_come_together(tmp_path):
    long = "x" * 5000
    pairs = [(key, value) for value in (0.5, 1, 2.5, 1 << 70, -(1 << 70), True) for key in ("a", long, "b")]
    for at, place in enumerate((None, lambda key, partitions: len(key))):
        path = os.fsencode(tmp_path / str(at))
        taken = Taken(path, Shuffle(aggregate=Mean(), place=place), pairs, memory=64 << 20, partitions=2)
        assert sum(len(part) for part in taken.parts) == 3
        assert {Mean().result(values) for part in taken.parts for values in part.values()} == {5 / 6}


def test_a_table_of_floats_serves_task_after_task(path, tmp_path):
    first = Taken(path, Shuffle(aggregate=Sum()), [("a", 0.5), ("b", 1e300), ("b", 1e-300)], memory=64 << 20)
    second = Taken(os.fsencode(tmp_path / "next"), Shuffle(aggregate=Sum()), [("b", 0.25)] * 2, store=first.store)
    assert (first.groups(), second.groups()) == ({"a": [0.5], "b": [1e300, 1e-300]}, {"b": [0.5]})


@pytest.mark.parametrize("aggregate", [Count(), Max(), Mean(), Collect()], ids=repr)
def test_each_run_has_one_state_of_a_key_or_its_values(path, aggregate):
    pairs = numbers(2000, 20)
    taken = Taken(path, Shuffle(aggregate=aggregate), pairs)
    counted = {key: sum(1 for other, _ in pairs if other == key) for key in sums(pairs)}
    for key, values in taken.groups().items():
        assert len(values) == (counted[key] if isinstance(aggregate, Collect) else 1)


def test_without_an_aggregate_values_keep_their_order_through_spills(path):
    pairs = [(f"key {i % 700}", (i, "x" * (i % 50))) for i in range(120_000)]
    taken = Taken(path, Shuffle(), pairs)
    assert taken.collector.spills > 0
    wanted = defaultdict(list)
    for key, value in pairs:
        wanted[key].append(value)
    assert taken.groups() == wanted


def test_a_combiner_is_called_for_each_key_of_a_run(path):
    calls = []

    def combine(key, values, ctx):
        calls.append(key)
        yield key, sum(values)

    pairs = numbers(5000, 30)
    taken = Taken(path, Shuffle(combine=combine), pairs)
    assert {key: sum(values) for key, values in taken.groups().items()} == sums(pairs)
    assert sorted(calls) == sorted(sums(pairs))


def test_a_function_chooses_the_partition(path):
    pairs = numbers(5000, 30)
    taken = Taken(path, Shuffle(place=lambda key, parts: len(key) + 7), pairs, partitions=5)
    for p, part in enumerate(taken.parts):
        assert all((len(key) - 2 + 7) % 5 == p for key in part)
    assert sum(len(values) for part in taken.parts for values in part.values()) == 5000


def test_a_partition_that_is_no_int_is_refused(path):
    for place in ("1", 1.0, None):
        with pytest.raises(TypeError, match=f"an int, got {type(place).__name__}"):
            Taken(path, Shuffle(place=lambda key, parts, place=place: place), [("a", 1)], partitions=2)


@pytest.mark.parametrize("place", [True, np.int64(-1), np.uint8(3), 2**200 + 1])
def test_any_int_like_value_is_accepted_as_a_partition(path, place):
    taken = Taken(path, Shuffle(place=lambda key, parts: place), [("a", 1)], partitions=2)
    assert [list(part) for part in taken.parts] == [[], [b"\0\1a"]]


def test_verify_looks_at_groups_on_their_way(path):
    def last(key, values, ctx):
        yield key, next(iter(values)) - sum(values)

    with pytest.raises(UserCodeError, match="associative"):
        Taken(path, Shuffle(combine=last), [("a", value) for value in (5, 1, 2, 7)], verify=True)


@each("pair", [None, ("a",), ("a", 1, 2), ["a", 1, 2], "ab"])
def test_a_combiner_must_yield_pairs(pair):
    with pytest.raises(TypeError, match="yield \\(key, value\\) pairs"):
        value_of(pair, "a")


@each("key", ["b", b"a", 1, ("a",)])
def test_a_combiner_keeps_the_key(key):
    with pytest.raises(ValueError, match="a combiner must keep the key"):
        value_of((key, 1), "a")
    assert value_of(("a", 1), "a") == 1
