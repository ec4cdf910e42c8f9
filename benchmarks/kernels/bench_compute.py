"""Computes expressions of columns: ns a row, of a batch that is in the cache.

Run: pytest -o addopts= --import-mode=importlib -s benchmarks/kernels/bench_compute.py
"""

import pytest
import xxhash

from mrcore.engine.expr.expressions import Call, Col, Lit
from mrcore.engine.operators.row_spec import Select, Where
from mrcore.engine.operators.row_steps import RowProgram
from mrcore.formats.row_form import Column
from mrcore.kernels.formats.csv import CsvReader
from mrcore.kernels.values.columns import BATCH, Columns

COLUMNS = (Column("i", "int"), Column("f", "float"), Column("s", "string"))
STEPS = {
    "discount": Select((("x", Call("multiply", (Col("f"), Call("subtract", (Lit(1), Col("f")))))),)),
    "where": Where(Call("less", (Col("i"), Lit(500)))),
    "like": Where(Call("like", (Col("s"), Lit("%ord_")))),
}
TIMES = 64


@pytest.mark.parametrize("name", STEPS)
def test_compute(benchmark, report, name: str) -> None:
    benchmark.group = "compute expressions"
    text = "".join(f"{row},{row / 8},words{row % 7}\n" for row in range(BATCH)).encode() + b"\n" * 200
    columns = Columns([column.type for column in COLUMNS])
    reader = CsvReader(columns, 3, range(3), [False] * 3, delimiter=b",", quote=b'"', nulls=[])
    reader.begin(text)
    rows = reader.read(len(text), len(text), True)
    program = RowProgram(COLUMNS, (STEPS[name],))

    def compute() -> None:
        for _ in range(TIMES):
            program.run(columns)

    benchmark.pedantic(compute, rounds=9, warmup_rounds=1)
    report(xxhash.xxh3_64_hexdigest(repr(program.run(columns).values(0)).encode()), rows * TIMES)
