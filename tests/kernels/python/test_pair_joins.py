"""The joins of one key's tagged values, compared with their definitions."""

import itertools

import pytest

from mrcore.kernels.python.chain import YieldError
from mrcore.kernels.python.pair_joins import cogrouped, filtered_pairs, joined_pairs, tagged


def test_every_join_type_handles_zero_one_and_several_values():
    for rights, lefts in itertools.product(["", "r", "rst"], ["", "a", "abc"]):
        sides = enumerate([rights, lefts])
        group = "key", [tagged("join", side, ["key", value])[1] for side, values in sides for value in values]
        assert cogrouped(2, group) == ("key", (list(rights), list(lefts)))
        assert list(filtered_pairs(group, bool(rights))) == [("key", left) for left in lefts]
        assert list(filtered_pairs(group, not rights)) == []
        for keeps_left, keeps_right in itertools.product([False, True], repeat=2):
            expected = list(itertools.product(lefts, rights))
            expected += [(left, None) for left in lefts if keeps_left and not rights]
            expected += [(None, right) for right in rights if keeps_right and not lefts]
            assert list(joined_pairs(group, keeps_left, keeps_right, None, 2)) == [("key", pair) for pair in expected]


@pytest.mark.parametrize("element", ["ab", {1: 2, 3: 4}, (1, 2, 3), None])
def test_an_element_that_is_not_a_pair_is_refused(element):
    with pytest.raises(YieldError, match=r"join\(\) needs \(key, value\) pairs"):
        tagged("join", 0, element)
