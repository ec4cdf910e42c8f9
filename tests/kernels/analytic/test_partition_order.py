"""Rows are sorted by partition, by their keys and by position, and can be put back."""

import collections
import random

import over_reference
import pytest
from each import each
from over_kernels import assert_same, batches_of, draw_rows, run_window, values_of, workspace_of

from mrcore.engine.analytic.steps import Over, SortKey, WindowFunction
from mrcore.kernels.analytic.arrays import Array
from mrcore.kernels.analytic.partition_order import PartitionKeys, Partitions, RowOrder

TYPES = {"i": "int", "f": "float", "s": "string"}


def check_row_numbers(rows, partition_by, order, types=TYPES):
    step = Over((), tuple(partition_by), (WindowFunction("n", "cum_count", order=tuple(order)),))
    assert_same(run_window(step, rows, types), over_reference.apply_step(step, rows))


@pytest.mark.parametrize("partition_by", ["", "i", "f", "s", "si", "fs"])
@each("count", [0, 1, 2, 24, 25, 1025])
def test_rows_are_numbered_as_a_stable_sort_does(partition_by, count):
    rng = random.Random(count)
    rows = draw_rows(rng, TYPES, count)
    for names in ("", "i", "f", "s", "sf", "ifs"):
        check_row_numbers(rows, partition_by, [SortKey(name, rng.random() < 0.5, rng.random() < 0.5) for name in names])


def test_row_numbers_are_correct_for_many_distinct_keys_and_values():
    rng = random.Random(1)
    rows = [
        {"i": rng.randrange(-(2**63), 2**63) >> rng.randrange(64), "f": rng.gauss(0, 1), "s": f"key {rng.random():.4}"}
        for _ in range(6_000)
    ]
    for name in TYPES:
        check_row_numbers(rows, name, [])
        check_row_numbers(rows, "", [SortKey(name, descends=name == "s")])


def test_strings_of_which_each_extends_the_last_need_no_deep_stack():
    rows = [{"s": "7 bytes" * length} for length in random.Random(2).sample(range(700), 700)]
    check_row_numbers(rows, "", [SortKey("s")], {"s": "string"})


@each("count", [1, 255, 256, 257, 5000])
def test_two_passes_move_rows_as_one_does(count):
    rows = draw_rows(random.Random(count), {"i": "int"}, count)
    workspace = workspace_of()
    partitions = Partitions(PartitionKeys(workspace, ["int"], []), count)
    array = Array(workspace, "int", count)
    for batch in batches_of(rows, {"i": "int"}).batches:
        partitions.add(batch)
        array.append(batch, 0)
    values = [row["i"] for row in rows]
    order = RowOrder(partitions, [(array, False, False)], 0)
    arranged = order.arranged(array)
    assert values_of(arranged) == [None] * values.count(None) + sorted(value for value in values if value is not None)
    assert values_of(order.restored(arranged)) == values


def test_equal_keys_go_to_one_task_and_all_tasks_get_some():
    rows = [{"i": number % 500 * 4096} for number in range(1000)]
    keys = PartitionKeys(workspace_of(), ["int"], [0])
    assigned = b"".join([keys.spread(batch, 5) for batch in batches_of(rows, {"i": "int"}).batches])
    assert assigned[:500] == assigned[500:]
    assert all(140 < collections.Counter(assigned)[task] < 260 for task in range(5))
