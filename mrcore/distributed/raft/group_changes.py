"""Raft membership changes, for a new coordinator or one that rejoins after losing its state directory.

In the log, coordinator 2 is named ``2`` if it is a founder, and otherwise ``2.STATE``, with the random id of its state
directory. A coordinator that has lost its votes thus returns as a different voter.
"""

from __future__ import annotations

from mrcore.cluster.raft.entries import Group

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping


def number_of(name: str) -> str:
    """Returns the coordinator's number from its name in the Raft log: ``"2.9f3c"`` and ``"2"`` both give ``"2"``."""
    return name.partition(".")[0]


def name_in_log(number: str, state: str, *, joins: bool) -> str:
    """Returns a coordinator's name in the Raft log.

    A founding member is named by its number. A member that joins later also has ``state``, the id of its state
    directory, in its name.
    """
    return f"{number}.{state}" if joins else number


def next_group(group: Group, connected: Mapping[str, str]) -> Group | None:
    """Returns the Raft membership after one step towards the set of connected coordinators, or None if done.

    A replaced member is removed first. A new one is then added as a learner, and finally promoted to a voter.

    Args:
        group: the current membership in the log.
        connected: the log names of the connected coordinators, by number.
    """
    for name in group.all:
        if connected.get(number_of(name), name) != name:
            remaining = [
                tuple([member for member in members if member != name]) for members in (group.voters, group.learners)
            ]
            return Group(*remaining)
    for name in connected.values():
        if name not in group.all:
            return Group(group.voters, tuple(sorted([*group.learners, name])))
    for name in group.learners:
        if name in connected.values():
            return Group(
                tuple(sorted([*group.voters, name])), tuple([member for member in group.learners if member != name])
            )
    return None
