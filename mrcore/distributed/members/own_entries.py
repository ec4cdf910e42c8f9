"""Keeps a worker's own values published in the ring.

An entry is rewritten when one of its values changes, when the ring is replaced, and periodically before it expires.
"""

from __future__ import annotations

import time

from mrcore.cluster.chord.identifiers import place_of
from mrcore.cluster.crdt.lattice import Replica
from mrcore.cluster.crdt.or_map import ORMap
from mrcore.cluster.crdt.or_set import ORSet
from mrcore.distributed.members.entries import encode_entry

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.cluster.crdt.lattice import Atom
    from mrcore.distributed.members.entries import Holders
    from mrcore.distributed.members.node import MemberNode

WRITE_S = 1.0
WRITES = 100
"""The maximum number of entries written per round. Each costs a few milliseconds, spread over three workers."""
RENEW_S = 600.0
ENTRY_TTL_S = 1800


class OwnEntries:
    """The values that this worker publishes in ring entries. Used only on the event loop thread.

    Args:
        node: this worker's membership node.
        name: this worker's name.
    """

    def __init__(self, node: MemberNode, name: str) -> None:
        self._node = node
        self._replica = Replica(time.time_ns() // 1_000_000, name)
        self._values: dict[str, dict[int, tuple[Atom, ...]]] = {}  # by entry and key
        self._written: dict[str, Holders] = {}  # the state that this worker last published in each entry
        self._dirty: dict[str, None] = {}  # entries that need to be published
        self._ring = 0
        self._next_write = 0.0
        self._next_renewal = 0.0

    def put(self, entry: str, key: int, value: tuple[Atom, ...]) -> None:
        """Sets this worker's value for a key of an entry, replacing any earlier one."""
        self._values.setdefault(entry, {})[key] = value
        self._dirty[entry] = None

    def get(self, entry: str, key: int) -> tuple[Atom, ...] | None:
        """Returns the value of this worker under a key, if there is one."""
        return self._values.get(entry, {}).get(key)

    def drop(self, entry: str, key: int) -> None:
        """Removes this worker's value for a key, if there is one."""
        if self._values.get(entry, {}).pop(key, None) is not None:
            self._dirty[entry] = None

    def forget(self, prefix: str) -> None:
        """Stops renewing the entries whose names start with the given prefix, so that they expire."""
        for table in (self._values, self._written, self._dirty):
            for entry in [entry for entry in table if entry.startswith(prefix)]:
                del table[entry]

    def publish_due(self, *, is_wanted: bool) -> None:
        """Publishes changed and expiring entries if ``is_wanted``. It may be called several times a second."""
        now = time.monotonic()
        ring = self._node.ring
        if not is_wanted or not ring.number or ring.is_joining:
            self._ring = 0  # republish everything next time, because entries may have expired
            return
        if self._ring != ring.number or now >= self._next_renewal:
            self._ring = ring.number
            self._next_renewal = now + RENEW_S
            self._dirty = dict.fromkeys(self._values)
        elif now < self._next_write:
            return
        self._next_write = now + WRITE_S
        for entry in list(self._dirty)[:WRITES]:
            del self._dirty[entry]
            state = encode_entry(self._state_of(entry), int(time.time()) + ENTRY_TTL_S)
            ring.write(place_of(entry.encode()), state, lambda end: None)

    def _state_of(self, entry: str) -> Holders:
        """Updates this worker's CRDT state for an entry to match its current values, and returns it."""
        state = self._written.setdefault(entry, ORMap(ORSet()))
        values = self._values.get(entry, {})
        published = state.value()
        for key in [key for key in published if key not in values]:
            state.remove(key)
        for key, value in values.items():
            if published.get(key) != {value}:
                state.remove(key)
                state.update(key, ORSet.add, self._replica, value)
        return state
