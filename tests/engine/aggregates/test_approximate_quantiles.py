"""Approximate quantiles: how far they are from the exact ones, in both tiers, and what is kept for them."""

import json
import math
import random
from fractions import Fraction

import pytest
from aggregates_reference import aggregated
from each import each
from hypothesis import example, given, settings
from hypothesis import strategies as st

import mrcore as mr
from mrcore.engine.aggregates.value_aggregates import bucket_of
from mrcore.engine.functions.row_functions import RowOfGroup
from mrcore.engine.operators.row_spec import RowAggregate
from mrcore.kernels.python.chain import YieldError

PLACES = (0, 0.01, 0.25, 0.5, 0.9, 1)
ODD = [
    0.0,
    -0.0,
    math.inf,
    -math.inf,
    math.nan,
    5e-324,
    -3e-310,
    2.2250738585072014e-308,
    9.99e289,
    -1e290,
    1.01e290,
    1.7976931348623157e308,
    1 + 2**-7,
    1 - 2**-8,
    129 / 128 + 2**-52,
    -(2.0**53),
]
INTS = st.integers(-(1 << 63), (1 << 63) - 1)


def is_near(found, exact):
    """Whether an estimate keeps what the documentation promises."""
    if exact != exact or abs(exact) == math.inf:
        return repr(found) == repr(float(exact))
    return abs(Fraction(found) - Fraction(exact)) <= abs(Fraction(exact)) / 128


@settings(max_examples=500, deadline=None, database=None, derandomize=True)
@given(st.one_of(st.floats(allow_nan=False), INTS), st.one_of(st.floats(allow_nan=False), INTS))
@example(-0.0, 0.0)  # both zeros are one bucket
@example(1 + 2**-7, 1 + 2**-7 + 2**-52)
@example((1 << 62) + (1 << 55), (1 << 62) + (1 << 55) + 1)
def test_buckets_are_near_and_keep_the_order_of_values(a, b):
    assert is_near(bucket_of(a), a)
    assert bucket_of(bucket_of(a)) == bucket_of(a)
    assert bucket_of(-a) == -bucket_of(a)
    assert (bucket_of(a) <= bucket_of(b)) if a <= b else (bucket_of(a) >= bucket_of(b))


def test_numbers_from_one_to_two_have_64_buckets():
    assert len({bucket_of(1 + number / 100_000) for number in range(100_000)} - {2.0}) == 64
    assert [bucket_of(number) for number in range(129)] == list(range(129)), "so small ints are exact"


@settings(max_examples=60, deadline=None, database=None, derandomize=True)
@given(st.lists(st.one_of(st.floats(), INTS, st.sampled_from(ODD)), min_size=1, max_size=40), st.randoms())
def test_states_depend_neither_on_order_nor_on_grouping(values, rng):
    for place in PLACES:
        estimate = mr.Quantile(place, approx=True)
        whole = estimate.encode(estimate.fold(values))
        shuffled = rng.sample(values, len(values))
        cut = rng.randrange(len(values) + 1)
        parts = [estimate.fold(shuffled[:cut]), estimate.fold(shuffled[cut:])]
        assert estimate.encode(estimate.merge(*parts)) == estimate.encode(estimate.merge(*parts[::-1])) == whole
        assert is_near(estimate.result(parts[0] + parts[1]), aggregated("quantile", values, place))


@pytest.fixture(scope="module")
def numbers(tmp_path_factory):
    """A file of floats and ints of all sizes, with nulls, and its rows."""
    rng = random.Random(6)
    rows = []
    for number in range(6000):
        some = [rng.gauss(0, 1e3), rng.uniform(-1e-3, 1e5), 10 ** rng.uniform(-320, 308), rng.choice(ODD), None]
        whole = rng.choice([rng.randrange(-(1 << 63), 1 << 63), rng.randrange(-300, 300), None])
        rows.append({"k": number % 3, "x": None if number % 3 == 2 else rng.choice(some), "n": whole})
    path = tmp_path_factory.mktemp("numbers") / "x.csv"
    cells = [",".join("" if value is None else str(value) for value in row.values()) for row in rows]
    path.write_text("k,x,n\n" + "\n".join(cells) + "\n")
    return mr.read_csv(path, types={"k": "int", "x": "float", "n": "int"}), rows


def test_both_tiers_give_the_same_approximate_quantiles(numbers):
    read, rows = numbers
    made = {f"{name}{place}": mr.quantile(name, place, approx=True) for name in "xn" for place in PLACES}
    native = read.group_by("k").agg(**made)
    functions = read.map(dict).group_by("k").agg(**made)
    assert "native" in native.explain() and "native" not in functions.explain()
    found = native.collect(mr.Inline())
    assert repr(found) == repr(functions.collect(mr.Inline()))
    for row in found:
        for name in "xn":
            values = [one[name] for one in rows if one["k"] == row["k"]]
            for place in PLACES:
                exact = aggregated("quantile", values, place)
                estimate = row[f"{name}{place}"]
                assert estimate is None if exact is None else is_near(estimate, exact), (row["k"], name, place)


@each(
    "rows",
    [
        lambda read: read.with_columns(x=mr.col("x") * 2).where(mr.col("n") > 0),
        lambda read: read.group_by("k", "n").agg(x=mr.max("x")),
        lambda read: read.union(read),
        lambda read: read.filter(lambda row: row["n"]),
        lambda read: read.join(read.where(mr.col("n") > 9), on="k", how="semi"),
    ],
)
def test_approximate_quantiles_work_after_other_steps(numbers, rows):
    """The exact quantile of the same rows says what comes out."""
    groups = rows(numbers[0]).group_by("k")
    names = ("x", "n")
    found = groups.agg(**{name: mr.quantile(name, 0.3, approx=True) for name in names}).collect(mr.Inline())
    exact = groups.agg(**{name: mr.quantile(name, 0.3) for name in names}).collect(mr.Inline())
    for row in exact:
        row.update({name: None if row[name] is None else bucket_of(row[name]) for name in names})
    assert repr(found) == repr(exact)


def test_approximate_quantiles_work_on_a_nested_field(tmp_path):
    lines = [json.dumps({"k": 1, "user": {"ms": number / 3}}) + "\n" for number in range(900)]
    (tmp_path / "x.jsonl").write_text("".join(lines))
    groups = mr.read_jsonl(tmp_path / "x.jsonl").group_by("k")
    (found,) = groups.agg(q=mr.quantile("user.ms", 0.5, approx=True), all=mr.max("user.ms")).collect(mr.Inline())
    assert found == {"k": 1, "q": bucket_of(449 / 3), "all": 899 / 3}


def test_only_bucket_counts_are_shuffled(tmp_path):
    rng = random.Random(1)
    (tmp_path / "x.csv").write_text("k,v\n" + "".join(f"a,{rng.uniform(1, 1000)}\n" for _ in range(20_000)))
    groups = mr.read_csv(tmp_path / "x.csv").group_by("k")
    sizes = []
    for approx in (True, False):
        estimate = groups.agg(q=mr.quantile("v", 0.5, approx=approx))
        sizes.append(estimate.write_csv(tmp_path / f"{approx}", executor=mr.Inline()).counters["map_bytes"])
    assert sizes[0] < 10_000 < 100_000 < sizes[1]


def test_functions_keep_one_state_of_many_rows():
    made = RowOfGroup(("k",), (RowAggregate("q", "approx_quantile", "v", "0.5"),))
    states = [list(made.fold([{"k": 1, "v": at + number / 9} for number in range(20_000)])) for at in (0.1, 0.2)]
    assert [len(state) for state in states] == [1, 1]
    ((key, counts),) = made.merge(*states)
    assert key == (1,) and len(counts) < 1000 and sum(count for _, count in counts) == 40_000


@each("value", ["1", None, b"1", (1,), 1j])
def test_approximate_quantiles_refuse_non_numeric_values(value):
    with pytest.raises(YieldError, match=f"needs numbers, got {type(value).__name__}"):
        mr.Quantile(0.5, approx=True).fold([1, value])


def test_pairs_are_counted_in_buckets_too():
    pairs = mr.from_items([(1, 1.5), (1, 2.5), (2, 1001)])
    assert pairs.reduce_by_key(mr.Quantile(0.5, approx=True)).collect(mr.Inline()) == [(1, 1.5), (2, 1000.0)]
