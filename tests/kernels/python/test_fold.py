"""Sums, means, least, largest and first of groups: exact, in whatever order and grouping."""

import itertools
import random
import tracemalloc
from fractions import Fraction

import pytest
import reference
from each import each
from hypothesis import given
from hypothesis import strategies as st

from mrcore.kernels.python.codec import ValueCodec, decode_values, encode_values
from mrcore.kernels.python.fold import Folder, fold_blocks
from mrcore.kernels.python.groups import read_groups
from mrcore.kernels.python.user_folds import StatesFolder


class Counter:
    records = 0


@pytest.mark.slow
@each("kind", ["sum", "mean"])
@each("value", [True, 2**63 - 1, 2**70, -(2**70)])
def test_a_group_of_any_size_is_folded_in_a_little_memory(kind: str, value: int) -> None:
    block = reference.encode_bytes_records([(b"key", encode_values([value] * 5000, None))])
    codec = ValueCodec(None, None)
    tracemalloc.start()
    try:
        list(fold_blocks((block for _ in range(10)), 1000, Folder(kind, codec), Counter()))
        assert tracemalloc.get_traced_memory()[1] < 100_000
    finally:
        tracemalloc.stop()


def test_states_as_large_as_their_group_are_cut_into_records() -> None:
    values = [bytes(100) for _ in range(5000)]
    codec = ValueCodec(None, None)
    counter = Counter()
    block = reference.encode_bytes_records([(b"key", encode_values(values, None))])
    blocks = list(fold_blocks([block], 30_000, StatesFolder(lambda group: group, codec), counter))
    assert max(map(len, blocks)) < 50_000
    assert counter.records == 32  # of 161 values, the last one of 9
    assert list(read_groups(blocks)) == [(b"key", values)]


MOST = 1.7976931348623157e308
TINY = 5e-324
FAR = [2.0**exponent for exponent in (-1074, -1022, -200, -75, -74, -73, 0, 41, 42, 43, 73, 74, 75, 126, 127, 1023)]


def states(values: list[float]) -> bytes:
    return Folder("sum", ValueCodec(None, None)).fold(encode_values(values, None))


def expansion(values: list[float]) -> list[float]:
    """The nearest float, then the one nearest to what is left, until nothing is."""
    left = sum(map(Fraction, values))
    found = list[float]()
    while left:
        try:
            found.append(float(left))
        except OverflowError:
            found.append(MOST if left > 0 else -MOST)
        left -= Fraction(found[-1])
    return found or [0.0]


@each(
    "values",
    [
        [0.0],
        [-0.0],
        [TINY],
        [TINY, -TINY],
        [MOST, MOST, -MOST],
        [MOST, MOST],
        [-MOST, -MOST, 1.0],
        [1e308, 1e308, -1e308],
        [1.0, 2.0**-74],
        [1.0, 2.0**-1074],
        [2.0**126, 1.0],
        [2.0**127, 1.0],
        [2.0**127, 2.0**127, 1.0],
        [-(2.0**126)] * 4,
        [2.0**1023, TINY, -(2.0**1023)],
        [1e300, 1e-300, 1.0, -1e300],
        [0.1] * 10,
        [1.0, 2.0**-53],
        [1.0, -(2.0**-54)],
    ],
)
def test_a_sum_is_stored_as_its_expansion_whatever_way_it_was_added(values: list[float]) -> None:
    wanted = encode_values(expansion(values), None)
    for order in set(itertools.islice(itertools.permutations(values), 24)):
        assert states(list(order)) == wanted
        for cut in range(1, len(order)):
            assert states(decode_values(states(list(order[:cut])) + states(list(order[cut:])), None)) == wanted


@given(values=st.lists(st.sampled_from([*FAR, *(-value for value in FAR)]) | st.floats(-1e9, 1e9), min_size=1))
def test_sums_are_exact_at_the_boundaries_of_the_accumulator_window(values: list[float]) -> None:
    wanted = encode_values(expansion(values), None)
    assert states(values) == states(values[::-1]) == wanted
    # What made it wide is taken away again: a sum that never was wide has the same state.
    assert states([*values, 1e300, TINY, -1e300, -TINY]) == wanted


def test_sums_stay_exact_when_the_accumulator_window_fills_up() -> None:
    draw = random.Random(7)
    values = [draw.choice([2.0**73, 2.0**74 - 2.0**21, -(2.0**74)]) for _ in range(3000)] + [1.0 + 2.0**-52]
    assert states(values) == encode_values(expansion(values), None)
    assert states([2.0**74] * 5000 + [2.0**-52]) == encode_values(expansion([5000 * 2.0**74, 2.0**-52]), None)
