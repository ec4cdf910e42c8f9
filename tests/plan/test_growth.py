"""Long chains, large expressions and wide rows: they run, and planning takes calls in proportion to their size."""

import cProfile
import functools
import operator
import pickle
import sys
from pathlib import Path

import pytest

import mrcore as mr
from mrcore.plan.physical.lower import graph_of

a = mr.col("a")
INLINE = mr.Inline()


@pytest.fixture(autouse=True)
def files(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("rows.csv").write_text("a,t\n1,2026-01-31 12:00:00\n5000,2026-01-31 12:00:01\n")
    Path("rows.jsonl").write_text('{"a": 1, "u": {"n": 2}}\n{"a": 5000, "u": {"n": 3}}\n')


def rows():
    return mr.read_csv("rows.csv")


def chain(step, first=rows):
    return lambda size: functools.reduce(step, range(size), first())


def added(made, n):
    return made.with_columns(**{f"c{n}": a + n, "a": a + 1})


def dependent(size, first=rows):
    made = chain(lambda made, n: made.with_columns(**{f"a{n + 1}": mr.col(f"a{n or ''}") + 1}), first)(size)
    return made.with_columns(a=mr.col(f"a{size}"))


def when(size):
    cases = functools.reduce(lambda made, n: made.when(a == n).then(-n), range(size), mr.when(a < 0).then(0))
    return rows().select(a=cases.otherwise(7))


def wide(size):
    lines = [[f"c{n}" for n in range(size)], ["1"] * size, ["2"] * size]
    Path("wide.csv").write_text("".join(",".join(line) + "\n" for line in lines))
    return mr.read_csv("wide.csv"), lines[0]


def summed(size):
    made, names = wide(size)
    return made.select(a=sum(map(mr.col, names)))


def grouped(size):
    made, names = wide(size)
    return made.group_by(*names).agg(a=mr.count(), **{f"s{name}": mr.sum(name) for name in names})


def joined(size):
    other = rows()
    return chain(lambda made, _: made.join(other, on="a", how="semi"))(size)


def diamonds(size):
    return chain(lambda made, n: made.where(a > n).union(made.where(a < -n)))(size)


SIZE = 200
CASES = {  # what makes a dataset of a size, and its column a
    "new columns": (chain(added), [1 + SIZE, 5000 + SIZE]),
    "dependent columns": (dependent, [1 + SIZE, 5000 + SIZE]),
    "json": (lambda size: dependent(size, lambda: mr.read_jsonl("rows.jsonl")).where(mr.col("u.n") > 2), [5000 + SIZE]),
    "same column": (chain(lambda made, _: made.with_columns(a=(a + a) // 2)), [1, 5000]),
    "where": (chain(lambda made, n: made.where(a > n).with_columns(b=a)), [5000]),
    "select": (chain(lambda made, _: made.select(a=a + 1)), [1 + SIZE, 5000 + SIZE]),
    "map": (chain(lambda made, _: made.map(dict).with_columns(a=a + 1)), [1 + SIZE, 5000 + SIZE]),
    "sample and limit": (lambda size: chain(added, lambda: rows().sort_by("a"))(size).sample(1.0).limit(1), [1 + SIZE]),
    "when": (when, [-1, 7]),
    "coalesce": (lambda size: rows().select(a=mr.coalesce(*[a // 0] * size, a)), [1, 5000]),
    "or": (lambda size: rows().where(functools.reduce(operator.or_, [a == n for n in range(size)])), [1]),
    "shared": (lambda size: rows().select(a=functools.reduce(lambda e, _: (e + e) // 2, range(size), a)), [1, 5000]),
    "is_in": (lambda size: rows().where(~a.is_in(range(10 * size))), [5000]),
    "sum of columns": (summed, [SIZE, 2 * SIZE]),
    "keys and aggregates": (grouped, [1, 1]),
}


@pytest.fixture
def short_stack():
    """Has a recursion over the steps fail, although there are few enough of them for a quick test."""
    limit = sys.getrecursionlimit()
    sys.setrecursionlimit(SIZE)
    yield
    sys.setrecursionlimit(limit)


@pytest.mark.slow
@pytest.mark.parametrize("name", CASES)
def test_a_large_plan_runs_in_both_tiers(name, short_stack):
    make, wanted = CASES[name]
    made = pickle.loads(pickle.dumps(make(SIZE)))
    assert [row["a"] for row in made.collect(INLINE)] == wanted
    assert made.agg(total=mr.sum("a")).collect(INLINE) == [{"total": sum(wanted)}]


def calls_to_plan(make, size):
    with cProfile.Profile() as profile:
        make(size).collect(run=False).explain()
    return sum(entry.callcount for entry in profile.getstats())


MAKERS = {name: CASES[name][0] for name in ("new columns", "where", "when", "shared", "keys and aggregates")}


@pytest.mark.sampled(4)
@pytest.mark.parametrize("make", [*MAKERS.values(), joined, diamonds], ids=[*MAKERS, "joins", "diamonds"])
def test_ten_times_the_size_takes_ten_times_the_calls(make):
    calls_to_plan(make, 2)  # imports
    assert calls_to_plan(make, 100) < 11 * calls_to_plan(make, 10)


def test_a_stage_holds_the_rows_of_a_limited_number_of_joins():
    made = joined(70).agg(n=mr.count())
    assert made.collect(INLINE) == [{"n": 2}]
    assert max(len(stage.sources[0].sides) for stage in graph_of(made.collect(run=False).end).stages) == 32


def test_unions_with_steps_between_them_are_cut_into_stages():
    other = rows().select("a")
    made = chain(lambda made, _: made.with_columns(a=a + 1).union(other), lambda: other)(40)
    assert [row["a"] for row in made.collect(INLINE)] == [one + n for n in range(40, -1, -1) for one in (1, 5000)]
    assert max(len(stage.sources) for stage in graph_of(made.collect(run=False).end).stages) < 40


@pytest.mark.slow
@pytest.mark.parametrize("behind_function", [False, True])
def test_a_stream_runs_and_resumes_a_long_chain(behind_function, short_stack):
    def start():
        read = mr.read_csv("rows.csv", follow=True)
        timed = (read.filter(bool) if behind_function else read).with_time("t")
        large = functools.reduce(lambda e, _: (e + e) // 2, range(100), a)
        made = dependent(SIZE, lambda: timed.where(large.is_in(range(4000))))
        sums = made.window(mr.Tumbling("1h")).agg(total=mr.sum("a")).with_columns(b=1).with_columns(c=mr.col("b") + 1)
        return mr.submit([sums.write_csv("out", run=False)], state="state", executor=INLINE)

    start().stop()
    with open("rows.csv", "a") as file:
        file.write("2,2026-01-31 12:00:02\n")
    start().drain()
    assert [(row["total"], row["c"]) for row in mr.read_csv("out").collect(INLINE)] == [(3 + 2 * SIZE, 2)]


def test_a_copy_of_an_inner_value_stays_when_its_object_is_replaced():
    made = mr.read_jsonl("rows.jsonl").with_columns(n=mr.col("u.n")).with_columns(u=0)
    made.write_csv("out.csv", single=True, executor=INLINE)
    assert Path("out.csv").read_text() == "a,u,n\n1,0,2\n5000,0,3\n"
