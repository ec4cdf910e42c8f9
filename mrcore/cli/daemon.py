"""Logging to standard error and graceful shutdown, for commands that run until they are stopped."""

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

POLL_INTERVAL_S = 0.5
_log_lock = threading.Lock()


class Service(Protocol):
    """A server that runs in its own background threads."""

    @property
    def is_alive(self) -> bool:
        """Whether the service is running. It stops by itself only after an internal error, which it logs."""
        ...

    def close(self) -> None:
        """Shuts the service down gracefully."""
        ...


S = TypeVar("S", bound=Service)


def serve(
    arguments: argparse.Namespace,
    start_service: Callable[[Callable[[str], None]], S],
    finish: Callable[[S], None] = lambda service: None,
    is_done: Callable[[S], bool] = lambda service: False,
) -> int:
    """Runs a service until the process receives a stop signal, and returns the exit status.

    Args:
        start_service: starts the service. It receives the function that writes a log line.
        finish: called after the signal and before the service is closed.
        is_done: polled twice a second; returns whether the service should stop without a signal.
    """
    service = start_service(write_line)
    try:
        while service.is_alive:
            if is_done(service):
                return 0
            time.sleep(POLL_INTERVAL_S)
    except KeyboardInterrupt:
        arguments.requests.disable_interrupts()  # do not raise Stopped again during the shutdown
        finish(service)
        write_line("stopping")
        return 0
    finally:
        service.close()
    return 1


def write_line(text: str) -> None:
    """Logs text to standard error. Thread-safe: lines appear in timestamp order.

    Each line of the text gets its own timestamp, so that it keeps its position when logs are merged.
    """
    from mrcore.net.process_clock import process_clock

    with _log_lock:
        write_note("\n".join([log_line(process_clock(), line) for line in text.splitlines() or [""]]))


def log_line(clock: ProcessClock, text: str) -> str:
    """Returns ``text`` prefixed with a hybrid clock timestamp.

    Sorting such lines from several machines puts them in causal order. If this machine's clock is too far off for that,
    the line also shows the clock offset.
    """
    from mrcore.executors.coordinator.clock_watch import offset_text

    mark = f"[clock {offset_text(clock.wrong_ms)}] " if clock.wrong_ms else ""
    return f"{stamp_text(clock.stamp())} {mark}{text}"
