"""Random queries of one table or two, each as steps of mrcore and as SQL for DuckDB."""

from __future__ import annotations

import itertools
import random
from collections.abc import Callable, Iterable
from typing import Any, NamedTuple

from random_tables import Field
from two_languages import SQL_TYPES, make_expression

import mrcore as mr

ROWS_MAX = 100_000  # that a join may have
HOWS = {"inner": "JOIN", "left": "LEFT JOIN", "right": "RIGHT JOIN", "outer": "FULL JOIN"}
MACROS = """
CREATE MACRO spread_of(x, many, found) AS
    CASE WHEN many < 2 THEN NULL WHEN bool_or(NOT isfinite(x)) THEN CAST('nan' AS DOUBLE) ELSE found END;
CREATE MACRO finite(x) AS CASE WHEN isfinite(x) THEN x END;
CREATE MACRO correlation(x, y) AS CASE WHEN count(x) < 2 THEN NULL
    WHEN bool_or(NOT isfinite(x)) OR bool_or(NOT isfinite(y)) THEN CAST('nan' AS DOUBLE)
    WHEN min(x) < max(x) AND min(y) < max(y) THEN corr(finite(x), finite(y)) END;
"""


class Query(NamedTuple):
    """The same rows in both languages.

    Attributes:
        rows: as mrcore has them.
        sql: a SELECT of them. If they are ``numbered``, the column ``_n`` grows in the order of mrcore's rows.
        fields: their columns.
        key: columns that together differ in all rows; empty if nobody knows any.
        sorted: the order of the rows is that of the last step.
        most: there are not more rows.
    """

    rows: mr.Dataset[Any]
    sql: str
    fields: dict[str, Field]
    numbered: bool = True
    key: tuple[str, ...] = ()
    sorted: bool = False
    most: int = 0

    def with_rows(self, rows: mr.Dataset[Any], sql: str) -> Query:
        return self._replace(rows=rows, sql=sql, sorted=False)

    def known(self, *kinds: str) -> list[str]:
        """The columns that both programs know exactly and can compare, of these types or of all."""
        return [
            name
            for name, field in self.fields.items()
            if not field.rough and field.kind != "list" and (not kinds or field.kind in kinds)
        ]


def _names(names: Iterable[str]) -> str:
    return ", ".join(f'"{name}"' for name in names)


def where(rng: random.Random, query: Query, _: Query) -> Query:
    made = make_expression(rng, query.fields, "bool", rng.randrange(1, 4))
    return query.with_rows(query.rows.where(made.python), f"SELECT * FROM ({query.sql}) WHERE {made.sql}")


def compute(rng: random.Random, query: Query, _: Query) -> Query:
    """``with_columns`` or ``select``."""
    adds = rng.random() < 0.5
    kept = list(query.fields) if adds else rng.sample(list(query.fields), rng.randrange(len(query.fields) + 1))
    made = {}
    fields = {name: query.fields[name] for name in kept}
    for number in range(rng.randrange(1, 4)):
        kind = rng.choice(list(SQL_TYPES))
        name = f"x{number}{kind[0]}" if rng.random() < 0.8 or not kept else rng.choice(kept)
        if name in made or (name in kept and not adds):
            continue
        made[name] = make_expression(rng, query.fields, kind, rng.randrange(4))
        fields[name] = Field(kind)
    if not made and not kept:
        return query
    python = {name: one.python for name, one in made.items()}
    rows = query.rows.with_columns(**python) if adds and made else query.rows.select(*kept, **python)
    columns = [f'{made[name].sql if name in made else name} AS "{name}"' for name in fields]
    sql = f"SELECT {', '.join(columns + (['_n'] if query.numbered else []))} FROM ({query.sql})"
    key = query.key if all(name in kept and name not in made for name in query.key) else ()
    return query.with_rows(rows, sql)._replace(fields=fields, key=key)


def group(rng: random.Random, query: Query, __: Query) -> Query:
    names = query.known()
    if not names:
        return query
    by = rng.sample(names, min(len(names), rng.choice([1, 1, 2, 3])))
    fields = {name: query.fields[name] for name in by}
    made = {}
    parts = []
    new = (f"a{number}" for number in itertools.count() if f"a{number}" not in by)
    for _ in range(rng.randrange(1, 7)):
        found = _aggregate(rng, query)
        if found is not None:
            name = next(new)
            fields[name] = found[2]
            made[name] = found[0]
            parts.append(f"{found[1]} AS {name}")
    rows = query.rows.group_by(*by).agg(**made) if made else query.rows.select(*by).distinct()
    sql = f"SELECT {', '.join([_names(by), *parts])} FROM ({query.sql}) GROUP BY {_names(by)}"
    return Query(rows, sql, fields, numbered=False, key=tuple(by), most=query.most)


def _aggregate(rng: random.Random, query: Query) -> tuple[Any, str, Field] | None:
    """An aggregate in both languages, and what its column is; None if no column fits."""
    one = rng.choice([_of_all, _of_all, _of_any, _of_any, _of_any, _of_numbers, _of_numbers, _of_numbers])
    return one(rng, query)


def _of_all(rng: random.Random, query: Query) -> tuple[Any, str, Field] | None:
    name = rng.choice(list(query.fields))
    return rng.choice(
        [
            (mr.count(), "count(*)", Field("int", calm=True)),
            (mr.count(name), f'count("{name}")', Field("int", calm=True)),
        ]
    )


def _of_any(rng: random.Random, query: Query) -> tuple[Any, str, Field] | None:
    names = query.known()
    if not names:
        return None
    name = rng.choice(names)
    field = query.fields[name]
    column = f'"{name}"'
    part = rng.choice([0, 0.05, 0.25, 0.5, 0.9, 1])
    k = rng.choice([1, 2, 5, 40])
    there = f"FILTER ({column} IS NOT NULL)"
    found = [
        (mr.min(name), f"min({column})", field),
        (mr.max(name), f"max({column})", field),
        (mr.distinct(name), f"count(DISTINCT {column})", Field("int", calm=True)),
        (mr.quantile(name, part), f"quantile_disc({column}, {part})", field),
        (mr.top_k(name, k), f"coalesce(list({column} ORDER BY {column} DESC) {there}, [])[1:{k}]", Field("list")),
    ]
    if query.numbered:
        found += [
            (mr.first(name), f"first({column} ORDER BY _n) {there}", field),
            (mr.last(name), f"last({column} ORDER BY _n) {there}", field),
            (mr.collect(name), f"coalesce(list({column} ORDER BY _n) {there}, [])", Field("list")),
        ]
    return rng.choice(found)


def _of_numbers(rng: random.Random, query: Query) -> tuple[Any, str, Field] | None:
    names = [name for name in query.known("int", "float", "decimal(2)", "decimal(4)") if query.fields[name].calm]
    whole = query.known("int", "decimal(2)", "decimal(4)")
    if not names or rng.random() < 0.2:
        if not whole:
            return None
        name = rng.choice(whole)
        kind = query.fields[name].kind
        return mr.sum(name), f'CAST(sum("{name}") AS {SQL_TYPES[kind]})', Field(kind)
    name = rng.choice(names)
    other = rng.choice(names)
    kind = query.fields[name].kind
    column = f'CAST("{name}" AS DOUBLE)'
    x, y = (
        f'CASE WHEN "{name}" IS NOT NULL AND "{other}" IS NOT NULL THEN CAST("{one}" AS DOUBLE) END'
        for one in (name, other)
    )
    rough = Field("float", rough=True)
    part = rng.choice([0, 0.1, 0.5, 0.75, 1])
    found = [
        (mr.sum(name), f'CAST(sum("{name}") AS {SQL_TYPES[kind]})', Field(kind)),
        (mr.mean(name), f"avg({column})", rough),
        (mr.var(name), f"spread_of({column}, count({column}), var_samp(finite({column})))", rough),
        (mr.std(name), f"spread_of({column}, count({column}), stddev_samp(finite({column})))", rough),
        (mr.corr(name, other), f"correlation({x}, {y})", rough),
    ]
    if query.fields[name].finite:
        found += [
            (mr.median(name), f"median({column})", rough),
            (mr.quantile(name, part, interpolate=True), f"quantile_cont({column}, {part})", rough),
        ]
    return rng.choice(found)


def join(rng: random.Random, query: Query, other: Query) -> Query:
    pairs = [
        (a, b)
        for a in query.known()
        for b in other.known()
        if len(kinds := {query.fields[a].kind, other.fields[b].kind}) == 1 or kinds == {"int", "float"}
    ]
    most = max(query.most, 1) * max(other.most, 1)
    if not pairs or most > ROWS_MAX:
        return query
    on = dict(rng.sample(pairs, min(len(pairs), rng.choice([1, 1, 2]))))
    if len(set(on.values())) < len(on):
        return query
    how = rng.choice([*HOWS, "semi", "anti"])
    matches = " AND ".join(f'l."{a}" = r."{b}"' for a, b in on.items())
    if how in ("semi", "anti"):
        kept = "" if how == "semi" else "NOT "
        sql = f"SELECT * FROM ({query.sql}) l WHERE {kept}EXISTS (SELECT 1 FROM ({other.sql}) r WHERE {matches})"
        rows = query.rows.join(other.rows, how=how, left_on=list(on), right_on=list(on.values()))
        return query.with_rows(rows, sql)._replace(numbered=False)
    fields = dict(query.fields)
    columns = {name: f'l."{name}"' for name in query.fields}
    for a, b in on.items():
        columns[a] = {"right": f'r."{b}"', "outer": f'coalesce(l."{a}", r."{b}")'}.get(how, columns[a])
        if how in ("right", "outer") and fields[a].kind != other.fields[b].kind:
            fields[a] = Field("float")
            columns[a] = f"CAST({columns[a]} AS DOUBLE)"
        elif how in ("right", "outer"):
            fields[a] = Field(fields[a].kind)
    for name, field in other.fields.items():
        if name not in on.values():
            new = name + "_r" if name in query.fields else name
            if new in fields:
                return query
            fields[new] = field
            columns[new] = f'r."{name}"'
    rows = query.rows.join(other.rows, how=how, left_on=list(on), right_on=list(on.values()), suffix="_r")
    selected = ", ".join(f'{sql} AS "{name}"' for name, sql in columns.items())
    sql = f"SELECT {selected} FROM ({query.sql}) l {HOWS[how]} ({other.sql}) r ON {matches}"
    return Query(rows, sql, fields, numbered=False, most=most)


def sort(rng: random.Random, query: Query, _: Query, *, may_limit: bool = True) -> Query:
    """``sort_by``, by so many columns that the order is known, and mostly ``limit``."""
    names = query.known()
    exact = len(names) == len(query.fields)
    if not names or not (query.numbered or exact or (query.key and set(query.key) <= set(names))):
        return query
    by = rng.sample(names, len(names))
    if query.numbered:
        by = by[: rng.randrange(1, len(by) + 1)]
    down = [rng.random() < 0.5 for _ in by]
    order = [f'"{name}" {"DESC NULLS LAST" if one else "ASC NULLS FIRST"}' for name, one in zip(by, down, strict=True)]
    sql = f"SELECT * FROM ({query.sql}) ORDER BY {', '.join(order + (['_n'] if query.numbered else []))}"
    rows = query.rows.sort_by(*by, descending=down)
    if may_limit and rng.random() < 0.8:
        count = rng.choice([0, 1, 3, 20, 500])
        rows = rows.limit(count)
        sql = f"{sql} LIMIT {count}"
    return query.with_rows(rows, sql)._replace(numbered=False, sorted=True)


def best(rng: random.Random, query: Query, _: Query) -> Query:
    """The first rows of each group."""
    names = query.known()
    if len(names) < len(query.fields):
        return query
    by = rng.choice(names)
    order = rng.sample(names, len(names))
    count = rng.choice([1, 2, 9])
    down = ", ".join(f'"{name}" DESC NULLS LAST' for name in order)
    sql = f'SELECT * FROM ({query.sql}) QUALIFY row_number() OVER (PARTITION BY "{by}" ORDER BY {down}) <= {count}'
    return query.with_rows(query.rows.group_by(by).top(count, *order), sql)._replace(numbered=False)


def distinct(rng: random.Random, query: Query, _: Query) -> Query:
    names = query.known()
    if not names:
        return query
    kept = rng.sample(names, rng.randrange(1, len(names) + 1))
    fields = {name: query.fields[name] for name in kept}
    sql = f"SELECT DISTINCT {_names(kept)} FROM ({query.sql})"
    return Query(query.rows.select(*kept).distinct(), sql, fields, numbered=False, key=tuple(kept), most=query.most)


def union(rng: random.Random, query: Query, _: Query) -> Query:
    """The rows, and some of them once more, perhaps with floats in place of ints."""
    again = where(rng, query, query)
    fields = dict(query.fields)
    ints = query.known("int")
    rows = again.rows
    columns = "*"
    if ints and rng.random() < 0.5:
        name = rng.choice(ints)
        rows = rows.with_columns(**{name: mr.col(name).cast(float)})
        columns = f'* REPLACE (CAST("{name}" AS DOUBLE) AS "{name}")'
        fields[name] = fields[name]._replace(kind="float")
    sql = f"SELECT * FROM ({query.sql}) UNION ALL SELECT {columns} FROM ({again.sql})"
    made = query.with_rows(query.rows.union(rows), sql)
    return made._replace(fields=fields, numbered=False, key=(), most=2 * query.most)


def first_rows(rng: random.Random, query: Query, _: Query) -> Query:
    if not query.numbered:
        return query
    count = rng.choice([0, 1, 10, 100])
    return query.with_rows(query.rows.limit(count), f"SELECT * FROM ({query.sql}) ORDER BY _n LIMIT {count}")


def by_functions(_: random.Random, query: Query, __: Query) -> Query:
    """From here on, Python computes in place of native code."""
    return query.with_rows(query.rows.filter(bool), query.sql)


STEPS = {
    where: 5,
    compute: 5,
    group: 5,
    join: 4,
    sort: 2,
    best: 1,
    distinct: 1,
    union: 1,
    first_rows: 0.5,
    by_functions: 0.5,
}
"""How often each step is chosen."""


def make_query(rng: random.Random, left: Query, right: Query, is_empty: Callable[[str], bool]) -> Query:
    """Returns a query of up to five steps, few of which leave no rows.

    Args:
        is_empty: whether a SELECT has no rows.
    """
    for _ in range(rng.choice([1, 1, 2, 2, 3, 4, 5])):
        step = rng.choices(list(STEPS), list(STEPS.values()))[0]
        if step is join and rng.random() < 0.5:
            right = make_query(rng, right, left, is_empty) if right.numbered else right
        made = step(rng, left, right)
        if rng.random() < 0.05 or not is_empty(made.sql):
            left = made
    return left


def filtered_join(rng: random.Random, query: Query, other: Query) -> Query:
    """One join or two with some rows of a table, mostly before an aggregation, so that the run chooses the strategy."""
    for _ in range(rng.choice([1, 1, 2])):
        sides = [query, where(rng, other, other)]
        query = join(rng, *rng.sample(sides, 2))
    return rng.choice([group, group, distinct, sort, where])(rng, query, query)


def shared_rows(rng: random.Random, query: Query, other: Query) -> Query:
    """Computed rows, joined with their own groups."""
    rows = rng.choice([where, compute, join, best])(rng, query, other)
    joined = join(rng, rows, group(rng, rows, rows))
    return rng.choice([group, union, sort])(rng, joined, joined)


def loop(rng: random.Random, query: Query, _: Query) -> Query:
    """Rounds that join the same rows with the groups of the round before, and group them by another column."""
    if not (names := query.known()) or {"k", "n", "m"} & set(query.fields):
        return query
    source = rng.choice(names)
    value = rng.choice(names)
    target = rng.choice(query.known(query.fields[source].kind))
    how, is_right = rng.choice([("inner", False), ("inner", True), ("left", False)])
    rows = query.rows.select(k=mr.col(source)).group_by("k").agg(n=mr.count())
    sql = f'SELECT "{source}" AS k, count(*) AS n FROM ({query.sql}) GROUP BY ALL'
    for _round in range(rng.choice([2, 3, 4])):
        if is_right:
            joined = rows.select("k", "n").join(query.rows.with_columns(k=mr.col(source)), on="k")
        else:
            joined = query.rows.join(rows.select("k", "n"), how=how, left_on=source, right_on="k")
        shares = joined.select(k=mr.col(target), n=mr.col("n") % 7, m=mr.col(value))
        rows = shares.group_by("k").agg(n=mr.sum("n"), m=mr.max("m"))
        sql = (
            f'SELECT l."{target}" AS k, CAST(sum(r.n % 7) AS BIGINT) AS n, max(l."{value}") AS m '
            f'FROM ({query.sql}) l {HOWS[how]} ({sql}) r ON l."{source}" = r.k GROUP BY ALL'
        )
    fields = {"k": query.fields[target], "n": Field("int", calm=True), "m": query.fields[value]}
    made = Query(rows, sql, fields, numbered=False, key=("k",), most=query.most)
    return group(rng, made, made) if rng.random() < 0.5 else made


def needless_sort(rng: random.Random, query: Query, _: Query) -> Query:
    """A sort before an aggregation, or by its keys after it."""
    if rng.random() < 0.3:
        return group(rng, sort(rng, query, query, may_limit=False), query)
    groups = group(rng, query, query)
    groups = where(rng, groups, groups) if rng.random() < 0.3 else groups
    if not groups.key:
        return groups
    order = ", ".join(f'"{name}" ASC NULLS FIRST' for name in groups.key)
    made = groups.with_rows(groups.rows.sort_by(*groups.key), f"SELECT * FROM ({groups.sql}) ORDER BY {order}")
    return made._replace(numbered=False, sorted=True)


def make_rewritten_query(rng: random.Random, left: Query, right: Query, is_empty: Callable[[str], bool]) -> Query:
    """Returns a query of a shape that the planner treats specially, and that random steps rarely have."""
    if rng.random() < 0.3:
        left = rng.choice([where, compute, join, union])(rng, left, right)
    shape = rng.choice([filtered_join, filtered_join, shared_rows, loop, needless_sort])
    for _ in range(3):
        if not is_empty((made := shape(rng, left, right if rng.random() < 0.6 else left)).sql):
            break
    return made
