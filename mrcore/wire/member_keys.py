"""How workers get the key with which the members of a cluster speak to each other
(:mod:`mrcore.wire.member_messages`).
"""

from typing import Annotated

import msgspec

KEYS_MAX = 2

_Key = Annotated[bytes, msgspec.Meta(min_length=32, max_length=32)]


class MemberKeys(msgspec.Struct, frozen=True, array_like=True, tag="member_keys"):
    """Tells a worker how to speak to others: with the first key. It believes those who have any of them.

    There are two while the join token is replaced. All registered workers get the same ones at once, whatever token
    they have come with.
    """

    keys: Annotated[tuple[_Key, ...], msgspec.Meta(max_length=KEYS_MAX)]

    def __repr__(self) -> str:
        return f"MemberKeys({len(self.keys)})"
