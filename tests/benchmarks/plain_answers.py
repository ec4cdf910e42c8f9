"""The questions of the benchmarks' suites in plain Python, on lists of dicts; for a few thousand rows.

An answer is a list of tuples with the columns of the other answers, in any order.
"""

from __future__ import annotations

import math
import statistics
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from datetime import date
from decimal import Decimal
from typing import Any

Row = dict[str, Any]
Tables = dict[str, list[Row]]
Answer = list[tuple[Any, ...]]

ROUNDS = 10


def grouped(rows: Iterable[Row], *by: str) -> list[tuple[tuple[Any, ...], list[Row]]]:
    groups = defaultdict(list)
    for row in rows:
        groups[tuple([row[name] for name in by])].append(row)
    return list(groups.items())


def total(rows: Iterable[Row], column: str) -> Any:
    """The sum of a column; of floats that of math.fsum."""
    values = [row[column] for row in rows]
    return math.fsum(values) if isinstance(values[0], float) else sum(values)


def mean(rows: list[Row], column: str) -> float:
    return float(total(rows, column)) / len(rows)


def joined(
    left: list[Row], right: list[Row], left_on: str, right_on: str = "", *, keeps: bool = False
) -> Iterator[Row]:
    """Rows of both, without the key of the right one; names that are taken get an end."""
    right_on = right_on or left_on
    partners = dict(grouped(right, right_on))
    others = [name for name in right[0] if name != right_on]
    for row in left:
        nobody = [dict.fromkeys(others)] if keeps else []
        for other in partners.get((row[left_on],), nobody):
            yield row | {f"{name}_right" if name in row else name: other[name] for name in others}


# ---- db-benchmark --------------------------------------------------------------------------


def sums(by: tuple[str, ...], *functions: tuple[Callable[..., Any], str]) -> Callable[[Tables], Answer]:
    return lambda tables: [
        (*key, *[function(rows, column) for function, column in functions])
        for key, rows in grouped(tables["groups"], *by)
    ]


def medians(tables: Tables) -> Answer:
    found = [(key, [row["v3"] for row in rows]) for key, rows in grouped(tables["groups"], "id4", "id5")]
    return [(*key, statistics.median(v), statistics.stdev(v) if len(v) > 1 else None) for key, v in found]


def ranges(tables: Tables) -> Answer:
    groups = grouped(tables["groups"], "id3")
    return [(*key, max(row["v1"] for row in rows) - min(row["v2"] for row in rows)) for key, rows in groups]


def largest_two(tables: Tables) -> Answer:
    groups = grouped(tables["groups"], "id6")
    return [(*key, v) for key, rows in groups for v in sorted([row["v3"] for row in rows], reverse=True)[:2]]


def correlations(tables: Tables) -> Answer:
    made: Answer = []
    for key, rows in grouped(tables["groups"], "id2", "id4"):
        pair = [[row[name] for row in rows] for name in ("v1", "v2")]
        varies = all(len(set(values)) > 1 for values in pair)
        made.append((*key, statistics.correlation(*pair) ** 2 if varies else None))
    return made


def join_of(other: str, on: str, *, keeps: bool = False) -> Callable[[Tables], Answer]:
    return lambda tables: [tuple(row.values()) for row in joined(tables["x"], tables[other], on, keeps=keeps)]


SIX = ("id1", "id2", "id3", "id4", "id5", "id6")
DB_BENCHMARK: dict[str, Callable[[Tables], Answer]] = {
    "q1": sums(("id1",), (total, "v1")),
    "q2": sums(("id1", "id2"), (total, "v1")),
    "q3": sums(("id3",), (total, "v1"), (mean, "v3")),
    "q4": sums(("id4",), (mean, "v1"), (mean, "v2"), (mean, "v3")),
    "q5": sums(("id6",), (total, "v1"), (total, "v2"), (total, "v3")),
    "q6": medians,
    "q7": ranges,
    "q8": largest_two,
    "q9": correlations,
    "q10": sums(SIX, (total, "v3"), (lambda rows, _: len(rows), "")),
    "j1": join_of("small", "id1"),
    "j2": join_of("medium", "id2"),
    "j3": join_of("medium", "id2", keeps=True),
    "j4": join_of("medium", "id5"),
    "j5": join_of("big", "id3"),
}

# ---- rows, and PageRank ----------------------------------------------------------------------


def named_sums(tables: Tables) -> Answer:
    groups = grouped(joined(tables["rows"], tables["names"], "k"), "name")
    return [(*key, len(rows), total(rows, "n"), total(rows, "v")) for key, rows in groups]


def copied(tables: Tables) -> Answer:
    return [tuple(row.values()) for row in tables["rows"]]


def kept(tables: Tables) -> Answer:
    return [tuple(row.values()) for row in tables["rows"] if row["v"] > 150 and row["k"] % 10 == 3]


def million(tables: Tables) -> Answer:
    return [(*key, len(rows), total(rows, "v")) for key, rows in grouped(tables["rows"], "n")]


def medians(tables: Tables) -> Answer:
    return [(*key, statistics.median(row["v"] for row in rows)) for key, rows in grouped(tables["rows"], "k")]


def labels(tables: Tables) -> Answer:
    edges = [row for row in tables["rows"] if row["v"] > 100]
    by_k, by_n = grouped(edges, "k"), grouped(edges, "n")
    of_k = {k: min(row["n"] for row in rows) for (k,), rows in by_k}
    for _ in range(3):
        of_n = {n: min(of_k[row["k"]] for row in rows) for (n,), rows in by_n}
        of_k = {k: min(of_n[row["n"]] for row in rows) for (k,), rows in by_k}
    return list(of_k.items())


ROWS = {
    "to-jsonl": copied, "to-parquet": copied, "sort": copied, "join": named_sums, "filter": kept, "million": million,
    "medians": medians, "labels": labels,
}  # fmt: skip


def pagerank(tables: Tables) -> Answer:
    targets = {source: [row["target"] for row in rows] for (source,), rows in grouped(tables["edges"], "source")}
    ranks = dict.fromkeys(targets, 1 / len(targets))
    for _ in range(ROUNDS):
        shares = defaultdict(list)
        for source, found in targets.items():
            for target in found:
                shares[target].append(ranks[source] / len(found))
        ranks = {node: 0.15 / len(targets) + 0.85 * math.fsum(shares[node]) for node in targets}
    return list(ranks.items())


PAGERANK = {"pagerank": pagerank}

# ---- TPC-H -----------------------------------------------------------------------------------


def revenue_of(rows: Iterable[Row]) -> Decimal:
    return sum((row["l_extendedprice"] * (1 - row["l_discount"]) for row in rows), Decimal(0))


def q1(tables: Tables) -> Answer:
    lines = [row for row in tables["lineitem"] if row["l_shipdate"] <= date(1998, 9, 2)]
    made: Answer = []
    for key, rows in grouped(lines, "l_returnflag", "l_linestatus"):
        charge = sum(revenue_of([row]) * (1 + row["l_tax"]) for row in rows)
        first = [total(rows, "l_quantity"), total(rows, "l_extendedprice"), revenue_of(rows), charge]
        means = [mean(rows, name) for name in ("l_quantity", "l_extendedprice", "l_discount")]
        made.append((*key, *first, *means, len(rows)))
    return made


def q3(tables: Tables) -> Answer:
    customers = [row for row in tables["customer"] if row["c_mktsegment"] == "BUILDING"]
    orders = [row for row in tables["orders"] if row["o_orderdate"] < date(1995, 3, 15)]
    lines = [row for row in tables["lineitem"] if row["l_shipdate"] > date(1995, 3, 15)]
    found = joined(lines, list(joined(orders, customers, "o_custkey", "c_custkey")), "l_orderkey", "o_orderkey")
    groups = grouped(found, "l_orderkey", "o_orderdate", "o_shippriority")
    return sorted([(*key, revenue_of(rows)) for key, rows in groups], key=lambda row: (-row[3], row[1]))[:10]


def q4(tables: Tables) -> Answer:
    late = {row["l_orderkey"] for row in tables["lineitem"] if row["l_commitdate"] < row["l_receiptdate"]}
    orders = [row for row in tables["orders"] if date(1993, 7, 1) <= row["o_orderdate"] < date(1993, 10, 1)]
    groups = grouped([row for row in orders if row["o_orderkey"] in late], "o_orderpriority")
    return [(*key, len(rows)) for key, rows in groups]


def q5(tables: Tables) -> Answer:
    asia = {row["r_regionkey"] for row in tables["region"] if row["r_name"] == "ASIA"}
    nations = {row["n_nationkey"]: row["n_name"] for row in tables["nation"] if row["n_regionkey"] in asia}
    customers = {row["c_custkey"]: row["c_nationkey"] for row in tables["customer"]}
    suppliers = {row["s_suppkey"]: row["s_nationkey"] for row in tables["supplier"]}
    orders = [row for row in tables["orders"] if date(1994, 1, 1) <= row["o_orderdate"] < date(1995, 1, 1)]
    groups = defaultdict(list)
    for row in joined(tables["lineitem"], orders, "l_orderkey", "o_orderkey"):
        nation = customers[row["o_custkey"]]
        if nation in nations and suppliers[row["l_suppkey"]] == nation:
            groups[nations[nation]].append(row)
    return [(name, revenue_of(rows)) for name, rows in groups.items()]


def q6(tables: Tables) -> Answer:
    found = [
        row["l_extendedprice"] * row["l_discount"]
        for row in tables["lineitem"]
        if date(1994, 1, 1) <= row["l_shipdate"] < date(1995, 1, 1)
        and Decimal("0.05") <= row["l_discount"] <= Decimal("0.07")
        and row["l_quantity"] < 24
    ]
    return [(sum(found),)]


def q10(tables: Tables) -> Answer:
    orders = [row for row in tables["orders"] if date(1993, 10, 1) <= row["o_orderdate"] < date(1994, 1, 1)]
    returned = [row for row in tables["lineitem"] if row["l_returnflag"] == "R"]
    groups = grouped(joined(returned, orders, "l_orderkey", "o_orderkey"), "o_custkey")
    best = sorted([(revenue_of(rows), *key) for key, rows in groups], reverse=True)[:20]
    nations = {row["n_nationkey"]: row["n_name"] for row in tables["nation"]}
    customers = {row["c_custkey"]: row | {"n_name": nations[row["c_nationkey"]]} for row in tables["customer"]}
    names = ("c_custkey", "c_name", "c_acctbal", "n_name", "c_address", "c_phone", "c_comment")
    return [(*[customers[key][name] for name in names], revenue) for revenue, key in best]


def q12(tables: Tables) -> Answer:
    found = [
        row
        for row in joined(tables["lineitem"], tables["orders"], "l_orderkey", "o_orderkey")
        if row["l_shipmode"] in ("MAIL", "SHIP")
        and row["l_shipdate"] < row["l_commitdate"] < row["l_receiptdate"]
        and date(1994, 1, 1) <= row["l_receiptdate"] < date(1995, 1, 1)
    ]
    made: Answer = []
    for key, rows in grouped(found, "l_shipmode"):
        high = sum(row["o_orderpriority"] in ("1-URGENT", "2-HIGH") for row in rows)
        made.append((*key, high, len(rows) - high))
    return made


def q13(tables: Tables) -> Answer:
    orders = defaultdict(int)
    for row in tables["orders"]:
        special = row["o_comment"].find("special")
        orders[row["o_custkey"]] += special < 0 or row["o_comment"].find("requests", special + 7) < 0
    counts = defaultdict(int)
    for row in tables["customer"]:
        counts[orders[row["c_custkey"]]] += 1
    return list(counts.items())


def q14(tables: Tables) -> Answer:
    lines = [row for row in tables["lineitem"] if date(1995, 9, 1) <= row["l_shipdate"] < date(1995, 10, 1)]
    rows = list(joined(lines, tables["part"], "l_partkey", "p_partkey"))
    promoted = [row for row in rows if row["p_type"].startswith("PROMO")]
    return [(100 * float(revenue_of(promoted)) / float(revenue_of(rows)),)]


def q18(tables: Tables) -> Answer:
    quantities = {key: total(rows, "l_quantity") for (key,), rows in grouped(tables["lineitem"], "l_orderkey")}
    large = [row for row in tables["orders"] if quantities.get(row["o_orderkey"], 0) > 300]
    found = sorted(
        joined(large, tables["customer"], "o_custkey", "c_custkey"),
        key=lambda row: (-row["o_totalprice"], row["o_orderdate"]),
    )
    names = ("c_name", "o_custkey", "o_orderkey", "o_orderdate", "o_totalprice")
    return [(*[row[name] for name in names], quantities[row["o_orderkey"]]) for row in found[:100]]


def q22(tables: Tables) -> Answer:
    codes = ("13", "31", "23", "29", "30", "18", "17")
    chosen = [row | {"code": row["c_phone"][:2]} for row in tables["customer"] if row["c_phone"][:2] in codes]
    least = mean([row for row in chosen if row["c_acctbal"] > 0], "c_acctbal")
    buyers = {row["o_custkey"] for row in tables["orders"]}
    idle = [row for row in chosen if row["c_acctbal"] > least and row["c_custkey"] not in buyers]
    return [(*key, len(rows), total(rows, "c_acctbal")) for key, rows in grouped(idle, "code")]


TPCH = {made.__name__: made for made in (q1, q3, q4, q5, q6, q10, q12, q13, q14, q18, q22)}
