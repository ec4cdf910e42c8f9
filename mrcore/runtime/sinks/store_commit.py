"""Gives the staged parts of a job their final names in a store, for :mod:`mrcore.runtime.sinks.store`."""

from __future__ import annotations

import time

from mrcore.errors import OutputExistsError, shown
from mrcore.storage.stores import access
from mrcore.storage.stores.object_reader import open_file
from mrcore.storage.stores.request_threads import THREADS_MAX, in_parallel

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from mrcore.base.urls import StoredObject
    from mrcore.engine.spec import TaskResult
    from mrcore.runtime.sinks.spelling import Spelling
    from mrcore.storage.stores.lease import Lease

    Listing = Mapping[str, StoredObject]  # by the names below the prefix

SUCCESS = "_SUCCESS"
MANIFEST = "_manifest.json"
COMING = "manifest.tmp"
COPY_S = 600.0  # how long a store may take to finish copies that it has accepted, as Azure does


class StoreCommit:
    """One try to commit the parts in the folder ``upload`` to the prefix ``url``.

    Attributes:
        has_begun: the prefix may have changed, so the staged parts must be kept for another try.
    """

    def __init__(
        self, url: str, upload: str, lease: Lease, list_all: Callable[[], Listing], spelling: Spelling
    ) -> None:
        self._url = url
        self._upload = upload
        self._lease = lease
        self._list = list_all
        self._spelling = spelling
        self.has_begun = False

    def publish(
        self, named: Mapping[str, TaskResult], beside: Mapping[str, bytes], present: Listing, old: list[str]
    ) -> None:
        """Replaces the objects ``old`` with the parts and the small files beside them."""
        moves = self._moves(named, present)
        old = [name for name in old if name in present and (name in moves or name not in named)]
        self._lease.check()
        self.has_begun = True
        for names in filter(None, ([SUCCESS] if SUCCESS in present else [], old)):
            access.delete([self._url + name for name in names], guard=self._lease.check)
            self._lease.check()
        access.put(self._upload + COMING, beside[MANIFEST], guard=self._lease.check)
        self._move(moves)
        self._await_copies(named)
        for name, content in {**beside, SUCCESS: b""}.items():
            self._lease.check()
            access.put(self._url + name, content, guard=self._lease.check)

    def _moves(self, named: Mapping[str, TaskResult], present: Mapping[str, StoredObject]) -> dict[str, StoredObject]:
        """Returns the staged object of each part, unless an interrupted commit has renamed it."""
        moves: dict[str, StoredObject] = {}
        was_begun = (self._upload + COMING)[len(self._url) :] in present
        for name, part in named.items():
            url = part.output.decode()
            staged = present.get(url[len(self._url) :]) if url.startswith(self._upload) else None
            found = staged or (present.get(name) if was_begun else None)
            if found is None or found.size != part.bytes_out:
                how = f"check that workers use the same endpoint, and start over with {self._spelling.overwrite}"
                raise OutputExistsError(f"an uploaded part is missing or has changed: {shown(url)}: {how}")
            moves |= {name: staged} if staged else {}
        return moves

    def _move(self, moves: Mapping[str, StoredObject]) -> None:
        def move(name: str) -> None:
            if limit is None or moves[name].size <= limit:
                access.move(moves[name].url, self._url + name, guard=self._lease.check)
                return
            with open_file(moves[name]) as file:
                access.put(self._url + name, file, guard=self._lease.check)

        names = [*moves]
        limit = access.store_of(self._url).copy_bytes_max
        count = 1 if limit is not None and any(one.size > limit for one in moves.values()) else THREADS_MAX - 1
        for first in range(0, len(names), count):
            self._lease.check()
            for _ in in_parallel(move, names[first : first + count]):
                pass

    def _await_copies(self, named: Mapping[str, TaskResult]) -> None:
        until = time.monotonic() + COPY_S
        pause = 0.1
        while True:
            sizes = {name: one.size for name, one in self._list().items()}
            late = next((name for name, part in named.items() if sizes.get(name) != part.bytes_out), None)
            if late is None:
                return
            if late not in sizes or time.monotonic() > until:
                raise OutputExistsError(f"the store has not completed a copy: {shown(self._url + late)}")
            time.sleep(pause := min(5.0, 2 * pause))
