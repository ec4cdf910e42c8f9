"""Aggregates: what each makes of values, against plain Python, in whatever grouping a job folds them."""

import fractions
import functools
import itertools
import math
import random

import pytest
import reference
from aggregates_reference import aggregated as column_aggregate
from each import each
from hypothesis import given, settings
from hypothesis import strategies as st

import mrcore as mr
from mrcore.engine.aggregates import check_aggregate
from mrcore.engine.aggregates.function_aggregates import Reduce
from mrcore.engine.aggregates.value_aggregates import bucket_of
from mrcore.engine.value_pickles import dumps, loads
from mrcore.errors import UsageError
from mrcore.kernels.python.chain import Chain, YieldError
from mrcore.kernels.python.codec import KeyCodec, ValueCodec, decode_values, encode_values
from mrcore.kernels.python.fold import Folder, fold_blocks
from mrcore.kernels.python.groups import read_groups
from mrcore.kernels.python.output import Output, elements_of
from mrcore.kernels.python.reduce import Reducer
from mrcore.kernels.python.user_folds import StatesFolder

NUMBERS = st.one_of(st.integers(), st.integers(-(1 << 70), 1 << 70), st.floats(allow_nan=False, allow_infinity=False))


class Counter:
    records = 0


def block_of(values):
    """A block with one group: a record for every two values."""
    pieces = [values[at : at + 2] for at in range(0, len(values), 2)]
    return reference.encode_bytes_records([(b"key", encode_values(piece, dumps)) for piece in pieces])


def by_python(aggregate):
    return StatesFolder(aggregate.fold, ValueCodec(dumps, loads))


def states_of(aggregate, values):
    """What a map task writes for a group: a block."""
    codec = ValueCodec(dumps, loads)
    fold = Folder(aggregate.native, codec) if aggregate.native else by_python(aggregate)
    return b"".join(map(bytes, fold_blocks([block_of(values)], 1 << 16, fold, Counter())))


def result_of(aggregate, blocks):
    """What a reduce task makes of a group's blocks."""
    made = []
    codec = ValueCodec(dumps, loads)
    output = Output(lambda view: made.extend(elements_of(bytes(view), loads)), codec, columns=0, keyed=True)
    fold = Folder(aggregate.native, codec) if aggregate.native else aggregate.result
    reducer = Reducer(blocks, KeyCodec("b"), codec, Chain([], output), output, fold=fold)
    while reducer.run(100):
        pass
    output.finish()
    ((key, value),) = made
    assert key == b"key"
    return value


def aggregated(aggregate, values, cuts=()):
    """The aggregate of values that are folded in the parts that the cuts make, of which some are empty."""
    if aggregate.ones:
        values = [1] * len(values)
    borders = [0, *sorted(cut % (len(values) + 1) for cut in cuts), len(values)]
    parts = [values[a:b] for a, b in itertools.pairwise(borders) if a < b]
    return result_of(aggregate, [states_of(aggregate, part) for part in parts])


def same(a, b):
    return type(a) is type(b) and (a == b or (a != a and b != b))


def exact_sum(values):
    """The sum as it is documented: of ints exact, with floats the nearest float, beyond all of them an infinity."""
    if all(type(value) is int for value in values):
        return sum(values)
    total = sum(map(fractions.Fraction, values))
    return rounded(total)


def rounded(total):
    try:
        return total.numerator / total.denominator
    except OverflowError:
        return math.inf if total > 0 else -math.inf


def exact_mean(values):
    return rounded(sum(map(fractions.Fraction, values)) / len(values))


AGGREGATES = {
    "Sum": (mr.Sum(), exact_sum),
    "Count": (mr.Count(), len),
    "Mean": (mr.Mean(), exact_mean),
    "Min": (mr.Min(), min),
    "Max": (mr.Max(), max),
    "First": (mr.First(), lambda values: values[0]),
    "Collect": (mr.Collect(), list),
    "TopK": (mr.TopK(3), lambda values: sorted(values, reverse=True)[:3]),
    "TopK by key": (mr.TopK(2, key=abs), lambda values: sorted(values, key=abs, reverse=True)[:2]),
    "Var": (mr.Var(), lambda values: column_aggregate("var", values)),
    "Std": (mr.Std(), lambda values: column_aggregate("std", values)),
    "Distinct": (mr.Distinct(), lambda values: len(set(values))),
    "Quantile": (mr.Quantile(0.9), lambda values: column_aggregate("quantile", values, 0.9)),
    "Quantile between": (
        mr.Quantile(0.3, interpolate=True),
        lambda values: column_aggregate("quantile_cont", values, 0.3),
    ),
    "Quantile approx": (
        mr.Quantile(0.9, approx=True),
        lambda values: bucket_of(column_aggregate("quantile", values, 0.9)),
    ),
    "Reduce": (Reduce(max), max),
    "Aggregate": (mr.Aggregate(list, lambda s, v: [*s, v], lambda a, b: a + b, tuple), tuple),
}


@pytest.mark.slow
@each("name", AGGREGATES)
def test_any_grouping_gives_what_plain_python_does(name):
    aggregate, wanted = AGGREGATES[name]

    @settings(max_examples=60, deadline=None, database=None, derandomize=True)
    @given(st.lists(NUMBERS, min_size=1, max_size=12), st.lists(st.integers(0, 12), max_size=4))
    def check(values, cuts):
        found = aggregated(aggregate, values, cuts)
        expected = wanted(values)
        assert same(found, expected), (values, cuts)

    check()


def stored(aggregate, values):
    """What a map task stores for a group."""
    block = states_of(aggregate, [1] * len(values) if aggregate.ones else values)
    return b"".join(data for _, data in reference.decode_bytes_records(block))


@pytest.mark.slow
@each("name", AGGREGATES)
def test_adding_values_one_by_one_gives_the_states_and_results_of_whole_groups(name):
    aggregate, wanted = AGGREGATES[name]

    def state_of(values):
        return functools.reduce(aggregate.add, values, aggregate.zero())

    @settings(max_examples=40, deadline=None, database=None, derandomize=True)
    @given(st.lists(NUMBERS, min_size=1, max_size=8), st.integers(1, 8))
    def check(values, cut):
        a = values[:cut]
        b = values[cut:]
        assert aggregate.encode(state_of(values)) == stored(aggregate, values)
        assert list(aggregate.fold(values)) == decode_values(stored(aggregate, values), loads)
        assert same(aggregate.finish(aggregate.merge(state_of(a), state_of(b))), wanted(values))
        both = aggregate.encode(state_of(a)) + (aggregate.encode(state_of(b)) if b else b"")
        assert same(aggregate.finish(aggregate.decode(both)), wanted(values))
        assert same(aggregate.result(decode_values(both, loads)), wanted(values))

    check()


def test_each_aggregate_has_a_defined_result_for_no_values():
    nothing = {name: aggregate.finish(aggregate.zero()) for name, (aggregate, _) in AGGREGATES.items()}
    assert {name for name, value in nothing.items() if value is None} == {
        "Mean",
        "Min",
        "Max",
        "First",
        "Reduce",
        "Var",
        "Std",
        "Quantile",
        "Quantile between",
        "Quantile approx",
    }
    assert [nothing[name] for name in ("Sum", "Count", "Distinct", "Collect", "TopK")] == [0, 0, 0, [], []]
    for name, (aggregate, wanted) in AGGREGATES.items():
        empty = aggregate.decode(aggregate.encode(aggregate.zero()))
        assert same(aggregate.finish(aggregate.merge(empty, aggregate.add(aggregate.zero(), 5))), wanted([5])), name


def test_correlation_does_not_depend_on_the_grouping():
    rng = random.Random(3)
    for count in (1, 2, 3, 50):
        x = [rng.choice([rng.randrange(9), rng.gauss(0, 1e-9)]) for _ in range(count)]
        pairs = [(one, rng.choice([1e300, 2, 0.1])) for one in x]
        for cuts in ([], [1], [1, count // 2]):
            assert same(aggregated(mr.Corr(), pairs, cuts), column_aggregate("corr", pairs))
    straight = [(value, 3 - 2 * value) for value in range(5)]
    assert (aggregated(mr.Corr(), straight), aggregated(mr.Corr(), [(1, 2), (1, 3)])) == (-1.0, None)
    assert math.isnan(aggregated(mr.Corr(), [(1, 2), (math.inf, 3)]))
    with pytest.raises(YieldError, match="Corr needs numbers, got str"):
        aggregated(mr.Corr(), [("a", 1)])


def test_an_estimate_of_distinct_values_is_near_and_the_same_in_any_grouping():
    values = [f"{number % 5000}" for number in range(9000)]
    found = {aggregated(mr.Distinct(approx=True), values, cuts) for cuts in ([], [100], range(0, 9000, 700))}
    assert len(found) == 1 and abs(found.pop() - 5000) < 5000 * 0.04
    few = [1, 1.5, "a", b"a", None, (1, 2), 1 << 90, math.nan, math.nan]
    assert aggregated(mr.Distinct(approx=True), few) == aggregated(mr.Distinct(), few) == 8


def test_quantiles_follow_the_decimal_digits_of_their_place():
    """As a float, 0.1 is a little more than a tenth, which would give the second of ten values."""
    assert [aggregated(mr.Quantile(at), list(range(10))) for at in (0, 0.1, 0.11, 0.7, 1)] == [0, 0, 1, 6, 9]
    assert aggregated(mr.Quantile(0.5), ["b", "c", "a", "d"]) == "b"
    assert aggregated(mr.median(), [(1 << 53) + 1, (1 << 53) + 3]) == (1 << 53) + 2
    assert math.isnan(aggregated(mr.Quantile(1), [math.nan, 1.0]))
    assert aggregated(mr.median(), [math.inf, 1, 2, 3]) == 2.5


@each("name", AGGREGATES)
def test_aggregates_of_many_values_are_correct_in_many_parts(name):
    aggregate, wanted = AGGREGATES[name]
    rng = random.Random(5)
    values = [rng.choice([rng.randrange(-9, 9), rng.getrandbits(80), rng.uniform(-1e18, 1e18)]) for _ in range(500)]
    for many in (0, 1, 20):
        cuts = [at * 497 // max(1, many) for at in range(many)]
        assert same(aggregated(aggregate, values, cuts), wanted(values))


@each("value", [0, -1, (1 << 63) - 1, 1 << 63, -(1 << 200), 0.1, -0.0, True, math.inf, -math.inf])
def test_aggregates_of_a_single_value_are_correct(value):
    assert aggregated(mr.Sum(), [value]) == value
    for name in ("Min", "Max", "First"):
        assert same(aggregated(AGGREGATES[name][0], [value]), value)
    assert same(aggregated(mr.Mean(), [value]), rounded(fractions.Fraction(value)) if abs(value) < math.inf else value)
    assert (aggregated(mr.Count(), [value]), aggregated(mr.Collect(), [value])) == (1, [value])


LARGEST = 1.7976931348623157e308


@each(
    ("values", "total"),
    [
        ([0.1] * 10, 1.0),
        ([1e308, 1e308, -1e308], 1e308),
        ([LARGEST, LARGEST], math.inf),
        ([-LARGEST] * 3, -math.inf),
        ([1 << 53, 1.0, 1], float((1 << 53) + 2)),
        ([1e-320] * 3, 3e-320),
        ([(1 << 63) - 1, 1], 1 << 63),
        ([1 << 2000, 0.5, -(1 << 2000)], 0.5),
        ([1 << 2000, 0.5], math.inf),
        ([math.inf, 1], math.inf),
        ([math.inf, -math.inf], math.nan),
        ([math.nan, 1], math.nan),
        ([1e16, 1.0, -1e16], 1.0),
        ([-0.0, -0.0], 0.0),
        ([1 << 2000, math.inf], math.inf),
        ([math.inf, -(1 << 2000)], math.inf),
    ],
)
def test_sums_of_extreme_numbers_are_exact(values, total):
    for order in (values, values[::-1]):
        for cuts in ([], range(1, len(values))):
            assert same(aggregated(mr.Sum(), order, list(cuts)), total)


@each(
    ("values", "mean"),
    [
        ([1, 2], 1.5),
        ([(1 << 62), (1 << 62) + 2], float((1 << 62) + 1)),
        ([LARGEST, LARGEST], LARGEST),
        ([LARGEST, LARGEST, -LARGEST], LARGEST / 3),
        ([0.1] * 3, 0.1),
        ([math.inf, 1], math.inf),
        ([math.nan], math.nan),
        ([math.inf, -math.inf], math.nan),
        ([1 << 2000, 1 << 2000], math.inf),
        ([5e-324, 0], 0.0),
        ([True, False], 0.5),
    ],
)
def test_means_of_extreme_numbers_are_exact(values, mean):
    for cuts in ([], range(1, len(values))):
        assert same(aggregated(mr.Mean(), values, list(cuts)), mean)


@each("aggregate", [mr.Min(), mr.Max()])
@each("values", [[math.nan], [1.0, math.nan], [math.nan, 1.0]])
def test_ordering_aggregates_refuse_nan(aggregate, values):
    with pytest.raises(YieldError, match="NaN"):
        aggregated(aggregate, values)


def test_ties_keep_the_first_value():
    for cuts in ([], [1], [1, 2]):
        for aggregate in (mr.Min(), mr.Max()):
            assert type(aggregated(aggregate, [1, 1.0, True], cuts)) is int
            assert type(aggregated(aggregate, [1.0, 1, True], cuts)) is float
    assert aggregated(mr.TopK(2, key=len), ["aa", "bb", "cc"]) == ["aa", "bb"]
    assert aggregated(mr.First(), [None, 1], [1]) is None


def test_min_and_max_work_on_non_numeric_values():
    for values in (["b", "a", "c", "a\0"], [b"\xff", b"", b"a"], [(1, "a"), (0, "z"), (1, "")], [[2], [1], [1, 0]]):
        assert aggregated(mr.Min(), values, [1]) == min(values)
        assert aggregated(mr.Max(), values, [1]) == max(values)


@each("aggregate", [mr.Sum(), mr.Mean()])
@each("values", [["a"], [1, None], [1, "a"], [(1,)], [1j]])
def test_a_value_that_cannot_be_added_is_refused_with_its_type(aggregate, values):
    with pytest.raises(YieldError, match=f"needs (ints or floats|numbers), got {type(values[-1]).__name__}"):
        aggregated(aggregate, values)


def test_a_value_that_looks_like_a_partial_state_stays_a_value():
    """A user's tuple like the state of a mean stays a value."""
    with pytest.raises(YieldError):
        aggregated(mr.Mean(), [(2, 3)])
    assert aggregated(mr.First(), [(2, 3), 1]) == (2, 3)


def test_no_groups_have_no_results():
    for aggregate, _ in AGGREGATES.values():
        codec = ValueCodec(dumps, loads)
        fold = Folder(aggregate.native, codec) if aggregate.native else by_python(aggregate)
        assert list(fold_blocks([], 100, fold, Counter())) == []
    assert list(read_groups([], loads)) == []


def test_a_zero_that_is_no_function_is_not_shared():
    zero: list[int] = []
    own = mr.Aggregate(zero, lambda state, value: state.append(value) or state, lambda a, b: a + b)
    assert [aggregated(own, [1, 2], [1]), aggregated(own, [3])] == [[1, 2], [3]]
    assert zero == []


@each(
    ("made", "said"),
    [
        (lambda: mr.TopK(0), "1 or more, got k=0"),
        (lambda: check_aggregate(mr.Sum), "write mr.Sum()"),
        (lambda: check_aggregate(sum), "not an aggregate: <built-in function sum>: use a built-in"),
        (lambda: mr.Aggregate(0, 1, max), "Aggregate(add=...) is not a function: 1"),
        (lambda: mr.Aggregate(0, max, None), "Aggregate(merge=...) is not a function: None"),
        (lambda: mr.Quantile(1.5), "invalid quantile 1.5: write a number from 0 to 1"),
        (lambda: mr.Quantile(0.5, interpolate=True, approx=True), "an estimate cannot be interpolated: remove one"),
        (lambda: mr.Quantile(2, approx=True), "invalid quantile 2: write a number from 0 to 1"),
        (lambda: mr.Quantile("v"), "invalid quantile None"),
        (lambda: mr.top_k("v"), "1 or more, got k=None"),
        (lambda: mr.TopK("v", 2, key=abs), "compute a column with with_columns()"),
        (lambda: mr.corr("v"), "write mr.corr('v', 'another')"),
        (lambda: check_aggregate(mr.median("v")), "remove the column"),
    ],
)
def test_an_invalid_aggregate_is_refused(made, said):
    with pytest.raises(UsageError) as caught:
        made()
    assert said in str(caught.value)


def test_aggregates_say_what_they_are():
    names = ["mr.Sum()", "mr.Count()", "mr.Mean()", "mr.Min()", "mr.Max()", "mr.First()", "mr.Collect()", "mr.TopK(3)"]
    assert [repr(AGGREGATES[name][0]) for name in list(AGGREGATES)[:8]] == names
    assert repr(mr.median()) == "mr.Quantile(0.5, interpolate=True)"
    assert repr(mr.top_k("v", 3)) == "mr.TopK('v', 3)"
    assert repr(mr.distinct("v", approx=True)) == "mr.Distinct('v', approx=True)"
    assert repr(mr.quantile("v", 0.9, approx=True)) == "mr.Quantile('v', 0.9, approx=True)"
    assert repr(mr.corr("a", "b")) == "mr.Corr('a', 'b')"
    assert repr(Reduce(max)) == "reduce_by_key(max)"
    assert repr(mr.Aggregate(0, max, max)) == "mr.Aggregate(add=max)"


@each("aggregate", [mr.TopK(1), mr.TopK(3), mr.TopK(2, key=lambda value: -value)])
def test_top_k_refuses_nan(aggregate):
    with pytest.raises(YieldError, match="TopK of NaN"):
        aggregate.fold([2.0, math.nan, 1.0])
    assert aggregate.fold([2.0, math.inf]) == sorted([2.0, math.inf], key=aggregate.key, reverse=True)[: aggregate.k]


class Negative(mr.Sum):
    def finish(self, state):
        return -super().finish(state)


class Absolute(mr.Max):
    def add(self, state, value):
        return super().add(state, abs(value))


class Doubled(mr.Count):
    def add(self, state, value):
        return super().add(super().add(state, value), value)


class Joined(mr.Collect):
    def finish(self, state):
        return "+".join(map(str, super().finish(state)))


class Even(mr.TopK):
    def add(self, state, value):
        return state if value % 2 else super().add(state, value)


@each(
    ("aggregate", "result"),
    [(Negative(), 3), (Absolute(), 4), (Doubled(), 4), (Joined(), "1+-4"), (Even(3), [-4]), (mr.Sum(), -3)],
)
def test_the_engine_calls_methods_that_a_user_subclass_overrides(aggregate, result):
    pairs = mr.from_items([("a", 1), ("a", -4)])
    assert pairs.reduce_by_key(aggregate).collect(mr.Inline()) == [("a", result)]
    assert pairs.checkpoint().union(mr.from_items([])).reduce_by_key(aggregate).collect(mr.Inline()) == [("a", result)]
    state = aggregate.zero()
    for value in (1, -4):
        state = aggregate.add(state, value)
    assert aggregate.finish(state) == result


@pytest.mark.parametrize("aggregate", [mr.Min(), mr.Max(), mr.TopK(2), mr.TopK(2, key=list), mr.Quantile(0.5)])
@pytest.mark.parametrize("value", [(math.nan, 1), (0.5, [math.nan])])
def test_nan_inside_a_tuple_is_refused_by_all_that_order_values(aggregate, value):
    pairs = mr.from_items([(1.0, 2), value, (0.25, 3)]).map(lambda one: ("key", one))
    with pytest.raises(mr.UserCodeError, match="of NaN, which cannot be ordered"):
        pairs.reduce_by_key(aggregate).collect(mr.Inline())
