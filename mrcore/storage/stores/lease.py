"""The lease on an output prefix, which keeps two jobs from writing there. It needs one primitive: create-only PUT.

The leases of a prefix are ``lease-1``, ``lease-2`` and so on, and only the highest counts. Its holder rewrites it
every :data:`RENEW_S`. Another job creates the next one if it is marked free, or has not changed for :data:`EXPIRY_S`
on that job's own clock. A holder looks for a higher lease before each step of its commit.
"""

from __future__ import annotations

import contextlib
import json
import os
import re
import threading
import time

from mrcore.errors import InputError, MrcoreError, OutputExistsError, shown
from mrcore.notes import note
from mrcore.storage.stores import access
from mrcore.storage.stores.request_threads import start_thread
from mrcore.storage.stores.settings import settings_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from mrcore.storage.remote_files import StoredObject

RENEW_S, EXPIRY_S = 2.0, 10.0
NAME = r"lease-([1-9][0-9]{0,17})"
_LOOK_S = 0.5
_BYTES_MAX = 1 << 10


def leases_in(folder: str, objects: Iterable[StoredObject]) -> dict[int, StoredObject]:
    """Returns the leases among the objects of a folder, by their numbers."""
    return {int(found[1]): one for one in objects if (found := re.fullmatch(NAME, one.url[len(folder) :]))}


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
        number = max(before, default=0) + 1
        if not access.put_new(self._url(number), self._content()):
            raise self._taken()
        self._number = number
        if not settings_of(self._folder)[1].only_writer and access.put_new(self._url(number), self._content()):
            what = f"the store ignores conditional writes, so two jobs could mix their parts: {shown(self._folder)}"
            how = "if no other job writes there, add --store PREFIX,only_writer (only_writer=True)"
            raise OutputExistsError(f"{what}: {how}")
        if any(one != before.get(at) for at, one in self._leases().items() if at != number):
            self._number = 0
            access.delete([self._url(number)])
            raise self._taken()
        start_thread(self._renew)

    def _await_end(self, lease: StoredObject, dead_owner: str) -> None:
        try:
            content = dict(json.loads(access.read_small(lease, _BYTES_MAX)))
        except InputError:  # it was renewed just now
            raise self._taken() from None
        except (ValueError, TypeError):
            content = {}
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

    def check(self) -> None:
        """Raises OutputExistsError if another job has taken over."""
        if max(self._leases(), default=0) != self._number:
            self._stop.set()
            output = self._folder.rsplit("/", 2)[0]
            raise OutputExistsError(f"another job has taken over the output: {shown(output)}: wait for its result")

    def _renew(self) -> None:
        while not self._stop.wait(RENEW_S):
            with contextlib.suppress(MrcoreError), self._lock:  # the commit finds out what is wrong
                self.check()
                if not self._stop.is_set():
                    access.put(self._url(self._number), self._content())

    @property
    def is_first(self) -> bool:
        """Whether this job has the lease, and the prefix had none before."""
        return self._number == 1

    def stop(self) -> None:
        """Renews the lease no more."""
        self._stop.set()

    def release(self, *, removes: bool) -> None:
        """Marks the lease free, if this job has it.

        Args:
            removes: remove the leases instead, unless an earlier holder may still look for them.
        """
        self._stop.set()
        if not self._number:
            return
        with self._lock:  # a renewal that came later would take the lease again
            number, self._number, leases = self._number, 0, self._leases()
            if max(leases, default=0) != number:
                access.delete([self._url(number)] if leases else [])
                return
            if not removes or self._has_stale_holder:
                access.put(self._url(number), self._content(is_free=True))
            else:
                access.delete([one.url for _, one in sorted(leases.items())])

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
