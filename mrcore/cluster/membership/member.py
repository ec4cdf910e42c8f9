"""What is known of a member, and which of two records of it wins.

Records of one member have a total order: the later incarnation is larger; in the same one, dead is larger than suspect,
and suspect larger than alive. The larger record wins. So whoever has got the same records, in any order and any of them
twice, knows the same: the table of all members is a lattice, and taking the larger one is its join.

Only a member itself begins a new incarnation, to object when others say that it is suspect or dead (Das, Gupta and
Motivala, "SWIM", DSN 2002, section 4.2).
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
    """What is believed of a member, in the order in which one record replaces another."""

    ALIVE = 0
    SUSPECT = 1  # it did not answer, and may object
    DEAD = 2  # it did not object, or it has left


class Member(msgspec.Struct, frozen=True, order=True, array_like=True, gc=False):
    """A record of a member. Of two with the same name, the larger one is to be believed.

    Attributes:
        name: of the member; printable ASCII without spaces.
        incarnation: grows when the member is started again, and when it objects.
        status: what is believed.
        address: where it can be reached, in the transport's own form. Empty: nobody can dial it, and the coordinator
            says whether it lives.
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
        """Bytes that it takes in a message, at most."""
        return len(self.name) + len(self.address) + 15
