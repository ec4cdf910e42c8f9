"""Checks that a worker's data port is reachable before the worker gets tasks, by connecting as a reader would.

A worker behind a router or firewall may advertise an unreachable address. It could run tasks, but their outputs could
never be fetched. The port is checked again when a reader fails to reach it.
"""

from __future__ import annotations

import contextlib
import threading
import time

from mrcore.base.ids import LossReason
from mrcore.errors import MrcoreError
from mrcore.net.port_tls import dialler_context
from mrcore.transfer.fetch_connection import FetchConnection
from mrcore.wire.fetch_messages import KEY_BYTES

TYPE_CHECKING = False
if TYPE_CHECKING:
    import ssl
    from collections.abc import Callable

    from mrcore.base.ids import AttemptId
    from mrcore.executors.coordinator.coordinator import Coordinator
    from mrcore.net.event_loop import EventLoop

PROBE_TIMEOUT_S = 5.0
"""How long a worker may take to answer at one of its addresses."""


class PortChecks:
    """Probes workers' data ports on background threads. Its methods must be called on the event loop thread."""

    def __init__(self, loop: EventLoop) -> None:
        self._loop = loop
        self._tls = dialler_context()
        self._reached: dict[str, tuple[str, ...]] = {}  # each worker's addresses, if one of them responded
        self._rechecking: set[tuple[str, ...]] = set()  # addresses that are being checked again

    def check(self, worker: str, addresses: tuple[str, ...], then: Callable[[str], None]) -> None:
        """Probes a worker's addresses, and calls ``then`` with "" if one is reachable, or else with an error message.

        A worker that was already reached at the same addresses is not probed again.
        """
        if not addresses or self._reached.get(worker) == addresses:
            then("")
            return

        def run() -> None:
            reasons = []
            for address in addresses:
                if not (reason := why_unreachable(address, self._tls)):
                    self._loop.soon(lambda: self._mark_reachable(worker, addresses, then))
                    return
                reasons.append(f"{address}: {reason}")
            remedy = "open that port, or name another address with --advertise"
            self._loop.soon(lambda: then(f"this worker's data port is unreachable: {', '.join(reasons)}: {remedy}"))

        try:
            threading.Thread(target=run, name="mrcore-port-check", daemon=True).start()
        except RuntimeError as error:  # too many threads
            then(f"the coordinator cannot check whether this worker's data port is reachable: {error}")

    def verify_unreachable(self, coordinator: Coordinator, output: AttemptId, reason: LossReason) -> None:
        """Probes the worker of an output that a reader could not reach, and confirms the loss if that fails too."""
        location = coordinator.output(output) if reason is LossReason.UNREACHABLE else None
        if location is None or not location.addresses or location.addresses in self._rechecking:
            return
        addresses = location.addresses

        def report(is_unreachable: bool) -> None:
            self._rechecking.remove(addresses)
            if is_unreachable:
                coordinator.report_lost(output, reason, time.monotonic_ns(), is_sure=True)

        def run() -> None:
            is_unreachable = all(why_unreachable(address, self._tls) for address in addresses)
            self._loop.soon(lambda: report(is_unreachable))

        with contextlib.suppress(RuntimeError):  # too many threads; other readers will report it again
            threading.Thread(target=run, name="mrcore-port-check", daemon=True).start()
            self._rechecking.add(addresses)

    def _mark_reachable(self, worker: str, addresses: tuple[str, ...], then: Callable[[str], None]) -> None:
        self._reached[worker] = addresses
        then("")


def why_unreachable(address: str, tls: ssl.SSLContext) -> str:
    """Connects to a data port, and returns the reason for failure, or "" on success. May block for seconds."""
    timed_out = False
    try:
        with FetchConnection(address, "", bytes(KEY_BYTES), tls) as connection:
            alarm = threading.Timer(PROBE_TIMEOUT_S, connection.interrupt)
            try:
                alarm.start()
                connection.dial()
            finally:
                timed_out = alarm.finished.is_set()
                alarm.cancel()
    except OSError as error:  # also if this process has too many open files
        return "no answer" if timed_out else (error.strerror or str(error)).lower()
    except (MrcoreError, RuntimeError) as error:  # RuntimeError: the timer thread cannot be started
        return str(error)
    return ""
