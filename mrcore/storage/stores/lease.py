"""The lease on an output prefix, which keeps two jobs from writing there. It needs one primitive: create-only PUT.

The leases of a prefix are the objects ``lease-1``, ``lease-2`` and so on, and only the highest is valid. Its holder
rewrites it every :data:`RENEW_S`. Another job may create the next lease if the highest is marked free, or has not
changed for :data:`EXPIRY_S` on that job's own clock. Before each step of its commit, the holder checks that the highest
lease contains its token. The number alone is not enough, because numbers are reused after the prefix is deleted.

The state of a stream has a :class:`PermanentLease`, which standby processes wait for, and which is never deleted.
"""

from __future__ import annotations

import contextlib
import enum
import json
import math
import os
import re
import threading
import time

from mrcore.base.notes import note
from mrcore.errors import (
    InputError,
    MrcoreError,
    OutputExistsError,
    OutputUnavailableError,
    StoreUnavailableError,
    shown,
)
from mrcore.storage.stores import access
from mrcore.storage.stores.request_threads import Request, is_cancelled, start_thread
from mrcore.storage.stores.settings import settings_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from mrcore.base.urls import StoredObject

RENEW_S = 2.0
EXPIRY_S = 10.0
PERMANENT_RENEW_S = 1.5  # Google Cloud Storage allows one write per second to an object
# Shorter than a job's expiry: a stream is down while it waits, and a premature expiry loses no work.
PERMANENT_EXPIRY_S = 6.0
NAME = r"lease-([1-9][0-9]{0,17})"
_POLL_S = 0.5
_BRIEF_S = 3.0  # the timeout for renewing or releasing a permanent lease
_BYTES_MAX = 1 << 10
_READS_MAX = 20  # attempts to read a lease, which its holder may renew between the listing and the read


def leases_in(folder: str, objects: Iterable[StoredObject]) -> dict[int, StoredObject]:
    """Returns the leases among the objects of a directory, by number."""
    return {
        int(match[1]): stored_object
        for stored_object in objects
        if (match := re.fullmatch(NAME, stored_object.url[len(folder) :]))
    }


def _read(lease: StoredObject) -> dict[str, object] | None:
    """Returns the content of a lease, an empty dict if it is invalid, or None if it changed since it was listed."""
    try:
        return dict(json.loads(access.read_small(lease, _BYTES_MAX)))
    except StoreUnavailableError:
        raise
    except InputError as error:
        if access.head(lease.url, writes=True) != lease:
            return None
        raise OutputExistsError(str(error)) from None
    except ValueError, TypeError:
        return {}


class Lease:
    """A job's exclusive lease on an output prefix, renewed by a background thread.

    Args:
        folder: the URL of the directory with the leases, with a trailing slash.
        owner: identifies the job's local work directory, whose lock the caller holds. An earlier lease of the same
            owner must belong to a dead process, so there is no need to wait for it.
        conflict_error: returns the error to raise if another job is writing to the prefix.
    """

    def __init__(self, folder: str, owner: str, conflict_error: Callable[[], MrcoreError]) -> None:
        self._folder = folder
        self._owner = owner
        self._conflict_error = conflict_error
        self.on_lost: Callable[[MrcoreError], None] = lambda error: None  # called by the renewal thread
        self._token = os.urandom(16).hex()
        self._number = 0
        self._renewals = 0
        self._has_stale_holder = False  # the holder of an expired lease may resume, and must then find a higher lease
        self._stop = threading.Event()
        self._lock = threading.Lock()
        # The last version of the lease that was seen to have this token.
        self._verified_version: StoredObject | None = None

    def claim(self, dead_owner: str) -> None:
        """Acquires the lease, and checks that the store enforces create-only writes.

        Call :meth:`release` even if this fails.

        Args:
            dead_owner: the previous owner of the local work directory, or an empty string if there was none.

        Raises:
            OutputExistsError: another job holds the lease, or the store ignores conditional writes.
        """
        earlier_leases = self._leases()
        if earlier_leases:
            self._await_end(earlier_leases[max(earlier_leases)], dead_owner)
        # Store the number first, because an interrupted request may still create the lease.
        number = max(earlier_leases, default=0) + 1
        self._number = number
        if not access.put_new(self._url(number), self._content()):
            self._number = 0
            raise self._conflict_error()
        # A second create-only write, with other content, must fail.
        if not settings_of(self._folder)[1].only_writer and access.put_new(self._url(number), self._content()):
            self._withdraw()
            problem = f"the store ignores conditional writes, so two jobs could mix their parts: {shown(self._folder)}"
            argument = access.store_argument(self._folder)
            remedy = f"if no other job writes there, add {argument},only_writer (only_writer=True)"
            raise OutputExistsError(f"{problem}: {remedy}")
        # Back off if another job has created or renewed a lease meanwhile.
        if any(
            lease != earlier_leases.get(lease_number)
            for lease_number, lease in self._leases().items()
            if lease_number != number
        ):
            self._withdraw()
            raise self._conflict_error()
        start_thread(self._renew)

    def _withdraw(self) -> None:
        """Deletes this job's own lease object."""
        number = self._number
        self._number = 0
        access.delete([self._url(number)])

    def _await_end(self, lease: StoredObject, dead_owner: str) -> None:
        """Waits for another job's lease to expire, unless it is free or its owner is dead. Raises if it is renewed."""
        if (content := _read(lease)) is None:
            raise self._conflict_error()
        self._has_stale_holder = bool(content.get("has_stale_holder"))
        if content.get("is_free") or (dead_owner and content.get("owner") == dead_owner):
            return
        began = time.monotonic()
        has_notified = False
        while (waited_s := time.monotonic() - began) < EXPIRY_S:
            if waited_s > 2 * RENEW_S and not has_notified:
                note(f"waiting for the lease of an interrupted job to expire: {shown(lease.url)}")
                has_notified = True
            time.sleep(_POLL_S)
            if access.head(lease.url, writes=True) != lease:
                raise self._conflict_error()
        self._has_stale_holder = True

    def is_held(self) -> bool:
        """Returns whether the highest lease is this job's."""
        for _ in range(_READS_MAX):
            if not (leases := self._leases()) or max(leases) != self._number:
                break
            if (lease := leases[max(leases)]) == self._verified_version or settings_of(self._folder)[1].only_writer:
                return True
            if (content := _read(lease)) is not None:
                self._verified_version = lease if (is_own := content.get("token") == self._token) else None
                return is_own
        return False

    def check(self) -> None:
        """Raises OutputExistsError if another job has taken over."""
        if not self.is_held():
            raise self.lost()

    def lost(self) -> OutputExistsError:
        """Returns the error for a lease that is no longer held."""
        problem = f"another job has taken over the output, or it was deleted: {shown(self._folder.rsplit('/', 2)[0])}"
        error = OutputExistsError(f"{problem}: wait for that job's result, or run this one again")
        error._is_fenced = True
        return error

    def _renew(self) -> None:
        """Renews the lease periodically until stopped, and calls ``on_lost`` if another job has taken over."""
        while not self._stop.wait(RENEW_S):
            with contextlib.suppress(MrcoreError), self._lock:  # the commit will report a lasting error
                is_held = self.is_held()
                if self._stop.is_set():
                    return
                if not is_held:
                    self.on_lost(self.lost())
                else:
                    access.put(self._url(self._number), self._content(), guard=self.check)

    @property
    def number(self) -> int:
        """The number of the lease that this process has acquired."""
        return self._number

    @property
    def is_first(self) -> bool:
        """Whether this job has the lease, and the prefix had none before."""
        return self._number == 1

    def stop(self) -> None:
        """Stops renewing the lease."""
        self._stop.set()

    def release(self, *, removes: bool) -> None:
        """Marks the lease as free and deletes the earlier leases, if this job holds it.

        Args:
            removes: whether to delete this lease too. It is kept if an expired holder may still check for it.
        """
        self._stop.set()
        if not self._number:
            return
        with self._lock:  # a later renewal would undo the release
            leases = self._leases()
            number = self._number
            if max(leases, default=0) > number:
                self._withdraw()
            elif self.is_held():
                access.delete([lease.url for lease_number, lease in leases.items() if lease_number < number])
                if removes and not self._has_stale_holder:
                    access.delete([self._url(number)])
                else:
                    access.put(self._url(number), self._content(is_free=True))
            self._number = 0

    def _leases(self) -> dict[int, StoredObject]:
        return leases_in(self._folder, access.list_folder(self._folder, deep=False, writes=True))

    def _url(self, number: int) -> str:
        return f"{self._folder}lease-{number}"

    def _content(self, *, is_free: bool = False, is_offered: bool = False) -> bytes:
        """Returns the JSON for a lease object. A counter makes it differ on every call."""
        self._renewals += 1
        content = {
            "token": self._token,
            "owner": self._owner,
            "renewals": self._renewals,
            "is_free": is_free,
            "has_stale_holder": self._has_stale_holder,
        }
        return json.dumps(content | {"is_offered": True} if is_offered else content).encode()


class ClaimResult(enum.Enum):
    """The result of an attempt to acquire a :class:`PermanentLease`."""

    TAKEN = enum.auto()
    ALIVE = enum.auto()  # another process has renewed or taken the lease since the last attempt
    SILENT = enum.auto()  # another process holds it but has not renewed it, and may be dead


def last_lease(folder: str) -> tuple[int, dict[str, object]]:
    """Returns the number and content of the highest lease in a directory, or ``(0, {})`` if there is none."""
    leases = leases_in(folder, access.list_folder(folder, deep=False, writes=True))
    number = max(leases, default=0)
    return number, (_content_at(f"{folder}lease-{number}") or {} if number else {})


def _content_at(url: str) -> dict[str, object] | None:
    """Returns the content of a lease that its holder may be renewing; None if there is no such lease."""
    for _ in range(_READS_MAX):
        if (lease := access.head(url, writes=True)) is None:
            return None
        if (content := _read(lease)) is not None:
            return content
    raise OutputUnavailableError(f"cannot read a lease, which keeps changing: {shown(url)}: try again")


class PermanentLease(Lease):
    """A lease among numbered objects that are never deleted, so it is the highest unless the next number exists.

    Expiry only decides when another process tries to take over. Safety comes from :meth:`is_last`, and needs no clock.

    A holder that cannot do its work *offers* its lease, which lets a waiting process take over as if it had expired. It
    does not release the lease, because it cannot tell whether any process is waiting.

    Args:
        owner: a description of the holder, for the processes that wait for the lease.
        should_offer: called before each renewal, by the renewal thread.

    Attributes:
        is_lost: whether this process has detected that another one took over.
    """

    def __init__(self, folder: str, owner: str, should_offer: Callable[[], bool] = lambda: False) -> None:
        super().__init__(folder, owner, self.lost)
        self._should_offer = should_offer
        self._seen: tuple[int, dict[str, object]] | None = None
        self._seen_s = 0.0
        self._silent_s = 0.0
        self._renewed_s = -math.inf
        self._failure: MrcoreError | None = None  # the error of the last renewal
        self._renewed = threading.Event()  # set after each renewal attempt
        self.is_lost = False

    @property
    def token(self) -> str:
        """The random ID that distinguishes this process from all other holders."""
        return self._token

    @property
    def seen_owner(self) -> str:
        """The owner of the lease seen by the last attempt to claim it."""
        return "" if self._seen is None else str(self._seen[1].get("owner", ""))

    @property
    def was_offered(self) -> bool:
        """Whether the holder had offered the lease that the last attempt to claim it saw."""
        return self._seen is not None and bool(self._seen[1].get("is_offered"))

    def try_to_claim(self, *, takes_offer: bool = False) -> ClaimResult:
        """Tries to acquire the next lease if the last is free or expired. Call :meth:`give_back` even on failure."""
        previous = self._seen
        self._seen = self._read_highest()
        number, content = self._seen
        now_s = _now_s()
        if content.get("token") == self._token:  # the response to an earlier attempt was lost
            return self._start_holding(number)
        # A store outage does not count toward expiry, because the holder could not renew during it.
        watched_s = min(now_s - self._seen_s, PERMANENT_RENEW_S)
        self._silent_s = self._silent_s + watched_s if self._seen == previous else 0.0
        self._seen_s = now_s
        is_available = content.get("is_free") or (takes_offer and self.was_offered)
        if number and not is_available and self._silent_s < PERMANENT_EXPIRY_S:
            return ClaimResult.SILENT if previous in (None, self._seen) else ClaimResult.ALIVE
        self._number = number + 1  # an interrupted request may still create it
        if access.put_new(self._url(number + 1), self._content(), is_fence=True):
            self._renewed_s = now_s
            return self._start_holding(number + 1)
        return ClaimResult.SILENT  # the next attempt determines who holds it

    def _read_highest(self) -> tuple[int, dict[str, object]]:
        """Returns the number and content of the highest lease, without a listing if the number is unchanged."""
        number = 0 if self._seen is None else self._seen[0]
        is_last = number and access.head(self._url(number + 1), writes=True) is None
        content = _content_at(self._url(number)) if is_last else None
        return last_lease(self._folder) if content is None else (number, content)

    def _start_holding(self, number: int) -> ClaimResult:
        self._number = number
        start_thread(self._renew)
        return ClaimResult.TAKEN

    @property
    def is_fresh(self) -> bool:
        """Whether the lease was renewed so recently that no other process can consider it expired."""
        return not self.is_lost and _now_s() - self._renewed_s < 0.8 * PERMANENT_EXPIRY_S

    def is_last(self) -> bool:
        """Returns whether no later lease exists, in one request.

        Raises:
            StoreUnavailableError: the lease was not renewed recently, or the store does not answer.
            MrcoreError: the store has refused to renew it.
        """
        if not self.is_fresh and not self.is_lost:
            self._renewed.clear()
            self._renewed.wait(_POLL_S)  # after a suspension, give the renewal thread time to catch up
        if not self.is_fresh and not self.is_lost:
            message = f"cannot renew the lease: {shown(self._url(self._number))}: check the store and the network"
            raise self._failure or OutputUnavailableError(message)
        if not self.is_lost and access.head(self._url(self._number + 1), writes=True) is not None:
            self.is_lost = True
        return not self.is_lost

    def is_held(self) -> bool:
        """Returns whether the highest lease has this process's token."""
        content = _content_at(self._url(self._number))
        is_own = content is not None and content.get("token") == self._token
        return is_own and access.head(self._url(self._number + 1), writes=True) is None

    def is_superseded(self) -> bool:
        """Returns whether another process has taken over, or False if the store does not confirm that promptly."""
        with contextlib.suppress(MrcoreError):
            return self.is_lost or _call_with_timeout(self.is_held) is False
        return False

    def _renew(self) -> None:
        """Renews the lease periodically until it is lost or stopped, and more often once it is close to expiry."""
        while not self.is_lost and not self._stop.wait(PERMANENT_RENEW_S / (1 if self.is_fresh else 8)):
            # Limit each attempt: the store's retry backoff would grow beyond the expiry, and a new attempt resets it.
            try:
                with self._lock:
                    _call_with_timeout(self._renew_once)
                self._failure = None
            except MrcoreError as error:
                self._failure = error
            self._renewed.set()

    def _renew_once(self) -> None:
        began_s = _now_s()
        if not self.is_held():
            self.is_lost = True
        elif not self._stop.is_set() and not is_cancelled():
            access.put(self._url(self._number), self._content(is_offered=self._should_offer()))
            self._renewed_s = max(self._renewed_s, began_s)

    def give_back(self) -> None:
        """Marks the lease free if this process has it. If the store does not answer, the lease expires instead."""

        def mark_free() -> None:
            with self._lock:  # a later renewal would undo the release until the lease expires
                if self.is_held():
                    access.put(self._url(self._number), self._content(is_free=True))

        self._stop.set()
        if self._number and not self.is_lost:
            with contextlib.suppress(MrcoreError):
                _call_with_timeout(mark_free)


def _call_with_timeout(call: Callable[[], bool | None]) -> bool | None:
    """Returns the result of a function that makes store requests, or None if it exceeds ``_BRIEF_S`` seconds."""
    request = Request(call)
    try:
        return request.result() if request.wait(_BRIEF_S) else None
    finally:
        request.cancel()


def _now_s() -> float:
    """Returns the seconds since boot. Unlike the monotonic clock, this includes time spent suspended."""
    return time.clock_gettime(time.CLOCK_BOOTTIME)
