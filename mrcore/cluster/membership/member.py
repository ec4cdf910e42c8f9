"""The record of a member, and the rule for which of two records wins.

The records of one member are totally ordered: by incarnation, then by status (alive < suspect < dead). The larger
record wins. So members that receive the same records, in any order and with duplicates, have the same table: the table
is a lattice whose join is the maximum.

Only a member itself starts a new incarnation, to refute a claim that it is suspect or dead (Das, Gupta and Motivala,
"SWIM", DSN 2002, section 4.2).
"""

from __future__ import annotations

import enum
from typing import Annotated

import msgspec

NAME_MAX = 64
ADDRESS_MAX = 128
INCARNATION_MAX = (1 << 62) - 1

Name = Annotated[str, msgspec.Meta(max_length=NAME_MAX, pattern=r"\A[!-~]+\Z")]
Address = Annotated[str, msgspec.Meta(max_length=ADDRESS_MAX, pattern=r"\A[!-~]*\Z")]
Incarnation = Annotated[int, msgspec.Meta(ge=0, le=INCARNATION_MAX)]


class MemberStatus(enum.IntEnum):
    """The presumed state of a member. Within one incarnation, a larger status overrides a smaller one."""

    ALIVE = 0  # is not suspected
    SUSPECT = 1  # did not reply, and may still refute the suspicion
    DEAD = 2  # did not refute the suspicion, or has left


class Member(msgspec.Struct, frozen=True, order=True, array_like=True, gc=False):
    """A record of a member. Of two records with the same name, the larger wins.

    Attributes:
        name: the member's name, in printable ASCII without spaces.
        incarnation: increases when the member restarts or refutes a suspicion.
        status: whether the member is presumed alive, suspect or dead.
        address: the member's address in the transport's own format. If it is empty, the member accepts no connections,
            and the coordinator reports whether it is alive.
    """

    name: Name
    incarnation: Incarnation
    status: MemberStatus
    address: Address

    def but(self, status: MemberStatus) -> Member:
        """Returns this record with another status."""
        return Member(self.name, self.incarnation, status, self.address)

    @property
    def size_max(self) -> int:
        """An upper bound on the record's encoded size in bytes."""
        return len(self.name) + len(self.address) + 15
