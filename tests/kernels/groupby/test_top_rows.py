"""The first rows of each group through the distribution shuffle and back, against plain Python."""

import pickle
import random

import pytest
from hypothesis import given
from hypothesis import strategies as st
from row_batches import json_batches
from rows_reference import best

from mrcore.engine.functions.operator_functions import group_record
from mrcore.engine.functions.row_functions import Packed
from mrcore.kernels.groupby.top_rows import TopPacker, TopRecords
from mrcore.kernels.python.chain import Chain
from mrcore.kernels.python.codec import ValueCodec
from mrcore.kernels.python.groups import read_groups
from mrcore.kernels.shuffle.buckets import BucketWriter
from mrcore.kernels.shuffle.flat_rows import PairPacker, RowLayout, ShuffledRows, tagged_blocks
from tests.kernels.shuffle.test_flat_rows import NAMES, ORDERS, TABLES, TYPES, Runs

CODEC = ValueCodec(pickle.dumps, pickle.loads)


def shuffled(table, by, order, limit, memory=1 << 20, pairs=()):
    """Returns the reader of the first rows, their layout, and how many rows were shuffled."""
    runs = Runs()
    writer = BucketWriter((1, 1 << 20))
    layout = RowLayout(TYPES, "grouped", [(column, False, False) for column in by])
    packer = TopPacker(writer, layout, [(column, False, descends) for column, descends in order], limit, memory)
    writer.begin(runs)
    Chain((), PairPacker(writer, CODEC), None).push_all(pairs, "map")
    for columns in json_batches(table, TYPES):
        packer.add(columns)
    packer.trim()
    writer.finish()
    return TopRecords(runs.reader(), [layout], limit), layout, writer.records


def read(reader, layout):
    rows = ShuffledRows(reader, layout)
    found = []
    while rows.read():
        found += zip(*[rows.columns.values(at) for at in range(len(TYPES))], strict=True)
    return found


@given(table=TABLES, by=st.sampled_from([[0], [1], [2], [3, 2], [4, 0]]), order=ORDERS, limit=st.integers(1, 4))
def test_the_top_rows_of_each_group_match_the_reference(table, by, order, limit):
    for memory in 0, 1 << 20:
        reader, layout, _ = shuffled(table, by, order, limit, memory)
        assert repr(read(reader, layout)) == repr(best(table, by, order, limit))


@given(table=TABLES, order=ORDERS, written=st.integers(0, 6))
def test_rows_that_functions_wrote_compete_with_flat_rows(table, order, written):
    named = tuple([(NAMES[column], descends) for column, descends in order])
    pairs = [group_record(["d"], named, Packed(NAMES), dict(zip(NAMES, row, strict=True))) for row in table[:written]]
    reader, layout, _ = shuffled(table[written:], [3], order, 2, pairs=pairs)
    found = [row for _, values in read_groups(tagged_blocks(reader, [layout])) for _, row in values]
    assert repr(found) == repr(best(table, [3], order, 2))


SHAPES = {  # group, sort key, limit, most rows that are shuffled
    "random": (lambda rng, at: (rng.randrange(200), rng.random(), ""), 3, 600),
    "ever better": (lambda rng, at: (at % 200, float(at), ""), 3, 600),
    "ties": (lambda rng, at: (at % 200, float(at % 7), ""), 3, 1200),
    "common prefix": (lambda rng, at: (at % 3, 0.0, f"{'x' * 40}{rng.random()}"), 3, 40_000),
    "one huge group": (lambda rng, at: (at if at % 9 == 0 else -1, rng.random(), ""), 5000, 40_000),
    "more groups than the table holds": (lambda rng, at: (rng.randrange(60_000) << 20, rng.random(), ""), 1, 40_000),
}


@pytest.mark.sampled(2)
@pytest.mark.parametrize("name", SHAPES)
def test_few_rows_of_large_groups_are_shuffled(name):
    rng = random.Random(name)
    (make, limit, most) = SHAPES[name]
    table = [(*make(rng, at), at % 2 == 0, b"%d" % at) for at in range(40_000)]
    order = [(2, False)] if name == "common prefix" else [(1, True)]
    reader, layout, records = shuffled(table, [0], order, limit)
    assert read(reader, layout) == best(table, [0], order, limit)
    assert records <= most
