"""How a group of coordinators changes: somebody is new, or has lost his state directory and takes his own place anew.

In the log, the one with number 2 is called ``2`` if it has founded the group, else ``2.STATE`` with the random name of
its state directory. So who has forgotten his votes is another voter than before.
"""

from __future__ import annotations

from mrcore.cluster.raft.entries import Group

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping


def number_of(name: str) -> str:
    """Returns the number of a coordinator, by its name in the log."""
    return name.partition(".")[0]


def name_in_log(number: str, state: str, *, joins: bool) -> str:
    """Returns the name of a coordinator in the log."""
    return f"{number}.{state}" if joins else number


def next_group(group: Group, here: Mapping[str, str]) -> Group | None:
    """Returns the next step towards the group of those who are here; None: there is nothing to do.

    First the one goes whose place somebody else has taken, then that one gets the log, and then a vote.

    Args:
        group: in the log.
        here: by the numbers of coordinators, the names of those who are here.
    """
    for name in group.all:
        if here.get(number_of(name), name) != name:
            left = [tuple([one for one in some if one != name]) for some in (group.voters, group.learners)]
            return Group(*left)
    for name in here.values():
        if name not in group.all:
            return Group(group.voters, tuple(sorted([*group.learners, name])))
    for name in group.learners:
        if name in here.values():
            return Group(tuple(sorted([*group.voters, name])), tuple([one for one in group.learners if one != name]))
    return None
