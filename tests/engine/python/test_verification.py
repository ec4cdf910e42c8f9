"""``verify=True``: counterexamples are found and shown, and whatever keeps its promise passes untouched."""

import functools

import pytest
from each import each

import mrcore as mr
from mrcore.engine.aggregates.function_aggregates import Reduce
from mrcore.engine.context import Context
from mrcore.engine.operators.program import Shuffle
from mrcore.engine.python.verification import STATES_MAX, VALUES_MAX, is_verifiable, tried_again, verify_and_fold
from mrcore.errors import UserCodeError
from mrcore.kernels.python.codec import State


def verified(shuffle, key, values, ctx):
    """The values that a fold sees, behind the sample that the reduce task gets."""
    sample, *seen = verify_and_fold(shuffle, key, values, ctx, lambda each: each)
    assert type(sample) is State
    assert list(sample) == seen[:VALUES_MAX]
    return seen


@pytest.fixture
def ctx():
    return Context(0, "map", lambda kind, text: None)


def combining(function):
    return Shuffle(combine=lambda key, values, ctx: [(key, function(list(values)))])


def own(add, merge, finish=None, zero=0, **promises):
    return Shuffle(mr.Aggregate(zero, add, merge, finish, **promises))


SOUND = {
    "sum": combining(sum),
    "max": combining(max),
    "concatenation": combining(lambda values: "".join(map(str, values))),
    "one by one": Shuffle(combine=lambda key, values, ctx: ((key, value) for value in values)),
    "native": Shuffle(mr.Sum()),
    "none": Shuffle(),
    "lambda": Shuffle(Reduce(lambda a, b: a + b)),
    "aggregate": own(lambda s, v: s + v, lambda a, b: a + b, commutative=True),
    "set": own(lambda s, v: s | {v}, lambda a, b: a | b, sorted, set, commutative=True, idempotent=True),
    "about": own(lambda s, v: s + v / 3, lambda a, b: a + b, commutative=True, exact=False),
}
BROKEN = {  # each with what is said of it
    "mean": (combining(lambda values: sum(values) / len(values)), "combine() is not associative"),
    "count": (combining(len), "combine() is not associative"),
    "again": (combining(lambda values: sum(values) + 1), "combine() is not associative"),
    "pairs": (
        own(lambda s, v: [*s, v], lambda a, b: a + b if len(b) > 1 or len(a) < 2 else a, zero=list),
        "the aggregate is not associative",
    ),
    "minus": (Shuffle(Reduce(lambda a, b: a - b)), "the aggregate is not associative"),
    "merge": (own(lambda s, v: s + v, lambda a, b: a), "the aggregate is not associative"),
    "order": (own(lambda s, v: [*s, v], lambda a, b: a + b, zero=list, commutative=True), "is not commutative"),
    "twice": (own(lambda s, v: s + v, lambda a, b: a + b, commutative=True, idempotent=True), "is not idempotent"),
}
VALUES = [3, 1, 4, 1, 5, 9, 2, 6]


@each("many", [1, 2, VALUES_MAX - 1, VALUES_MAX, VALUES_MAX + 1, len(VALUES)])
@each("name", SOUND)
def test_verifying_a_correct_aggregate_passes_all_values_in_order(ctx, name, many):
    assert list(verified(SOUND[name], "k", iter(VALUES[:many]), ctx)) == VALUES[:many]


@each("name", BROKEN)
def test_a_counterexample_is_shown(ctx, name):
    shuffle, said = BROKEN[name]
    with pytest.raises(UserCodeError) as caught:
        verified(shuffle, "the key", iter(VALUES), ctx)
    text = str(caught.value)
    assert said in text and "key 'the key': " in text and text.endswith(": fix or remove the function")
    assert "3" in text and "\n" not in text


def test_a_single_value_passes_most_verification_checks(ctx):
    """That a state may be merged with itself, and that a combiner may be called on what it made."""
    for name, (shuffle, _) in BROKEN.items():
        if name not in ("again", "twice"):
            assert list(verified(shuffle, 1, iter([7]), ctx)) == [7]


def test_verification_does_not_mutate_values(ctx):
    def merge(a, b):
        a.extend(b)
        return a

    values = [[1], [2], [3]]
    assert list(verified(Shuffle(Reduce(merge)), 1, iter(values), ctx)) == [[1], [2], [3]]


def test_a_long_value_is_cut_short(ctx):
    shuffle = combining(lambda values: str(len(values)) * 10_000)
    with pytest.raises(UserCodeError) as caught:
        verified(shuffle, 1, iter(["x" * 10_000, "y" * 10_000, "z"]), ctx)
    assert len(str(caught.value)) < 2000


class Counted(mr.MapReduce):
    """Its functions count how often they are called."""

    def map(self, record, ctx):
        yield 1, int(record)

    def combine(self, key, values, ctx):
        ctx.counter("combined").add()
        yield key, sum(values)

    def reduce(self, key, values, ctx):
        ctx.counter("reduced").add()
        yield key, sum(values)


def test_verification_does_not_change_job_counters(tmp_path):
    (tmp_path / "in").write_text("1\n2\n3\n4\n")
    run = functools.partial(mr.run, Counted, str(tmp_path / "in"), executor=mr.Inline())
    plain = run()
    looked = run(verify=True)
    assert list(plain.read()) == list(looked.read()) == [(1, 10)]
    larger = {"map_bytes", "fetched_bytes", "merged_bytes"}  # by the samples
    assert {k: v for k, v in plain.counters.items() if k not in larger} == {
        k: v for k, v in looked.counters.items() if k not in larger
    }


def in_parts(shuffle, parts, ctx):
    """What a reduce task gets of a key whose values several map tasks had."""
    fold = (
        shuffle.aggregate.fold
        if shuffle.combine is None
        else lambda each: [value for _, value in shuffle.combine("k", each, ctx)]
    )
    return [state for part in parts for state in verify_and_fold(shuffle, "k", part, ctx, fold)]


@each("name", [name for name in BROKEN if name != "twice"])
def test_single_values_from_separate_tasks_are_verified_together(ctx, name):
    shuffle, said = BROKEN[name]
    states = [State([1]), 1, State([2]), 2]
    if name != "again":  # which its first value shows
        states = in_parts(shuffle, [[value] for value in VALUES], ctx)
    with pytest.raises(UserCodeError, match=said.replace("(", r"\(").replace(")", r"\)")):
        tried_again(shuffle, "k", states, ctx)


@each("cut", range(1, len(VALUES)))
@each("name", [name for name in SOUND if is_verifiable(SOUND[name])])
def test_a_reduce_task_sees_the_states_without_the_samples(ctx, name, cut):
    states = in_parts(SOUND[name], [VALUES[:cut], VALUES[cut:]], ctx)
    assert list(tried_again(SOUND[name], "k", states, ctx)) == [one for one in states if type(one) is not State]


def test_a_reduce_task_looks_for_values_among_a_few_states_only(ctx):
    states = [State([1]), *range(STATES_MAX), State([2]), 5]
    shuffle = combining(lambda values: 1 / 0)
    assert list(tried_again(shuffle, "k", iter(states), ctx)) == [*range(STATES_MAX), 5]


DROPS = mr.Aggregate(0, lambda state, value: state + value, lambda state, later: state)
PAIRS = [("a", value) for value in (1, 2, 3, 4, 5)]


class Means(mr.MapReduce):
    """A mean of means; the lines are numbers."""

    def map(self, record, ctx):
        yield "key", float(record)

    def combine(self, key, values, ctx):
        values = list(values)
        yield key, sum(values) / len(values)

    reduce = combine


@each("behind", [lambda data: data, lambda data: data.map(lambda pair: pair), lambda data: data.partition_by(2)])
def test_a_wrong_merge_is_found_among_items_each_in_a_task_of_its_own(behind):
    with pytest.raises(UserCodeError, match=r"not associative: key 'a': the values \[1, 2, 3, 4, 5\]"):
        behind(mr.from_items(PAIRS).verify()).reduce_by_key(DROPS).collect(mr.Inline())
    with pytest.raises(UserCodeError, match="not associative"):
        mr.from_items(PAIRS).reduce_by_key(DROPS).verify().collect(mr.Inline())


def test_a_wrong_combiner_is_found_among_files_of_one_line(tmp_path):
    for index, number in enumerate([120, 300, 15]):
        (tmp_path / str(index)).write_text(f"{number}\n")
    with pytest.raises(UserCodeError, match=r"combine\(\) is not associative: key 'key'"):
        mr.run(Means, tmp_path, split="file", executor=mr.Inline(), verify=True)


def test_verification_does_not_change_the_result():
    longest = mr.Aggregate("", lambda s, v: max(s, v, key=len), lambda a, b: max(a, b, key=len))
    pairs = [(n % 7, "x" * (n * 31 % 50)) for n in range(500)]
    data = mr.from_items(pairs).reduce_by_key(longest)
    assert data.verify().collect(mr.Inline()) == data.collect(mr.Inline())
