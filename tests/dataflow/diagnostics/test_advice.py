"""Errors of expressions, joins, plans and budgets that name a remedy: following it gives the right answer."""

import datetime
import functools
import operator
import re
import subprocess
import sys
from decimal import Decimal
from pathlib import Path

import pytest

import mrcore as mr
from mrcore.base.config import parse_size

INLINE = mr.Inline()
TOP = (1 << 63) - 1
n, s, day, price = map(mr.col, ("n", "s", "day", "price"))


@pytest.fixture(autouse=True)
def files(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("a.csv").write_text(f"n,s,day,price,big\n1,7,2026-01-31,1.5,{TOP}\n2,x,2026-02-01,2.5,{TOP}\n")
    Path("b.csv").write_text("n,price,price_right\n1,3,4\nx1,5,6\n")
    Path("c.jsonl").write_text('{"u": {"n": 1}, "o": {"k": 1}}\n{"u": {"n": 3}, "o": [2]}\n')


def rows(**types):
    return mr.read_csv("a.csv", types={"s": "string", "day": "date", **types})


def values(expression, **types):
    return rows(**types).select(v=expression)


def objects(**types):
    return mr.read_jsonl("c.jsonl", types=types)


def texts():
    return mr.read_csv("b.csv", types={"n": "string"})


def prices():
    return mr.read_csv("b.csv").select(n=mr.lit(1), price=mr.col("price_right"))


def without_type(row):
    return row["n"]


def with_type(row) -> int:
    return row["n"]


def flat_maps(made, count):
    return functools.reduce(lambda made, _: made.flat_map(lambda row: [row]), range(count), made)


CASES = {  # what the error says: what meets it, what follows the advice, and its column v
    "use &, | and ~": (lambda: values(n > 0 and n < 2), lambda: values((n > 0) & (n < 2)), [True, False]),
    "cast(float) or cast(str)": (lambda: values(n == s), lambda: values(n.cast(str) == s), [False, False]),
    "cast(str).timestamp()": (
        lambda: values(day > datetime.date(2026, 1, 31), day="binary"),
        lambda: values(day.cast(str).timestamp() > datetime.date(2026, 1, 31), day="binary"),
        [False, True],
    ),
    "convert it with cast(float)": (lambda: values(s + 1), lambda: values(s.cast(float) + 1), [8.0, None]),
    "convert it with cast(int)": (
        lambda: values(s.substr(n > 0)),
        lambda: values(s.substr((n > 0).cast(int))),
        ["7", "x"],
    ),
    "convert it with cast(str)": (lambda: values(n.length()), lambda: values(n.cast(str).length()), [1, 1]),
    "such as '2026-01-31'": (lambda: values(day > "Monday"), lambda: values(day > "2026-01-31"), [False, True]),
    "such as '1.50'": (
        lambda: values(price > "1,5", price="decimal(2)"),
        lambda: values(price > "1.50", price="decimal(2)"),
        [False, True],
    ),
    "apply cast(float) to one side": (
        lambda: values(price * price, price="decimal(10)"),
        lambda: values(price.cast(float) * price, price="decimal(10)"),
        [2.25, 6.25],
    ),
    "apply cast(float) to an operand": (
        lambda: values(mr.col("big") * 2),
        lambda: values(mr.col("big").cast(float) * 2),
        [2.0**64] * 2,
    ),
    "use a float, or a str": (lambda: values(n < 2**64), lambda: values(n < 2.0**64), [True, True]),
    "at most 18 digits": (lambda: values(n < Decimal("1E+2")), lambda: values(n < Decimal(100)), [True, True]),
    "use date() or timestamp()": (
        lambda: values(day.cast(datetime.time)),
        lambda: values(day.timestamp().day()),
        [31, 1],
    ),
    "use a comparison": (lambda: rows().where(n - 1), lambda: values(n).where(mr.col("v") - 1 != 0), [2]),
    "state the type of the column where it is read": (
        lambda: objects().select(v=mr.col("o").length()),
        lambda: objects(o="string").select(v=mr.col("o").length()),
        [8, 3],
    ),
    "-> int": (lambda: values(without_type), lambda: values(with_type), [1, 2]),
    "mr.col('n').sum()": (
        lambda: rows().group_by(k=n).agg(v=n * mr.len() * 2),
        lambda: rows().group_by(k=n).agg(v=n.sum() * 2),
        [2, 4],
    ),
    "--type big=float": (
        lambda: rows().agg(v=mr.sum("big")),
        lambda: rows(big="float").agg(v=mr.sum("big")),
        [2.0**64],
    ),
    "types={'n': 'string'}": (
        lambda: rows().join(texts().select("n", v=price), on="n"),
        lambda: rows(n="string").join(texts().select("n", v=price), on="n"),
        [3],
    ),
    "write suffix=": (
        lambda: rows(n="string").join(texts(), on="n"),
        lambda: rows(n="string").join(texts(), on="n", suffix="_b").select(v=mr.col("price_b")),
        [3],
    ),
    "extract it into a column with select()": (
        lambda: objects().join(rows(), how="outer", left_on="u.n", right_on="n"),
        lambda: objects().select(v=mr.col("u.n")).join(rows(), how="outer", left_on="v", right_on="n"),
        [1, 2, 3],
    ),
    "call it before map()": (
        lambda: rows().map(dict).join(prices(), on="n"),
        lambda: rows().join(prices(), on="n").map(dict).select(v=mr.col("price_right")),
        [4, 6],
    ),
    "how='semi'": (
        lambda: rows().where(n.is_in(range(1, 10**12, 2))),
        lambda: values(n).join(prices(), left_on="v", right_on="n", how="semi"),
        [1],
    ),
    "test for many values with is_in()": (
        lambda: values(functools.reduce(operator.or_, [n == 1, *[n == -1] * 500])),
        lambda: values(n.is_in([1, *[-1] * 500])),
        [True, False],
    ),
    "call checkpoint() between them": (
        lambda: flat_maps(values(n), 12),
        lambda: flat_maps(flat_maps(values(n), 6).checkpoint(), 6),
        [1, 2],
    ),
}


@pytest.mark.sampled(3)
@pytest.mark.parametrize("advice", CASES)
def test_following_the_advice_of_an_error_gives_the_right_rows(advice, monkeypatch):
    monkeypatch.setattr("mrcore.plan.physical.lower.FLAT_MAPS_MAX", 10)
    monkeypatch.setattr("mrcore.engine.expr.expressions.CALLS_MAX", 400)
    refused, followed, wanted = CASES[advice]
    with pytest.raises(mr.MrcoreError, match=re.escape(advice)):
        refused().collect(INLINE)
    assert [row["v"] for row in followed().collect(INLINE)] == wanted


def test_the_memory_that_a_refusal_names_is_enough_and_counts_the_values_of_a_set():
    made = rows().where(n.is_in(range(2, 100_000))).agg(v=mr.sum("n"))
    with pytest.raises(mr.BudgetError) as refusal:
        made.collect(mr.Local(workers=2, memory="1MiB"))
    both, one = re.search(r"give it (.+) or more, or -j 1 and (.+)", str(refusal.value)).groups()
    assert parse_size(one) > 20 << 20
    for workers, memory in ((2, both), (1, one)):
        assert made.collect(mr.Local(workers=workers, memory=memory)) == [{"v": 2}]


def test_the_command_joins_keys_of_two_types_with_the_option_that_it_names(shell):
    words = ["join", str(Path("a.csv").resolve()), str(Path("b.csv").resolve()), "--on", "n"]
    Path("b.csv").write_text("n,v\n1,3\nx1,5\n")
    option = re.search(r"--type \S+", shell.run(*words).err.decode())[0]
    assert shell.run(*words, *option.split()).out.splitlines()[1:] == [b"1,7,2026-01-31,1.5,%d,3" % TOP]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("made", "wanted"),
    [
        (lambda: mr.read_csv("long.csv").agg(v=mr.collect("s")).map(lambda row: len(row["v"])), [3000]),
        (
            lambda: mr.from_items([1]).map(lambda key: (key, "x" * (9 << 20))).group_by_key().map(lambda pair: pair[0]),
            [1],
        ),
    ],
    ids=["list of a group", "record"],
)
def test_more_memory_helps_where_a_task_asks_for_it(made, wanted):
    Path("long.csv").write_text("s\n" + ("x" * 1000 + "\n") * 3000)
    with pytest.raises(mr.MrcoreError, match="raise --memory"):
        made().collect(mr.Local(workers=1, memory="16MiB"))
    assert made().collect(mr.Local(workers=1, memory="256MiB")) == wanted


def test_a_pipe_that_two_steps_read_is_kept_by_a_checkpoint():
    job = "import mrcore as mr\nr = mr.read_csv('-'){}\nprint(r.join(r.select('n'), on='n').size(mr.Inline()))"
    python = [sys.executable, "-P", "-c"]
    refused, followed = [
        subprocess.run([*python, job.format(one)], input=b"n\n1\n2\n", capture_output=True, check=False)
        for one in ("", ".checkpoint()")
    ]
    assert b"call checkpoint()" in refused.stderr and followed.stdout == b"2\n"
