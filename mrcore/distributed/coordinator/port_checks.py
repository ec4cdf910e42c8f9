"""Checks that others can fetch from a worker, before it gets any work: the coordinator connects to it as a reader does.

A worker may say an address that leads nowhere, because it is behind a router, or because a firewall is in between. Then
it could run tasks, and nobody would ever have their outputs. It is checked again when a reader does not reach it.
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

ANSWER_S = 5.0
"""How long a worker may take to answer at one of its addresses."""


class PortChecks:
    """See the module. All calls are made on the thread of the loop, but the constructor's."""

    def __init__(self, loop: EventLoop) -> None:
        self._loop = loop
        self._tls = dialler_context()
        self._reached: dict[str, tuple[str, ...]] = {}  # by worker, the addresses of which one has answered
        self._doubted: set[tuple[str, ...]] = set()  # that are checked again just now

    def check(self, worker: str, addresses: tuple[str, ...], then: Callable[[str], None]) -> None:
        """Calls ``then`` with the reason why nobody can fetch from a worker; empty: somebody can.

        A worker that was reached before is not asked again.
        """
        if not addresses or self._reached.get(worker) == addresses:
            then("")
            return

        def run() -> None:
            reasons = []
            for address in addresses:
                if not (reason := why_unreachable(address, self._tls)):
                    self._loop.soon(lambda: self._note(worker, addresses, then))
                    return
                reasons.append(f"{address}: {reason}")
            how = "open that port, or name another address with --advertise"
            self._loop.soon(lambda: then(f"nobody can fetch from this worker: {', '.join(reasons)}: {how}"))

        try:
            threading.Thread(target=run, name="mrcore-port-check", daemon=True).start()
        except RuntimeError as error:  # there are too many
            then(f"the coordinator cannot look whether anybody can fetch from this worker: {error}")

    def doubt(self, coordinator: Coordinator, output: AttemptId, reason: LossReason) -> None:
        """Tells the coordinator if this process does not reach the holder of an output either, as a reader has said."""
        found = coordinator.output(output) if reason is LossReason.UNREACHABLE else None
        if found is None or not found.addresses or found.addresses in self._doubted:
            return
        addresses = found.addresses

        def tell(is_dark: bool) -> None:
            self._doubted.remove(addresses)
            if is_dark:
                coordinator.report_lost(output, reason, time.monotonic_ns(), is_sure=True)

        def run() -> None:
            is_dark = all(why_unreachable(address, self._tls) for address in addresses)
            self._loop.soon(lambda: tell(is_dark))

        with contextlib.suppress(RuntimeError):  # there are too many threads; other readers will say the same
            threading.Thread(target=run, name="mrcore-port-check", daemon=True).start()
            self._doubted.add(addresses)

    def _note(self, worker: str, addresses: tuple[str, ...], then: Callable[[str], None]) -> None:
        self._reached[worker] = addresses
        then("")


def why_unreachable(address: str, tls: ssl.SSLContext) -> str:
    """Returns why nobody answers at an address as a data port does; empty: one does. This may take long."""
    is_late = False
    try:
        with FetchConnection(address, "", bytes(KEY_BYTES), tls) as connection:
            alarm = threading.Timer(ANSWER_S, connection.interrupt)
            try:
                alarm.start()
                connection.dial()
            finally:
                is_late = alarm.finished.is_set()
                alarm.cancel()
    except OSError as error:  # also if this process has too many open files
        return "no answer" if is_late else (error.strerror or str(error)).lower()
    except (MrcoreError, RuntimeError) as error:  # the latter: no thread for the alarm
        return str(error)
    return ""
