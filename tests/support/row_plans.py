"""Seeded chains of steps on small tables, in which filters and unused columns stand behind every kind of operator."""

from __future__ import annotations

import random
from pathlib import Path

import pyarrow as pa
import pyarrow.parquet as pq

import mrcore as mr
from mrcore import col

HOWS = ("inner", "left", "right", "outer", "semi", "anti")
HUGE = 1 << 62  # twice it overflows


def write_tables(folder: Path) -> dict[str, list[dict]]:
    """Writes two Parquet files with several row groups, and returns their rows by path."""
    rng = random.Random(56)

    def maybe(value):
        return None if rng.random() < 0.15 else value

    def common(number):
        return {"k": maybe(rng.randrange(5)), "day": number // 2, "f": maybe(rng.choice([0.5, 1.0, 2.5, 4.0]))}

    texts = ["1", "2", "x"]
    lists = [[], [1], [2, 3]]
    tables = {
        "left": [common(n) | {"s": maybe(rng.choice(texts)), "big": HUGE if n == 11 else n} for n in range(12)],
        "right": [common(n) | {"w": maybe(rng.randrange(6)), "list": maybe(rng.choice(lists))} for n in range(8)],
    }
    for name, rows in tables.items():
        pq.write_table(pa.Table.from_pylist(rows), folder / f"{name}.parquet", row_group_size=4)
    return {str(folder / f"{name}.parquet"): rows for name, rows in tables.items()}


class RowPlans:
    """Makes a chain of some sources, each of which has a column of ints."""

    def __init__(self, seed: int, sources: list) -> None:
        self.rng = random.Random(seed)
        self.known = list(sources)  # a later step may read any of these again
        self.names = 0

    def chain(self, steps: int):
        rows = self.rng.choice(self.known)
        operators = [
            self.filter,
            self.filter,
            self.with_columns,
            self.with_columns,
            self.select,
            self.rename,
            self.drop,
            self.sort,
            self.concat,
            self.explode,
            self.group,
            self.distinct,
            self.top,
            self.join,
            self.join,
            self.over,
            self.unique,
            self.limit,
            self.row_index,
        ]
        for _ in range(steps):
            rows = self.rng.choice(operators)(rows)
            self.known.append(rows)
        rows = self.filter(rows)
        return self.select(rows) if self.rng.random() < 0.6 else rows

    def columns(self, rows, *types):
        return [name for name, kind in rows.schema.items() if not types or kind in types]

    def column(self, rows, *types):
        return self.rng.choice(self.columns(rows, *types) or self.columns(rows, "int"))

    def new_name(self):
        self.names += 1
        return f"c{self.names}"

    def number(self, rows):
        """An expression that may overflow, count conversions, or do neither."""
        a = col(self.column(rows, "int"))
        b = col(self.column(rows, "int", "float"))
        text = col(self.column(rows, "string"))
        choices = [a + 1, a * 2, b / 2, a + b, a % 3, a.fill_null(2), mr.lit(2), a, text.cast(float)]
        return self.rng.choice(choices)

    def predicate(self, rows, depth=2):
        rng = self.rng
        if depth and rng.random() < 0.45:
            a, b, c = [self.predicate(rows, depth - 1) for _ in range(3)]
            return rng.choice([a & b, a | b, ~a, (a & b) | (a & c), (a & b) | (c & self.predicate(rows, 0))])
        value = self.number(rows) if rng.random() < 0.15 else col(self.column(rows, "int", "float"))
        bound = rng.randrange(5)
        other = col(self.column(rows, "int"))
        return rng.choice(
            [
                value < bound + 2,
                value >= bound - 1,
                value != bound,
                value.is_null(),
                value.is_not_null(),
                other.is_in([1, 2, bound]),
                value <= other,
            ]
        )

    def filter(self, rows):
        return rows.filter(self.predicate(rows))

    def with_columns(self, rows):
        replaced = self.columns(rows, "int", "float")[1:]
        is_replaced = replaced and self.rng.random() < 0.3
        name = self.rng.choice(replaced) if is_replaced else self.new_name()
        return rows.with_columns(**{name: self.number(rows), self.new_name(): col(self.column(rows, "int"))})

    def select(self, rows):
        names = dict.fromkeys([self.column(rows, "int"), self.column(rows), self.column(rows)])
        computed = {self.new_name(): self.number(rows)} if self.rng.random() < 0.3 else {}
        return rows.select(*names, **computed)

    def rename(self, rows):
        a = self.column(rows)
        b = self.column(rows)
        return rows.rename({a: self.new_name()} if a == b else {a: b, b: a})

    def drop(self, rows):
        names = [name for name in rows.schema if name != self.columns(rows, "int")[0]]
        return rows.drop(self.rng.choice(names)) if names else rows

    def sort(self, rows):
        flags = {"descending": self.rng.random() < 0.5, "nulls_last": self.rng.random() < 0.5}
        return rows.sort(self.column(rows, "int", "float"), **flags)

    def concat(self, rows):
        name = self.column(rows, "int")
        return mr.concat([rows, self.rng.choice([rows, self.filter(rows), rows.with_columns(**{name: mr.lit(1)})])])

    def explode(self, rows):
        return rows.explode(self.column(rows, "json")) if self.columns(rows, "json") else rows

    def group(self, rows):
        keys = dict.fromkeys([self.column(rows, "int"), self.column(rows, "int", "float", "string")])
        aggregates = [mr.count(), mr.max(self.column(rows, "int")), mr.sum(self.column(rows, "float"))]
        return rows.group_by(*keys).agg(**{self.new_name(): aggregate for aggregate in aggregates})

    def distinct(self, rows):
        return rows.select(*self.columns(rows, "int", "float", "string")).distinct()

    def top(self, rows):
        return rows.group_by(self.column(rows, "int", "float")).top(2, self.column(rows, "int"))

    def join(self, rows):
        other = self.rng.choice(self.known)
        other = self.filter(other) if self.rng.random() < 0.3 else other
        keys = {"left_on": self.column(rows, "int"), "right_on": self.column(other, "int")}
        return rows.join(other, **keys, how=self.rng.choice(HOWS), suffix=f"_{self.new_name()}")

    def over(self, rows):
        value = col(self.column(rows, "int"))
        window = self.rng.choice([value.max(), (value * 2).min(), value.shift(1), (value - value.min()).max()])
        return rows.with_columns(**{self.new_name(): window.over(self.column(rows, "int"))})

    def unique(self, rows):
        keep = self.rng.choice(["first", "last", "none"])
        return rows.unique(self.column(rows, "int"), keep=keep, maintain_order=self.rng.random() < 0.5)

    def limit(self, rows):
        return rows.limit(7)

    def row_index(self, rows):
        return rows.with_row_index(self.new_name())


class OrderPlans(RowPlans):
    """Makes chains in which about half of the steps keep, cut or reverse an order."""

    def chain(self, steps: int):
        rows = self.rng.choice(self.known)
        on_order = [self.ordered_join, self.ordered_join, self.cross_join, self.cut, self.cut, self.scalars, self.sort]
        others = [
            self.filter,
            self.with_columns,
            self.select,
            self.rename,
            self.sort,
            self.concat,
            self.explode,
            self.group,
            self.distinct,
            self.top,
            self.join,
            self.unique,
            self.limit,
            self.row_index,
            self.over,
        ]
        for _ in range(steps):
            rows = self.rng.choice(self.rng.choice([on_order, others]))(rows)
            self.known.append(rows)
        return rows

    def ordered_join(self, rows):
        other = self.rng.choice(self.known)
        keys = {"left_on": self.column(rows, "int"), "right_on": self.column(other, "int")}
        order = self.rng.choice(["left", "right", "left_right", "right_left"])
        return rows.join(other, **keys, how=self.rng.choice(HOWS), maintain_order=order, suffix=f"_{self.new_name()}")

    def cross_join(self, rows):
        other = self.rng.choice(self.known)
        other = self.rng.choice([other.limit(3), self.scalars(other), self.sort(other).tail(2)])
        order = self.rng.choice(["none", "none", "left", "right"])
        return rows.join(other, how="cross", maintain_order=order, suffix=f"_{self.new_name()}")

    def cut(self, rows):
        rng = self.rng
        return rng.choice(
            [
                rows.tail(rng.randrange(9)),
                rows.slice(rng.randrange(-9, 9), rng.choice([None, 0, 3, 8])),
                rows.reverse(),
                rows.gather_every(rng.randrange(1, 4), rng.randrange(3)),
                rows.head(-2),
                rows.limit(rng.randrange(12)),
                rows.top_k(4, by=self.column(rows, "int")),
            ]
        )

    def scalars(self, rows):
        values = col(self.column(rows, "int"))
        aggregates = [values.sum(), values.max(), values.first(), values.last(), values.n_unique(), mr.len()]
        return rows.select(**{self.new_name(): aggregate for aggregate in self.rng.sample(aggregates, 2)})
