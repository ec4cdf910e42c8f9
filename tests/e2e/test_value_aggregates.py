"""Aggregates of whole groups (medians, distinct values, lists, deviations): the same bytes however a job runs."""

import base64
import datetime
import json
import random
from decimal import Decimal

import pytest
from aggregates_reference import aggregated

import mrcore as mr

WAYS = [
    ("-j", "0"), ("-j", "2", "--split", "3KiB"), ("-j", "0", "--split", "700", "--memory", "9MiB"),
    ("-j", "1", "--memory", "64MiB"),
]  # fmt: skip
WHAT = (
    "n=count,median:ms,quantile:ms:0.95,quantile_cont:cost:0.3,distinct:user,approx_distinct:user,top:cost:3,top:ms:50,"
    "collect:user,var:ms,std:cost,corr:ms:cost,approx_quantile:ms:0.9,approx_quantile:cost:0.3"
)
COLUMNS = ("page", "new", "user", "ms", "cost")


@pytest.fixture(scope="module")
def visits():
    """Rows with nulls; the last column has numbers that are large and close to each other."""
    rng = random.Random(4)
    return [
        (
            rng.choice(["/a", "/b c", "/", None]),
            rng.random() < 0.5,
            rng.choice([None, *"abcdefgh"]),
            rng.choice([None, rng.randrange(900)]),
            rng.choice([None, 1e9 + rng.randrange(50) / 8]),
        )
        for _ in range(900)
    ]


def write(shell, visits):
    rows = [",".join("" if value is None else str(value) for value in row) + "\n" for row in visits]
    shell.write("x.csv", (",".join(COLUMNS) + "\n" + "".join(rows)).encode())
    lines = [json.dumps({**dict(zip(COLUMNS, row, strict=True)), "more": [1]}) + "\n" for row in visits]
    shell.write("x.jsonl", "".join(lines).encode())


@pytest.mark.slow
def test_value_aggregates_are_identical_in_every_execution_mode(shell, visits):
    write(shell, visits)
    job = ("aggregate", "--by", "page", "--agg", WHAT)
    found = [shell.run(*job, *way, "x.csv") for way in WAYS]
    assert {(done.status, done.out, done.err) for done in found} == {(0, found[0].out, b"")}
    assert shell.run(*job, "x.jsonl").out == found[0].out
    parts = []
    for number, way in enumerate(WAYS):
        assert shell.run(*job, *way, "-R", "3", "-o", f"o{number}", "x.csv").status == 0
        parts.append([path.read_bytes() for path in sorted((shell.folder / f"o{number}").glob("part-*"))])
    assert all(each == parts[0] for each in parts)
    assert len(parts[0]) == 3 and {*b"".join(parts[0]).splitlines()} == {*found[0].out.splitlines()}


def aggregates():
    return {
        "n": mr.count(),
        "m": mr.median("ms"),
        "q": mr.quantile("user", 0.9),
        "d": mr.distinct("user"),
        "a": mr.distinct("ms", approx=True),
        "t": mr.top_k("cost", 2),
        "l": mr.top_k("ms", 40),
        "c": mr.collect("cost"),
        "v": mr.var("cost"),
        "s": mr.std("ms"),
        "r": mr.corr("cost", "ms"),
        "e": mr.quantile("ms", 0.8, approx=True),
    }


@pytest.mark.parametrize("by", [("page",), ("new",), ("new", "page")])
def test_both_tiers_give_what_plain_python_does(shell, visits, monkeypatch, by):
    write(shell, visits)
    monkeypatch.chdir(shell.folder)
    rows = mr.read_jsonl("x.jsonl")
    native = rows.group_by(*by).agg(**aggregates())
    functions = rows.map(dict).group_by(*by).agg(**aggregates())
    assert "native" in native.explain() and "native" not in functions.explain()
    found = native.collect(mr.Inline())
    assert json.dumps(found) == json.dumps(functions.collect(mr.Inline()))
    for row in found:
        group = [visit for visit in visits if all(visit[COLUMNS.index(name)] == row[name] for name in by)]
        _, _, user, ms, cost = map(list, zip(*group, strict=True))
        assert (row["n"], row["m"], row["s"]) == (len(group), aggregated("median", ms), aggregated("std", ms))
        assert (row["d"], row["q"]) == (aggregated("distinct", user), aggregated("quantile", user, 0.9))
        assert (row["t"], row["c"]) == (aggregated("top", cost, 2), aggregated("collect", cost))
        assert (row["l"], row["v"]) == (aggregated("top", ms, 40), aggregated("var", cost))
        assert row["r"] == aggregated("corr", list(zip(cost, ms, strict=True)))


@pytest.mark.parametrize("form", ["csv", "jsonl", "parquet"])
def test_files_of_both_tiers_are_the_same_bytes(shell, visits, monkeypatch, form):
    """The second group_by is left to functions, because rows that functions leave have no objects."""
    write(shell, visits)
    monkeypatch.chdir(shell.folder)
    rows = mr.read_jsonl("x.jsonl")
    parts = []
    for number, some in enumerate((rows, rows.filter(lambda row: True))):
        groups = some.group_by("new", "page").agg(objects=mr.count("more"), **aggregates())
        assert ("native" in groups.explain()) == (some is rows)
        result = getattr(groups, f"write_{form}")(f"o{number}", reducers=3, executor=mr.Inline())
        parts.append([path.read_bytes() for path in sorted((shell.folder / f"o{number}").glob("part-*"))])
        assert sorted(map(json.dumps, result.read())) == sorted(map(json.dumps, groups.collect(mr.Inline())))
    assert parts[0] == parts[1]


def test_value_aggregates_work_on_every_column_type(shell, monkeypatch):
    rng = random.Random(9)
    start = datetime.datetime(2026, 1, 31, 23, 59, 0, 250000)
    rows = []
    for _ in range(300):
        at = start + datetime.timedelta(hours=rng.randrange(60))
        row = {"at": at, "day": at.date(), "paid": rng.random() < 0.7, "price": Decimal(rng.randrange(-99, 999)) / 100}
        row["price"] = row["price"].quantize(Decimal("0.01"))
        row["raw"] = bytes((rng.randrange(256), 0, rng.randrange(2)))
        rows.append({"k": rng.randrange(3)} | {name: rng.choice([value] * 9 + [None]) for name, value in row.items()})
    monkeypatch.chdir(shell.folder)
    types = {"k": "int", "at": "timestamp", "day": "date", "paid": "bool", "price": "decimal(2)", "raw": "binary"}
    mr.from_items(rows).named(**types).write_jsonl("x.jsonl", single=True, executor=mr.Inline())
    made = {}
    for name in ("at", "day", "paid", "price", "raw"):
        made |= {f"{name}_q": mr.quantile(name, 0.3), f"{name}_d": mr.distinct(name), f"{name}_c": mr.collect(name)}
        made |= {f"{name}_t": mr.top_k(name, 2), f"{name}_l": mr.top_k(name, 40), f"{name}_m": mr.max(name)}
        made[f"{name}_a"] = mr.distinct(name, approx=True)
    made["estimate"] = mr.quantile("price", 0.3, approx=True)
    made |= {"var": mr.var("price"), "std": mr.std("price"), "median": mr.median("price"), "r": mr.corr("price", "k")}
    read = mr.read_jsonl("x.jsonl", types=types)
    native = read.group_by("k").agg(**made)
    functions = read.map(dict).group_by("k").agg(**made)
    assert "native" in native.explain() and "native" not in functions.explain()
    found = native.collect(mr.Inline())
    assert found == functions.collect(mr.Inline()) and repr(found) == repr(functions.collect(mr.Inline()))
    for row in found:
        prices = [one["price"] for one in rows if one["k"] == row["k"]]
        assert row["price_c"] == aggregated("collect", prices) and row["price_t"] == aggregated("top", prices, 2)
        assert (row["var"], row["std"]) == (aggregated("var", prices), aggregated("std", prices))
        assert (row["median"], row["r"]) == (aggregated("median", prices), None)
        assert row["at_q"] == aggregated("quantile", [one["at"] for one in rows if one["k"] == row["k"]], 0.3)
    native.write_jsonl("o.jsonl", single=True, executor=mr.Inline())
    line = json.loads((shell.folder / "o.jsonl").read_text().splitlines()[0])
    assert line["day_c"][0] == str(found[0]["day_c"][0])
    assert [base64.b64decode(one) for one in line["raw_c"]] == found[0]["raw_c"]
    read.filter(lambda row: True).group_by("k").agg(**made).write_jsonl("f.jsonl", single=True, executor=mr.Inline())
    assert (shell.folder / "f.jsonl").read_bytes() == (shell.folder / "o.jsonl").read_bytes()
    assert line["price_t"] == [float(one) for one in found[0]["price_t"]]


@pytest.mark.parametrize("kind", ["int", "float", "decimal(2)"])
def test_correlation_is_correct_for_non_null_columns_of_one_type(tmp_path, kind):
    """These are the loops over ints: of a pair of columns, too, the squares are those of one."""
    pairs = [(-1, 5), (2, -3), (9, 7), (4, 4), (1 << 40, 1)]
    (tmp_path / "x.csv").write_text("k,x,y,same\n" + "".join(f"a,{x},{y},7\n" for x, y in pairs))
    rows = mr.read_csv(tmp_path / "x.csv", types=dict.fromkeys(["x", "y", "same"], kind))
    (found,) = rows.group_by("k").agg(r=mr.corr("x", "y"), none=mr.corr("x", "same")).collect(mr.Inline())
    assert found == {"k": "a", "r": aggregated("corr", pairs), "none": None}


@pytest.mark.slow
def test_a_group_may_be_larger_than_the_memory(shell):
    rng = random.Random(2)
    values = [rng.randrange(1 << 40) for _ in range(150_000)]
    shell.write("x.csv", ("k,v\n" + "".join(f"one key that is not short,{value}\n" for value in values)).encode())
    what = "median:v,distinct:v,quantile:v:0.99,top:v:100"
    job = ("aggregate", "--by", "k", "--agg", what, "-j", "1", "--memory", "9MiB", "-o", "o", "--json", "x.csv")
    done = shell.run(*job)
    counters = json.loads(done.out)["counters"]
    assert done.status == 0 and counters["spills"] > 0 and counters["records_out"] == 1
    (row,) = mr.read_csv(str(shell.folder / "o" / "part-00000")).collect(mr.Inline())
    ordered = sorted(values)
    assert row["median_v"] == (ordered[74_999] + ordered[75_000]) / 2
    assert (row["distinct_v"], row["quantile_v_0.99"]) == (len(set(values)), ordered[148_499])
    assert json.loads(row["top_v_100"]) == ordered[:-101:-1]


@pytest.mark.slow
def test_long_texts_in_many_groups_stay_inside_the_memory(shell):
    """The states of these groups take three times as much as the tasks have."""
    rng = random.Random(7)
    rows = [f"{number % 2000},{rng.randrange(1000)}{'x' * rng.randrange(10_000)}\n" for number in range(6000)]
    shell.write("x.csv", ("k,v\n" + "".join(rows)).encode())
    what = "max:v,first:v,last:v,top:v:2,top:v:33,collect:v,distinct:v,quantile:v:0.5"
    job = ("aggregate", "--by", "k", "--agg", what, "-j", "0", "--json", "x.csv")
    small = shell.run(*job, "--memory", "9MiB", "-o", "small")
    assert small.status == 0 and json.loads(small.out)["memory"]["task_peak"] < 9 << 20
    assert shell.run(*job, "-o", "large").status == 0
    parts = [(shell.folder / name / "part-00000").read_bytes() for name in ("small", "large")]
    assert parts[0] == parts[1] and len(parts[0]) > 100_000_000


def test_a_list_that_is_too_long_says_so(shell):
    shell.write("x.csv", b"k,v\n" + b"1,a text of some length\n" * 60_000)
    job = ("aggregate", "--by", "k", "--agg", "collect:v", "-j", "0", "x.csv")
    refused = shell.run(*job, "--memory", "9MiB")
    assert refused.failed(5, "exceed 943,", "in one row: collect_v: a task needs 10 times the size")
    assert len(shell.run(*job).out) > 60_000 * 20


@pytest.mark.parametrize(
    ("what", "message"),
    [
        ("quantile:v", "quantile needs a column and a fraction: write quantile:COLUMN:0.95"),
        ("approx_quantile:v", "approx_quantile needs a column and a fraction: write approx_quantile:COLUMN:0.95"),
        ("approx_quantile:k:0.5", "approx_quantile needs a numeric column, but"),
        ("quantile:v:95", "invalid quantile 95.0: write a number from 0 to 1, such as 0.95"),
        ("top:v:x", "top needs a column and a count: write top:COLUMN:20"),
        ("top:v:0", "1 or more, got k=0"),
        ("corr:v", "corr needs a column and a second column: write corr:COLUMN:COLUMN"),
        ("corr:v:w", "no column 'w': the columns are k, v"),
        ("median", "needs a column: write median:COLUMN"),
        ("median:k", "median needs a numeric column"),
        ("corr:v:k", "corr needs a numeric column, but 'k'"),
        ("median:vv", "no column 'vv': did you mean 'v'"),
    ],
)
def test_invalid_value_aggregates_are_refused(shell, what, message):
    shell.write("x.csv", b"k,v\na,2\n")
    shell.run("aggregate", "--by", "k", "--agg", what, "x.csv").failed(2, message)
