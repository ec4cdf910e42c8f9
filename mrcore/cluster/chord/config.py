"""The redundancy and timeout settings of a Chord ring, which must be equal on all nodes."""

from __future__ import annotations

import msgspec

from mrcore.cluster.chord.identifiers import Member
from mrcore.errors import UsageError


class ChordConfig(msgspec.Struct, frozen=True):
    """Settings of a ring.

    Raises:
        UsageError: a setting is below 1.
    """

    hosts: int = 3  # the hosts that a successor list spans; all but one may fail at once
    members_per_host: int = 1  # the most members on one host; successor lists are longer by this factor
    stabilise_ns: int = 1_000_000_000  # the mean interval between stabilisation rounds
    answer_ns: int = 200_000_000  # the timeout after which a request is resent
    tries: int = 4  # the number of unanswered tries after which a member is considered dead

    def __post_init__(self) -> None:
        if invalid_names := [name for name in self.__struct_fields__ if getattr(self, name) < 1]:
            raise UsageError(f"ring: the setting {invalid_names[0]} must be at least 1")

    @property
    def entries(self) -> int:
        """The length of each list of successors, R in the papers."""
        return self.hosts * self.members_per_host

    def check_first(self, members: tuple[Member, ...]) -> None:
        """Checks that the initial members can form a ring. With too few, keep a map on a single node instead.

        Raises:
            UsageError: a successor list would wrap around to its owner, or one host would fill it.
        """
        per_host: dict[str, int] = {}
        for member in members:
            per_host[member.host] = per_host.get(member.host, 0) + 1
        if len(per_host) <= self.hosts or len(members) <= self.entries:
            raise UsageError(
                f"ring: got {len(members)} members on {len(per_host)} hosts, but it needs {self.entries + 1} members "
                f"on {self.hosts + 1} hosts"
            )
        if max(per_host.values()) > self.members_per_host:
            raise UsageError(f"ring: a host has more than {self.members_per_host} members: set members_per_host")
