"""Confines an error to the connection or job that caused it, so that it does not stop the shared coordinator.

The event loop stops at the first exception that reaches it. The coordinator therefore wraps all work for a single peer
or job in ``with contained(...)``. There are three kinds of errors:

- An anticipated mistake by a peer has its own exception, and is handled where it is detected.
- Any other error, such as a disk failure or a bug in mrcore, is logged and ends one connection or job.
- An error in the scheduler or the journal stops the coordinator. Its in-memory state may then differ from the durable
  state, so only a new coordinator that replays the journal can continue safely.
"""

from __future__ import annotations

import contextlib
import os
import traceback
from typing import Protocol

from mrcore.errors import MrcoreError
from mrcore.wire.cluster_fields import TEXT_MAX, clipped

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from mrcore.executors.coordinator.coordinator import Coordinator


class LoggingServer(Protocol):
    """The parts of the coordinator's server that :func:`contained` needs."""

    coordinator: Coordinator

    def note(self, text: str) -> None: ...


@contextlib.contextmanager
def contained(server: LoggingServer, subject: str, abort: Callable[[], None]) -> Iterator[None]:
    """Logs an exception raised by the body, and aborts only the affected connection or job.

    Args:
        subject: describes the connection or job in the log.
        abort: closes the connection or ends the job.

    Raises:
        Exception: the original exception, if it interrupted the scheduler in the middle of an event.
    """
    try:
        yield
    except Exception as error:
        if server.coordinator.scheduler.is_torn:
            raise
        server.note(f"aborting {subject}: {clipped(describe_exception(error), TEXT_MAX)}")
        abort()


def describe_exception(error: Exception) -> str:
    """Returns the message of an error. For an unexpected exception, adds its type and source location."""
    if isinstance(error, MrcoreError):
        return str(error)
    frame = traceback.extract_tb(error.__traceback__)[-1]
    return f"{type(error).__name__}: {error} ({os.path.basename(frame.filename)}, line {frame.lineno})"
