"""One process's ownership of a stream state in an object store: the lease, the journal and the local cache."""

from __future__ import annotations

import contextlib
import functools
import itertools
import math
import os
import re
import time

import msgspec

from mrcore.base.notes import note
from mrcore.connectors.outages import FIRST_CONTACT_S
from mrcore.errors import MrcoreError, OutputExistsError, Unavailable, shown
from mrcore.storage.epochs.dead_letters import REFUSAL_LOG
from mrcore.storage.filesystem.files import writing
from mrcore.storage.filesystem.removal import remove_tree
from mrcore.storage.filesystem.small_files import replace_file
from mrcore.storage.intermediate.workdir import choose_tmp, temporary
from mrcore.storage.job_history.stream_caches import mark_cache
from mrcore.storage.job_history.stream_records import forget_record
from mrcore.storage.stores import access
from mrcore.storage.stores.lease import ClaimResult, PermanentLease
from mrcore.streaming.failover.disk_probe import DiskProbe
from mrcore.streaming.failover.entries import ANSWER_NAME, LEASES, NOTE_BYTES_MAX, REFUSED, SKIPPED, Letters, StoredFile
from mrcore.streaming.failover.journal import StoreJournal
from mrcore.streaming.failover.objects import NAME, PIECE_BYTES, StateObjects

TYPE_CHECKING = False
if TYPE_CHECKING:
    import threading
    from collections.abc import Iterator, Sequence

    from mrcore.connectors.outages import Outages

LEASE_POLL_S = 0.25
"""The interval at which a waiting process polls the lease."""
OFFER_AFTER_S = 60.0
"""A standby may take over once a sink has been unavailable for this long, or the local disk has been stalled."""
_NOTE_AFTER_S = 3.0  # a live holder renews its lease within this time


class Owner(msgspec.Struct, frozen=True):
    """The process that holds a lease.

    Attributes:
        cache: the path of its local cache directory.
    """

    host: str = "?"
    pid: int = 0
    cache: str = ""

    def __str__(self) -> str:
        return f"process {self.pid} on {shown(self.host)}"


def owner_of(text: str) -> Owner:
    """Decodes the owner recorded in a lease. Returns a placeholder if the text is invalid."""
    try:
        return msgspec.json.decode(text, type=Owner)
    except msgspec.MsgspecError, UnicodeError:
        return Owner()


class WaitEndedError(MrcoreError):
    """The stream was stopped while it waited for its state."""


class StateHolder:
    """Holds the lease on a state in an object store, and caches the state locally.

    Leaving the context releases the lease and removes the cache.

    Args:
        stopped: set when the stream is asked to stop.
        sinks: the names of the stream's sinks.

    Attributes:
        cache: the local directory. If the process is killed, the next job or stream removes it.
        journal: available after :meth:`take_over`.
    """

    journal: StoreJournal

    def __init__(self, url: str, outages: Outages, stopped: threading.Event, sinks: Sequence[str] = ()) -> None:
        access.refresh()
        self.url = url
        self._outages = outages
        self._stopped = stopped
        self._sinks = sinks
        self._offer_cause = ""  # why the last renewal has offered the lease, if it has
        self._objects = StateObjects(url, outages)
        self._objects.interrupt = self._interrupt
        self._work = temporary(os.path.realpath(choose_tmp(None, small=False, option="TMPDIR")[0]))
        self.cache = self._work.file("state")
        self._disk = DiskProbe(self._work.path)
        owner = Owner(os.uname().nodename, os.getpid(), self.cache.decode(errors="replace"))
        self._lease = PermanentLease(url + LEASES, msgspec.json.encode(owner).decode(), self._should_offer)
        self._has_lease = False
        self._has_failed = False
        self._answers: list[str] = []
        self._upload_numbers = itertools.count(1)
        self._stored: dict[str, tuple[tuple[int, ...], StoredFile]] = {}  # by name, with the status of the local file

    def __enter__(self) -> StateHolder:
        return self

    def __exit__(self, *error: object) -> None:
        self._disk.stop()
        with self._work:
            self._lease.give_back()
            with contextlib.suppress(OSError):
                forget_record(self.cache)

    # ---- the lease ----------------------------------------------------------------------------------

    def wait_for_lease(self, *, is_standby: bool) -> None:
        """Waits until the lease is free or has expired, and acquires it.

        Raises:
            OutputExistsError: the current holder is alive, and this process is not a standby.
            WaitEndedError: the stream was asked to stop.
        """
        self._objects.ask(self._objects.prepare, math.inf if is_standby else FIRST_CONTACT_S)
        began_s = time.monotonic()
        has_notified = False
        claim = functools.partial(self._lease.try_to_claim, takes_offer=is_standby)
        while (turn := self._objects.ask(claim)) is not ClaimResult.TAKEN:
            owner = owner_of(self._lease.seen_owner)
            if turn is ClaimResult.ALIVE and not is_standby:
                raise OutputExistsError(
                    f"the stream is already running: {shown(self.url)}: {owner} holds its state: stop it, or wait "
                    "for it with standby=True"
                )
            if not has_notified and (is_standby or time.monotonic() - began_s > _NOTE_AFTER_S):
                has_notified = True
                activity = "standing by for" if is_standby else "waiting for the lease to expire, which belongs to"
                note(f"{shown(self.url)}: {activity} {owner}")
            self._stopped.wait(LEASE_POLL_S)
            self._interrupt()
        self._has_lease = True
        self._disk.start()
        if is_standby and self._lease.was_offered:
            owner = owner_of(self._lease.seen_owner)
            note(f"{shown(self.url)}: taking over from {owner}, which cannot reach its sink or its disk")
        elif has_notified and is_standby:
            note(f"{shown(self.url)}: taking over from {owner}")

    def _should_offer(self) -> bool:
        causes = {f"this process could not reach {shown(name)}": self._outages.lasted_s(name) for name in self._sinks}
        causes[f"the disk of {shown(self._work.path)} has stalled"] = self._disk.stalled_s
        self._offer_cause = next((cause for cause, lasted_s in causes.items() if lasted_s >= OFFER_AFTER_S), "")
        return bool(self._offer_cause)

    def check(self) -> None:
        """Raises OutputExistsError if another process has taken over. Waits while the lease cannot be renewed."""
        if not self._objects.ask(self._lease.is_last):
            raise self.lost()

    def check_recent(self) -> None:
        """Checks that the lease is still held, unless it was renewed too recently to have expired."""
        if not self._lease.is_fresh:
            self.check()

    def has_lost(self) -> bool:
        """Returns whether another process is known to have taken over. Does not wait out a store outage."""
        return self._has_lease and self._lease.is_superseded()

    def lost(self) -> OutputExistsError:
        """Returns the error for a lease that is no longer held."""
        cause = f"because {self._offer_cause}" if self._offer_cause else "or its state was deleted"
        return OutputExistsError(
            f"another process has taken over the stream, {cause}: {shown(self.url)}: to wait until this process can "
            "take over again, start the stream with standby=True"
        )

    @contextlib.contextmanager
    def giving_up(self) -> Iterator[None]:
        """Stops all threads from waiting out a store outage during the block. Used once the stream has failed."""
        self._has_failed = True
        try:
            yield
        finally:
            self._has_failed = False

    def _interrupt(self) -> None:
        """Raises an error if a pending store request should be abandoned, and reports outages.

        The store client retries a request for a minute, so a stale lease is the only early sign of an outage.
        """
        if not self._has_lease:
            if self._stopped.is_set() or self._outages.has_given_up:  # the latter after 'mrcore stream stop'
                raise WaitEndedError(f"stopped while waiting for the state: {shown(self.url)}")
        elif self._lease.is_lost:
            raise self.lost()
        elif not self._lease.is_fresh:
            message = f"cannot renew the lease: {shown(self.url)}: check the store and the network"
            if self._has_failed:
                raise MrcoreError(message)
            if self._outages.has_given_up:
                raise Unavailable(message)
            self._outages.record_failure(NAME, Unavailable(message))

    # ---- the state ----------------------------------------------------------------------------------

    def take_over(self) -> None:
        """Empties the cache, reads the journal, and completes what the last holder has left undone."""
        with writing(self.cache):
            if os.path.exists(self.cache):
                remove_tree(self.cache)
            os.mkdir(self.cache, 0o700)
        mark_cache(self.cache, self.url)
        self.journal = StoreJournal(self._objects, self._lease.number, self._lease.token, self.check)
        self.journal.take_over()
        if (letters := self.journal.contents.letters) is not None:
            self._objects.download(self.cache, [letters.file])
            self.publish_letters(letters)

    def download(self) -> None:
        """Writes the files of the state into the cache."""
        contents = self.journal.contents
        self._objects.download(self.cache, contents.files)
        self._stored = {file.name: (self._status_of(file.name), file) for file in contents.files}
        for name, text in contents.notes.items():
            replace_file(os.path.join(self.cache, name.encode()), text, sync=False)
        self._answers = [name for name in self._objects.names("") if re.fullmatch(ANSWER_NAME, name)]
        for name, answer in zip(self._answers, self._objects.read(self._answers), strict=True):
            replace_file(os.path.join(self.cache, name.encode()), (answer or b"")[:NOTE_BYTES_MAX], sync=False)
        for name in sorted(self._objects.names(REFUSED)):
            if segment := re.fullmatch(rf"{REFUSED}({REFUSAL_LOG})\.[0-9-]+", name):
                path = os.path.join(self.cache, segment[1].encode())
                with writing(path), open(path, "ab") as log:
                    log.write(self._objects.read([name])[0] or b"")

    def upload_refusals(self, path: bytes, offset: int) -> None:
        """Uploads a log of rejected rows, starting at ``offset``.

        The lease is checked after the upload, so any successor is sure to list the new segments.
        """
        prefix = f"{REFUSED}{os.path.basename(path).decode()}.{self._lease.number:012d}"
        self.check_recent()
        with writing(path), open(path, "rb") as log:
            log.seek(offset)
            while lines := log.readlines(PIECE_BYTES):
                self._objects.create(f"{prefix}-{next(self._upload_numbers):012d}", b"".join(lines))
        self.check()

    def delete_refusals(self, path: bytes) -> None:
        """Deletes the segments of a log of refused rows."""
        prefix = f"{REFUSED}{os.path.basename(path).decode()}."
        self._objects.delete([name for name in self._objects.names(REFUSED) if name.startswith(prefix)])

    def delete_answers(self) -> None:
        """Deletes the files that the user wrote to resolve a sink's error, so that they apply only to this start."""
        if self._answers:
            self.check()
            self._objects.delete(self._answers)
            self._answers = []

    def upload(self, names: Sequence[str]) -> tuple[StoredFile, ...]:
        """Uploads the named cache files that the state does not contain yet, and returns the descriptors of all."""
        journaled_keys = {file.key for file in self.journal.contents.files}
        statuses = {name: self._status_of(name) for name in names}
        to_upload = [
            name
            for name, status in statuses.items()
            if (cached := self._stored.get(name)) is None or cached[0] != status or cached[1].key not in journaled_keys
        ]
        if to_upload:
            self.check_recent()
        keys = [(name, f"{self._lease.number}-{next(self._upload_numbers)}") for name in to_upload]
        for file in self._objects.upload(self.cache, keys):
            self._stored[file.name] = statuses[file.name], file
        return tuple([self._stored[name][1] for name in statuses])

    def forget(self, names: Sequence[str]) -> None:
        """Forgets files that the state no longer has."""
        for name in names:
            self._stored.pop(name, None)

    def _status_of(self, name: str) -> tuple[int, ...]:
        """Returns the inode, size and modification time of a cache file, for detecting changes."""
        path = os.path.join(self.cache, name.encode())
        with writing(path):
            status = os.stat(path)
        return status.st_ino, status.st_size, status.st_mtime_ns

    def publish_letters(self, letters: Letters) -> None:
        """Moves a journaled epoch's dead letters from the cache to ``skipped/`` in the store."""
        self.move_letters(letters.file.name.encode(), f"{letters.epoch:012d}")

    def move_letters(self, name: bytes, stem: str) -> None:
        """Moves a file of the cache to ``skipped/STEM.jsonl``."""
        path = os.path.join(self.cache, name)
        self._objects.put(f"{SKIPPED}{stem}.jsonl", path)
        with writing(path):
            os.unlink(path)
