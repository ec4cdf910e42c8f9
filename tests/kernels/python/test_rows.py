"""Rows of functions become batches of columns."""

import pytest

from mrcore.kernels.python.chain import Chain
from mrcore.kernels.python.rows import RowSink
from mrcore.kernels.values.columns import BATCH

TYPES = ("int", "float", "string", "bool", "binary")


def sink_into(batches, convert):
    def flush(columns):
        batches.append([*zip(*[columns.values(at) for at in range(len(TYPES))], strict=True)])

    return RowSink(range(len(TYPES)), TYPES, convert, flush)


def test_rows_come_out_in_batches_with_their_nulls():
    rows = [(at, at / 2, "é" * (at % 3), at % 2 == 0, b"\0") if at % 5 else (None,) * 5 for at in range(BATCH + 1)]
    batches = []
    sink = sink_into(batches, None)
    Chain((), sink, None).push_all(rows, "map")
    sink.finish()
    assert batches == [rows[:BATCH], rows[BATCH:]]


def test_a_value_of_another_type_is_converted_or_leaves_nothing_behind():
    batches = []
    sink = sink_into(batches, lambda column, value: float(value))
    with pytest.raises(TypeError, match="0 must be int, got '7'"):
        Chain((), sink, None).push_all([(1, 2, "a", True, b""), ("7", 2.0, "b", True, b"")], "map")
    sink.finish()
    assert repr(batches) == repr([[(1, 2.0, "a", True, b"")]])
