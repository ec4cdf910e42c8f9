"""Answers a question of sums exactly: reference_answers.py OUTPUT PATH BY AGGREGATE..., or PATH and `pagerank`.

PATH is a table of CSV or Parquet, BY its columns with commas between them, and an aggregate is `count`, `sum:COLUMN` or
`mean:COLUMN`. A sum of floats is that of Python's math.fsum. PageRank takes ten rounds, and NumPy adds up. Needs NumPy
and PyArrow.
"""

import math
import sys

import numpy as np
import pyarrow as pa
from pyarrow import compute, csv, parquet

ROUNDS = 10


def read(path: str, columns: list[str]) -> pa.Table:
    if path.endswith(".parquet"):
        return parquet.read_table(path, columns=columns)
    return csv.read_csv(path, convert_options=csv.ConvertOptions(include_columns=columns))


def groups_of(table: pa.Table, by: list[str]) -> tuple[np.ndarray, np.ndarray]:
    """Returns the order that brings equal keys together, and where each group begins in it."""
    keys = np.zeros(table.num_rows, np.int64)
    for name in by:
        codes = compute.dictionary_encode(table[name].combine_chunks())
        keys = keys * len(codes.dictionary) + codes.indices.to_numpy()
    order = np.argsort(keys, kind="stable")
    ordered = keys[order]
    return order, np.flatnonzero(np.concatenate([[True], ordered[1:] != ordered[:-1]]))


def aggregate(column: np.ndarray, starts: np.ndarray, function: str) -> np.ndarray:
    """Returns the sum or mean of each group; the column is in the order of groups."""
    counts = np.diff(np.append(starts, len(column)))
    if column.dtype.kind == "i":
        sums = np.add.reduceat(column.astype(np.int64), starts)
    else:
        values = column.tolist()
        ends = (starts + counts).tolist()
        sums = np.array([math.fsum(values[start:end]) for start, end in zip(starts.tolist(), ends, strict=True)])
    return sums / counts if function == "mean" else sums


def group(path: str, by: list[str], aggregates: list[str]) -> pa.Table:
    wanted = [one.partition(":")[2] for one in aggregates]
    table = read(path, list(dict.fromkeys([*by, *[name for name in wanted if name]])))
    order, starts = groups_of(table, by)
    made = {name: table[name].take(pa.array(order[starts])) for name in by}
    for index, one in enumerate(aggregates):
        function, _, name = one.partition(":")
        if function == "count":
            made[f"result{index}"] = pa.array(np.diff(np.append(starts, table.num_rows)))
        else:
            made[f"result{index}"] = pa.array(aggregate(table[name].to_numpy()[order], starts, function))
    return pa.table(made)


def page_ranks(path: str) -> pa.Table:
    """Returns the rank of each node; nodes are the numbers from 0 on, and each is the source of an edge."""
    edges = read(path, ["source", "target"])
    source = edges["source"].to_numpy()
    target = edges["target"].to_numpy()
    degrees = np.bincount(source)
    count = len(degrees)
    ranks = np.full(count, 1 / count)
    for _ in range(ROUNDS):
        ranks = 0.15 / count + 0.85 * np.bincount(target, (ranks / degrees)[source], count)
    return pa.table({"node": np.arange(count), "rank": ranks})


def main() -> None:
    output, path, by, *aggregates = sys.argv[1:]
    csv.write_csv(page_ranks(path) if by == "pagerank" else group(path, by.split(","), aggregates), output)


if __name__ == "__main__":
    main()
