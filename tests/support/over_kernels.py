"""Runs the kernels of window functions and as-of joins on lists of dicts, and draws such rows."""

import math
import mmap
from decimal import Decimal

from mrcore.engine.scan.csv_pieces import CsvPieces
from mrcore.formats.csv.csv_header import encode_row
from mrcore.formats.row_form import Column
from mrcore.kernels.analytic.arrays import ArrayReader, Workspace
from mrcore.kernels.values.columns import BATCH
from mrcore.stages.analytic.evaluation import Batches, build_join, compute_window

VALUES = {
    "int": [*range(-3, 9), 255, 256, -(2**40), 2**52],
    "float": [0.0, -0.0, 0.1, 0.2, 1.0, -1.5, 1e16, -1e16, 3.25, 1e-300, 1e300, math.inf, -math.inf, math.nan],
    "string": ["", "a", "a\0", "ab", "é", "seven b", "seven by", "seven bytes twice", "seven bytes twice!", "z" * 40],
    "decimal(2)": [Decimal(text) for text in ("0.10", "0.20", "-7.05", "0.00", "99999999999999.99")],
}


def draw_rows(rng, types, count, null_share=0.2):
    """Returns rows with few different values in the columns that ``types`` names."""
    return [
        {name: None if rng.random() < null_share else rng.choice(VALUES[kind]) for name, kind in types.items()}
        for _ in range(count)
    ]


def batches_of(rows, types):
    """Returns rows as the kernels get them."""

    def read():
        parser = CsvPieces(list(types.values()))
        yield from parser.read(b"".join([encode_row([row[name] for name in types]) for row in rows]))
        yield from parser.finish()

    return Batches(tuple([Column(name, kind) for name, kind in types.items()]), len(rows), read())


def workspace_of(memory=1 << 30):
    """Returns a workspace in which shared mappings stand for files."""
    return Workspace(memory, lambda size: mmap.mmap(-1, size))


def values_of(array):
    reader = ArrayReader([array])
    starts = range(0, array.rows, BATCH)
    return [value for first in starts for value in reader.read(first, min(BATCH, array.rows - first)).values(0)]


def run_window(step, rows, types, memory=1 << 30):
    """Returns the rows of an ``Over`` that keeps no column."""
    columns = map(values_of, compute_window(step, batches_of(rows, types), workspace_of(memory)))
    names = [function.name for function in step.functions]
    return [dict(zip(names, values, strict=True)) for values in zip(*columns, strict=True)]


def run_join(step, rows, right_rows, types):
    """Returns the rows of a ``SingleJoin`` whose sides have the same columns."""
    left = batches_of(rows, types)
    join = build_join(step, batches_of(right_rows, types), left.columns, step.kept, workspace_of())
    names = (*step.kept, *[new for new, _ in step.taken])
    return [row for batch in left.batches for row in join.run(batch).dicts(names)]


def assert_same(found, wanted):
    """Compares rows by the bits of their floats, except for those of NaN."""
    assert len(found) == len(wanted)
    for position, (row, wanted_row) in enumerate(zip(found, wanted, strict=True)):
        for name, value in wanted_row.items():
            is_empty_sum = value == 0 and type(value) is int  # whose type the reference does not know
            is_equal = row[name] == 0 if is_empty_sum else repr(row[name]) == repr(value)
            assert is_equal, (position, name, row[name], value)
