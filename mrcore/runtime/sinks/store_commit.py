"""Gives the staged parts of a job their final names in a store, for :mod:`mrcore.runtime.sinks.store`.

1. Delete ``_SUCCESS``, and write the coming manifest, which makes the new names ours.
2. Copy each part over the old one of its name. If the store refuses the first, step 1 is taken back.
3. Delete the other old objects, and write the manifest and ``_SUCCESS``.

The staged parts stay until the end, unless the store renames them, so a commit can be repeated from any point.
"""

from __future__ import annotations

import contextlib
import functools
import json
import re
import time

import msgspec

from mrcore.base.notes import note
from mrcore.base.urls import StoredObject
from mrcore.errors import MrcoreError, OutputExistsError, StoreUnavailableError, shown
from mrcore.storage.outputs.manifest import BYTES_MAX, parse_parts
from mrcore.storage.stores import access, copying
from mrcore.storage.stores.object_reader import open_file
from mrcore.storage.stores.request_threads import THREADS_MAX, in_parallel

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Mapping

    from mrcore.engine.spec import TaskResult
    from mrcore.runtime.sinks.spelling import Spelling
    from mrcore.storage.stores.lease import Lease

    Listing = Mapping[str, StoredObject]  # by the names below the prefix

SUCCESS = "_SUCCESS"
MANIFEST = "_manifest.json"
COMING = "manifest.tmp"
MARKER = "job.tmp"
MARKER_TEXT = b"staged parts of an unfinished mrcore job\n"
RANGES_IN_FLIGHT = 64  # of all large parts together
COPY_S = 600.0  # how long a store may take to finish copies that it has accepted, as Azure does


class StoreCommit:
    """One try to commit the parts in the folder ``upload`` to the prefix ``url``.

    Attributes:
        has_begun: all parts were found, and must be kept for another try if this one fails.
    """

    def __init__(
        self, url: str, upload: str, lease: Lease, list_all: Callable[[], Listing], spelling: Spelling
    ) -> None:
        self._url = url
        self._upload = upload
        self._lease = lease
        self._list = list_all
        self._spelling = spelling
        self._coming = (upload + COMING)[len(url) :]
        self._has_copied_here = False
        self.has_begun = False

    def publish(
        self, named: Mapping[str, TaskResult], beside: Mapping[str, bytes], present: Listing, old: list[str]
    ) -> None:
        """Replaces the objects ``old`` with the parts and the small files beside them."""
        earlier_try = access.read_small(present[self._coming], BYTES_MAX) if self._coming in present else b""
        moves = self._moves(named, present, earlier_try)
        surplus = [name for name in old if name in present and name not in named and name not in beside]
        self._lease.check()
        self.has_begun = True
        self._abort_earlier_copies(present)
        if SUCCESS in present:
            check_copy(self._upload)  # much may have changed since the job began
            self._delete([SUCCESS])
        else:  # Azure shows an unfinished copy as an empty object, and refuses to replace it
            self._delete([name for name in moves if name in present and not present[name].size])
        deleted = _to_delete_first(surplus, named, earlier_try)
        self._delete(deleted)
        replaces = {name: present[name].version for name in moves if name in present}
        self._put(self._coming, json.dumps(json.loads(beside[MANIFEST]) | {"replaces": replaces}).encode())
        if SUCCESS in present and moves and not earlier_try:
            largest = max(moves, key=lambda name: moves[name].size)  # the likeliest to be refused
            self._move_or_restore({largest: moves.pop(largest)}, present)
        self._move(moves)
        self._await_copies(named)
        self._delete(sorted({*surplus} - {*deleted}))
        for name, content in {**beside, SUCCESS: b""}.items():
            self._put(name, content)

    def _put(self, name: str, content: bytes) -> None:
        self._lease.check()
        access.put(self._url + name, content, guard=self._lease.check)

    def _delete(self, names: Collection[str]) -> None:
        if names:
            self._lease.check()
            access.delete([self._url + name for name in names], guard=self._lease.check)

    def _moves(self, named: Mapping[str, TaskResult], present: Listing, earlier_try: bytes) -> dict[str, StoredObject]:
        """Returns the staged object of each part, unless the try with this coming manifest has renamed it."""
        renamed: Listing = {}
        with contextlib.suppress(msgspec.DecodeError):
            replaces = msgspec.json.decode(earlier_try, type=_ComingManifest).replaces
            renamed = {name: stored for name, stored in present.items() if stored.version != replaces.get(name)}
        moves: dict[str, StoredObject] = {}
        for name, part in named.items():
            url = part.output.decode()
            staged = present.get(url[len(self._url) :]) if url.startswith(self._upload) else None
            stored = staged or renamed.get(name)
            if stored is None or stored.size != part.bytes_out:
                how = f"check that workers use the same endpoint, and start over with {self._spelling.overwrite}"
                raise OutputExistsError(f"an uploaded part is missing or has changed: {shown(url)}: {how}")
            moves |= {name: staged} if staged else {}
        return moves

    def _abort_earlier_copies(self, present: Listing) -> None:
        """Frees the multipart uploads that drivers have left which were killed in their commits."""
        for name, stored in present.items():
            if name.startswith("_work/") and name.endswith(COMING):
                urls = [self._url + part.file for part in parse_parts(access.read_small(stored, BYTES_MAX)) or ()]
                list(in_parallel(functools.partial(copying.abort_copies, guard=self._lease.check), urls))

    def _move_or_restore(self, moves: Listing, before: Listing) -> None:
        """Makes the first copy. If the store refuses it, the old output gets its ``_SUCCESS`` back."""
        began_s = time.monotonic()
        try:
            self._move(moves)
        except OutputExistsError as error:
            # A request whose answer was lost could still replace a part, under the restored marker.
            if not isinstance(error, StoreUnavailableError) and not access.has_retried_since(self._url, began_s):
                with contextlib.suppress(MrcoreError):
                    if _visible(self._list()) == _visible(before):
                        self._delete([self._coming])  # beside _SUCCESS, it would say that this job is complete
                        self._put(SUCCESS, b"")
            raise

    def _move(self, moves: Listing) -> None:
        def move(threads: int, name: str) -> str:
            return copying.move_in_store(moves[name], self._url + name, threads, self._lease.check)

        names = sorted(moves, key=lambda name: -moves[name].size)  # so that the copies of a batch end together
        for first in range(0, len(names), THREADS_MAX - 1):
            batch = names[first : first + THREADS_MAX - 1]
            self._lease.check()
            refusals = list(in_parallel(functools.partial(move, RANGES_IN_FLIGHT // len(batch)), batch))
            for name, refusal in zip(batch, refusals, strict=True):
                if refusal:
                    self._copy_here(moves[name], name, refusal)

    def _copy_here(self, staged: StoredObject, name: str, refusal: str) -> None:
        """Downloads and uploads a part. The memory budget allows one at a time."""
        if not self._has_copied_here:
            what = f"the store cannot copy a part of {staged.size:,} bytes ({refusal})"
            note(f"{shown(self._url)}: {what}, so such parts pass through the driver")
        self._has_copied_here = True
        self._lease.check()
        with open_file(staged) as file:
            access.put(self._url + name, file, guard=self._lease.check)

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


class _ComingManifest(msgspec.Struct):
    """The versions of the old parts tell them from new ones. Up to 0.11.0, they were deleted beforehand instead."""

    replaces: dict[str, str] = {}


def _visible(objects: Listing) -> Listing:
    return {name: stored for name, stored in objects.items() if not name.startswith("_work/") and name != SUCCESS}


def _to_delete_first(surplus: Collection[str], named: Collection[str], earlier_try: bytes) -> list[str]:
    """Returns the objects that no manifest would list any more, and those where a file and a folder swap roles."""
    unlisted = {part.file for part in parse_parts(earlier_try) or ()}
    folders = {folder for name in named for folder in _folders_of(name)}
    return [
        name
        for name in surplus
        if name in unlisted or name in folders or any(folder in named for folder in _folders_of(name))
    ]


def _folders_of(name: str) -> list[str]:
    return [name[: slash.start()] for slash in re.finditer("/", name)]


def check_copy(upload: str) -> None:
    """Raises OutputExistsError if the store cannot copy what is staged in a folder."""
    copying.check_copy(*_probe_for(upload))


def warn_of_large_parts(upload: str, input_bytes: int) -> None:
    """Says before the work if a job of this size may have parts that pass through the driver."""
    limit = access.store_of(upload).copy_bytes_max
    if limit is not None and input_bytes > limit and (warning := copying.large_part_warning(*_probe_for(upload))):
        note(warning)


def _probe_for(upload: str) -> tuple[StoredObject, str]:
    """Returns the work's marker, and ``_work/``, where its copy gets the storage class of the result."""
    return StoredObject(upload + MARKER, len(MARKER_TEXT), ""), upload.rsplit("/", 2)[0] + "/"
