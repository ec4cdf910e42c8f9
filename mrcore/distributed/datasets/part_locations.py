"""Publishes and looks up the locations of dataset parts in the ring, for jobs planned before the parts moved.

A driver learns all holders of a part when it plans the job. If they are all gone by the time an attempt needs the part,
it has been replicated to other workers. Parts are long-lived, so workers publish them all the time, not only while the
coordinator is down.
"""

from __future__ import annotations

import time

from mrcore.cluster.chord.identifiers import place_of
from mrcore.distributed.members.entries import decode_entry
from mrcore.distributed.members.own_entries import OwnEntries
from mrcore.errors import ProtocolError
from mrcore.storage.inputs.remote_files import find_remote
from mrcore.wire.dataset_messages import DropParts, PartGone, PartsHeld, list_name

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.cluster.chord.actions import EndRead
    from mrcore.distributed.members.node import MemberNode, Self
    from mrcore.storage.inputs.remote_files import RemoteFile
    from mrcore.wire.dataset_messages import DatasetNews

BLOCK = 64  # parts per ring entry
LOOKUP_CACHE_S = 60.0
"""How long the result of a lookup is cached."""


class PartLocations:
    """Publishes this worker's parts in the ring, and finds those of others. Used only on the event loop thread.

    Args:
        node: this worker's membership node.
        me: this worker's identity.
    """

    def __init__(self, node: MemberNode, me: Self) -> None:
        self._node = node
        self._me = me
        self._own = OwnEntries(node, me.name)
        # The lookup time and the holders' addresses, by file list and part number.
        self._lookups: dict[tuple[str, int], tuple[float, tuple[str, ...]]] = {}

    # ---- publishing -----------------------------------------------------------------------

    def record_report(self, news: DatasetNews) -> None:
        """Updates this worker's part locations in the Chord ring, from a report that it sends to the coordinator."""
        if isinstance(news, PartGone):
            self._own.drop(_entry_of(list_name(news.dataset), news.part), news.part)
        elif isinstance(news, PartsHeld):
            for part in news.added:
                value = self._me.name, *self._me.addresses
                self._own.put(_entry_of(list_name(part.dataset), part.part), part.part, value)

    def forget(self, order: DropParts) -> None:
        """Withdraws the ring entries of the parts that the coordinator has ordered deleted."""
        name = list_name(order.dataset)
        for part in order.parts:
            self._own.drop(_entry_of(name, part), part)
        if not order.parts:
            self._own.forget(f"{name}.")

    def publish_due(self) -> None:
        """Writes the entries that are due to the ring. It may be called several times a second."""
        self._own.publish_due(is_wanted=True)

    # ---- lookups ---------------------------------------------------------------------------

    def seek(self, references: Sequence[bytes], then: Callable[[], None]) -> None:
        """Looks up the parts whose known holders are all dead, and then calls ``then`` exactly once.

        If there are no such parts, ``then`` is called immediately.
        """
        lost = [file for file in map(find_remote, references) if file is not None and self._is_lost(file)]
        remaining = len(lost)

        def on_read(file: RemoteFile, result: EndRead) -> None:
            nonlocal remaining
            remaining -= 1
            self._cache_lookup(file, result)
            if not remaining:
                then()

        if not remaining:
            then()
        for file in lost:
            position = place_of(_entry_of(file.list, file.number).encode())
            self._node.ring.read(position, lambda result, file=file: on_read(file, result))  # type: ignore[misc]

    def _is_lost(self, file: RemoteFile) -> bool:
        """Returns whether a file is a dataset part whose location must be looked up in the Chord ring.

        That is the case if gossip shows none of its known holders as alive, unless a recent lookup is cached.
        """
        if not file.hosts or not self._node.ring.number:
            return False
        looked_up_at, _ = self._lookups.get((file.list, file.number), (0.0, ()))
        alive = {address for worker in self._node.workers.values() for address in worker.addresses}
        return time.monotonic() - looked_up_at > LOOKUP_CACHE_S and alive.isdisjoint(file.addresses)

    def _cache_lookup(self, file: RemoteFile, result: EndRead) -> None:
        """Caches the holder addresses that a ring lookup returned for a part, and evicts expired lookups."""
        try:
            holders = {} if result.state is None else decode_entry(result.state)[0].value()
        except ProtocolError:
            return
        values = [value for value in sorted(holders.get(file.number, ()), key=repr) if isinstance(value, tuple)]
        addresses = tuple([str(address) for value in values for address in value[1:]])
        self._lookups = {
            key: lookup for key, lookup in self._lookups.items() if time.monotonic() - lookup[0] <= LOOKUP_CACHE_S
        }
        self._lookups[file.list, file.number] = time.monotonic(), addresses

    def add_found_holders(self, reference: bytes) -> bytes:
        """Returns a part's reference with any holder addresses found in the ring put first."""
        file = find_remote(reference)
        if file is None or not (addresses := self._lookups.get((file.list, file.number), (0.0, ()))[1]):
            return reference
        return file._replace(addresses=tuple(dict.fromkeys((*addresses, *file.addresses)))).reference()


def _entry_of(name: str, part: int) -> str:
    """Returns the key under which the Chord ring stores a part's holders. ``BLOCK`` consecutive parts share a key."""
    return f"{name}.{part // BLOCK * BLOCK}"
