"""How careful a ring is. All its nodes have the same settings."""

from __future__ import annotations

import msgspec

from mrcore.cluster.chord.identifiers import Member
from mrcore.errors import UsageError


class ChordConfig(msgspec.Struct, frozen=True):
    """Settings of a ring.

    Raises:
        UsageError: one of them is below 1.
    """

    hosts: int = 3  # of a list of successors; all but one of them may die together
    members_per_host: int = 1  # at most; they die together, so a list is longer by this factor
    stabilise_ns: int = 1_000_000_000  # from one look at the successor to the next
    answer_ns: int = 200_000_000  # after which a question is asked again
    tries: int = 4  # questions without an answer after which a member counts as dead

    def __post_init__(self) -> None:
        if low := [name for name in self.__struct_fields__ if getattr(self, name) < 1]:
            raise UsageError(f"ring: {low[0]} is below 1")

    @property
    def entries(self) -> int:
        """The length of each list of successors, R in the papers."""
        return self.hosts * self.members_per_host

    def check_first(self, members: tuple[Member, ...]) -> None:
        """Checks that members are enough for a ring. With fewer, use a map that one node keeps.

        Raises:
            UsageError: a list of successors would come around to its owner, or one host would fill it.
        """
        per_host: dict[str, int] = {}
        for member in members:
            per_host[member.host] = per_host.get(member.host, 0) + 1
        if len(per_host) <= self.hosts or len(members) <= self.entries:
            raise UsageError(
                f"ring: {len(members)} members on {len(per_host)} hosts: it needs {self.entries + 1} members on "
                f"{self.hosts + 1} hosts"
            )
        if max(per_host.values()) > self.members_per_host:
            raise UsageError(f"ring: a host has more than {self.members_per_host} members: set members_per_host")
