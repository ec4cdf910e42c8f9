"""The best values of groups, by their sort keys, against sorted()."""

from __future__ import annotations

import pickle
import random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from mrcore.errors import CorruptionError
from mrcore.kernels.python import best
from mrcore.kernels.python.best import BestRows
from mrcore.kernels.python.codec import ValueCodec, decode_values, encode_values

Values = list[tuple[bytes, int]]


def folded(values: Values, limit: int, cut: int) -> Values:
    """The values that are kept of two parts, each of which was folded before."""
    folder = BestRows(limit, ValueCodec(pickle.dumps, pickle.loads))
    states = b"".join([folder.fold(encode_values(part, None)) for part in (values[:cut], values[cut:]) if part])
    assert len(decode_values(states, None)) <= 2 * limit
    found: Values = folder.finish(states)
    assert decode_values(folder.fold(states), None) == found
    return found


@given(st.lists(st.sampled_from([b"", b"a", b"ab", b"b", b"b\0", b"\xff" * 9]), min_size=1), st.data())
def test_the_smallest_values_are_kept_and_ties_stay_in_order(keys, data):
    values = [(key, number) for number, key in enumerate(keys)]
    limit = data.draw(st.integers(0, len(keys) + 1))
    cut = data.draw(st.integers(0, len(keys)))
    assert folded(values, limit, cut) == sorted(values, key=lambda value: value[0])[:limit]


@pytest.mark.parametrize("limit", [1, 2, 3, 100, 5000])
@pytest.mark.parametrize("descends", [True, False, None])
def test_the_best_of_many_values_are_found_in_any_input_order(limit, descends):
    draw = random.Random(limit)
    values = [(draw.randbytes(3), draw.randbytes(draw.choice([0, 300]))) for _ in range(4000)]
    if descends is not None:
        values.sort(reverse=descends)
    wanted = sorted(values, key=lambda value: value[0])
    assert folded(values, limit, 1234) == wanted[:limit]


def test_a_value_without_a_sort_key_is_corrupt():
    folder = BestRows(3, ValueCodec(None, None))
    for value in (1, b"a", (b"a",), ("a", 1), (b"a", 1, 2)):
        with pytest.raises(CorruptionError, match="without a sort key"):
            folder.finish(encode_values([(b"a", 1), value], None))
    assert best.__doc__
