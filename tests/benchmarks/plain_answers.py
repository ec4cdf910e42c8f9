"""The questions of the benchmarks' suites in plain Python, on lists of dicts; for a few thousand rows.

An answer is a list of tuples with the columns of the other answers, in any order.
"""

from __future__ import annotations

import math
import statistics
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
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
    by_k = grouped(edges, "k")
    by_n = grouped(edges, "n")
    of_k = {k: min(row["n"] for row in rows) for (k,), rows in by_k}
    for _ in range(3):
        of_n = {n: min(of_k[row["k"]] for row in rows) for (n,), rows in by_n}
        of_k = {k: min(of_n[row["n"]] for row in rows) for (k,), rows in by_k}
    return list(of_k.items())


ROWS = {"sort": copied, "join": named_sums, "filter": kept, "million": million, "medians": medians, "labels": labels}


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
