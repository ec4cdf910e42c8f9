"""How a group becomes that of the coordinators that are here, one step after the other."""

import pytest

from mrcore.cluster.raft.entries import Group
from mrcore.distributed.raft.group_changes import next_group

SAME = {"1": "1", "2": "2", "3": "3"}


@pytest.mark.parametrize(
    ("here", "steps"),
    [
        (SAME, []),
        ({"1": "1"}, []),  # the others are away
        (SAME | {"2": "2.x"}, [Group(("1", "3")), Group(("1", "3"), ("2.x",)), Group(("1", "2.x", "3"))]),
        (SAME | {"4": "4.y"}, [Group(("1", "2", "3"), ("4.y",)), Group(("1", "2", "3", "4.y"))]),
    ],
)
def test_membership_changes_proceed_in_the_expected_steps(here, steps):
    group = Group(("1", "2", "3"))
    found = []
    while (after := next_group(group, here)) is not None:
        group = after
        found.append(after)
    assert found == steps
