"""Sums that users spell themselves, and counted ones: which functions are recognized, and that no result changes."""

import functools
import operator
import random
import sys
import types
from collections import defaultdict

import pytest

import mrcore as mr
from mrcore.engine.aggregates.function_aggregates import Reduce
from mrcore.engine.operators.program import Shuffle
from mrcore.engine.python import collector
from mrcore.engine.python.sum_detection import is_addition, is_group_sum
from mrcore.kernels.python.codec import State
from tests.engine.python.test_collector import Taken


@pytest.fixture(autouse=True)
def untraced(monkeypatch):
    monkeypatch.setattr(sys, "gettrace", lambda: None)  # for runs under coverage


def method(body, **names):
    exec(f"def reduce(job, word, counts, _):\n {body}", names)
    return types.MethodType(names["reduce"], object())


def test_only_functions_that_do_nothing_but_add_are_recognized():
    assert all(map(is_addition, [operator.add, lambda x, y: x + y, lambda x, y: y + x]))
    assert not any(map(is_addition, [max, lambda a, b: a + a, lambda a, b: a - b, lambda a, b, c: a + b]))
    loop = "n = {}\n for count in counts:\n  n += count\n yield word, n"
    for body in ("yield word, sum(counts)", '"""Adds."""\n return word, sum(counts)', loop.format(0)):
        assert is_group_sum(method(body)), body
    others = [
        "yield sum(counts), word",
        "yield word, list(counts)",
        "yield word, sum(counts, 1)",
        "yield _, sum(counts)",
    ]
    for body in (*others, loop.format(0.0), loop.format(1), loop.format(False)):
        assert not is_group_sum(method(body)), body
    assert not is_group_sum(method("yield word, sum(counts)", sum=max))


class Summed(mr.MapReduce):
    def map(self, pair, ctx):
        yield pair

    def reduce(self, key, values, ctx):
        yield key, sum(values)


class Combined(Summed):
    combine = Summed.reduce


class Listed(Summed):
    def combine(self, key, values, ctx):
        for value in values:
            yield key, value

    def reduce(self, key, values, ctx):
        yield key, list(values)


def random_pairs(draw, others):
    """Returns a long run of ones, and then ones among other values."""
    keys = ["a", "слово", "a longer key than fifteen bytes", "k" * 5000, *map(str, range(20))]
    pairs = [(draw.choice(keys), 1) for _ in range(draw.randrange(200, 400))]
    return [*pairs, *[(draw.choice(keys), draw.choice([1, *others])) for _ in range(200)], ("last", others[-1])]


@pytest.mark.parametrize("others", [[1], [-3, 1 << 62, 1 << 70], [7, True], [2, 0.5]])
@pytest.mark.parametrize("memory", ["16MiB", pytest.param("1GiB", marks=pytest.mark.slow)])
def test_every_function_gets_what_it_would_without_the_table(monkeypatch, others, memory):
    monkeypatch.setattr(collector, "SAMPLE_PAIRS", 50)
    draw = random.Random(1)
    tasks = [random_pairs(draw, others), random_pairs(draw, others)]
    pairs = mr.from_items(tasks[0]).union(mr.from_items(tasks[1]))
    groups = defaultdict(list)
    for key, value in tasks[0] + tasks[1]:
        groups[key].append(value)
    for dataset, fold in [
        (pairs.map_reduce(Summed), sum),
        (pairs.map_reduce(Combined), sum),
        (pairs.map_reduce(Listed), list),
        (pairs.group_by_key().filter(lambda pair: any(pair[1])).map_values(list), list),
        (pairs.reduce_by_key(operator.add), functools.partial(functools.reduce, operator.add)),
        (pairs.reduce_by_key(lambda a, b: b), operator.itemgetter(-1)),
    ]:
        expected = [(key, fold(groups[key])) for key in sorted(groups)]
        assert repr(dataset.collect(mr.Inline(memory=memory))) == repr(expected)


def test_ones_after_a_float_of_another_task_are_added_one_by_one():
    ones = mr.from_items([30_000]).flat_map(lambda count: [("key", 1)] * count)
    pairs = mr.from_items([("key", 2.0**53)]).union(ones)
    assert pairs.map_reduce(Summed).collect(mr.Inline()) == [("key", sum([2.0**53, *[1] * 30_000]))]


@pytest.mark.parametrize("large", [("key", b"x" * (10 << 20)), ("k" * (10 << 20), 1)], ids=["value", "key"])
def test_a_large_pair_gets_the_memory_of_the_table(tmp_path, large):

    taken = Taken(bytes(tmp_path / "run"), Shuffle(), [*[("word", 1)] * 30_000, large], memory=16 << 20)
    assert taken.groups() == {"word": [*[1] * 20_000, State([10_000])], large[0]: [large[1]]}


def test_floats_are_rounded_alike_in_the_first_task_of_a_worker_and_in_a_later_one(tmp_path):
    shuffle = Shuffle(Reduce(operator.add))
    pairs = [(number % 50, number**0.5) for number in range(30_000)]
    first = Taken(bytes(tmp_path / "first"), shuffle, pairs, memory=16 << 20, task=1)
    later = Taken(bytes(tmp_path / "later"), shuffle, pairs, store=first.store, task=1)
    expected = {key: [functools.reduce(operator.add, [value for _, value in pairs[key::50]])] for key in range(50)}
    assert first.groups() == later.groups() == expected


@pytest.mark.parametrize("memory", [32 << 20, 1 << 30])
def test_a_task_that_does_not_spill_folds_in_one_go_with_any_memory(tmp_path, memory):
    key = "k" * 200
    values = [*[1] * 30_000, *[0.1] * 3000]
    pairs = [(key, value) for value in values]
    taken = Taken(bytes(tmp_path / "run"), Shuffle(Reduce(operator.add)), pairs, memory=memory, task=1)
    assert taken.groups() == {key: [functools.reduce(operator.add, values)]}


def test_stop_iteration_in_a_fold_names_the_line_of_the_user():
    with pytest.raises(mr.UserCodeError, match=r"StopIteration at .*test_sum_detection\.py"):
        mr.from_items([("a", 1), ("a", 2)]).reduce_by_key(lambda a, b: next(iter([]))).collect(mr.Inline())


class SummedTwice(mr.MapReduce):
    combine = mr.Sum()

    def map(self, pair, ctx):
        yield pair

    def reduce(self, key, values, ctx):
        yield key, sum(values)


@pytest.mark.sampled(3)
@pytest.mark.parametrize("values", [[1, 2], [2**62] * 2, [2**61] * 10, [1, 2, 0.5, 3], [1, 2**70, 1], [True, 1]])
@pytest.mark.parametrize("key", ["t\tb", None])
def test_reduce_tasks_keep_the_ints_before_an_overflow_or_another_value(tmp_path, key, values):
    pairs = mr.from_items([("a", 1), *[(key, value) for value in values]])
    for sums in (pairs.reduce_by_key(operator.add), pairs.reduce_by_key(mr.Sum()), pairs.map_reduce(SummedTwice())):
        result = sums.write_tsv(f"{tmp_path}/out/", executor=mr.Inline(), overwrite=True)
        assert list(result.read()) == [("a", 1), (key, sum(values))]
