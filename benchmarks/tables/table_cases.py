"""The cases of bench_tables.py: a call of each method of tables, and of the expressions that no other file has.

Each is written once, for both engines: ``m`` is the module ``mrcore`` or ``polars``, ``t("a b")`` reads the columns
``a`` and ``b``, and ``t.other("a b")`` does so for a second input, which carries no nested column.
"""

from __future__ import annotations

import datetime
import decimal
from collections.abc import Callable
from typing import Any, NamedTuple

import polars as pl

CARRIED = "carried"
Expression = Callable[[Any], Any]


class Case(NamedTuple):
    """A query, and how its result is compared.

    Attributes:
        is_ordered: both engines promise the order of its rows.
        carries: its result has all columns of its input, so it is also timed with a nested one.
        has_same_values: False if it is random or approximate; then only the rows are counted.
    """

    query: Callable[[Any, Any], Any]
    is_ordered: bool = True
    carries: bool = True
    has_same_values: bool = True


def columns(rows: int, rng: Any) -> pl.DataFrame:
    """Returns the input. ``id`` ascends, ``key`` is its shuffle, ``k`` has 1,000 values and ``user`` a tenth as many
    as there are rows. ``at`` ascends, and ``t`` is in no order. 2% of ``x``, ``n``, ``text`` and ``list`` are null.
    """

    def with_nulls(values: Any) -> pl.Expr:
        return pl.when(pl.Series(rng.random(rows) > 0.02)).then(values)

    def ints(least: int, most: int) -> pl.Series:
        return pl.Series(rng.integers(least, most, rows))

    vocabulary = pl.Series(["".join(rng.choice(list("etaoinshrdlu"), rng.integers(3, 9))) for _ in range(5000)])
    words = [vocabulary.gather(ints(0, len(vocabulary))) for _ in range(3)]
    sizes = pl.lit(ints(0, 7))
    return pl.select(
        id=pl.int_range(rows),
        key=pl.Series(rng.permutation(rows)),
        k=ints(0, 1000),
        user=ints(0, max(1, rows // 10)),
        x=with_nulls(pl.Series(rng.random(rows) * 100)),
        y=pl.Series(rng.normal(0, 3, rows)),
        n=with_nulls(ints(-(10**6), 10**6)),
        flag=pl.Series(rng.random(rows) > 0.5),
        country=vocabulary.unique(maintain_order=True).gather(ints(0, 20)),
        text=with_nulls(pl.concat_str(words, separator=" ")),
        digits=ints(0, 10**8).cast(pl.String),
        at=(ints(1, 10**6).cum_sum() + 17 * 10**14).cast(pl.Datetime("us")),
        t=ints(8 * 10**14, 18 * 10**14).cast(pl.Datetime("us")),
        day=ints(10_000, 20_000).cast(pl.Int32).cast(pl.Date),
        price=ints(0, 10**7).cast(pl.Decimal(12, 2)) / 100,
        wide=ints(-(10**12), 10**12).cast(pl.Decimal(38, 18)) / 1024,
        list=with_nulls(pl.concat_list([ints(0, 100) for _ in range(6)]).list.head(sizes)),
        struct=pl.struct(a=ints(0, 1000), b=words[0]),
    ).with_columns(pl.col("price").cast(pl.Decimal(12, 2)))


def carried_column(rows: int, rng: Any) -> pl.Expr:
    """Returns lists of up to three structs of a number and a word."""
    words = pl.Series(["alpha", "beta", "gamma", "delta"])
    structs = [
        pl.struct(score=pl.Series(rng.integers(0, 100, rows)), tag=words.gather(rng.integers(0, 4, rows)))
        for _ in range(3)
    ]
    return pl.concat_list(structs).list.head(pl.lit(pl.Series(rng.integers(0, 4, rows)))).alias(CARRIED)


def inputs_of(expression: Expression, *more: str) -> str:
    return " ".join(dict.fromkeys([*more, *expression(pl).meta.root_names()]))


def expression_case(expression: Expression, *, has_same_values: bool = True) -> Case:
    """Returns the case that adds an expression to the columns that it reads."""
    names = inputs_of(expression)
    return Case(lambda m, t: t(names).with_columns(result=expression(m)), has_same_values=has_same_values)


def aggregate_case(expression: Expression, *keys: str, has_same_values: bool = True) -> Case:
    """Returns the case that aggregates groups, or without keys all rows."""
    names = inputs_of(expression, *keys)

    def query(m: Any, t: Any) -> Any:
        return t(names).group_by(*keys).agg(result=expression(m)) if keys else t(names).select(result=expression(m))

    return Case(query, is_ordered=False, carries=False, has_same_values=has_same_values)


def method(column: str, path: str, *arguments: Any, **options: Any) -> Expression:
    """Returns a call such as ``col(column).str.head(3)``, for the path ``str.head``."""

    def expression(m: Any) -> Any:
        target = m.col(column)
        for name in path.split("."):
            target = getattr(target, name)
        return target(*arguments, **options)

    return expression


def over(expression: Expression, *keys: str, **options: Any) -> Expression:
    return lambda m: expression(m).over(*keys, **options)


def unordered(query: Callable[[Any, Any], Any], *, carries: bool = True) -> Case:
    return Case(query, is_ordered=False, carries=carries)


def users(m: Any, t: Any) -> Any:
    """Returns a table with a row for every other user."""
    return t.other("user y").filter(m.col("user") % 2 == 0).group_by("user").agg(m.col("y").max())


def eager(m: Any, rows: Any) -> Any:
    """Returns what has the methods that Polars offers only on frames in memory."""
    return rows.collect() if m is pl else rows


SCALARS: dict[str, Expression] = {
    "add": lambda m: m.col("x") + m.col("y"),
    "int-arithmetic": lambda m: m.col("n") * 3 - m.col("k"),
    "divide": lambda m: m.col("x") / m.col("y"),
    "floor-divide": lambda m: m.col("n") // 7,
    "modulo": lambda m: m.col("n") % 7,
    "compare": lambda m: (m.col("x") > 50) & (m.col("y") < 0) | m.col("flag"),
    "compare-text": lambda m: m.col("text") < m.col("country"),
    "decimal-product": lambda m: m.col("price") * m.col("k"),
    "abs": method("n", "abs"),
    "round-float": method("y", "round", 2),
    "not_": method("flag", "not_"),
    "is_null": method("x", "is_null"),
    "is_not_null": method("text", "is_not_null"),
    "is_not_nan": method("y", "is_not_nan"),
    "is_infinite": method("y", "is_infinite"),
    "is_between": method("x", "is_between", 10, 20),
    "is_in": method("k", "is_in", [3, 17, 400]),
    "is_in-1000": method("user", "is_in", list(range(0, 7000, 7))),
    "is_in-text": method("digits", "is_in", [str(number) for number in range(0, 10**8, 10**5)]),
    "fill_null": method("x", "fill_null", 0.0),
    "replace-values": method("k", "replace", {1: 10, 2: 20, 3: 30}),
    "replace-500": method("k", "replace", {number: -number for number in range(500)}),
    "cast-float": method("n", "cast", float),
    "cast-text": method("n", "cast", str),
    "cast-float-to-text": lambda m: m.col("y").cast(str).is_null(),  # the engines spell exponents differently
    "cast-text-to-int": method("digits", "cast", int),
    "when": lambda m: m.when(m.col("x") > 50).then(m.col("y")).when(m.col("flag")).then(0.0).otherwise(m.col("x")),
    "when-text": lambda m: m.when(m.col("flag")).then(m.col("text")).otherwise(m.col("country")),
    "coalesce": lambda m: m.coalesce(m.col("x"), m.col("y")),
    "max_horizontal": lambda m: m.max_horizontal("x", "y"),
    "any_horizontal": lambda m: m.any_horizontal(m.col("x") > 90, m.col("flag")),
    "all_horizontal": lambda m: m.all_horizontal(m.col("x") > 90, m.col("flag")),
    "duration": lambda m: m.col("t") + m.duration(days=3),
    "compare-date": lambda m: m.col("day") >= datetime.date(2020, 1, 1),
    "str.normalize": method("text", "str.normalize", "NFKC"),
    "str.strip_chars_start": method("text", "str.strip_chars_start", "aet"),
    "str.strip_chars_end": method("text", "str.strip_chars_end", "aet"),
    "str.split": method("text", "str.split", " "),
    "str.extract_groups": lambda m: m.col("text").str.extract_groups(r"(?<a>\w+) (?<b>\w+)").struct.field("b"),
    "str.strptime": lambda m: m.col("day").dt.to_string().str.strptime(m.Date, "%Y-%m-%d"),
    **{
        f"dt.{name}": method("t", f"dt.{name}")
        for name in ("day", "month", "minute", "second", "microsecond", "nanosecond", "iso_year", "days_in_month")
    },
    "dt.timestamp": method("t", "dt.timestamp", "ms"),
    "dt.replace_time_zone": lambda m: m.col("at").dt.replace_time_zone("Asia/Tokyo").dt.epoch("s"),
    **{
        f"dt.total_{unit}": lambda m, unit=unit: getattr((m.col("t") - m.col("at")).dt, f"total_{unit}")()
        for unit in ("days", "minutes", "seconds", "milliseconds")
    },
    "dt.total_microseconds": lambda m: (m.col("at") - m.col("at").dt.truncate("1d")).dt.total_microseconds(),
}

NESTED: dict[str, Expression] = {
    **{
        f"list.{name}": method("list", f"list.{name}")
        for name in ("len", "first", "last", "min", "max", "sum", "mean", "n_unique", "reverse", "sort")
    },
    "list.get": method("list", "list.get", 2, null_on_oob=True),
    "list.contains": method("list", "list.contains", 7),
    "list.head": method("list", "list.head", 2),
    "list.tail": method("list", "list.tail", 2),
    "list.slice": method("list", "list.slice", 1, 2),
    "list.unique": method("list", "list.unique", maintain_order=True),
    "struct.field": method("struct", "struct.field", "a"),
    "list-is_null": method("list", "is_null"),
    "wide-compare": lambda m: m.col("wide") > decimal.Decimal("1.5"),
    "wide-cast-float": method("wide", "cast", float),
    "wide-add": lambda m: m.col("wide") + m.col("wide"),
}

WINDOWS: dict[str, Expression] = {
    "shift": method("x", "shift"),
    "shift-text": method("text", "shift", -2),
    "diff": method("x", "diff"),
    "rank": method("x", "rank"),
    "rank-dense": method("k", "rank", "dense"),
    **{name: method("x", name) for name in ("cum_sum", "cum_min", "cum_max", "cum_count")},
    "cum_sum-reverse": method("n", "cum_sum", reverse=True),
    **{name: method("y", name, 10) for name in ("rolling_sum", "rolling_mean", "rolling_min", "rolling_max")},
    "rolling_max-1000": method("y", "rolling_max", 1000),
    "rolling_mean-1000": method("y", "rolling_mean", 1000),
    "forward_fill": method("x", "forward_fill"),
    "backward_fill": method("text", "backward_fill"),
    **{name: method("n", name) for name in ("is_duplicated", "is_unique", "is_first_distinct", "is_last_distinct")},
    "pct_change": method("y", "pct_change"),
    **{f"rolling_{name}_by": method("y", f"rolling_{name}_by", "at", "1h") for name in ("sum", "mean", "min", "max")},
    "share-of-all": lambda m: m.col("x") / m.col("x").sum(),
    "share-of-group": lambda m: m.col("x") / m.col("x").sum().over("k"),
    "share-of-user": lambda m: m.col("x") / m.col("x").sum().over("user"),
    "median-over": over(method("x", "median"), "k"),
    "shift-over": over(method("x", "shift"), "user"),
    "diff-over": over(method("x", "diff"), "k"),
    "rank-over": over(method("x", "rank"), "k"),
    "cum_sum-over": over(method("x", "cum_sum"), "k"),
    "rolling_max-over": over(method("y", "rolling_max", 10), "k"),
    "forward_fill-over": over(method("x", "forward_fill"), "country"),
}

AGGREGATES: dict[str, Expression] = {
    **{
        name: method("x", name)
        for name in ("sum", "mean", "min", "max", "median", "std", "var", "count", "len", "first", "last", "null_count")
    },
    "quantile": method("x", "quantile", 0.9),
    "n_unique": method("n", "n_unique"),
    "n_unique-text": method("text", "n_unique"),
    "max-text": method("text", "max"),
    "any": method("flag", "any"),
    "all": method("flag", "all"),
    "filtered-sum": lambda m: m.col("x").filter(m.col("flag")).sum(),
    "drop_nulls-first": lambda m: m.col("x").drop_nulls().first(),
    "decimal-sum": method("price", "sum"),
    "wide-sum": method("wide", "sum"),
    "wide-max": method("wide", "max"),
    "list-first": method("list", "first"),
    "mean-of-diff": lambda m: m.col("x").diff().mean(),
}

ROWS = {
    "select": Case(lambda m, t: t("id x text")),
    "select-nested": Case(lambda m, t: t("id list struct wide"), carries=False),
    "filter": Case(lambda m, t: t("id x text").filter(m.col("x") > 50)),
    "filter-by-mean": Case(lambda m, t: t("id x").filter(m.col("x") > m.col("x").mean())),
    "filter-by-group": Case(lambda m, t: t("k x").filter(m.col("x") == m.col("x").max().over("k"))),
    "drop": Case(lambda m, t: t("id x text").drop("x")),
    "exclude": Case(lambda m, t: t("id x text").select(m.exclude("x"))),
    "rename": Case(lambda m, t: t("id x").rename({"x": "value"})),
    "cast": Case(lambda m, t: t("id n").cast({"n": m.Float64})),
    "drop_nulls": Case(lambda m, t: t("id x text").drop_nulls()),
    "fill_null-rows": Case(lambda m, t: t("id x n").fill_null(0)),
    "null_count-rows": Case(lambda m, t: t("x n text").null_count()),
    "with_row_index": Case(lambda m, t: t("x text").with_row_index()),
    "concat": Case(lambda m, t: m.concat([t("id x"), t("id x")])),
    "concat-diagonal": Case(lambda m, t: m.concat([t("id x"), t.other("id text")], how="diagonal")),
    "head-rows": Case(lambda m, t: t("id text").head(10)),
    "limit": Case(lambda m, t: t("id text").limit(500_000)),
    "tail-rows": Case(lambda m, t: t("id text").tail(10)),
    "tail-large": Case(lambda m, t: t("id text").tail(500_000)),
    "slice-rows": Case(lambda m, t: t("id text").slice(400_000, 100_000)),
    "sample": Case(lambda m, t: eager(m, t("id text")).sample(n=100, seed=1), has_same_values=False),
    "explode": Case(lambda m, t: t("id list").explode("list", empty_as_null=False)),
    "unnest": Case(lambda m, t: t("id struct").unnest("struct")),
    "gather_every": Case(lambda m, t: t("id text").gather_every(10)),
    "reverse-rows": Case(lambda m, t: t("id text").reverse()),
    "unpivot": unordered(lambda m, t: t("id x y").unpivot(["x", "y"], index="id"), carries=False),
    "pivot": unordered(
        lambda m, t: (
            eager(m, t("k flag y").with_columns(flag=m.col("flag").cast(int)))
            .pivot("flag", index="k", values="y", aggregate_function="max")
            .select("k", "0", "1")
        ),
        carries=False,
    ),
    "describe": Case(lambda m, t: t("x n").describe(), carries=False, has_same_values=False),
}

SORTS = {
    "sort": Case(lambda m, t: t("key x").sort("key")),
    "sort-text": Case(lambda m, t: t("id text").sort("text", maintain_order=True)),
    "sort-two-keys": Case(lambda m, t: t("k y").sort("k", "y", descending=[False, True])),
    "sort-expression": Case(lambda m, t: t("id y").sort(m.col("y").abs())),
    "sort-wide": Case(lambda m, t: t("id wide").sort("wide", maintain_order=True)),
    "sort-head": Case(lambda m, t: t("key text").sort("key").head(10)),
    "sort-limit": Case(lambda m, t: t("key text").sort("key").limit(100_000)),
    "sort-slice": Case(lambda m, t: t("key text").sort("key").slice(1000, 10)),
    "sort-tail": Case(lambda m, t: t("key text").sort("key").tail(10)),
    "top_k": unordered(lambda m, t: t("key text").top_k(100, by="key")),
    "bottom_k": unordered(lambda m, t: t("key text").bottom_k(100, by="key")),
    "expression-sort": Case(lambda m, t: t("x").select(m.col("x").sort()), carries=False),
    "expression-head": Case(lambda m, t: t("x").select(m.col("x").head(10)), carries=False),
    "expression-unique": unordered(lambda m, t: t("n").select(m.col("n").unique()), carries=False),
    "unique": unordered(lambda m, t: t("k country").unique(), carries=False),
    "unique-first": unordered(lambda m, t: t("user x").unique("user", keep="first")),
    "unique-last": unordered(lambda m, t: t("user x").unique("user", keep="last")),
    "unique-none": unordered(lambda m, t: t("n x").unique("n", keep="none")),
    "unique-in-order": Case(lambda m, t: t("user x").unique("user", keep="first", maintain_order=True)),
}

GROUPS = {
    **{f"{name}-of-all": aggregate_case(expression) for name, expression in AGGREGATES.items()},
    **{f"{name}-by-key": aggregate_case(expression, "k") for name, expression in AGGREGATES.items()},
    "corr": aggregate_case(lambda m: m.corr("y", "key"), "country"),
    "approx_n_unique": aggregate_case(method("n", "approx_n_unique"), "k", has_same_values=False),
    "sum-by-user": aggregate_case(method("x", "sum"), "user"),
    "median-by-user": aggregate_case(method("x", "median"), "user"),
    "sum-by-text": aggregate_case(method("x", "sum"), "text"),
    "sum-by-wide": aggregate_case(method("x", "sum"), "wide"),
    "implode": aggregate_case(lambda m: m.col("x"), "user"),
    "implode-text": aggregate_case(lambda m: m.col("text"), "k"),
    "group-by-expression": unordered(lambda m, t: t("n").group_by(m.col("n") % 100).len(), carries=False),
    "group-first": unordered(lambda m, t: t("user x text").group_by("user").first()),
    "group-last": unordered(lambda m, t: t("user x text").group_by("user").last()),
    "group-head": unordered(lambda m, t: t("k id").group_by("k").head(3)),
    **{
        f"group-{name}": unordered(lambda m, t, name=name: getattr(t("k y n").group_by("k"), name)(), carries=False)
        for name in ("sum", "mean", "median", "min", "max", "n_unique")
    },
    "group_by_dynamic": unordered(
        lambda m, t: t("at x").group_by_dynamic("at", every="1h").agg(m.col("x").sum()), carries=False
    ),
}

JOINS = {
    **{
        f"join-{how}": unordered(lambda m, t, how=how: t("id user").join(users(m, t), on="user", how=how))
        for how in ("inner", "left", "right", "full", "semi", "anti")
    },
    "join-large": unordered(lambda m, t: t("id x").join(t.other("key y"), left_on="id", right_on="key")),
    "join-text": unordered(
        lambda m, t: t("id text").join(t.other("text y").group_by("text").agg(m.col("y").max()), on="text")
    ),
    "join-cross": unordered(lambda m, t: t("id").join(t.other("key").head(3), how="cross")),
    "join-beside-wide": unordered(
        lambda m, t: t("id user wide").join(users(m, t), on="user").select("id", "y"), carries=False
    ),
    "join-with-wide": unordered(lambda m, t: t("id user wide").join(users(m, t), on="user"), carries=False),
    "join-small": unordered(lambda m, t: t("id k").join(t.other("id y").head(1000), left_on="k", right_on="id")),
    "join-in-order": Case(lambda m, t: t("id user").join(users(m, t), on="user", maintain_order="left")),
    "join_asof": Case(lambda m, t: t("id at").join_asof(t.other("at y").filter(m.col("y") > 3), on="at")),
    "join-head": Case(lambda m, t: t("id user").join(users(m, t), on="user").head(10), has_same_values=False),
}

CASES: dict[str, dict[str, Case]] = {
    "scalars": {name: expression_case(expression) for name, expression in SCALARS.items()},
    "nested": {name: expression_case(expression) for name, expression in NESTED.items()},
    "windows": {name: expression_case(expression) for name, expression in WINDOWS.items()},
    "rows": ROWS,
    "sorts": SORTS,
    "groups": GROUPS,
    "joins": JOINS,
}
