"""Retries calls to a source or sink that raise :class:`mrcore.Unavailable` during a server outage."""

from __future__ import annotations

import contextlib
import math
import threading
import time
from typing import TypeVar

from mrcore.base.notes import note
from mrcore.base.urls import stop_checks
from mrcore.errors import Unavailable

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Hashable, Iterator

    from mrcore.errors import MrcoreError

T = TypeVar("T")

FIRST_PAUSE_S = 0.05
PAUSE_MAX_S = 2.0
FIRST_CONTACT_S = 10.0
"""How long to retry an address that has never responded, which is more often mistyped than down."""
BATCH_S = 60.0
"""How long a batch job retries; the same limit as for an object store."""
STOPPING_S = 5.0
"""How long a stream keeps retrying after it was asked to stop."""
NOTE_AFTER_S = 2.0
NOTE_EVERY_S = 60.0


class Outages:
    """Retries calls to the sources and sinks of one stream or job, and tracks their outages.

    Args:
        patience_s: how long to retry a call; by default, until :meth:`give_up_soon` is called.

    Attributes:
        current: the error message of each source or sink that is unavailable now, by name. Any thread may read it.
    """

    def __init__(self, patience_s: float = math.inf) -> None:
        self._timeout_s = patience_s
        self._give_up_s = math.inf
        self._giving_up_count = 0  # the number of active giving_up() blocks
        self._lock = threading.Lock()
        self._noted_s: dict[str, float] = {}
        self._began_s: dict[str, float] = {}
        self.current: dict[str, str] = {}
        self._calls: dict[object, tuple[str, str]] = {}  # the name and task of each call in progress, oldest first

    def give_up_soon(self) -> None:
        """Ends current and future retries after a few seconds, because the stream is stopping. Thread-safe."""
        self._give_up_s = min(self._give_up_s, time.monotonic() + STOPPING_S)

    def extend_stop_deadline(self) -> None:
        """Restarts the retry deadline of a stopping stream after a successful commit, since one more commit follows."""
        if self._give_up_s < math.inf:
            self._give_up_s = time.monotonic() + STOPPING_S

    @contextlib.contextmanager
    def giving_up(self) -> Iterator[None]:
        """Disables retries inside the block, because the stream has failed.

        They are enabled again afterwards, for the next time that a standby takes over.
        """
        with self._lock:
            self._giving_up_count += 1
        try:
            yield
        finally:
            with self._lock:
                self._giving_up_count -= 1

    @property
    def has_given_up(self) -> bool:
        """Whether retries must stop, because the stream has failed or its deadline for stopping has passed."""
        return self._giving_up_count > 0 or time.monotonic() >= self._give_up_s

    def watched(self, name: str, task: str, call: Callable[[], T]) -> T:
        """Returns ``call()``, and meanwhile records that the stream is waiting for ``name`` to perform ``task``."""
        key = object()
        self._calls[key] = name, task
        try:
            return call()
        finally:
            del self._calls[key]

    def unanswered(self) -> dict[Hashable, str]:
        """Returns a description of each source's or sink's oldest call in progress, under a unique key for the call.

        The description is empty if the user was recently notified of the outage.
        """
        oldest = {name: (key, task) for key, (name, task) in reversed(self._calls.copy().items())}
        recent_s = time.monotonic() - NOTE_EVERY_S - 2 * PAUSE_MAX_S  # an attempt that hangs sends no further notices
        noted = [name for name, noted_s in self._noted_s.copy().items() if noted_s > recent_s]
        return {key: "" if name in noted else f"{name} to {task}" for name, (key, task) in oldest.items()}

    def retry(self, name: str, call: Callable[[], T], patience_s: float = math.inf) -> T:
        """Returns ``call()``, retrying with exponential backoff while the server is unavailable.

        Args:
            name: the name of the source or sink.
            patience_s: a shorter retry timeout for this call.

        Raises:
            Unavailable: the timeout has expired.
        """
        until_s = time.monotonic() + min(patience_s, self._timeout_s)
        pause_s = FIRST_PAUSE_S
        while True:
            attempted_s = time.monotonic()
            try:
                result = self.watched(name, "answer", call)
            except Unavailable as error:
                if self.has_given_up or time.monotonic() >= until_s:
                    raise
                self.record_failure(name, error, attempted_s)
            else:
                self.record_success(name)
                return result
            if (check := stop_checks.get(threading.get_ident())) is not None:
                check()
            time.sleep(pause_s)
            pause_s = min(2 * pause_s, PAUSE_MAX_S)

    def record_failure(self, name: str, error: MrcoreError, attempted_s: float = math.inf) -> None:
        """Records a failed attempt, and periodically notifies the user while the outage lasts.

        Args:
            attempted_s: when the attempt began. A silent server has been unavailable since then.
        """
        now_s = time.monotonic()
        with self._lock:
            self.current = self.current | {name: str(error)}
            began_s = self._began_s.setdefault(name, min(attempted_s, now_s))
        if now_s - began_s < NOTE_AFTER_S:
            return
        if now_s - self._noted_s.get(name, -math.inf) >= NOTE_EVERY_S:
            self._noted_s[name] = now_s
            note(f"waiting for {name}: {error}")

    def lasted_s(self, name: str) -> float:
        """Returns how long a source or sink has been unavailable, or 0 if it is available. Any thread may call this."""
        began_s = self._began_s.get(name)
        return 0.0 if began_s is None else time.monotonic() - began_s

    def forget(self) -> None:
        """Forgets all outages, because the stream has become a standby and no longer calls its servers."""
        with self._lock:
            self.current = {}
            self._began_s.clear()
        self._noted_s.clear()

    def record_success(self, name: str) -> None:
        """Records a successful attempt. If the user was notified of an outage, reports the recovery."""
        with self._lock:
            if name not in self.current:
                return
            self.current = {other: text for other, text in self.current.items() if other != name}
            began_s = self._began_s.pop(name)
        if self._noted_s.pop(name, None) is not None:
            note(f"{name} is back after {time.monotonic() - began_s:,.0f} s")
