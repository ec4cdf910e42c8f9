"""The object store requests for a stream's state. Each is retried for as long as the store is unavailable."""

from __future__ import annotations

import math
import os
import threading
from typing import TypeVar

import msgspec
from xxhash import xxh3_64

from mrcore.base.urls import stop_checks
from mrcore.errors import InputError, OutputExistsError, StoreUnavailableError, Unavailable, UsageError, shown
from mrcore.storage.filesystem.files import reading, writing
from mrcore.storage.stores import access
from mrcore.storage.stores.request_threads import in_parallel, is_cancelled
from mrcore.streaming.failover.entries import (
    ENTRY_BYTES_MAX,
    FILES,
    FORMAT,
    MARKER,
    VERSION,
    Marker,
    StoredFile,
    corrupt_state_error,
)

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.connectors.outages import Outages

T = TypeVar("T")
S = TypeVar("S")

NAME = "the store of the state"
PIECE_BYTES = 4 << 20
TRANSFERS = 4
"""The number of concurrent file transfers, each of which buffers a few blocks."""
_READS = 16
_MARKER_BYTES_MAX = 1 << 10


class StateObjects:
    """Reads and writes a state's objects; implements :class:`mrcore.streaming.failover.journal.Objects`.

    Args:
        url: the URL of the state, with a trailing slash.

    Attributes:
        interrupt: called periodically during a request; raises an error to abandon the request.
    """

    def __init__(self, url: str, outages: Outages) -> None:
        self.url = url
        self.interrupt: Callable[[], None] = lambda: None
        self._outages = outages

    def ask(self, call: Callable[[], T], patience_s: float = math.inf) -> T:
        """Calls an idempotent function and returns its result, retrying during store outages for ``patience_s``."""

        def attempt() -> T:
            try:
                return call()
            except StoreUnavailableError as error:
                raise Unavailable(str(error)) from None

        thread = threading.get_ident()
        outer = stop_checks.get(thread)
        stop_checks[thread] = self.interrupt
        try:
            return self._outages.retry(NAME, attempt, patience_s)
        finally:
            if outer is None:
                del stop_checks[thread]
            else:
                stop_checks[thread] = outer

    def _map_with_retries(self, work: Callable[[S], T], items: Sequence[S], concurrency: int) -> list[T]:
        """Applies ``work`` to the items in parallel and returns the results. Only unfinished items are retried."""
        results: dict[int, T] = {}

        def work_through(first: int) -> None:
            for index in range(first, len(items), concurrency):
                if index not in results and not is_cancelled():
                    results[index] = work(items[index])

        if items:
            self.ask(lambda: list(in_parallel(work_through, range(min(concurrency, len(items))))))
        return [results[index] for index in range(len(items))]

    # ---- the prefix ---------------------------------------------------------------------------------

    def has_state(self) -> bool:
        """Returns whether a stream has begun to use the prefix.

        Raises:
            UsageError: its format is unknown.
        """
        url = self.url + MARKER
        if (metadata := access.head(url)) is None:
            return False
        try:
            marker = msgspec.json.decode(access.read_small(metadata, _MARKER_BYTES_MAX), type=Marker)
        except msgspec.MsgspecError:
            marker = Marker("", 0)
        if marker.format != FORMAT:
            raise UsageError(f"the prefix does not hold the state of a stream: {shown(url)}: choose a new prefix")
        if marker.version != VERSION:
            raise UsageError(
                f"the stream's state has an unknown version: {shown(url)}: it has version {marker.version}, and this "
                f"release reads version {VERSION}: use the release of mrcore that wrote it"
            )
        return True

    def prepare(self) -> None:
        """Marks the prefix as a state, and checks that the store can hold one.

        Raises:
            OutputExistsError: the prefix has other objects, or the store ignores conditional writes.
            UsageError: the store is read-only, or the format is unknown.
        """

        def create() -> bool:
            marker = msgspec.json.encode(Marker(FORMAT, VERSION, os.urandom(8).hex()))
            return access.put_new(self.url + MARKER, marker, is_fence=True)

        access.check_writable(self.url)
        if getattr(access.store_of(self.url), "archives", False):
            problem = f"a stream cannot read its state from an archive storage class: {shown(self.url)}"
            raise UsageError(f"{problem}: remove storage_class from the settings of this prefix")
        existing = access.list_folder(self.url, deep=False, most=1, writes=True)
        # Check after listing, which may include objects that another stream has just created.
        is_new = not self.has_state()
        if is_new and existing:
            existing_name = shown(existing[0].url[len(self.url) :])
            raise OutputExistsError(
                f"not a stream state: {shown(self.url)}: it contains {existing_name}: choose a new prefix"
            )
        if is_new:
            create()
        # The marker exists by now, so a store that honours conditional writes must reject this one.
        if create():
            access.delete([self.url + MARKER] if is_new else [])
            raise OutputExistsError(
                f"the store ignores conditional writes, so two processes could run the stream: {shown(self.url)}: "
                "use another store, or a local state"
            )

    # ---- entries ------------------------------------------------------------------------------------

    def names(self, folder: str) -> list[str]:
        """Returns the names of the objects in a directory."""
        listing = self.ask(lambda: access.list_folder(self.url + folder, deep=False))
        return [entry.url[len(self.url) :] for entry in listing]

    def read(self, names: Sequence[str]) -> list[bytes | None]:
        """Returns the bytes of entries; None for each one that does not exist."""
        return self._map_with_retries(self._read, names, _READS)

    def _read(self, name: str) -> bytes | None:
        """Returns an object's contents, or None if it is absent or was deleted or replaced during the read."""
        url = self.url + name
        if (metadata := access.head(url)) is None:
            return None
        if metadata.size > ENTRY_BYTES_MAX:
            raise corrupt_state_error(
                url, f"the object has {metadata.size:,} bytes, but a journal entry has at most {ENTRY_BYTES_MAX:,}"
            )
        try:
            return access.read_small(metadata, metadata.size)
        except InputError as error:
            if isinstance(error, StoreUnavailableError) or access.head(url) == metadata:
                raise
            return None

    def create(self, name: str, data: bytes) -> bool:
        """Creates an entry unless it exists; returns whether it has these bytes now."""
        if len(data) > ENTRY_BYTES_MAX:
            sizes = f"{len(data):,} bytes, the limit is {ENTRY_BYTES_MAX:,}"
            raise OutputExistsError(f"journal entry too large: {shown(self.url + name)}: {sizes}: lower snapshot=")
        return self.ask(lambda: access.put_new(self.url + name, data, is_fence=True))

    def delete(self, names: Sequence[str]) -> None:
        """Deletes the objects that exist."""
        self.ask(lambda: access.delete([self.url + name for name in names]))

    # ---- files --------------------------------------------------------------------------------------

    def upload(self, folder: bytes, keys: Sequence[tuple[str, str]]) -> list[StoredFile]:
        """Uploads files from a local directory, given (file name, new object key) pairs."""

        def upload_one(pair: tuple[str, str]) -> StoredFile:
            name, key = pair
            path = os.path.join(folder, name.encode())
            check = xxh3_64()
            with reading(path), open(path, "rb") as file:
                while piece := file.read(PIECE_BYTES):
                    check.update(piece)
                status = os.fstat(file.fileno())
                access.put(self.url + FILES + key, file)
            return StoredFile(name, key, status.st_size, check.intdigest(), status.st_mtime_ns)

        return self._map_with_retries(upload_one, keys, TRANSFERS)

    def put(self, name: str, path: bytes) -> None:
        """Creates or replaces an object with the bytes of a file."""
        with reading(path), open(path, "rb") as file:
            self.ask(lambda: access.put(self.url + name, file))

    def download(self, folder: bytes, files: Sequence[StoredFile]) -> None:
        """Downloads files into a local directory, verifying their sizes and checksums.

        Raises:
            CorruptionError: a file is missing or corrupt.
        """
        self._map_with_retries(
            lambda file: self._download(os.path.join(folder, file.name.encode()), file), files, TRANSFERS
        )

    def _download(self, path: bytes, stored: StoredFile) -> None:
        url = self.url + FILES + stored.key
        if (metadata := access.head(url)) is None:
            raise corrupt_state_error(url, f"the object that stores the file {stored.name} is missing")
        if metadata.size != stored.size:
            raise corrupt_state_error(url, f"the object has {metadata.size:,} bytes, expected {stored.size:,}")
        check = xxh3_64()
        with writing(path):
            os.makedirs(os.path.dirname(path), 0o700, exist_ok=True)
            with open(path, "wb") as file:
                for start in range(0, stored.size, PIECE_BYTES):
                    if is_cancelled():
                        return
                    piece = access.read_range(metadata, start, min(stored.size, start + PIECE_BYTES))
                    check.update(piece)
                    file.write(piece)
            os.utime(path, ns=(stored.modified_ns, stored.modified_ns))
        if check.intdigest() != stored.check:
            raise corrupt_state_error(url, "the object fails its checksum")
