"""The message that gives workers the keys for membership traffic (:mod:`mrcore.wire.member_messages`)."""

from typing import Annotated

import msgspec

KEYS_MAX = 2

_Key = Annotated[bytes, msgspec.Meta(min_length=32, max_length=32)]


class MemberKeys(msgspec.Struct, frozen=True, array_like=True, tag="member_keys"):
    """Gives a worker the membership keys. It sends with the first key, and accepts any of them.

    There are two while the join token is being rotated. All registered workers get the same keys at once, whichever
    token they joined with.
    """

    keys: Annotated[tuple[_Key, ...], msgspec.Meta(max_length=KEYS_MAX)]

    def __repr__(self) -> str:
        return f"MemberKeys({len(self.keys)})"
