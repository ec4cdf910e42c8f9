"""Record batches that are built of batches of columns: pyarrow validates and reads their buffers."""

import datetime
import decimal
import random

import pytest
from each import each
from row_batches import json_batches

from mrcore.formats.arrow.arrow_arrays import built_batch
from mrcore.formats.arrow.arrow_types import arrow_type
from mrcore.kernels.values.arrow_builder import ArrowBuilder
from mrcore.kernels.values.columns import Columns

pa = pytest.importorskip("pyarrow")

TYPES = ("int", "float", "bool", "string", "date", "timestamp", "decimal(2)")
UNLIMITED = 1 << 40


def random_rows(count, first_null=0):
    rng = random.Random(count)
    rows = []
    for number in range(count):
        row = [
            rng.randint(-(1 << 63), (1 << 63) - 1),
            rng.random(),
            rng.random() < 0.5,
            "é" * rng.randint(0, 20),
            datetime.date.fromordinal(rng.randint(1, 3_000_000)),
            datetime.datetime(1960 + number % 40, 1, 2, 3),
            decimal.Decimal(rng.randint(-999, 999)).scaleb(-2),
        ]
        rows.append(tuple([None if number >= first_null and rng.random() < 0.1 else value for value in row]))
    return rows


def record_batches(pieces, types, rows_max=UNLIMITED, bytes_max=UNLIMITED):
    """Builds record batches of lists of rows, each of which starts a new batch of columns."""
    schema = pa.schema([(str(index), arrow_type(kind)) for index, kind in enumerate(types)])
    builder = ArrowBuilder(len(types), rows_max, bytes_max)
    batches = []
    for piece in pieces:
        for columns in json_batches(piece, types):
            added = 0
            while added < columns.rows:
                added = builder.add(columns, added)
                if builder.is_full:
                    batches.append(built_batch(builder, schema))
    return [*batches, built_batch(builder, schema)] if builder.rows else batches


@each(("count", "first_null"), [(1, 0), (7, 0), (8, 0), (9, 0), (1023, 0), (1024, 2000), (1025, 0), (2500, 2100)])
def test_a_built_record_batch_is_valid_and_has_the_input_rows(count, first_null):
    rows = random_rows(count, first_null)
    (batch,) = record_batches([rows], TYPES)
    batch.validate(full=True)
    assert [tuple(row.values()) for row in batch.to_pylist()] == rows


@each(
    ("rows_max", "bytes_max", "sizes"),
    [(1500, UNLIMITED, [1500, 1500, 500]), (UNLIMITED, 1, [1024, 1024, 1024, 428]), (3000, 100_000, [2048, 952, 500])],
)
def test_bytes_and_ends_do_not_depend_on_the_batches_of_the_rows(rows_max, bytes_max, sizes):
    rows = random_rows(3500)
    whole = record_batches([rows], TYPES, rows_max, bytes_max)
    pieces = record_batches([rows[start : start + 333] for start in range(0, 3500, 333)], TYPES, rows_max, bytes_max)
    assert [batch.num_rows for batch in whole] == sizes
    assert [batch.serialize() for batch in whole] == [batch.serialize() for batch in pieces]


@pytest.mark.slow
def test_long_texts_end_a_record_batch_inside_a_step():
    rows = [("x" * (10 << 20),)] * 8
    assert [batch.num_rows for batch in record_batches([rows[:2], rows[2:]], ("string",))] == [7, 1]


def test_other_columns_than_before_are_refused():
    builder = ArrowBuilder(1, 10, 10)
    builder.add(Columns(("int",)))
    with pytest.raises(ValueError, match="column 0 has changed its type to string"):
        builder.add(Columns(("string",)))
    with pytest.raises(ValueError, match="0 columns for 1 arrays"):
        builder.add(Columns(()))
    with pytest.raises(ValueError, match="no rows"):
        builder.take()
