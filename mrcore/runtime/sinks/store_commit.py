"""Commits a job's staged parts to their final names in an object store; see :mod:`mrcore.runtime.sinks.store`.

1. Delete ``_SUCCESS``, and write the pending manifest, which marks the new names as belonging to mrcore.
2. Copy each part over the old object of the same name. If the store rejects the first copy, roll back step 1.
3. Delete the remaining old objects, and write the manifest and ``_SUCCESS``.

The staged parts remain until the end, unless the store renames them, so a commit can be retried from any point.

To avoid starting a commit that it cannot finish, the driver checks that the store can copy objects. It copies a tiny
object before any task runs, and again just before it deletes the old ``_SUCCESS``.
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

    Listing = Mapping[str, StoredObject]  # keyed by name relative to the prefix

SUCCESS = "_SUCCESS"
MANIFEST = "_manifest.json"
PENDING_MANIFEST = "manifest.tmp"
MARKER = "job.tmp"
MARKER_TEXT = b"staged parts of an unfinished mrcore job\n"
RANGES_IN_FLIGHT = 64  # concurrent range copies, across all large parts
ASYNC_COPY_TIMEOUT_S = 600.0  # the timeout for copies that a store accepts and completes later, as Azure does


class StoreCommit:
    """One attempt to commit the parts staged under ``upload`` to the prefix ``url``.

    Attributes:
        has_begun: all staged parts were found, and must be kept for a retry if this attempt fails.
    """

    def __init__(
        self, url: str, upload: str, lease: Lease, list_all: Callable[[], Listing], spelling: Spelling
    ) -> None:
        self._url = url
        self._upload = upload
        self._lease = lease
        self._list = list_all
        self._spelling = spelling
        self._pending_manifest_name = (upload + PENDING_MANIFEST)[len(url) :]
        self._has_copied_here = False
        self.has_begun = False

    def publish(
        self, named_parts: Mapping[str, TaskResult], metadata: Mapping[str, bytes], listing: Listing, old: list[str]
    ) -> None:
        """Replaces the objects named in ``old`` with the staged parts and their metadata files."""
        earlier_manifest = (
            access.read_small(listing[self._pending_manifest_name], BYTES_MAX)
            if self._pending_manifest_name in listing
            else b""
        )
        moves = self._moves(named_parts, listing, earlier_manifest)
        obsolete = [name for name in old if name in listing and name not in named_parts and name not in metadata]
        self._lease.check()
        if replaced := [name for name in old if name in listing]:
            access.inherit_permissions(self._url, replaced, {name: staged.url for name, staged in moves.items()})
        self.has_begun = True
        self._abort_earlier_copies(listing)
        # Step 1: mark the output as incomplete, and write the pending manifest.
        if SUCCESS in listing:
            check_copy(self._upload)  # check again, because the store's settings may have changed since the job began
            self._delete([SUCCESS])
        else:  # Azure shows an unfinished copy as an empty object, and refuses to replace it
            self._delete([name for name in moves if name in listing and not listing[name].size])
        deleted = _to_delete_first(obsolete, named_parts, earlier_manifest)
        self._delete(deleted)
        replaces = {name: listing[name].version for name in moves if name in listing}
        self._put(
            self._pending_manifest_name, json.dumps(json.loads(metadata[MANIFEST]) | {"replaces": replaces}).encode()
        )
        # Step 2: copy the parts. Only a failure of the first copy can be rolled back.
        if SUCCESS in listing and moves and not earlier_manifest:
            largest = max(moves, key=lambda name: moves[name].size)  # the likeliest to be refused
            self._move_or_restore({largest: moves.pop(largest)}, listing)
        self._move(moves)
        self._await_copies(named_parts)
        # Step 3: delete the obsolete objects, and write the metadata with _SUCCESS last.
        self._delete(sorted({*obsolete} - {*deleted}))
        for name, content in {**metadata, SUCCESS: b""}.items():
            self._put(name, content)

    def _put(self, name: str, content: bytes) -> None:
        self._lease.check()
        access.put(self._url + name, content, guard=self._lease.check)

    def _delete(self, names: Collection[str]) -> None:
        if names:
            self._lease.check()
            access.delete([self._url + name for name in names], guard=self._lease.check)

    def _moves(
        self, named_parts: Mapping[str, TaskResult], listing: Listing, earlier_manifest: bytes
    ) -> dict[str, StoredObject]:
        """Maps each part's final name to its staged object, omitting parts that an earlier attempt has renamed.

        Args:
            earlier_manifest: the pending manifest of an earlier commit attempt; empty if there was none.
        """
        renamed: Listing = {}
        with contextlib.suppress(msgspec.DecodeError):
            replaces = msgspec.json.decode(earlier_manifest, type=_ComingManifest).replaces
            renamed = {name: stored for name, stored in listing.items() if stored.version != replaces.get(name)}
        moves: dict[str, StoredObject] = {}
        for name, part in named_parts.items():
            url = part.output.decode()
            staged = listing.get(url[len(self._url) :]) if url.startswith(self._upload) else None
            stored = staged or renamed.get(name)
            if stored is None or stored.size != part.bytes_out:
                remedy = f"check that workers use the same endpoint, and start over with {self._spelling.overwrite}"
                raise OutputExistsError(f"an uploaded part is missing or has changed: {shown(url)}: {remedy}")
            if staged:
                moves[name] = staged
        return moves

    def _abort_earlier_copies(self, listing: Listing) -> None:
        """Aborts the multipart uploads left by drivers that were killed during their commits."""
        for name, stored in listing.items():
            if name.startswith("_work/") and name.endswith(PENDING_MANIFEST):
                urls = [self._url + part.file for part in parse_parts(access.read_small(stored, BYTES_MAX)) or ()]
                list(in_parallel(functools.partial(copying.abort_copies, guard=self._lease.check), urls))

    def _move_or_restore(self, moves: Listing, before: Listing) -> None:
        """Performs the first copy. If the store rejects it, restores the old output's ``_SUCCESS`` and re-raises."""
        began_s = time.monotonic()
        try:
            self._move(moves)
        except OutputExistsError as error:
            # Do not restore after a lost response: that request could still replace a part after _SUCCESS is back.
            if not isinstance(error, StoreUnavailableError) and not access.has_retried_since(self._url, began_s):
                with contextlib.suppress(MrcoreError):
                    if _visible(self._list()) == _visible(before):
                        # Together with _SUCCESS, the pending manifest would mark this job as complete.
                        self._delete([self._pending_manifest_name])
                        self._put(SUCCESS, b"")
            raise

    def _move(self, moves: Listing) -> None:
        """Moves staged objects to their final names in parallel, through the driver if the store cannot copy them."""

        def move(threads: int, name: str) -> str:
            return copying.move_in_store(moves[name], self._url + name, threads, self._lease.check)

        names = sorted(moves, key=lambda name: -moves[name].size)  # so that the copies of a batch end together
        for first in range(0, len(names), THREADS_MAX - 1):
            batch = names[first : first + THREADS_MAX - 1]
            self._lease.check()
            refusals = list(in_parallel(functools.partial(move, RANGES_IN_FLIGHT // len(batch)), batch))
            for name, refusal in zip(batch, refusals, strict=True):
                if refusal:
                    self._copy_through_driver(moves[name], name, refusal)

    def _copy_through_driver(self, staged: StoredObject, name: str, refusal: str) -> None:
        """Copies a part by downloading and uploading it. The memory budget allows only one such copy at a time."""
        if not self._has_copied_here:
            problem = f"the store cannot copy a part of {staged.size:,} bytes ({refusal})"
            note(f"{shown(self._url)}: {problem}, so such parts pass through the driver")
        self._has_copied_here = True
        self._lease.check()
        with open_file(staged) as file:
            access.put(self._url + name, file, guard=self._lease.check)

    def _await_copies(self, named_parts: Mapping[str, TaskResult]) -> None:
        """Polls until every part has its full size; raises if a part is missing or the timeout expires."""
        deadline = time.monotonic() + ASYNC_COPY_TIMEOUT_S
        pause = 0.1
        while True:
            sizes = {name: stored.size for name, stored in self._list().items()}
            incomplete = next((name for name, part in named_parts.items() if sizes.get(name) != part.bytes_out), None)
            if incomplete is None:
                return
            if incomplete not in sizes or time.monotonic() > deadline:
                raise OutputExistsError(f"the store has not completed a copy: {shown(self._url + incomplete)}")
            time.sleep(pause := min(5.0, 2 * pause))


class _ComingManifest(msgspec.Struct):
    """The field of a pending manifest that holds the old parts' versions, to distinguish them from new parts.

    Up to mrcore 0.11.0 the old parts were deleted beforehand instead.
    """

    replaces: dict[str, str] = {}


def _visible(objects: Listing) -> Listing:
    """Returns a listing without ``_SUCCESS`` and the objects under ``_work/``."""
    return {name: stored for name, stored in objects.items() if not name.startswith("_work/") and name != SUCCESS}


def _to_delete_first(obsolete: Collection[str], new_names: Collection[str], earlier_manifest: bytes) -> list[str]:
    """Returns the obsolete objects that must be deleted before the new parts are copied.

    These are the objects listed in the earlier pending manifest, which is about to be overwritten, and the objects
    whose path conflicts with a new part, because a file becomes a directory or the reverse.
    """
    earlier_parts = {part.file for part in parse_parts(earlier_manifest) or ()}
    new_directories = {directory for name in new_names for directory in _folders_of(name)}
    return [
        name
        for name in obsolete
        if name in earlier_parts
        or name in new_directories
        or any(directory in new_names for directory in _folders_of(name))
    ]


def _folders_of(name: str) -> list[str]:
    """Returns all parent directories of a relative object name, outermost first."""
    return [name[: slash.start()] for slash in re.finditer("/", name)]


def check_copy(upload: str) -> None:
    """Raises OutputExistsError if the store cannot copy the objects staged under the prefix ``upload``."""
    copying.check_copy(*_probe_for(upload))


def warn_of_large_parts(upload: str, input_bytes: int) -> None:
    """Warns before the job runs if its parts may be too large for the store to copy without the driver."""
    limit = access.store_of(upload).copy_bytes_max
    if limit is not None and input_bytes > limit and (warning := copying.large_part_warning(*_probe_for(upload))):
        note(warning)


def _probe_for(upload: str) -> tuple[StoredObject, str]:
    """Returns the source and the destination prefix for a test copy: the work marker and ``_work/``.

    A copy directly under ``_work/`` gets the same storage class as the result.
    """
    return StoredObject(upload + MARKER, len(MARKER_TEXT), ""), upload.rsplit("/", 2)[0] + "/"
