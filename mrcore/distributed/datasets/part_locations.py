"""Where parts of datasets are, as workers say in the ring: for jobs that were planned before parts have moved.

A job's driver learns all holders of a part when it plans the job. If these are gone when an attempt needs the part,
copies are on other workers by then. Workers have the parts for long, so they always say so, and not only while there is
no coordinator.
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

BLOCK = 64  # parts in an entry
FOUND_S = 60.0
"""How long what was found is used without asking again."""


class PartLocations:
    """See the module. All calls are made on the thread of the loop.

    Args:
        node: of this worker.
        me: who it is.
    """

    def __init__(self, node: MemberNode, me: Self) -> None:
        self._node = node
        self._me = me
        self._own = OwnEntries(node, me.name)
        self._found: dict[tuple[str, int], tuple[float, tuple[str, ...]]] = {}  # by list and part: when, and addresses

    # ---- what this worker has -----------------------------------------------------------------------

    def hear(self, news: DatasetNews) -> None:
        """Takes what this worker tells the coordinator."""
        if isinstance(news, PartGone):
            self._own.drop(_entry_of(list_name(news.dataset), news.part), news.part)
        elif isinstance(news, PartsHeld):
            for part in news.added:
                value = self._me.name, *self._me.addresses
                self._own.put(_entry_of(list_name(part.dataset), part.part), part.part, value)

    def forget(self, order: DropParts) -> None:
        """Takes an order to remove parts."""
        name = list_name(order.dataset)
        for part in order.parts:
            self._own.drop(_entry_of(name, part), part)
        if not order.parts:
            self._own.forget(f"{name}.")

    def look_after(self) -> None:
        """Writes what the ring has to hear. It may be called several times a second."""
        self._own.look_after(is_wanted=True)

    # ---- what others have ---------------------------------------------------------------------------

    def seek(self, references: Sequence[bytes], then: Callable[[], None]) -> None:
        """Looks for parts none of whose known holders lives, and calls ``then`` once: at once if there are none."""
        lost = [file for file in map(find_remote, references) if file is not None and self._is_lost(file)]
        left = len(lost)

        def hear(file: RemoteFile, end: EndRead) -> None:
            nonlocal left
            left -= 1
            self._take(file, end)
            if not left:
                then()

        if not left:
            then()
        for file in lost:
            place = place_of(_entry_of(file.list, file.number).encode())
            self._node.ring.read(place, lambda end, file=file: hear(file, end))  # type: ignore[misc]

    def _is_lost(self, file: RemoteFile) -> bool:
        """Whether a file is a part whose holders are all gone, as far as the members know."""
        if not file.hosts or not self._node.ring.number:
            return False
        seen, _ = self._found.get((file.list, file.number), (0.0, ()))
        alive = {address for one in self._node.workers.values() for address in one.addresses}
        return time.monotonic() - seen > FOUND_S and alive.isdisjoint(file.addresses)

    def _take(self, file: RemoteFile, end: EndRead) -> None:
        try:
            holders = {} if end.state is None else decode_entry(end.state)[0].value()
        except ProtocolError:
            return
        values = [value for value in sorted(holders.get(file.number, ()), key=repr) if isinstance(value, tuple)]
        addresses = tuple([str(address) for value in values for address in value[1:]])
        self._found = {key: one for key, one in self._found.items() if time.monotonic() - one[0] <= FOUND_S}
        self._found[file.list, file.number] = time.monotonic(), addresses

    def nearer(self, reference: bytes) -> bytes:
        """Returns a reference to a part that also names the holders that were found."""
        file = find_remote(reference)
        if file is None or not (found := self._found.get((file.list, file.number), (0.0, ()))[1]):
            return reference
        return file._replace(addresses=tuple(dict.fromkeys((*found, *file.addresses)))).reference()


def _entry_of(name: str, part: int) -> str:
    return f"{name}.{part // BLOCK * BLOCK}"
