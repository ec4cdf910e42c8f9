"""What verbs share that run until they are stopped: a log on standard error, and an end in order."""

from __future__ import annotations

import argparse
import threading
import time
from typing import Protocol, TypeVar

from mrcore.cli.printing.output import write_note
from mrcore.cli.printing.stamp_text import stamp_text

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.net.process_clock import ProcessClock

LOOK_S = 0.5
_writing = threading.Lock()


class Service(Protocol):
    """Something that works in threads of its own."""

    @property
    def is_alive(self) -> bool:
        """Whether it works. It ends by itself only for a defect, which it has noted."""
        ...

    def close(self) -> None:
        """Ends it in order."""
        ...


S = TypeVar("S", bound=Service)


def serve(
    arguments: argparse.Namespace,
    make: Callable[[Callable[[str], None]], S],
    finish: Callable[[S], None] = lambda service: None,
    is_done: Callable[[S], bool] = lambda service: False,
) -> int:
    """Runs a service until a signal asks this process to end; returns the exit status.

    Args:
        make: starts it; gets what takes lines for its log.
        finish: is called between the signal and the end of the service.
        is_done: is asked twice a second whether the service should end without a signal.
    """
    service = make(write_line)
    try:
        while service.is_alive:
            if is_done(service):
                return 0
            time.sleep(LOOK_S)
    except KeyboardInterrupt:
        arguments.requests.hold()  # the request was heard, and must not come again while the service ends
        finish(service)
        write_line("stopping")
        return 0
    finally:
        service.close()
    return 1


def write_line(text: str) -> None:
    """Writes a text into the log. Any thread may call this: lines are in the order of their stamps.

    Each line of the text gets a stamp of its own, because one without would lose its place when logs are merged.
    """
    from mrcore.net.process_clock import process_clock

    with _writing:
        write_note("\n".join([log_line(process_clock(), line) for line in text.splitlines() or [""]]))


def log_line(clock: ProcessClock, text: str) -> str:
    """Returns a line of a log that is written now. Lines of several machines are in causal order when they are sorted.

    If the clock of this machine is too wrong for that, the line says so.
    """
    from mrcore.executors.coordinator.clock_watch import offset_text

    mark = f"[clock {offset_text(clock.wrong_ms)}] " if clock.wrong_ms else ""
    return f"{stamp_text(clock.stamp())} {mark}{text}"
