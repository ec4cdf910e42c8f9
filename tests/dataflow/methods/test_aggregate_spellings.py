"""``mr.sum("v")`` and ``col("v").sum()`` mean the same, apart from the documented rules for nulls and NaN."""

import copy
import datetime
import inspect
import json
import operator
import pickle
import random
import sys
from decimal import Decimal

import cloudpickle
import pytest

import mrcore as mr
from mrcore.engine.aggregates import column_aggregates
from mrcore.engine.aggregates.registry import AGGREGATES, identify

cloudpickle.register_pickle_by_value(sys.modules[__name__])  # workers do not find the tests

HERE = mr.Inline()
HOUR = datetime.timedelta(hours=1)
v = mr.col("v")
SPELLINGS = {
    "count": (mr.count("v"), v.count()),
    "sum": (mr.sum("v"), v.sum()),
    "mean": (mr.mean("v"), v.mean()),
    "min": (mr.min("v"), v.min()),
    "max": (mr.max("v"), v.max()),
    "first": (mr.first("v"), v.first()),
    "last": (mr.last("v"), v.last()),
    "var": (mr.var("v"), v.var()),
    "std": (mr.std("v"), v.std()),
    "median": (mr.median("v"), v.median()),
    "quantile_cont": (mr.quantile("v", 0.3, interpolate=True), v.quantile(0.3, "linear")),
    "quantile_nearest": (mr.quantile("v", 0.3, nearest=True), v.quantile(0.3)),
    "distinct": (mr.distinct("v"), v.n_unique()),
    "approx_distinct": (mr.distinct("v", approx=True), v.approx_n_unique()),
    "top": (mr.top_k("v", 2), v.top_k(2)),
    "collect": (mr.collect("v"), v.implode()),
    # These have no method, but take expressions.
    "corr": (mr.corr("w", "v"), mr.corr(mr.col("w"), v, method="pearson")),
    "quantile": (mr.quantile("v", 0.3), mr.quantile(v, 0.3)),
    "approx_quantile": (mr.quantile("v", 0.3, approx=True), mr.quantile(v, 0.3, approx=True)),
}
FUNCTIONS = {name: pair[0] for name, pair in SPELLINGS.items()}
METHODS = {name: pair[1] for name, pair in SPELLINGS.items()}
ROWS = [{"v": value, "w": index % 7} for index, value in enumerate(random.Random(1).choices(range(30), k=40))]


def tens(row) -> int:
    return row["v"] // 10


def without(aggregates, *names):
    return {name: aggregate for name, aggregate in aggregates.items() if name not in names}


def test_no_aggregate_is_missing():
    assert {name: identify(function)[0] for name, function in FUNCTIONS.items()} == {name: name for name in AGGREGATES}
    assert set(filter(inspect.isclass, vars(column_aggregates).values())) == set(map(type, FUNCTIONS.values()))


GROUPINGS = {
    "keyword": lambda rows: rows.group_by(v=v // 10),
    "positional": lambda rows: rows.group_by(v // 10),
    "function": lambda rows: rows.group_by(v=tens),
    "ordered": lambda rows: rows.group_by(v=v // 10, maintain_order=True),
    "window": lambda rows: rows.with_time("w", unit="s").window(mr.Tumbling("1h")).group_by(v=v // 10),
    "no schema": lambda rows: rows.map(dict).group_by(v=v // 10),
    "no schema, function": lambda rows: rows.map(dict).group_by(v=tens),
}


@pytest.mark.parametrize("executor", [HERE, pytest.param(mr.Local(workers=2), marks=pytest.mark.slow)])
@pytest.mark.parametrize("grouping", GROUPINGS)
def test_both_spellings_read_the_rows_beside_a_computed_key(grouping, executor):
    rows = mr.from_dicts(sorted(ROWS, key=operator.itemgetter("w")))
    expected = rows.group_by(key=v // 10).agg(**FUNCTIONS).rename({"key": "v"}).collect(HERE)
    assert [row["sum"] for row in expected] == [sum(row["v"] for row in ROWS if tens(row) == key) for key in range(3)]
    methods = METHODS | {"collect": mr.collect(v)} if "no schema" in grouping else METHODS  # implode() needs a type
    for aggregates in (FUNCTIONS, methods):
        groups = GROUPINGS[grouping](rows).agg(**aggregates).collect(executor)
        groups.sort(key=operator.itemgetter("v"))
        assert [without(row, "window_start", "window_end") for row in groups] == expected


def test_both_spellings_agree_in_select_over_and_filter():
    rows = mr.from_dicts(ROWS)

    def results(aggregates):
        windows = {name: aggregate.over(partition_by=v // 10) for name, aggregate in aggregates.items()}
        plans = [rows.select(**aggregates), rows.with_columns(**windows), rows.filter(aggregates["max"] == v)]
        return [plan.collect(HERE) for plan in plans]

    assert results(without(FUNCTIONS, "top")) == results(without(METHODS, "top"))


@pytest.mark.parametrize("read", [mr.from_dicts, mr.from_items])
def test_a_name_that_is_no_column_means_the_key(read):
    groups = read(ROWS).group_by(key=v // 10).agg(a=mr.max("key"), b=mr.col("key").max())
    assert groups.collect(HERE) == [{"key": key, "a": key, "b": key} for key in range(3)]


@pytest.mark.slow
@pytest.mark.parametrize(("is_old", "total"), [(False, 23), (True, 2)])
def test_only_a_stream_of_an_earlier_release_aggregates_its_key(tmp_path, is_old, total):
    (tmp_path / "rows.csv").write_text("v\n11\n12\n")
    rows = mr.read_csv(tmp_path / "rows.csv", follow=True)

    def start(groups):
        sink = groups.agg(total=mr.sum("v")).changes().write_jsonl(tmp_path / "out", run=False)
        return mr.submit([sink], state=tmp_path / "state", sync="none", executor=mr.Local(workers=1))

    if is_old:
        start(rows.with_columns(v=v // 10).group_by("v")).stop()  # the plan of mrcore 0.11.0
        program = tmp_path / "state" / "program.json"
        program.write_text(json.dumps(json.loads(program.read_text()) | {"began": 6}))
    start(rows.group_by(v=v // 10)).drain()
    assert mr.read_jsonl(tmp_path / "out").collect(HERE)[-1] == {"v": 1, "total": total}


def test_an_error_names_the_replaced_column():
    with pytest.raises(mr.UsageError, match=r"mr.sum\(mr.col\('v'\).cast\(float\)\)"):
        mr.from_dict({"v": ["a"]}).group_by(v=v.upper()).agg(total=mr.sum("v"))


def test_implied_lists_read_the_rows():
    groups = mr.from_dict({"v": [11, 12]}).group_by(v=v // 10).agg(every=v, odd=v.filter(v % 2 == 1))
    assert groups.collect(HERE) == [{"v": 1, "every": [11, 12], "odd": [11]}]


def test_a_replaced_text_column_keeps_its_meaning(tmp_path):
    (tmp_path / "rows.csv").write_text("v,day,paid\n9,25/01/2020,true\nNA,01/02/2020,false\n10,26/01/2020,true\n")
    groups = mr.read_csv(tmp_path / "rows.csv").group_by(v=mr.lit(0), day=mr.lit(0), paid=mr.lit(0))
    results = groups.agg(a=mr.max("v"), b=v.max(), c=mr.count("v"), d=mr.max("day"), e=mr.sum("paid"))
    assert [*results.collect(HERE)[0].values()][3:] == [10, 10, 2, datetime.date(2020, 2, 1), 2]


def test_functions_take_bools_and_several_columns():
    rows = mr.from_dict({"v": [1, 2, 3], "paid": [True, None, True]})
    assert rows.agg(n=mr.sum("paid")).collect(HERE) == rows.agg(n=mr.sum(v > 1)).collect(HERE) == [{"n": 2}]
    for columns in ("*", "^v|paid$", ["v", "paid"]):
        assert rows.select(mr.sum(columns)).collect(HERE) == [{"v": 6, "paid": 2}]


def test_functions_keep_their_rules_for_nulls_and_nan():
    rows = mr.from_dict({"k": [1, 2, 2, 2], "v": [None, None, 1.0, float("nan")]})
    groups = rows.group_by("k").agg(a=mr.sum("v").is_null(), b=mr.first("v").abs(), c=mr.max("v").is_nan(), d=v.max())
    assert [[*row.values()] for row in groups.collect(HERE)] == [[1, True, None, None, None], [2, False, 1, True, 1]]


@pytest.mark.parametrize("name", SPELLINGS)
def test_a_function_has_every_method_and_operator(name):
    function = FUNCTIONS[name]
    for member in dir(mr.Expr):
        if not member.startswith("_") and member not in ("made", "quantile"):
            assert type(getattr(function, member)) is type(getattr(v.sum(), member)), member
    for member, method in inspect.getmembers(mr.Expr, inspect.isfunction):
        if member.startswith("__") and method.__annotations__.get("return") == "Expr":
            operands = [2] * (len(inspect.signature(method).parameters) - 1)
            assert repr(getattr(function, member)(*operands)) == repr(method(function.alias("x"), *operands))


def test_operators_compute():
    total = mr.sum("v")
    results = [10 - total, 2**total, -total, total >= 3, total != mr.max("v"), mr.count() == 2, sum([total, total])]
    row = mr.from_dict({"v": [1, 2]}).select(result.alias(str(index)) for index, result in enumerate(results))
    assert [*row.collect(HERE)[0].values()] == [7, 8, -3, True, True, True, 6]


def test_functions_stay_ordinary_objects():
    class Own(mr.Count):
        pass

    total = mr.sum("v")
    assert total and {total: 1}[total] and [None, "sum", len, object(), mr.sum("v"), total].index(total) == 5
    assert vars(pickle.loads(pickle.dumps(total))) == vars(copy.deepcopy(total)) == {"column": "v"}
    assert not hasattr(Own(), "last")


def test_spearman_is_refused_with_a_remedy_that_works():
    with pytest.raises(mr.UsageError, match="only 'pearson'") as error:
        mr.corr("x", "y", method="spearman")
    remedy = eval(str(error.value).partition("write ")[2])
    assert mr.from_dict({"x": [1, 2, 3], "y": [1, 10, 1000]}).select(r=remedy).collect(HERE) == [{"r": 1.0}]


VALUES = {
    "int": int,
    "string": str,
    "float": float,
    "bool": lambda number: number > 40,
    "binary": lambda number: bytes([200, number]),
    "decimal": lambda number: Decimal(f"{number}.25"),
    "date": lambda number: datetime.date(2000 + number, 1, 1),
    "timestamp": lambda number: datetime.datetime(2000 + number, 1, 1),
    "duration": lambda number: number * HOUR,
    "uint64": lambda number: 2**63 + number,
}


@pytest.mark.parametrize("k", [2, *[pytest.param(k, marks=pytest.mark.slow) for k in (0, 40)]])
@pytest.mark.parametrize("kind", VALUES)
def test_top_k_lists_the_largest_values_and_then_nulls(kind, k):
    pa = pytest.importorskip("pyarrow")
    groups = [[None], [None, 3, None], [4], [5, 9, None, 9, 1], range(50)]
    groups = [[None if number is None else VALUES[kind](number) for number in group] for group in groups]
    values = pa.array([value for group in groups for value in group], pa.uint64() if kind == "uint64" else None)
    rows = mr.from_arrow(pa.table({"k": [key for key, group in enumerate(groups) for _ in group], "v": values}))
    expected = [sorted(group, key=lambda value: (value is not None, value), reverse=True)[:k] for group in groups]
    lists = rows.group_by("k").agg(v.top_k(k))
    assert [row["v"] for row in lists.collect(HERE)] == expected
    assert lists.explode("v").to_arrow(executor=HERE)["v"].to_pylist() == [value for top in expected for value in top]


def test_top_k_keeps_stored_types():
    pa = pytest.importorskip("pyarrow")
    types = [pa.int8(), pa.float32(), pa.timestamp("ms", "Europe/Berlin"), pa.decimal128(5, 1)]
    table = pa.table({"k": [1, 1], **{str(kind): pa.array([7, None], kind) for kind in types}})
    lists = mr.from_arrow(table).group_by("k").agg(mr.all().top_k(2))
    assert lists.to_arrow(executor=HERE).to_pylist() == [table.to_pydict() | {"k": 1}]
    assert lists.to_arrow(executor=HERE).schema.types[1:] == list(map(pa.list_, types))


def test_top_k_combines_with_other_methods():
    rows = mr.from_dict({"k": [1] * 4, "v": [1, None, 3, 2]})
    groups = rows.group_by("k").agg(a=v.drop_nulls().top_k(), b=v.top_k(2).sum(), c=v.top_k().len(), d=mr.top_k(-v, 1))
    assert groups.collect(HERE) == [{"k": 1, "a": [3, 2, 1], "b": 5, "c": 4, "d": [-1]}]
    assert rows.select(v.top_k(2)).collect(HERE) == [{"v": 3}, {"v": 2}]
    for unsupported in (v.top_k(2) * 2, v.top_k(2).first()):
        with pytest.raises(mr.UsageError, match="explode"):
            rows.group_by("k").agg(unsupported)


@pytest.mark.parametrize(
    ("method", "hours"), [("sum", 9), ("mean", 3), ("median", 3), ("min", 1), ("max", 5), ("std", 2), ("var", None)]
)
def test_statistics_work_on_durations(method, hours):
    rows = mr.from_dict({"v": [HOUR, None, 3 * HOUR, 5 * HOUR]})
    assert getattr(rows, method)().collect(HERE) == [{"v": hours and hours * HOUR}]


def test_durations_are_described_in_seconds():
    summary = mr.from_dict({"v": [HOUR, 3 * HOUR]}).describe(executor=HERE).collect(HERE)
    assert {"statistic": "mean", "v": 7200.0} in summary


def test_statistics_work_on_booleans_stored_as_text(tmp_path):
    (tmp_path / "rows.csv").write_text("k,paid\na,true\na,false\n")
    rows = mr.read_csv(tmp_path / "rows.csv")
    assert rows.mean().collect(HERE) == [{"k": None, "paid": 0.5}]
    assert rows.group_by("k").sum().collect(HERE) == [{"k": "a", "paid": 1}]
