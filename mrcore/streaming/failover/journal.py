"""The journal of a state in a store: create-only entries, numbered without gaps.

1. A successor takes the next lease, and only then reads the journal.
2. The holder creates an entry, then checks the lease, and only then publishes or deletes. Create-only alone is unsafe:
   an earlier holder that wakes can create an entry that its successor has written and deleted.
3. If the entry exists with the holder's own bytes, a response was lost. Otherwise the holder checks the lease, and
   reads the journal again.

A successor's first entry repeats the whole state. It takes the only number that an earlier holder may still be trying
to create, so that holder's entry either came before and counts, or never will. If that holder creates the number after
its deletion, the entry lies below the last whole state, where nobody reads.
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
    damaged,
    decode_entry,
    encode_entry,
    entry_name,
    entry_number,
)

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence


class Objects(Protocol):
    """The objects of a state, by their names below its URL."""

    url: str

    def names(self, folder: str) -> list[str]:
        """Returns those in a folder."""

    def read(self, names: Sequence[str]) -> list[bytes | None]:
        """Returns their bytes; None for each one that does not exist."""

    def create(self, name: str, data: bytes) -> bool:
        """Creates an object unless it exists; returns whether it has these bytes now."""

    def delete(self, names: Sequence[str]) -> None:
        """Deletes those that exist."""


class JournalChangedError(MrcoreError):
    """Another process has written the next entry, although this one has the lease."""


def read_journal(objects: Objects) -> tuple[int, Contents]:
    """Returns the number of the last entry, and the state as of it. A holder may write meanwhile.

    Raises:
        CorruptionError: an entry is damaged or missing.
    """
    last = _last_number(objects)
    while last:
        found = _read_up_to(objects, last)
        if isinstance(found, Contents):
            return last, found
        if (newest := _last_number(objects)) == last:  # else a checkpoint may have replaced the entry
            raise damaged(objects.url + entry_name(found), f"it is missing, and entry {last} needs it")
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
    for start in range(newest.base, last, 100):  # so that a wrong base fails soon
        numbers = range(start, min(start + 100, last))
        for number, data in zip(numbers, objects.read([*map(entry_name, numbers)]), strict=True):
            if data is None:
                return number
            entries.append(decode_entry(objects.url, number, data))
    entries.append(newest)
    contents = entries[0].contents
    for entry in entries:
        if entry.base != newest.base:
            what = f"it follows entry {entry.base}, but entry {last} follows entry {newest.base}"
            raise damaged(objects.url + entry_name(entry.number), what)
        if entry.number != entry.base:
            contents = contents.plus(entry.contents)
    return contents


class StoreJournal:
    """The journal, as the holder of a lease writes it. Several threads may.

    Args:
        lease, token: the number and the token of the lease.
        check_lease: raises an error if a later lease exists.

    Attributes:
        contents: the state as of the last entry.
    """

    def __init__(self, objects: Objects, lease: int, token: str, check_lease: Callable[[], None]) -> None:
        self._objects = objects
        self._lease = lease
        self._token = token
        self._check_lease = check_lease
        self._lock = threading.Lock()
        self._last = 0
        self._base = 0
        self._keys: list[str] = []  # of the files that the entries from the base on name
        self._failure: BaseException | None = None
        self.contents = Contents()

    def take_over(self) -> None:
        """Reads the journal, shuts out earlier holders, and deletes what they have left."""
        while True:
            self._last, contents = read_journal(self._objects)
            if not self._last and (left := self._objects.names(FILES) or self._objects.names(SKIPPED)):
                self._check_lease()
                raise damaged(self._objects.url + JOURNAL, f"it is empty, although there is {shown(left[0])}")
            self._check_lease()  # or this entry could come in the middle of a successor's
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
        """Adds to the state. When this returns, the caller may publish what it has added.

        Args:
            then: publishes what no later entry will name.
        """
        with self._writing():
            self._write(added, is_whole=False)
            then()

    def replace(self, change: Callable[[Contents], Contents]) -> None:
        """Replaces the whole state with what a function makes of it, and deletes what is no longer needed."""
        with self._writing():
            entries = range(self._base, self._last + 1)
            before = self._keys
            self._write(change(self.contents), is_whole=True)
            kept = set(self._keys)
        self._objects.delete([*map(entry_name, entries), *[FILES + key for key in before if key not in kept]])

    @contextlib.contextmanager
    def _writing(self) -> Iterator[None]:
        """Allows one write at a time, and none after a failure: its entry may exist, and may not be published."""
        with self._lock:
            if self._failure is not None:
                raise self._failure
            try:
                yield
            except BaseException as error:
                self._failure = error
                raise

    def _write(self, contents: Contents, *, is_whole: bool) -> None:
        number = self._last + 1
        base = number if is_whole else self._base
        is_ours = self._objects.create(entry_name(number), encode_entry(Entry(number, base, self._token, contents)))
        self._check_created()
        if not is_ours:
            url = shown(self._objects.url + entry_name(number))
            raise JournalChangedError(f"another process has written the state: {url}: start the stream again")
        files = [*contents.files, *([] if contents.letters is None else [contents.letters.file])]
        self._keys = [*([] if is_whole else self._keys), *[file.key for file in files]]
        self._last = number
        self._base = base
        self.contents = contents if is_whole else self.contents.plus(contents)

    def _check_created(self) -> None:
        """The check of rule 2."""
        self._check_lease()
