"""Workers and drivers that have come to a coordinator that does not lead, until it knows who does."""

from __future__ import annotations

import time
from typing import NamedTuple

import msgspec

from mrcore.net.process_clock import process_clock
from mrcore.wire.led_by import LedBy
from mrcore.wire.stamped_frames import StampedFrames

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.net.greeting import Known

GUESTS_MAX = 4096
GUEST_S = 2.0
"""After this time a guest should ask another coordinator: this one may be cut off."""


class _Guest(NamedTuple):
    known: Known
    since: float


class Lobby:
    """See the module. Nobody hears the guests here; what they say waits for the one that leads."""

    def __init__(self) -> None:
        self._guests: list[_Guest] = []

    @property
    def is_empty(self) -> bool:
        """Whether nobody waits."""
        return not self._guests

    def enter(self, known: Known) -> None:
        """Takes a guest. If there are too many, the one goes that has waited longest."""
        self._guests.append(_Guest(known, time.monotonic()))
        if len(self._guests) > GUESTS_MAX:
            self._guests.pop(0).known.connection.abort()

    def leave(self) -> list[Known]:
        """Returns all guests, who belong to the caller now."""
        guests, self._guests = self._guests, []
        return [guest.known for guest in guests]

    def send_on(self, address: str) -> None:
        """Tells the guests where the coordinator is that leads.

        Args:
            address: of that one; empty: nobody leads. Only those are told that who have waited for some time.
        """
        since = time.monotonic() - GUEST_S
        leaving = [guest for guest in self._guests if address or guest.since < since]
        self._guests = [guest for guest in self._guests if not address and guest.since >= since]
        message = msgspec.msgpack.encode(LedBy(address))
        for known, _ in leaving:
            try:
                known.connection.send(StampedFrames(process_clock()).encode(message))
                known.connection.close()
            except OSError:  # it has gone
                known.connection.abort()
