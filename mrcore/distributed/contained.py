"""Keeps an error to the connection or the job that it is about, so that it does not end the coordinator of all.

The event loop ends with the first error that reaches it. So each place where the coordinator begins to work for one
peer or one job is a ``with contained(...)``. Three kinds of errors are left:

- What a peer may do wrong has an error of its own, and is handled where it is found.
- Any other error, of the disk or of a defect of ours, costs one connection or one job, and a line in the log.
- An error inside the scheduler or of the journal ends the coordinator. What it knows may then differ from what is
  durable, so only a new one, which reads the journal, can go on rightly.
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


class Notes(Protocol):
    """The coordinator's process."""

    coordinator: Coordinator

    def note(self, text: str) -> None: ...


@contextlib.contextmanager
def contained(server: Notes, whose: str, end: Callable[[], None]) -> Iterator[None]:
    """Ends one connection or one job if the body raises an error, and writes a line into the log.

    Args:
        whose: names it in the log.
        end: ends it.

    Raises:
        Exception: the scheduler was left in the middle of an event.
    """
    try:
        yield
    except Exception as error:
        if server.coordinator.scheduler.is_torn:
            raise
        server.note(f"ends {whose}: {clipped(told(error), TEXT_MAX)}")
        end()


def told(error: Exception) -> str:
    """Returns an error in words; of one that nobody expected, also its place."""
    if isinstance(error, MrcoreError):
        return str(error)
    last = traceback.extract_tb(error.__traceback__)[-1]
    return f"{type(error).__name__}: {error} ({os.path.basename(last.filename)}, line {last.lineno})"
