"""Pulled chains against nested generators, and the buffer between a scan and its consumer."""

from __future__ import annotations

import pickle
import random

import pytest
from each import each

from mrcore.kernels.python.chain import Chain, YieldError
from mrcore.kernels.python.pairs import ElementFeed
from mrcore.kernels.python.pull import Partition, ScanBuffer, elements_returned

STEPS = [
    ("map", lambda element: hash(element) % 11),
    ("filter", lambda element: hash(element) % 3),
    ("flat_map", lambda element: range(hash(element) % 3)),
    ("key_by", lambda element: hash(element) % 2),
    ("map_record", lambda element, ctx: [element] * ctx),
]


def new_cell() -> memoryview:
    return memoryview(bytearray(8)).cast("q")


def reference(elements, steps):
    for kind, function in steps:
        results = {
            "map": lambda x, f=function: [f(x)],
            "filter": lambda x, f=function: [x] if f(x) else [],
            "flat_map": function,
            "key_by": lambda x, f=function: [(f(x), x)],
            "map_record": lambda x, f=function: f(x, 2),
        }[kind]
        elements = [result for element in elements for result in results(element)]
    return list(elements)


@each("seed", range(40))
def test_a_partition_has_the_elements_of_its_steps(seed):
    rng = random.Random(seed)
    steps = rng.choices(STEPS, k=rng.randrange(6))
    assert list(Partition(range(seed), steps, 2, new_cell())) == reference(range(seed), steps)


def test_a_long_chain_needs_no_stack():
    assert list(Partition([1], [("flat_map", lambda element: [element])] * 100_000, None, new_cell())) == [1]


def test_an_error_ends_a_partition_and_is_raised_again_on_close():
    partition = Partition([1, 0, 1], [("map", lambda number: 1 // number)], None, new_cell())
    assert next(partition) == 1
    with pytest.raises(ZeroDivisionError):
        next(partition)
    assert list(partition) == []
    with pytest.raises(ZeroDivisionError):
        partition.close()
    with pytest.raises(TypeError, match=r"keep list\(elements\)"):
        pickle.dumps(partition)
    with pytest.raises(YieldError, match="would be split into characters"):
        elements_returned("text", "map_partitions", None)


@each("count", [0, 1, 4095, 4096, 4097, 8192])
def test_a_buffer_gives_each_element_with_its_offset_and_the_cell_names_it_only_for_the_steps(count):
    cell = new_cell()
    pulled = []

    def drain():
        partition = Partition(buffer, [("map", lambda element: (element, cell[0], buffer.offset))], None, cell)
        pulled.extend((*placed, cell[0]) for placed in partition)

    buffer = ScanBuffer(cell, drain, lambda: False)
    ElementFeed(Chain((), buffer), cell=cell).feed(list(range(count)), [3 * index for index in range(count)])
    drain()
    assert pulled == [(index, 3 * index, 3 * index, -1) for index in range(count)]
    assert buffer.records == count
