"""Calls that mean something else on an RDD get the right answer, or are told what to change."""

import operator

import pytest

import mrcore as mr

PAIRS = mr.from_items([("a", 1), ("b", 2), ("a", 3)])


def test_counts_show_that_they_are_not_the_total():
    assert "size()" in str(PAIRS.count()) and "size()" not in str(PAIRS) + repr(PAIRS.count())


@pytest.mark.parametrize("name", ["add", "sub", "mul", "truediv", "floordiv", "lt", "ge"])
def test_counts_are_no_number(name):
    operation = getattr(operator, name)
    for operands in ((PAIRS.count(), 3), (3, PAIRS.count()), (PAIRS.count(), PAIRS.count())):
        with pytest.raises(TypeError, match=r"count\(\) counts each distinct element.*size\(\)"):
            operation(*operands)


@pytest.mark.parametrize("convert", [int, float, "%d".__mod__, "%.1f".__mod__])
def test_counts_are_not_converted_to_a_number(convert):
    with pytest.raises(mr.UsageError, match=r"count\(\) counts each distinct element.*size\(\)"):
        convert(PAIRS.count())
    with pytest.raises(TypeError):
        convert(PAIRS)


def test_counts_that_are_compared_with_a_number_warn():
    with pytest.warns(UserWarning, match=r"size\(\)"):
        assert PAIRS.count() != 3


def test_a_sum_of_datasets_names_union():
    with pytest.raises(TypeError, match=r"union\(other\)"):
        PAIRS + PAIRS


def test_the_values_of_groups_are_lists():
    assert PAIRS.group_by_key().values().collect(mr.Inline()) == [[1, 3], [2]]


@pytest.mark.parametrize("function", [lambda values: sum(values) / len(values), lambda values: values[0]])
def test_a_group_that_is_taken_for_a_list_says_how_to_make_one(function):
    with pytest.raises(mr.UserCodeError, match=r"one-pass iterator: .*list\(values\)"):
        PAIRS.group_by_key().map_values(function).collect(mr.Inline())


@pytest.mark.parametrize("dataset", [PAIRS, PAIRS.values(), PAIRS.keys().map(len)])
def test_stats_on_data_other_than_text_suggests_describe(dataset):
    with pytest.raises(mr.MrcoreError, match=r"stats\(\) measures texts.*describe\(\)"):
        dataset.stats(executor=mr.Inline())


def test_counts_that_are_taken_for_a_condition_warn():
    with pytest.warns(UserWarning, match=r"always true.*is_empty\(\)"):
        assert PAIRS.count()


@pytest.mark.parametrize("first", [PAIRS.top(2, key=max), PAIRS.bottom(2), PAIRS.keys().top(2)])
def test_the_first_elements_that_are_taken_for_a_list_name_collect(first):
    assert "collect()" in str(first)
    with pytest.raises(TypeError, match=r"no item 0: .*collect\(\)"):
        first[0]


@pytest.mark.parametrize("function", [lambda pair: pair[1], lambda pair: {"values": pair[1]}])
def test_a_group_that_is_kept_says_only_how_to_make_a_list(function):
    with pytest.raises(mr.MrcoreError, match=r"keep list\(values\)") as caught:
        PAIRS.group_by_key().map(function).collect(mr.Inline())
    assert "setup()" not in str(caught.value)
