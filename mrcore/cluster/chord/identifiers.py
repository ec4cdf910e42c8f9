"""Chord's identifier circle: the numbers from 0 to 2**64 - 1, wrapping around to 0.

Each member and each key has a position on the circle, called ``place`` in the API. A key belongs to the first member at
or after its position.
"""

from __future__ import annotations

import hashlib
from typing import NamedTuple

BITS = 64
"""The width of an identifier. With 10,000 members, the chance of a collision is 1 in 400 billion."""
SIZE = 1 << BITS


class Member(NamedTuple):
    """The identity of a process on the ring. Create it with :func:`make_member`."""

    id: int
    name: str  # the address for messages; empty for a placeholder, see drop_first()
    host: str  # the failure domain: members on one host fail together


def make_member(name: str, host: str, incarnation: int) -> Member:
    """Returns a member whose position is the hash of its name and incarnation.

    A restarted process has a new incarnation and so a new position, and cannot be mistaken for the old process.
    """
    return Member(place_of(f"{incarnation} {name}".encode()), name, host)


def place_of(key: bytes) -> int:
    """Returns the position of a key on the ring."""
    return int.from_bytes(hashlib.blake2b(key, digest_size=BITS // 8).digest())


def between(start: int, place: int, end: int) -> bool:
    """Returns whether ``place`` lies strictly between ``start`` and ``end``, going clockwise around the ring.

    If ``start`` equals ``end``, the interval covers every other position.
    """
    return start < place < end if start < end else place > start or place < end


def drop_first(members: tuple[Member, ...]) -> tuple[Member, ...]:
    """Returns a successor list without its first entry, padded at the end with a placeholder.

    The placeholder has an empty name. Its position directly follows the last entry, so no member can lie between them.
    """
    return (*members[1:], Member((members[-1].id + 1) % SIZE, "", ""))
