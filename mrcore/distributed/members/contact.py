"""How members name each other: one text says on which host a member is, where it listens, and which of its lives it is.

::

    contact := HOST "/" LIFE "@" ADDRESS ("," ADDRESS)* [ "#" RING ]

LIFE and RING are numbers with base 36. A process has a new LIFE each time that it starts, and each time that it joins
the ring. So nobody takes it for the one before, and its place in the ring is another one. RING is that of which it is
a member now. The whole text is the address of a member in :mod:`mrcore.cluster.membership`. Without the ring, it is the
name of a member in :mod:`mrcore.cluster.chord`.
"""

from __future__ import annotations

import re
from typing import NamedTuple

from mrcore.cluster.chord.identifiers import Member, make_member
from mrcore.cluster.membership.member import ADDRESS_MAX
from mrcore.errors import ProtocolError, UsageError

_CONTACT = re.compile(r"([^/@#,]{1,64})/([0-9a-z]{1,13})@([^/@#]+)(?:#([0-9a-z]{1,13}))?")
_STRANGE = re.compile(r"[^!-~]|[/@#,]")
_DIGITS = "0123456789abcdefghijklmnopqrstuvwxyz"
_RING_CHARACTERS = 14  # with its mark


class Contact(NamedTuple):
    """See the module; ``ring`` is 0 if it is in none."""

    host: str
    life: int
    addresses: tuple[str, ...]
    ring: int = 0

    def __str__(self) -> str:
        ring = f"#{_digits(self.ring)}" if self.ring else ""
        return f"{self.host}/{_digits(self.life)}@{','.join(self.addresses)}{ring}"

    @property
    def member(self) -> Member:
        """The member of a ring that it is, or would be."""
        return make_member(str(self._replace(ring=0)), self.host, 0)


def parse_contact(text: str) -> Contact:
    """Returns what a text says.

    Raises:
        ProtocolError: it is no contact.
    """
    found = _CONTACT.fullmatch(text)
    if found is None or len(text) > ADDRESS_MAX:
        raise ProtocolError(f"invalid member contact: {text[:ADDRESS_MAX]!r}")
    return Contact(found[1], int(found[2], 36), tuple(found[3].split(",")), int(found[4] or "0", 36))


def contact_of(host: str, life: int, addresses: tuple[str, ...]) -> Contact:
    """Returns the contact of a member: with as many of its addresses as there is room for.

    Raises:
        UsageError: not even the first address has room.
    """
    host = _STRANGE.sub("-", host)[:64]
    for count in range(len(addresses), 0, -1):
        contact = Contact(host, life, addresses[:count])
        if len(str(contact)) + _RING_CHARACTERS <= ADDRESS_MAX:
            return contact
    raise UsageError(f"address too long for membership messages: {addresses[:1]}: use a shorter one")


def is_true(member: Member) -> bool:
    """Whether a member of a ring has the place and the host that its name gives it, so that nobody chooses a place."""
    try:
        return parse_contact(member.name).member == member
    except ProtocolError:
        return False


def _digits(number: int) -> str:
    text = ""
    while number or not text:
        number, digit = divmod(number, 36)
        text = _DIGITS[digit] + text
    return text
