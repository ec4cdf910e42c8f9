"""A member's contact string, which contains its host, its incarnation and its listening addresses.

::

    contact := HOST "/" LIFE "@" ADDRESS ("," ADDRESS)* [ "#" RING ]

LIFE (the incarnation) and RING are base-36 numbers. A process takes a new LIFE each time it starts or joins the ring,
so it is never mistaken for its predecessor, and gets a new position in the ring. RING identifies the ring that it
currently belongs to. The whole string is the member's address in :mod:`mrcore.cluster.membership`. Without the ring, it
is the member's name in :mod:`mrcore.cluster.chord`.
"""

from __future__ import annotations

import re
from typing import NamedTuple

from mrcore.cluster.chord.identifiers import Member, make_member
from mrcore.cluster.membership.member import ADDRESS_MAX
from mrcore.errors import ProtocolError, UsageError

_CONTACT = re.compile(r"([^/@#,]{1,64})/([0-9a-z]{1,13})@([^/@#]+)(?:#([0-9a-z]{1,13}))?")
_INVALID_HOST_CHARACTER = re.compile(r"[^!-~]|[/@#,]")
_DIGITS = "0123456789abcdefghijklmnopqrstuvwxyz"
_RING_CHARACTERS = 14  # including the "#"


class Contact(NamedTuple):
    """A member's host, incarnation (``life``), addresses and ring number. ``ring`` is 0 outside of any ring."""

    host: str
    life: int
    addresses: tuple[str, ...]
    ring: int = 0

    def __str__(self) -> str:
        ring = f"#{_base36(self.ring)}" if self.ring else ""
        return f"{self.host}/{_base36(self.life)}@{','.join(self.addresses)}{ring}"

    @property
    def member(self) -> Member:
        """This contact's identity in the ring, whether or not it has joined."""
        return make_member(str(self._replace(ring=0)), self.host, 0)


def parse_contact(text: str) -> Contact:
    """Parses a contact string.

    Raises:
        ProtocolError: the string is not a valid contact.
    """
    match = _CONTACT.fullmatch(text)
    if match is None or len(text) > ADDRESS_MAX:
        raise ProtocolError(f"invalid contact address of a cluster member: {text[:ADDRESS_MAX]!r}")
    return Contact(match[1], int(match[2], 36), tuple(match[3].split(",")), int(match[4] or "0", 36))


def contact_of(host: str, life: int, addresses: tuple[str, ...]) -> Contact:
    """Returns a member's contact, with as many of its addresses as fit the length limit.

    Raises:
        UsageError: not even the first address fits.
    """
    host = _INVALID_HOST_CHARACTER.sub("-", host)[:64]
    for count in range(len(addresses), 0, -1):
        contact = Contact(host, life, addresses[:count])
        if len(str(contact)) + _RING_CHARACTERS <= ADDRESS_MAX:
            return contact
    raise UsageError(f"address too long for membership messages: {addresses[:1]}: use a shorter one")


def has_valid_position(member: Member) -> bool:
    """Returns whether a ring member's position and host match its name. This stops members choosing a position."""
    try:
        return parse_contact(member.name).member == member
    except ProtocolError:
        return False


def _base36(number: int) -> str:
    text = ""
    while number or not text:
        number, digit = divmod(number, 36)
        text = _DIGITS[digit] + text
    return text
