"""The records of an aggregation: from rows, tables and logs, and joined by key."""

import pytest
from hypothesis import given
from hypothesis import strategies as st
from row_batches import json_batches

from mrcore.errors import CorruptionError
from mrcore.kernels.groupby.gather import GroupReader, Selection
from mrcore.kernels.groupby.group_shuffle import GroupWriter, ValueLogs, blocks_of
from mrcore.kernels.groupby.grouping import GroupTable, States
from mrcore.kernels.shuffle.buckets import BucketWriter
from mrcore.kernels.shuffle.merge import Merge
from tests.kernels.shuffle.test_flat_rows import TABLES, TYPES, Runs

ROWS = ("rows", "int", 0)
STATES = States(
    [
        ROWS,
        *[(kind, TYPES[column], column) for kind in ("nulls", "sum", "squares") for column in (0, 1)],
        *[(kind, TYPES[column], column) for kind in ("min", "max", "first", "last") for column in (0, 1, 2)],
        *[("top", TYPES[column], column, column, 2) for column in (1, 2)],
        ("products", "int", 0, 1, 0),
    ]
)


def written(write):
    runs = Runs()
    buckets = BucketWriter((1, 1 << 20))
    buckets.begin(runs)
    write(GroupWriter(buckets), buckets)
    buckets.finish()
    return runs


@given(rows=TABLES, by=st.sampled_from([[0], [1], [2], [4, 3], [2, 0]]))
def test_rows_that_bypass_the_table_give_its_records(rows, by):
    table = GroupTable(by, STATES, 1 << 20)

    def combined(writer, _):
        for columns in json_batches(rows, TYPES):
            table.add(columns)
        writer.add_table(table)

    def one_by_one(writer, _):
        for columns in json_batches(rows, TYPES):
            writer.add_rows(table, columns)
        assert abs(writer.distinct - table.distinct) < 1.5

    wanted = b"".join(map(bytes, written(combined).reader()))
    blocks = blocks_of(written(one_by_one).reader(), STATES)
    assert b"".join(map(bytes, Merge([blocks], "records", kind="states", states=STATES))) == wanted


@pytest.mark.parametrize("different", [1, 5, 3000])
def test_logged_values_give_quantiles_from_packs_or_counts(different):
    rows = [(at * 7919 % different - 9 if at % 11 else None, 0.0, "", at % 3 == 0, b"") for at in range(3000)]
    states = States([ROWS, ("nulls", "int", 0)])
    table = GroupTable([3], states, 1 << 20, apart=True)
    logs = ValueLogs(table, [(0, 0, "int")], 1 << 20)

    def write(writer, _):
        for number, columns in enumerate(json_batches(rows, TYPES)):
            logs.add(columns, 0, table.add(columns))
            if number == 0:
                writer.add_logs(table, logs)
        writer.add_logs(table, logs)
        writer.add_table(table)

    result = ("at", 0, 1, (), "int", 1, 2)
    reader = GroupReader(["bool"], states, [result], apart=True, selection=Selection(1 << 20, None))
    for block in blocks_of(written(write).reader(), states):
        assert not list(reader.read(block))
    groups = [sorted([row[0] for row in rows if row[3] == key and row[0] is not None]) for key in (False, True)]
    assert next(reader.finish()).values(0) == [group[(len(group) - 1) // 2] for group in groups]


@pytest.mark.parametrize("values", [[b""], [b"\0\1", b"\0\x80"]])
def test_a_value_that_does_not_parse_is_refused(values):
    runs = written(lambda _, buckets: [buckets.append(b"key", value) for value in values])
    with pytest.raises(CorruptionError, match="does not parse"):
        list(blocks_of(runs.reader(), STATES))
