"""Tests in a loop run with all values and say which one failed."""

import inspect

import pytest
from each import each


def test_all_values_are_run_in_their_order_and_fixtures_are_passed_on():
    seen = []

    @each(("a", "b"), [(1, 2), (3, 4)])
    @each("c", "xy")
    def looped(fixture, c, a, b):
        seen.append((fixture, a, b, c))

    assert list(inspect.signature(looped).parameters) == ["fixture"]
    looped(fixture="f")
    assert seen == [("f", 1, 2, "x"), ("f", 1, 2, "y"), ("f", 3, 4, "x"), ("f", 3, 4, "y")]


def test_a_failing_value_is_named_in_a_note_and_an_empty_list_fails():
    @each("size", [1, 2, 3])
    def looped(size):
        assert size != 2

    with pytest.raises(AssertionError) as failed:
        looped()
    assert failed.value.__notes__ == ["with {'size': 2}"]
    with pytest.raises(AssertionError, match="no values"):
        each("size", [])(lambda size: None)()
