"""Rows of a window that has closed, made ready to be searched: ns a row. To read their text is a part of it.

Run: pytest -o addopts= --import-mode=importlib -s benchmarks/kernels/bench_ordered_rows.py
"""

import xxhash

from mrcore.kernels.formats.csv import CsvReader
from mrcore.kernels.streaming.ordered_rows import OrderedRows
from mrcore.kernels.values.columns import Columns

ROWS = 100_000


def test_rows_are_made_ready(benchmark, report) -> None:
    benchmark.group = "rows in the order of their keys"
    bounds = b"2026-03-02T10:00:00,2026-03-02T10:00:10"
    text = b"".join([b"%s,%d,1\n" % (bounds, key) for key in range(ROWS)])
    columns = Columns(("timestamp", "int", "timestamp"))
    reader = CsvReader(columns, 4, (0, 2, 1))

    def make() -> OrderedRows:
        rows = OrderedRows((0, 1), 2)
        reader.begin(text)
        while reader.read(len(text), len(text), True):
            rows.add(columns, reader.offsets())
        reader.end()
        return rows

    rows = benchmark.pedantic(make, rounds=9, warmup_rounds=1)
    report(xxhash.xxh3_64_hexdigest(b"".join([rows.key(at) for at in range(ROWS)])), ROWS)
