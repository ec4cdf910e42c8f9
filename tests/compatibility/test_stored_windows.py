"""A job with window functions that mrcore 0.10.0 has queued names two functions, which still give its results."""

import pickle

import pytest

VALUES = [2, None, 1, 2]


def stored(name):
    return pickle.loads(f"cmrcore.dataflow.ordered_functions\n{name}\n.".encode())


def test_rows_with_equal_keys_share_a_group():
    pairs = [stored("_pair")(("k",), ("number", "v", "ties"), {"k": key, "number": 7, "v": 1}) for key in (0.0, -0.0)]
    assert pairs == [("[0.0]", (7, 1, None))] * 2


@pytest.mark.parametrize(
    ("method", "setting", "wanted"),
    [
        ("shift", 2, [None, None, 2, None]),
        ("forward_fill", None, [2, 2, 1, 2]),
        ("cum_sum", None, [2, None, 3, 5]),
        ("cum_min", None, [2, None, 1, 1]),
        ("cum_count", None, [1, 1, 2, 3]),
        ("rolling_mean", (3, 2), [None, None, 1.5, 1.5]),
        ("rolling_max", (2, 1), [2, 2, 1, 2]),
    ],
)
def test_a_function_takes_the_rows_of_a_group_in_their_order(method, setting, wanted):
    members = iter([(position, value, None) for position, value in enumerate(VALUES)])
    assert list(stored("_results")(method, setting, ("[]", members))) == list(enumerate(wanted))


@pytest.mark.parametrize(
    ("method", "wanted"),
    [("average", [1.5, 1.5, 3]), ("max", [2, 2, 3]), ("min", [1, 1, 3]), ("dense", [1, 1, 2]), ("ordinal", [1, 2, 3])],
)
def test_ranks_are_those_of_sorted_values(method, wanted):
    counts_ties = method in ("average", "max")
    members = [(0, value, ties if counts_ties else None) for value, ties in [(None, 1), (5, 2), (5, 2), (8, 1)]]
    assert [rank for _, rank in stored("_results")("rank", method, ("[]", members))] == [None, *wanted]
