"""The retry policy of all stores: which failures are retried, with what delays, and for how long.

A client raises :class:`TransientError` for a failure that may be temporary. :meth:`RetryPolicy.run` retries the request
with exponential backoff and jitter, and raises :class:`OutageError` when its time is up. An OutageError is never
retried, so a retry loop around a whole operation does not multiply the waits of the loops around its pages or parts.
"""

from __future__ import annotations

import contextlib
import contextvars
import re
import time
from typing import Any, TypeVar

from mrcore.errors import UsageError, shown
from mrcore.storage.stores.request_threads import pause
from mrcore.storage.stores.settings import seconds_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

T = TypeVar("T")

OPTIONS = ("max_retries", "retry_timeout")
TIMEOUT_S = 60.0
# The retry timeout for an address that has never responded, which is more often mistyped than down.
FIRST_CONTACT_S = 5.0
RETRY_AFTER_MAX_S = 300.0  # MinIO asks for up to 120 s, and the Hugging Face Hub for up to five minutes
FIRST_PAUSE_S = 0.1
# Half the expiry of a lease, so that after an outage its holder renews it before another job takes it.
PAUSE_MAX_S = 5.0


class TransientError(ConnectionError):
    """A request has failed, and may succeed if it is retried.

    Args:
        what: a description of the failure, such as ``503 SlowDown``.
        remedy: advice for the user, in case the failure persists.
        retry_after_s: the delay that the server requested before a retry.
        is_unreachable: whether no server responded at the address.
    """

    def __init__(self, what: str, remedy: str, *, retry_after_s: float = 0.0, is_unreachable: bool = False) -> None:
        super().__init__(f"{what}: {remedy}")
        self.what = what
        self.remedy = remedy
        self.retry_after_s = retry_after_s
        self.is_unreachable = is_unreachable


class OutageError(ConnectionError):
    """A request has failed for as long as the policy allows."""


_observer: contextvars.ContextVar[Callable[[TransientError, float], None] | None]
_observer = contextvars.ContextVar("retry_observer", default=None)


@contextlib.contextmanager
def before_each_retry(observer: Callable[[TransientError, float], None]) -> Iterator[None]:
    """Calls ``observer`` before each retry in the body, with the failure and the seconds since the first failure.

    If the observer raises, the request ends with that error.
    """
    token = _observer.set(observer)
    try:
        yield
    finally:
        _observer.reset(token)


def announce_retry(failure: TransientError, failing_s: float) -> None:
    """Reports an upcoming retry to the callback that :func:`before_each_retry` installed, if there is one."""
    if (observer := _observer.get()) is not None:
        observer(failure, failing_s)


class RetryPolicy:
    """Retries the requests to one store with exponential backoff.

    Args:
        options: the options of the store. ``max_retries`` and ``retry_timeout`` are removed from this dict.

    Attributes:
        has_answered: whether the store is known to exist, so that the full timeout applies even while it is
            unreachable.

    Raises:
        UsageError: an option is invalid.
    """

    def __init__(self, options: dict[str, Any]) -> None:
        count = options.pop("max_retries", None)
        if count is not None and not re.fullmatch(r"[0-9]{1,9}", str(count)):
            raise UsageError(f"invalid max_retries of a store: {shown(str(count))}: write a whole number")
        self.retries_max = None if count is None else int(count)
        self._has_own_timeout = "retry_timeout" in options
        self.timeout_s = seconds_of("retry_timeout", options.pop("retry_timeout", TIMEOUT_S))
        self.has_answered = False

    def run(self, request: Callable[[], T]) -> T:
        """Returns the result of ``request``, retrying it while it raises :class:`TransientError`.

        Raises:
            OutageError: the retries are exhausted, or the request was cancelled.
        """
        retries = 0
        failing_since = 0.0
        while True:
            try:
                result = request()
            except TransientError as error:
                failure = error
            else:
                self.has_answered = True
                return result
            if not retries:
                failing_since = time.monotonic()
            self.has_answered |= not failure.is_unreachable
            pause_s = self._pause_s(failure, retries, time.monotonic() - failing_since)
            if pause_s is None or not pause(pause_s):
                raise _outage_error(failure, retries)
            retries += 1
            announce_retry(failure, time.monotonic() - failing_since)

    def _pause_s(self, failure: TransientError, retries: int, elapsed_s: float) -> float | None:
        """Returns the delay before the next try, or None to give up."""
        import random

        timeout_s = self.timeout_s if self.has_answered or self._has_own_timeout else FIRST_CONTACT_S
        if retries == self.retries_max or elapsed_s >= timeout_s:
            return None
        if failure.retry_after_s > (timeout_s if self._has_own_timeout else RETRY_AFTER_MAX_S):
            return None
        # The global generator belongs to the user's functions, which may have seeded it.
        jitter = random.SystemRandom().uniform(0.5, 1.0)
        backoff_s = jitter * min(PAUSE_MAX_S, FIRST_PAUSE_S * 2.0 ** min(retries, 16))
        return max(failure.retry_after_s, min(backoff_s, timeout_s - elapsed_s))


def run_cleanup(request: Callable[[], object]) -> None:
    """Runs a request that undoes the work of a failed or cancelled one. It is retried only briefly."""
    # Use a new context, because a cancelled request in the current one would prevent retries.
    contextvars.Context().run(RetryPolicy({"max_retries": 3, "retry_timeout": 2}).run, request)


def _outage_error(failure: TransientError, retries: int) -> OutageError:
    problem = f"{failure.what}, even after retries" if retries else failure.what
    if failure.retry_after_s:
        problem += f", and the server asks for a pause of {failure.retry_after_s:,.0f} s"
    return OutageError(f"{problem}: {failure.remedy}")
