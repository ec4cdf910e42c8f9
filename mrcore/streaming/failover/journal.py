"""The journal of a stream state in an object store: create-only entries, numbered without gaps.

1. A successor takes the next lease, and only then reads the journal.
2. The holder creates an entry, then checks the lease, and only then publishes or deletes. Create-only alone is unsafe:
   an earlier holder that wakes can create an entry that its successor has written and deleted.
3. If the entry exists with the holder's own bytes, a response was lost. Otherwise the holder checks the lease, and
   reads the journal again.

A successor's first entry repeats the whole state, and fences earlier holders. It takes the only number that an earlier
holder may still be trying to create, so that holder's entry either came first and is part of the state, or never will
be. If that holder creates the number after it was deleted, the entry precedes the latest complete state and is never
read.
"""

from __future__ import annotations

import contextlib
import re
import threading
from typing import Protocol

from mrcore.errors import MrcoreError, shown
from mrcore.streaming.failover.entries import (
    FILE_KEY,
    FILES,
    JOURNAL,
    SKIPPED,
    Contents,
    Entry,
    corrupt_state_error,
    decode_entry,
    encode_entry,
    entry_name,
    entry_number,
)

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence


class Objects(Protocol):
    """The object store operations that the journal needs. Names are relative to the state's URL."""

    url: str

    def names(self, folder: str) -> list[str]:
        """Returns the names of the objects in a directory."""

    def read(self, names: Sequence[str]) -> list[bytes | None]:
        """Returns the contents of each object, or None for an object that does not exist."""

    def create(self, name: str, data: bytes) -> bool:
        """Creates an object unless it exists; returns whether it has these bytes now."""

    def delete(self, names: Sequence[str]) -> None:
        """Deletes the objects, ignoring missing ones."""


class JournalChangedError(MrcoreError):
    """Another process has written the next entry, although this one has the lease."""


def read_journal(objects: Objects) -> tuple[int, Contents]:
    """Returns the number of the last entry and the state as of that entry. Tolerates a concurrent writer.

    Raises:
        CorruptionError: an entry is corrupt or missing.
    """
    last = _last_number(objects)
    while last:
        contents_or_missing = _read_up_to(objects, last)
        if isinstance(contents_or_missing, Contents):
            return last, contents_or_missing
        if (newest := _last_number(objects)) == last:  # else a checkpoint may have replaced the entry
            raise corrupt_state_error(
                objects.url + entry_name(contents_or_missing),
                f"this journal entry is missing, but entry {last} depends on it",
            )
        last = newest
    return 0, Contents()


def _last_number(objects: Objects) -> int:
    return max(map(entry_number, objects.names(JOURNAL)), default=0)


def _read_up_to(objects: Objects, last: int) -> Contents | int:
    """Returns the state as of an entry, or the number of an entry that is missing."""
    if (data := objects.read([entry_name(last)])[0]) is None:
        return last
    newest = decode_entry(objects.url, last, data)
    entries = []
    for start in range(newest.base, last, 100):  # read in batches, so that a wrong base fails early
        numbers = range(start, min(start + 100, last))
        for number, data in zip(numbers, objects.read([*map(entry_name, numbers)]), strict=True):
            if data is None:
                return number
            entries.append(decode_entry(objects.url, number, data))
    entries.append(newest)
    contents = entries[0].contents
    for entry in entries:
        if entry.base != newest.base:
            problem = (
                f"this journal entry is based on entry {entry.base}, but the newest entry, {last}, is based on entry "
                f"{newest.base}"
            )
            raise corrupt_state_error(objects.url + entry_name(entry.number), problem)
        if entry.number != entry.base:
            contents = contents.plus(entry.contents)
    return contents


class StoreJournal:
    """Writes the journal on behalf of the lease holder. Thread-safe.

    Args:
        lease, token: the number and the token of the lease.
        check_lease: raises an error if a later lease exists.

    Attributes:
        contents: the state as of the last entry.
        lock: held during each write. A caller may take it earlier, so that no entry overtakes the one that it prepares.
    """

    def __init__(self, objects: Objects, lease: int, token: str, check_lease: Callable[[], None]) -> None:
        self._objects = objects
        self._lease = lease
        self._token = token
        self._check_lease = check_lease
        self.lock = threading.RLock()
        self._last = 0
        self._base = 0
        self._keys: list[str] = []  # the files that the entries since the base refer to
        self._failure: BaseException | None = None
        self.contents = Contents()

    def take_over(self) -> None:
        """Reads the journal, fences earlier holders, and deletes their obsolete entries and files."""
        while True:
            self._last, contents = read_journal(self._objects)
            if not self._last and (leftovers := self._objects.names(FILES) or self._objects.names(SKIPPED)):
                self._check_lease()
                raise corrupt_state_error(
                    self._objects.url + JOURNAL,
                    f"the journal is empty, although the state contains {shown(leftovers[0])}",
                )
            self._check_lease()  # otherwise this entry could land among a successor's entries
            try:
                self._write(contents, is_whole=True)
                break
            except JournalChangedError:
                continue
        entries = [name for name in self._objects.names(JOURNAL) if 0 < entry_number(name) < self._base]
        files = [
            name
            for name in self._objects.names(FILES)
            if (key := re.fullmatch(FILE_KEY, name[len(FILES) :]))
            and int(key[1]) < self._lease
            and key[0] not in self._keys
        ]
        self._objects.delete(entries + files)

    def append(self, added: Contents, then: Callable[[], None] = lambda: None) -> None:
        """Appends an incremental entry. Once this returns, the caller may publish the added output.

        Args:
            then: called before any later entry is written, to publish data that only this entry refers to.
        """
        with self._writing():
            self._write(added, is_whole=False)
            then()

    def replace(self, change: Callable[[Contents], Contents]) -> None:
        """Replaces the whole state with ``change(state)``, and deletes the entries and files no longer needed."""
        with self._writing():
            entries = range(self._base, self._last + 1)
            old_keys = self._keys
            self._write(change(self.contents), is_whole=True)
            live_keys = set(self._keys)
        self._objects.delete([*map(entry_name, entries), *[FILES + key for key in old_keys if key not in live_keys]])

    @contextlib.contextmanager
    def _writing(self) -> Iterator[None]:
        """Serializes journal writes. After a write has failed, every later one raises the same error.

        The failed write may have created its entry, although that entry's output was never published.
        """
        with self.lock:
            if self._failure is not None:
                raise self._failure
            try:
                yield
            except BaseException as error:
                self._failure = error
                raise

    def _write(self, contents: Contents, *, is_whole: bool) -> None:
        """Creates the next entry and checks the lease. ``is_whole`` marks a complete state, not an increment."""
        number = self._last + 1
        base = number if is_whole else self._base
        is_ours = self._objects.create(entry_name(number), encode_entry(Entry(number, base, self._token, contents)))
        self._check_created()
        if not is_ours:
            url = shown(self._objects.url + entry_name(number))
            raise JournalChangedError(
                f"another process has written to the stream's state: {url}: start the stream again"
            )
        files = [*contents.files, *([] if contents.letters is None else [contents.letters.file])]
        self._keys = [*([] if is_whole else self._keys), *[file.key for file in files]]
        self._last = number
        self._base = base
        self.contents = contents if is_whole else self.contents.plus(contents)

    def _check_created(self) -> None:
        """Checks the lease after an entry was created, before anything is published or deleted."""
        self._check_lease()
