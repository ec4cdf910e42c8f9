"""Random queries with window functions, nested columns and many joins, each as steps of mrcore and as SQL for DuckDB.

All rows have a known order, which the SQL keeps in the column ``_n``. Floats are multiples of a quarter, so that their
sums do not depend on the order of additions.
"""

from __future__ import annotations

import datetime
import decimal
import random
from collections.abc import Callable
from pathlib import Path
from typing import Any, NamedTuple

import pyarrow as pa
import pyarrow.parquet as pq

import mrcore as mr
from mrcore import col

ARROW_TYPES = {
    "int": pa.int64(),
    "float": pa.float64(),
    "text": pa.string(),
    "time": pa.timestamp("us"),
    "wide": pa.decimal128(38, 18),
    "list": pa.list_(pa.int64()),
    "struct": pa.struct([("a", pa.int64()), ("b", pa.string())]),
}
KINDS = {
    "id": "int", "k": "int", "v": "int", "x": "float", "s": "text", "t": "time", "w": "wide", "tags": "list",
    "pair": "struct",
}  # fmt: skip
KEYS = ("int", "text", "time", "wide")
NUMBERS = ("int", "float")
SQL_TYPES = {"int": "BIGINT", "float": "DOUBLE", "wide": "DECIMAL(38, 18)"}
EPOCH = datetime.datetime(2024, 2, 28)


class Query(NamedTuple):
    """The same rows in both languages.

    Attributes:
        sql: a SELECT of the columns, and of ``_n``, which grows in the order of mrcore's rows.
        kinds: of the columns. ``rough`` is a float whose last bits may differ; no later step reads it.
    """

    rows: mr.Dataset[Any]
    sql: str
    kinds: dict[str, str]

    def names(self, *kinds: str) -> list[str]:
        return [name for name, kind in self.kinds.items() if kind in kinds]

    def new_name(self) -> str:
        return next(name for number in range(len(self.kinds) + 1) if (name := f"c{number}") not in self.kinds)

    def adding(self, value: Value) -> Query:
        name = self.new_name()
        sql = f"SELECT *, {value.sql} AS {name} FROM ({self.sql})"
        return Query(self.rows.with_columns(**{name: value.python}), sql, {**self.kinds, name: value.kind})

    def ordered(self, rows: mr.Dataset[Any], order: str) -> Query:
        """Returns rows that have another order, given as that of an ORDER BY."""
        sql = f"SELECT * REPLACE (row_number() OVER (ORDER BY {order}) AS _n) FROM ({self.sql})"
        return Query(rows, sql, self.kinds)


class Value(NamedTuple):
    python: Any
    sql: str
    kind: str


Step = Callable[[random.Random, Query, Query], Query]

# ---- tables


def make_table(rng: random.Random, rows: int) -> pa.Table:
    """Returns a table with the columns of ``KINDS``. Its keys may be few, many, or mostly one."""
    keys = rng.choice([1, 3, 40, rows + 1])
    hot_share = rng.choice([0, 0, 0.9])
    null_share = rng.choice([0, 0.1, 0.6])
    padding = "é" * rng.choice([0, 0, 30])

    def key() -> int:
        return 0 if rng.random() < hot_share else rng.randrange(keys)

    def or_null(value: Any) -> Any:
        return None if rng.random() < null_share else value

    makers: dict[str, Callable[[], Any]] = {
        "k": key,
        "v": lambda: rng.randrange(-50, 50),
        "x": lambda: rng.randrange(-4000, 4000) / 4,
        "s": lambda: f"{padding}{key()}" if rng.random() < 0.9 else "",
        "t": lambda: EPOCH + datetime.timedelta(minutes=rng.randrange(2 * rows + 1)),
        "w": lambda: decimal.Decimal(rng.randrange(-9, 9) * 10**22 + rng.randrange(3)).scaleb(-18),
        "tags": lambda: [or_null(rng.randrange(6)) for _ in range(rng.randrange(4))],
        "pair": lambda: {"a": or_null(key()), "b": or_null(f"b{key()}")},
    }
    columns = {"id": list(range(rows))}
    for name, make in makers.items():
        columns[name] = [or_null(make()) for _ in range(rows)]
    return pa.table({name: pa.array(values, ARROW_TYPES[KINDS[name]]) for name, values in columns.items()})


def write_table(rng: random.Random, table: pa.Table, folder: Path) -> mr.Dataset[Any]:
    """Writes one to three files of Parquet or Arrow, and returns their rows."""
    folder.mkdir()
    is_parquet = rng.random() < 0.8
    ends = [*sorted(rng.randrange(table.num_rows + 1) for _ in range(rng.randrange(3))), table.num_rows]
    batch_rows = max(1, table.num_rows // rng.choice([1, 2, 7]))
    for number, (start, stop) in enumerate(zip([0, *ends], ends, strict=False)):
        part = table.slice(start, stop - start)
        if is_parquet:
            pq.write_table(part, folder / f"{number}.parquet", row_group_size=batch_rows)
        else:
            with pa.ipc.new_file(folder / f"{number}.arrow", part.schema) as writer:
                writer.write_table(part, max_chunksize=batch_rows)
    return mr.read_parquet(folder) if is_parquet else mr.read_ipc(folder)


# ---- window functions


def sort_key(name: str, descending: bool = False, nulls_last: bool = False) -> str:
    return f"{name} {'DESC' if descending else 'ASC'} NULLS {'LAST' if nulls_last else 'FIRST'}"


def partition_by(keys: list[str]) -> str:
    return f"PARTITION BY {', '.join(keys)}" if keys else ""


def some_of(rng: random.Random, names: list[str], *counts: int) -> list[str]:
    return rng.sample(names, min(len(names), rng.choice(counts)))


def total_of(name: str, kind: str, over: str) -> str:
    return f"CAST(sum({name}) {over} AS {SQL_TYPES[kind]})"


def moved_value(rng: random.Random, query: Query, keys: list[str], order: str) -> Value:
    name = rng.choice(list(query.kinds))
    kind = query.kinds[name]
    window = f"{partition_by(keys)} ORDER BY {order}"
    distance = rng.choice([1, 1, 2, 1500])
    return rng.choice(
        [
            Value(col(name).shift(distance), f"lag({name}, {distance}) OVER ({window})", kind),
            Value(col(name).shift(-distance), f"lead({name}, {distance}) OVER ({window})", kind),
            Value(col(name).forward_fill(), f"last_value({name} IGNORE NULLS) OVER ({window})", kind),
            Value(
                col(name).backward_fill(),
                f"first_value({name} IGNORE NULLS) OVER ({window} ROWS BETWEEN CURRENT ROW AND UNBOUNDED FOLLOWING)",
                kind,
            ),
        ]
    )


def cumulative_value(rng: random.Random, query: Query, keys: list[str], order: str) -> Value:
    name = rng.choice(query.names(*NUMBERS, "wide"))
    kind = query.kinds[name]
    is_reversed = rng.random() < 0.3
    frame = "CURRENT ROW AND UNBOUNDED FOLLOWING" if is_reversed else "UNBOUNDED PRECEDING AND CURRENT ROW"
    over = f"OVER ({partition_by(keys)} ORDER BY {order} ROWS BETWEEN {frame})"
    function = rng.choice(["sum", "min", "max", "count", "diff"])
    if function == "diff":
        return Value(col(name).diff(), f"{name} - lag({name}) OVER ({partition_by(keys)} ORDER BY {order})", kind)
    python = getattr(col(name), f"cum_{function}")(reverse=is_reversed)
    if function == "count":
        return Value(python, f"count({name}) {over}", "int")
    sql = total_of(name, kind, over) if function == "sum" else f"{function}({name}) {over}"
    return Value(python, f"CASE WHEN {name} IS NOT NULL THEN {sql} END", kind)


def frame_value(name: str, kind: str, function: str, over: str, least: int) -> tuple[str, str]:
    """Returns the SQL and the kind of a rolling function."""
    sql = total_of(name, kind, over) if function == "sum" else f"{function.replace('mean', 'avg')}({name}) {over}"
    return f"CASE WHEN count({name}) {over} >= {least} THEN {sql} END", "rough" if function == "mean" else kind


def rolling_value(rng: random.Random, query: Query, keys: list[str], order: str) -> Value:
    name = rng.choice(query.names(*NUMBERS))
    function = rng.choice(["sum", "mean", "min", "max"])
    width = rng.choice([1, 2, 7, 1100, 12_000])
    least = rng.choice([1, min(2, width), width])
    over = f"OVER ({partition_by(keys)} ORDER BY {order} ROWS {width - 1} PRECEDING)"
    python = getattr(col(name), f"rolling_{function}")(width, min_samples=least)
    return Value(python, *frame_value(name, query.kinds[name], function, over, least))


def rank_value(rng: random.Random, query: Query, keys: list[str], order: str) -> Value:
    name = rng.choice(query.names(*KEYS, "float"))
    descending = rng.random() < 0.5
    window = f"{partition_by(keys)} ORDER BY {sort_key(name, descending, nulls_last=True)}"
    ranks = {
        "min": f"rank() OVER ({window})",
        "max": f"count(*) OVER ({window})",
        "dense": f"dense_rank() OVER ({window})",
        "ordinal": f"row_number() OVER ({window}, {order})",
        "average": f"(rank() OVER ({window}) + count(*) OVER ({window})) / 2",
    }
    method = rng.choice(list(ranks))
    sql = f"CASE WHEN {name} IS NOT NULL THEN {ranks[method]} END"
    return Value(col(name).rank(method, descending=descending), sql, "float" if method == "average" else "int")


def group_value(rng: random.Random, query: Query, keys: list[str], order: str) -> Value:
    """An aggregate of each row's group, also of the smaller groups that a second window makes of it."""
    name = rng.choice(query.names(*NUMBERS, "wide"))
    kind = query.kinds[name]
    key = rng.choice(query.names(*KEYS))
    over = f"OVER ({partition_by(keys)})"
    inner = partition_by([*keys, key])
    return rng.choice(
        [
            Value(col(name).sum(), f"coalesce({total_of(name, kind, over)}, 0)", kind),
            Value(col(name).max(), f"max({name}) {over}", kind),
            Value(col(name) - col(name).min(), f"{name} - min({name}) {over}", kind),
            Value(col(name).count(), f"count({name}) {over}", "int"),
            Value(col(name).first(), f"first_value({name}) OVER ({partition_by(keys)} ORDER BY {order})", kind),
            Value(col(name).min().over(key), f"min({name}) OVER ({inner})", kind),
            Value(col(key).is_duplicated(), f"count(*) OVER ({inner}) > 1", "bool"),
            Value(col(key).is_first_distinct(), f"row_number() OVER ({inner} ORDER BY {order}) = 1", "bool"),
        ]
    )


def window_value(rng: random.Random, query: Query) -> Value:
    keys = some_of(rng, query.names(*KEYS), 0, 1, 1, 2)
    order_by = some_of(rng, query.names(*KEYS, "float"), 0, 0, 1, 2)
    descending = rng.random() < 0.5
    nulls_last = rng.random() < 0.5
    order = ", ".join([*[sort_key(name, descending, nulls_last) for name in order_by], "_n"])
    make = rng.choice([moved_value, cumulative_value, rolling_value, rank_value, group_value])
    value = make(rng, query, keys, order)
    if order_by:
        return value._replace(
            python=value.python.over(*keys, order_by=order_by, descending=descending, nulls_last=nulls_last)
        )
    return value._replace(python=value.python.over(*keys)) if keys else value


def window(rng: random.Random, query: Query, _: Query) -> Query:
    return query.adding(window_value(rng, query))


def time_window(rng: random.Random, query: Query, _: Query) -> Query:
    time = rng.choice(query.names("time"))
    name = rng.choice(query.names(*NUMBERS))
    keys = some_of(rng, query.names(*KEYS), 0, 1)
    function = rng.choice(["sum", "mean", "min", "max"])
    minutes = rng.choice([1, 5, 3000])
    over = f"OVER ({partition_by(keys)} ORDER BY {time} RANGE INTERVAL {60 * minutes - 1} SECONDS PRECEDING)"
    python = getattr(col(name), f"rolling_{function}_by")(time, f"{minutes}m", min_samples=1)
    sql = f"SELECT * FROM ({query.sql}) WHERE {time} IS NOT NULL"
    timed = Query(query.rows.filter(col(time).is_not_null()), sql, query.kinds)
    python = python.over(*keys) if keys else python
    return timed.adding(Value(python, *frame_value(name, query.kinds[name], function, over, 1)))


def filter_by_window(rng: random.Random, query: Query, _: Query) -> Query:
    value = window_value(rng, query)
    if value.kind in NUMBERS:
        value = Value(value.python > 1, f"({value.sql}) > 1", "bool")
    elif value.kind != "bool":
        value = Value(value.python.is_not_null(), f"({value.sql}) IS NOT NULL", "bool")
    return Query(query.rows.filter(value.python), f"SELECT * FROM ({query.sql}) QUALIFY {value.sql}", query.kinds)


# ---- nested values


def list_function(rng: random.Random, query: Query, _: Query) -> Query:
    name = rng.choice(query.names("list"))
    lists = col(name).list
    return query.adding(
        rng.choice(
            [
                Value(lists.len(), f"len({name})", "int"),
                Value(lists.get(1, null_on_oob=True), f"{name}[2]", "int"),
                Value(lists.last(), f"{name}[-1]", "int"),
                Value(lists.max(), f"list_max({name})", "int"),
                Value(lists.head(2), f"{name}[1:2]", "list"),
                Value(lists.reverse(), f"list_reverse({name})", "list"),
                Value(lists.sort(), f"list_sort({name}, 'ASC', 'NULLS FIRST')", "list"),
            ]
        )
    )


def struct_field(rng: random.Random, query: Query, _: Query) -> Query:
    name = rng.choice(query.names("struct"))
    field, kind = rng.choice([("a", "int"), ("b", "text")])
    return query.adding(Value(col(name).struct.field(field), f"{name}.{field}", kind))


def explode(rng: random.Random, query: Query, _: Query) -> Query:
    name = rng.choice(query.names("list"))
    lists = f"coalesce({name}, [NULL])"
    sql = f"SELECT * REPLACE (unnest({lists}) AS {name}), generate_subscripts({lists}, 1) AS _i FROM ({query.sql})"
    exploded = Query(query.rows, sql, {**query.kinds, name: "int"}).ordered(query.rows.explode(name), "_n, _i")
    return exploded._replace(sql=f"SELECT * EXCLUDE (_i) FROM ({exploded.sql})")


# ---- rows and their order


def where(rng: random.Random, query: Query, _: Query) -> Query:
    name = rng.choice(query.names(*NUMBERS, "wide"))
    bound = rng.choice([1, 2, 2, 30])
    python, sql = rng.choice([(col(name) >= bound, f"{name} >= {bound}"), (col(name) < bound, f"{name} < {bound}")])
    return Query(query.rows.filter(python), f"SELECT * FROM ({query.sql}) WHERE {sql}", query.kinds)


def select(rng: random.Random, query: Query, _: Query) -> Query:
    names = rng.sample(list(query.kinds), rng.randint(1, len(query.kinds)))
    sql = f"SELECT {', '.join(names)}, _n FROM ({query.sql})"
    return Query(query.rows.select(*names), sql, {name: query.kinds[name] for name in names})


def sort(rng: random.Random, query: Query, _: Query) -> Query:
    names = list(dict.fromkeys(rng.choices(query.names(*KEYS, "float"), k=rng.choice([1, 2]))))
    descending = [rng.random() < 0.5 for _ in names]
    nulls_last = rng.random() < 0.5
    order = [sort_key(name, down, nulls_last) for name, down in zip(names, descending, strict=True)]
    rows = query.rows.sort(*names, descending=descending, nulls_last=nulls_last)
    return query.ordered(rows, ", ".join([*order, "_n"]))


def cut(rng: random.Random, query: Query, _: Query) -> Query:
    offset = rng.choice([0, 1, 1, 4, 4, 1030])
    length = rng.choice([1, 3, 20, 2500, 50_000])
    position = "row_number() OVER (ORDER BY _n)"
    rows, condition = rng.choice(
        [
            (query.rows.head(length), f"{position} <= {length}"),
            (query.rows.tail(length), f"{position} > count(*) OVER () - {length}"),
            (query.rows.slice(offset, length), f"{position} BETWEEN {offset + 1} AND {offset + length}"),
            (query.rows.gather_every(3), f"{position} % 3 = 1"),
        ]
    )
    return Query(rows, f"SELECT * FROM ({query.sql}) QUALIFY {condition}", query.kinds)


def unique(rng: random.Random, query: Query, _: Query) -> Query:
    key = rng.choice(query.names(*KEYS))
    keep, order = rng.choice([("first", "_n"), ("last", "_n DESC")])
    sql = f"SELECT * FROM ({query.sql}) QUALIFY row_number() OVER (PARTITION BY {key} ORDER BY {order}) = 1"
    return Query(query.rows.unique(key, keep=keep, maintain_order=True), sql, query.kinds)


def twice(rng: random.Random, query: Query, _: Query) -> Query:
    again = where(rng, query, query)
    sql = f"SELECT *, 0 AS _i FROM ({query.sql}) UNION ALL SELECT *, 1 FROM ({again.sql})"
    both = query._replace(sql=sql).ordered(mr.concat([query.rows, again.rows]), "_i, _n")
    return both._replace(sql=f"SELECT * EXCLUDE (_i) FROM ({both.sql})")


# ---- groups


def unordered_aggregates(rng: random.Random, query: Query) -> list[Value]:
    name = rng.choice(query.names(*NUMBERS, "wide"))
    kind = query.kinds[name]
    key = rng.choice(query.names(*KEYS))
    return [
        Value(mr.len(), "count(*)", "int"),
        Value(col(name).sum(), f"coalesce({total_of(name, kind, '')}, 0)", kind),
        Value(col(key).max(), f"max({key})", query.kinds[key]),
        Value(col(key).n_unique(), f"count(DISTINCT {key}) + (count({key}) < count(*))::INT", "int"),
    ]


def ordered_aggregates(rng: random.Random, query: Query) -> list[Value]:
    name = rng.choice(list(query.kinds))
    kind = query.kinds[name]
    lists = {"int": "list", "rough": ""}.get(kind, "carried")
    aggregates = [
        Value(col(name).first(), f"first({name} ORDER BY _n)", kind),
        Value(col(name).last(), f"last({name} ORDER BY _n)", kind),
    ]
    if lists:
        aggregates.append(Value(col(name), f"list({name} ORDER BY _n)", lists))
    return aggregates


def grouped(query: Query, keys: list[str], aggregates: list[Value]) -> Query:
    """Returns the groups in the order of their keys."""
    named = {f"{'_'.join(keys)}_a{number}": value for number, value in enumerate(aggregates)}
    rows = query.rows.group_by(*keys).agg(**{name: value.python for name, value in named.items()}).sort(*keys)
    columns = [*keys, *[f"{value.sql} AS {name}" for name, value in named.items()]]
    position = f"row_number() OVER (ORDER BY {', '.join(map(sort_key, keys))}) AS _n"
    sql = f"SELECT {', '.join(columns)}, {position} FROM ({query.sql}) GROUP BY {', '.join(keys)}"
    kinds = {key: query.kinds[key] for key in keys} | {name: value.kind for name, value in named.items()}
    return Query(rows, sql, kinds)


def group(rng: random.Random, query: Query, _: Query) -> Query:
    aggregates = rng.sample(unordered_aggregates(rng, query) + ordered_aggregates(rng, query), 3)
    return grouped(query, some_of(rng, query.names(*KEYS), 1, 1, 2), aggregates)


def window_in_group(rng: random.Random, query: Query, _: Query) -> Query:
    keys = [rng.choice(query.names(*KEYS))]
    value = rng.choice([cumulative_value, rank_value])(rng, query, keys, "_n")
    with_value = query._replace(sql=f"SELECT *, {value.sql} AS _w FROM ({query.sql})")
    return grouped(with_value, keys, [Value(value.python.max(), "max(_w)", value.kind)])


# ---- joins


def with_prefix(rng: random.Random, right: Query, left: Query, *keys: str) -> tuple[Query, str]:
    """Returns the keys and some other columns of the right side of a join, under names that the left one lacks."""
    prefix = next(f"j{n}" for n in range(99) if not any(name.startswith(f"j{n}") for name in left.kinds))
    names = dict.fromkeys([*keys, *some_of(rng, list(right.kinds), 1, 2, 3)])
    rows = right.rows.select(**{prefix + name: col(name) for name in names})
    sql = f"SELECT {', '.join(f'{name} AS {prefix}{name}' for name in names)}, _n FROM ({right.sql})"
    return Query(rows, sql, {prefix + name: right.kinds[name] for name in names}), prefix


def key_pair(rng: random.Random, left: Query, right: Query, kinds: tuple[str, ...] = KEYS) -> tuple[str, str]:
    return rng.choice([(a, b) for a in left.names(*kinds) for b in right.names(left.kinds[a])])


def joined(rng: random.Random, left: Query, right: Query, *, maintain_order: str | None) -> Query:
    """A join in which a left row has one partner at most. Without ``maintain_order``, ``_n`` means nothing."""
    left_key, right_key = key_pair(rng, left, right)
    how = rng.choice(["inner", "inner", "inner", "left", "semi", "anti"])
    if how in ("inner", "left") and right_key != "id":
        right = grouped(right, [right_key], rng.sample(unordered_aggregates(rng, right), 2))
    right, prefix = with_prefix(rng, right, left, right_key)
    right_key = prefix + right_key
    rows = left.rows.join(right.rows, left_on=left_key, right_on=right_key, how=how, maintain_order=maintain_order)
    added = {name: kind for name, kind in right.kinds.items() if name != right_key and how in ("inner", "left")}
    columns = ", ".join(["l.*", *added])
    sql = f"SELECT {columns} FROM ({left.sql}) l {how} JOIN ({right.sql}) r ON l.{left_key} = r.{right_key}"
    return Query(rows, sql, left.kinds | added)


def join_in_order(rng: random.Random, query: Query, other: Query) -> Query:
    return joined(rng, query, other, maintain_order="left")


def many_joins(rng: random.Random, query: Query, other: Query) -> Query:
    """Joins, then filters, then groups that hide the order of the joins, so that the optimizer may choose it."""
    for _ in range(rng.randint(2, 5)):
        query = joined(rng, query, where(rng, other, other) if rng.random() < 0.3 else other, maintain_order=None)
    for _ in range(rng.randrange(3)):
        query = where(rng, query, query)
    return grouped(query, some_of(rng, query.names(*KEYS), 1, 2), unordered_aggregates(rng, query))


def join_asof(rng: random.Random, query: Query, other: Query) -> Query:
    pairs = [key_pair(rng, query, other, ("int", "time"))]
    if rng.random() < 0.6:
        pairs.append(key_pair(rng, query, other, ("text",)))
    right, prefix = with_prefix(rng, other, query, *[name for _, name in pairs])
    (left_on, right_on), *by = [(left, prefix + name) for left, name in pairs]
    right_keys = [right_on, *[name for _, name in by]]
    strategy, comparison, order = rng.choice([("backward", ">", "_n DESC"), ("forward", "<", "_n")])
    is_exact = rng.random() < 0.7
    rows = query.rows.join_asof(
        right.rows,
        left_on=left_on,
        right_on=right_on,
        by_left=[name for name, _ in by] or None,
        by_right=right_keys[1:] or None,
        strategy=strategy,
        allow_exact_matches=is_exact,
    )
    conditions = [f"l.{left_on} {comparison}{'=' if is_exact else ''} r.{right_on}", *[f"l.{a} = r.{b}" for a, b in by]]
    is_chosen_of_ties = f"row_number() OVER ({partition_by(right_keys)} ORDER BY {order}) = 1"
    partners = f"(SELECT * FROM ({right.sql}) QUALIFY {is_chosen_of_ties}) r ON {' AND '.join(conditions)}"
    added = {name: kind for name, kind in right.kinds.items() if name not in right_keys[1:]}
    sql = f"SELECT l.*, {', '.join(added)} FROM ({query.sql}) l ASOF LEFT JOIN {partners}"
    return Query(rows, sql, query.kinds | added)


def cross_join(rng: random.Random, query: Query, other: Query) -> Query:
    right, _ = with_prefix(rng, other, query)
    count = rng.choice([1, 3])
    first_rows = f"{right.sql} ORDER BY _n LIMIT {count}"
    sql = f"SELECT l.*, {', '.join(right.kinds)}, r._n AS _i FROM ({query.sql}) l, ({first_rows}) r"
    rows = query.rows.join(right.rows.head(count), how="cross")
    pairs = Query(rows, sql, query.kinds | right.kinds).ordered(rows, "_n, _i")
    return pairs._replace(sql=f"SELECT * EXCLUDE (_i) FROM ({pairs.sql})")


STEPS: dict[Step, float] = {
    window: 9,
    time_window: 1.5,
    filter_by_window: 2,
    list_function: 2,
    struct_field: 1,
    explode: 1,
    where: 2,
    select: 1,
    sort: 2,
    cut: 2,
    unique: 1,
    twice: 0.7,
    group: 1.5,
    window_in_group: 1,
    join_in_order: 2,
    many_joins: 2.5,
    join_asof: 2,
    cross_join: 0.7,
}
"""How often each step is chosen."""


def make_query(rng: random.Random, query: Query, other: Query) -> Query:
    """Returns a query of up to five steps."""
    for step in rng.choices(list(STEPS), list(STEPS.values()), k=rng.choice([1, 2, 2, 3, 4, 5])):
        try:
            query = step(rng, query, other)
        except IndexError:  # of rng.choice(): no column has the kind that the step needs
            continue
    return query
