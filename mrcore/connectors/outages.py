"""Waits out an outage of the server of a source or sink: repeats calls that raise :class:`mrcore.Unavailable`."""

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
"""How long to try an address that has never answered, which is more often mistyped than down."""
BATCH_S = 60.0
"""How long a batch job tries, as it does for an object store."""
STOPPING_S = 5.0
"""How long a stream that is to stop still tries."""
NOTE_AFTER_S = 2.0
NOTE_EVERY_S = 60.0


class Outages:
    """The outages that one stream or job waits for.

    Args:
        patience_s: for how long a call is repeated; by default until :meth:`give_up_soon`.

    Attributes:
        current: what is unavailable now, in the words of its error, by the name of the caller. Any thread may read it.
    """

    def __init__(self, patience_s: float = math.inf) -> None:
        self._patience_s = patience_s
        self._give_up_s = math.inf
        self._giving_up_count = 0  # of open blocks
        self._lock = threading.Lock()
        self._noted_s: dict[str, float] = {}
        self._began_s: dict[str, float] = {}
        self.current: dict[str, str] = {}
        self._calls: dict[object, tuple[str, str]] = {}  # under way, oldest first: the arguments of watched()

    def give_up_soon(self) -> None:
        """Ends present and future waits after a few seconds, because the stream is to stop; from any thread."""
        self._give_up_s = min(self._give_up_s, time.monotonic() + STOPPING_S)

    def renew_patience(self) -> None:
        """Starts those seconds again, because a commit has succeeded, and a stream that stops has one more to make."""
        if self._give_up_s < math.inf:
            self._give_up_s = time.monotonic() + STOPPING_S

    @contextlib.contextmanager
    def giving_up(self) -> Iterator[None]:
        """Ends all waits during a block, because the stream has failed. A standby waits again in its next turn."""
        with self._lock:
            self._giving_up_count += 1
        try:
            yield
        finally:
            with self._lock:
                self._giving_up_count -= 1

    @property
    def has_given_up(self) -> bool:
        """Whether nobody may wait any more."""
        return self._giving_up_count > 0 or time.monotonic() >= self._give_up_s

    def watched(self, name: str, task: str, call: Callable[[], T]) -> T:
        """Returns the result of a call, during which the stream waits for a source or sink to do a task."""
        key = object()
        self._calls[key] = name, task
        try:
            return call()
        finally:
            del self._calls[key]

    def unanswered(self) -> dict[Hashable, str]:
        """Returns a key and a text for each name's oldest call under way. The text is empty if a note has its error."""
        oldest = {name: (key, task) for key, (name, task) in reversed(self._calls.copy().items())}
        recent_s = time.monotonic() - NOTE_EVERY_S - 2 * PAUSE_MAX_S  # an attempt that hangs makes no further notes
        noted = [name for name, noted_s in self._noted_s.copy().items() if noted_s > recent_s]
        return {key: "" if name in noted else f"{name} to {task}" for name, (key, task) in oldest.items()}

    def retry(self, name: str, call: Callable[[], T], patience_s: float = math.inf) -> T:
        """Returns the result of a call, which is repeated with exponential backoff while its server is unavailable.

        Args:
            name: of the source or sink.
            patience_s: a shorter limit for this call.

        Raises:
            Unavailable: the time is over.
        """
        until_s = time.monotonic() + min(patience_s, self._patience_s)
        pause_s = FIRST_PAUSE_S
        while True:
            try:
                result = self.watched(name, "answer", call)
            except Unavailable as error:
                if self.has_given_up or time.monotonic() >= until_s:
                    raise
                self.note_down(name, error)
            else:
                self.note_up(name)
                return result
            if (check := stop_checks.get(threading.get_ident())) is not None:
                check()
            time.sleep(pause_s)
            pause_s = min(2 * pause_s, PAUSE_MAX_S)

    def note_down(self, name: str, error: MrcoreError) -> None:
        """Notes a failed attempt, and tells the user now and then."""
        now_s = time.monotonic()
        with self._lock:
            self.current = self.current | {name: str(error)}
            began_s = self._began_s.setdefault(name, now_s)
        if now_s - began_s < NOTE_AFTER_S:
            return
        if now_s - self._noted_s.get(name, -math.inf) >= NOTE_EVERY_S:
            self._noted_s[name] = now_s
            note(f"waiting for {name}: {error}")

    def note_up(self, name: str) -> None:
        """Notes a successful attempt."""
        with self._lock:
            if name not in self.current:
                return
            self.current = {other: text for other, text in self.current.items() if other != name}
            began_s = self._began_s.pop(name)
        if self._noted_s.pop(name, None) is not None:
            note(f"{name} is back after {time.monotonic() - began_s:,.0f} s")
