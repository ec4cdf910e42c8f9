"""What a worker says in the ring about what it has, and how that stays there as long as it is true.

An entry is written again when something in it changes, when there is another ring, and now and then, because entries
end by themselves.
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
"""Entries that a worker writes at a time. Each costs some milliseconds, of three workers together."""
RENEW_S = 600.0
KEPT_S = 1800


class OwnEntries:
    """See the module. All calls are made on the thread of the loop.

    Args:
        node: of this worker.
        name: of this worker.
    """

    def __init__(self, node: MemberNode, name: str) -> None:
        self._node = node
        self._replica = Replica(time.time_ns() // 1_000_000, name)
        self._values: dict[str, dict[int, tuple[Atom, ...]]] = {}  # by entry and key
        self._written: dict[str, Holders] = {}  # by entry, what this worker has said in it
        self._new: dict[str, None] = {}  # entries in which the ring has to hear something
        self._ring = 0
        self._next_write = 0.0
        self._next_renewal = 0.0

    def put(self, entry: str, key: int, value: tuple[Atom, ...]) -> None:
        """Has a value of this worker under a key of an entry, in the place of an earlier one."""
        self._values.setdefault(entry, {})[key] = value
        self._new[entry] = None

    def get(self, entry: str, key: int) -> tuple[Atom, ...] | None:
        """Returns the value of this worker under a key, if there is one."""
        return self._values.get(entry, {}).get(key)

    def drop(self, entry: str, key: int) -> None:
        """Takes a value away, if there is one."""
        if self._values.get(entry, {}).pop(key, None) is not None:
            self._new[entry] = None

    def forget(self, start: str) -> None:
        """Says nothing more in entries whose names begin in some way. They end by themselves."""
        for some in (self._values, self._written, self._new):
            for entry in [entry for entry in some if entry.startswith(start)]:
                del some[entry]

    def look_after(self, *, is_wanted: bool) -> None:
        """Writes what the ring has to hear, if anybody reads it now. It may be called several times a second."""
        now = time.monotonic()
        ring = self._node.ring
        if not is_wanted or not ring.number or ring.is_joining:
            self._ring = 0  # by the next time, entries may have ended
            return
        if self._ring != ring.number or now >= self._next_renewal:
            self._ring = ring.number
            self._next_renewal = now + RENEW_S
            self._new = dict.fromkeys(self._values)
        elif now < self._next_write:
            return
        self._next_write = now + WRITE_S
        for entry in list(self._new)[:WRITES]:
            del self._new[entry]
            state = encode_entry(self._state_of(entry), int(time.time()) + KEPT_S)
            ring.write(place_of(entry.encode()), state, lambda end: None)

    def _state_of(self, entry: str) -> Holders:
        """Returns all that this worker has to say in an entry."""
        state = self._written.setdefault(entry, ORMap(ORSet()))
        values = self._values.get(entry, {})
        said = state.value()
        for key in [key for key in said if key not in values]:
            state.remove(key)
        for key, value in values.items():
            if said.get(key) != {value}:
                state.remove(key)
                state.update(key, ORSet.add, self._replica, value)
        return state
