"""The lease on an output prefix, which keeps two jobs from writing there. It needs one primitive: create-only PUT.

The leases of a prefix are ``lease-1``, ``lease-2`` and so on, and only the highest counts. Its holder rewrites it
every :data:`RENEW_S`. Another job creates the next one if it is marked free, or has not changed for :data:`EXPIRY_S`
on that job's own clock. Before each step of its commit, a holder checks that the highest lease has its token: the
number alone is used again after somebody has deleted the prefix.
"""

from __future__ import annotations

import contextlib
import json
import os
import re
import threading
import time

from mrcore.errors import InputError, MrcoreError, OutputExistsError, StoreUnavailableError, shown
from mrcore.notes import note
from mrcore.storage.stores import access
from mrcore.storage.stores.request_threads import start_thread
from mrcore.storage.stores.settings import settings_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from mrcore.urls import StoredObject

RENEW_S, EXPIRY_S = 2.0, 10.0
NAME = r"lease-([1-9][0-9]{0,17})"
_LOOK_S = 0.5
_BYTES_MAX = 1 << 10
_READS_MAX = 20  # of a lease that its holder renews between the listing and the read


def leases_in(folder: str, objects: Iterable[StoredObject]) -> dict[int, StoredObject]:
    """Returns the leases among the objects of a folder, by their numbers."""
    return {int(found[1]): one for one in objects if (found := re.fullmatch(NAME, one.url[len(folder) :]))}


def _read(lease: StoredObject) -> dict[str, object] | None:
    """Returns the content of a lease; None if it has changed since it was listed."""
    try:
        return dict(json.loads(access.read_small(lease, _BYTES_MAX)))
    except StoreUnavailableError:
        raise
    except InputError as error:
        if access.head(lease.url, writes=True) != lease:
            return None
        raise OutputExistsError(str(error)) from None
    except (ValueError, TypeError):
        return {}


class Lease:
    """The lease of one job.

    Args:
        folder: the URL of the folder with the leases, with a slash at its end.
        owner: names the job's local work directory, whose lock the caller holds. An earlier lease of the same owner
            belongs to a dead process, so nobody has to wait for it.
        taken: returns the error for a prefix that another job writes.
    """

    def __init__(self, folder: str, owner: str, taken: Callable[[], MrcoreError]) -> None:
        self._folder, self._owner, self._taken = folder, owner, taken
        self._token, self._number, self._renewals = os.urandom(16).hex(), 0, 0
        self._has_stale_holder = False  # an earlier holder may wake up, and has to find a higher lease then
        self._stop, self._lock = threading.Event(), threading.Lock()
        self._own: StoredObject | None = None  # the last version in which the token was found

    def claim(self, dead_owner: str) -> None:
        """Takes the lease, and checks that the store honours the condition. Call :meth:`release` even if it fails.

        Args:
            dead_owner: the owner of the work that the local directory had; empty: there was none.

        Raises:
            OutputExistsError: another job has it, or the store ignores the condition.
        """
        before = self._leases()
        if before:
            self._await_end(before[max(before)], dead_owner)
        number = self._number = max(before, default=0) + 1  # an interrupted request may still create it
        if not access.put_new(self._url(number), self._content()):
            self._number = 0
            raise self._taken()
        if not settings_of(self._folder)[1].only_writer and access.put_new(self._url(number), self._content()):
            self._withdraw()
            what = f"the store ignores conditional writes, so two jobs could mix their parts: {shown(self._folder)}"
            how = "if no other job writes there, add --store PREFIX,only_writer (only_writer=True)"
            raise OutputExistsError(f"{what}: {how}")
        if any(one != before.get(at) for at, one in self._leases().items() if at != number):
            self._withdraw()
            raise self._taken()
        start_thread(self._renew)

    def _withdraw(self) -> None:
        number, self._number = self._number, 0
        access.delete([self._url(number)])

    def _await_end(self, lease: StoredObject, dead_owner: str) -> None:
        if (content := _read(lease)) is None:
            raise self._taken()
        self._has_stale_holder = bool(content.get("has_stale_holder"))
        if content.get("is_free") or (dead_owner and content.get("owner") == dead_owner):
            return
        began, is_told = time.monotonic(), False
        while (waited := time.monotonic() - began) < EXPIRY_S:
            if waited > 2 * RENEW_S and not is_told:
                note(f"waiting for the lease of an interrupted job to expire: {shown(lease.url)}")
                is_told = True
            time.sleep(_LOOK_S)
            if access.head(lease.url, writes=True) != lease:
                raise self._taken()
        self._has_stale_holder = True

    def is_held(self) -> bool:
        """Returns whether the highest lease is this job's."""
        for _ in range(_READS_MAX):
            if not (leases := self._leases()) or max(leases) != self._number:
                break
            if (lease := leases[max(leases)]) == self._own or settings_of(self._folder)[1].only_writer:
                return True
            if (content := _read(lease)) is not None:
                self._own = lease if (is_own := content.get("token") == self._token) else None
                return is_own
        return False

    def check(self) -> None:
        """Raises OutputExistsError if another job has taken over."""
        if not self.is_held():
            raise self.lost()

    def lost(self) -> OutputExistsError:
        """Returns the error for a lease that is no longer held."""
        what = f"another job has taken over the output, or it was deleted: {shown(self._folder.rsplit('/', 2)[0])}"
        return OutputExistsError(f"{what}: wait for that job's result, or run this one again")

    def _renew(self) -> None:
        while not self._stop.wait(RENEW_S):
            with contextlib.suppress(MrcoreError), self._lock:  # the commit finds out what is wrong
                if self.is_held() and not self._stop.is_set():
                    access.put(self._url(self._number), self._content(), guard=self.check)

    @property
    def is_first(self) -> bool:
        """Whether this job has the lease, and the prefix had none before."""
        return self._number == 1

    def stop(self) -> None:
        """Renews the lease no more."""
        self._stop.set()

    def release(self, *, removes: bool) -> None:
        """Marks the lease free and removes the earlier ones, if this job has it.

        Args:
            removes: remove the leases instead, unless an earlier holder may still look for them.
        """
        self._stop.set()
        if not self._number:
            return
        with self._lock:  # a renewal that came later would take the lease again
            leases, number = self._leases(), self._number
            if max(leases, default=0) > number:
                self._withdraw()
            elif self.is_held():
                access.delete([one.url for at, one in leases.items() if at < number])
                if removes and not self._has_stale_holder:
                    access.delete([self._url(number)])
                else:
                    access.put(self._url(number), self._content(is_free=True))
            self._number = 0

    def _leases(self) -> dict[int, StoredObject]:
        return leases_in(self._folder, access.list_folder(self._folder, deep=False, writes=True))

    def _url(self, number: int) -> str:
        return f"{self._folder}lease-{number}"

    def _content(self, *, is_free: bool = False) -> bytes:
        self._renewals += 1
        return json.dumps({
            "token": self._token, "owner": self._owner, "renewals": self._renewals, "is_free": is_free,
            "has_stale_holder": self._has_stale_holder,
        }).encode()  # fmt: skip
