"""The cross product of batches, against two nested loops."""

import itertools

import pytest
from each import each
from row_batches import TYPES, batches

from mrcore.kernels.join.cross import CrossProduct
from mrcore.kernels.values.columns import Columns


def rows_of(count):
    return [(n, None if n % 3 else n / 2, None if n % 5 == 1 else f"s{n}") for n in range(count)]


def pairs_of(product, left):
    pairs = []
    for batch in batches(left):
        result = product.run(batch)
        for made in [result] if isinstance(result, Columns) else result:
            assert made.rows
            pairs += zip(*map(made.values, range(made.count)), strict=True)
    return pairs


@each("left_count, right_count", [*itertools.product((0, 1, 3), (0, 1, 2, 1023, 1024, 1025)), (1024, 1), (1025, 3)])
def test_pairs_come_in_left_major_order(left_count, right_count):
    left = rows_of(left_count)
    right = rows_of(right_count)
    expected = [(*a, *b) for a in left for b in right]
    assert pairs_of(CrossProduct(TYPES, TYPES, lambda: batches(right)), left) == expected
    if right_count <= 1024:
        assert pairs_of(CrossProduct(TYPES, TYPES, next(batches(right), Columns(TYPES))), left) == expected


def test_batches_of_other_types_are_refused():
    with pytest.raises(ValueError, match="of the types"):
        CrossProduct(TYPES, ("int",), Columns(TYPES))
    with pytest.raises(ValueError, match="of the types"):
        CrossProduct(("int",), TYPES, Columns(TYPES)).run(Columns(TYPES))
    with pytest.raises(ValueError, match="of the types"):
        pairs_of(CrossProduct(TYPES, ("int",), lambda: batches(rows_of(1))), rows_of(1))
