"""Starts a standalone worker: determines its address, opens its data port, and connects to the coordinator."""

from __future__ import annotations

import contextlib
import os
import queue
import socket
import time
from typing import NamedTuple

from mrcore.distributed.worker.claim import claim
from mrcore.distributed.worker.coordinator_link import CONNECTED, link_to
from mrcore.distributed.worker.worker import Worker, WorkerOptions
from mrcore.errors import MrcoreError, UsageError
from mrcore.executors.local.pool import worker_pool
from mrcore.net.addresses import DATA_PORT, Address, Endpoint, parse_addresses, resolve
from mrcore.net.certificates import own_certificate
from mrcore.net.listener import open_endpoint
from mrcore.net.port_tls import dialler_context
from mrcore.net.tokens import GROUP
from mrcore.transfer.segment_server import SegmentServer
from mrcore.wire.cluster_fields import PLAIN

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.net.tokens import TokenSource

_CLOSE_S = 20.0
_ANSWER_S = 10.0  # a worker whose thread stalls this long has lost its lease
_NAME_PAUSE_S = 1.0


class WorkerPlan(NamedTuple):
    """How to start a worker; see ``mrcore worker --help``."""

    folder: bytes
    coordinator: tuple[Address, ...]
    tokens: TokenSource
    slots: int
    memory_bytes: int
    disk_bytes: int | None
    advertise: str
    pin: bytes | None
    host: str = ""  # the failure domain; defaults to this machine's host name
    is_plain: bool = False  # whether the data port runs without TLS
    data_port: int | None = None  # None: the default port, or the next free one
    idle_s: float | None = None  # the worker exits after this much idle time; None: never
    scrub_s: float | None = None  # how often it checks each part of a dataset; 0: never; None: the default


class RunningWorker:
    """A thread-safe handle to a worker in this process."""

    def __init__(self, worker: Worker) -> None:
        self._worker = worker
        self._loop = worker_pool().loop

    @property
    def is_alive(self) -> bool:
        """Whether the worker's thread is running."""
        return self._loop.is_alive

    @property
    def idle_s(self) -> float:
        """Seconds since a job last needed the worker."""
        return self._worker.idle_s

    @property
    def public_host(self) -> str:
        """The address that the coordinator asked this worker to advertise instead of loopback, or ""."""
        return self._worker.public_host

    def drain(self, patience_s: float) -> None:
        """Asks the coordinator for no new tasks. The caller closes the worker after ``patience_s`` at the latest."""
        self._loop.soon(lambda: self._worker.drain(patience_s))

    def is_awaited(self) -> bool:
        """Returns whether a job would lose work if the worker closed now, or False if its thread is unresponsive."""
        answer: queue.SimpleQueue[bool] = queue.SimpleQueue()
        self._loop.soon(lambda: answer.put(self._worker.is_awaited()))
        with contextlib.suppress(queue.Empty):
            return self.is_alive and answer.get(timeout=_ANSWER_S)
        return False

    def close(self) -> None:
        """Ends all attempts, and leaves the cluster."""
        done: queue.SimpleQueue[None] = queue.SimpleQueue()
        self._loop.soon(lambda: done.put(self._worker.close()))  # type: ignore[func-returns-value]
        with contextlib.suppress(queue.Empty):
            done.get(timeout=_CLOSE_S)


class WorkerService:
    """The worker of ``mrcore worker``, which restarts with another address if the coordinator requires it.

    Attributes:
        worker: the running worker, or None during a restart and after closing.

    Raises:
        See :func:`start_worker`.
    """

    def __init__(self, plan: WorkerPlan, note: Callable[[str], None]) -> None:
        self._plan = plan
        self._note = note
        self.worker: RunningWorker | None = start_worker(plan, note)

    @property
    def is_alive(self) -> bool:
        """Whether the worker's thread is running."""
        return self.worker is not None and self.worker.is_alive

    def poll_worker(self) -> bool:
        """Returns whether the worker has been idle for too long.

        First restarts the worker if the coordinator has asked it to use a public address instead of loopback.
        """
        assert self.worker is not None
        public_host = self.worker.public_host
        if public_host and not self._plan.advertise:
            self._note(f"other machines have joined: moving from loopback to {public_host}")
            self.close()
            self.worker = start_worker(self._plan, self._log_without_first_connection(), public_host)
        return self._plan.idle_s is not None and self.worker.idle_s >= self._plan.idle_s

    def _log_without_first_connection(self) -> Callable[[str], None]:
        """Returns a log function that drops the first "connected to" line.

        Start scripts count these lines, and this worker already logged one before its restart.
        """
        is_announced = True

        def note(text: str) -> None:
            nonlocal is_announced
            if is_announced and text.startswith(CONNECTED):
                is_announced = False
            else:
                self._note(text)

        return note

    def close(self) -> None:
        """Ends all attempts, and leaves the cluster."""
        worker = self.worker
        self.worker = None
        if worker is not None:
            worker.close()


def start_worker(plan: WorkerPlan, note: Callable[[str], None], public_host: str = "") -> RunningWorker:
    """Starts a worker, as soon as the name of a coordinator resolves.

    Args:
        public_host: the worker's own address. If empty, the address from which it reaches the coordinator is used.

    Raises:
        UsageError: another worker is using the directory, or no name has resolved within the plan's idle time.
        MrcoreError: the data port cannot be opened.
    """
    claimed = claim(plan.folder, note)  # first, so that another worker's files are never touched
    peer = resolve(Address(public_host, 1))[0] if public_host else _await_coordinator(plan, note)
    local_host = own_host(peer)
    listen_host = local_host if peer.is_loopback else ""
    preferred_port = plan.data_port or DATA_PORT
    or_next = plan.data_port is None
    server, port = open_data_port(
        plan.folder, peer.family, listen_host, preferred_port, is_plain=plan.is_plain, or_next=or_next
    )
    advertised = parse_addresses(plan.advertise, port) if plan.advertise else (Address(local_host, port),)
    if plan.is_plain:
        note("serving outputs without TLS: they can be read or changed on the network")
    prefix = PLAIN if plan.is_plain else ""
    options = WorkerOptions(
        plan.folder,
        plan.slots,
        plan.memory_bytes,
        plan.disk_bytes,
        tuple([f"{prefix}{address}" for address in advertised]),
        note,
        plan.host,
        has_members=True,
        scrub_s=plan.scrub_s,
    )
    forwarding_note = f", which must be forwarded to port {port} here" if plan.advertise else ""
    note(f"serving outputs at {', '.join(map(str, advertised))}{forwarding_note}, {plan.slots} tasks at a time")
    if plan.tokens.secret(GROUP):
        from mrcore.distributed.pbft.worker_link import link_to_group

        make_link = link_to_group(plan.coordinator, plan.tokens, note)
    else:
        make_link = link_to(plan.coordinator, plan.tokens, plan.pin, note)
    return RunningWorker(Worker(options, claimed, server, dialler_context(), make_link))


def _await_coordinator(plan: WorkerPlan, note: Callable[[str], None]) -> Endpoint:
    """Waits until a coordinator's name resolves, and returns its endpoint.

    A batch scheduler may start the workers before that name exists. A non-loopback endpoint is preferred: one of
    several coordinators may be local, and only the route to another reveals this machine's external address.
    """
    start = time.monotonic()
    is_noted = False
    while True:
        endpoints: list[Endpoint] = []
        errors: list[UsageError] = []
        for address in plan.coordinator:
            try:
                endpoints.append(resolve(address)[0])
            except UsageError as error:
                errors.append(error)
                continue
            if not endpoints[-1].is_loopback:
                return endpoints[-1]
        if endpoints:
            return endpoints[0]
        if plan.idle_s is not None and time.monotonic() - start >= plan.idle_s:
            raise errors[0]
        if not is_noted:
            note(f"{errors[0]} (this worker keeps retrying)")
            is_noted = True
        time.sleep(_NAME_PAUSE_S)


def chosen_data_port(option: int | None = None) -> int | None:
    """Returns the data port set by ``--data-port`` or else ``$MRCORE_DATA_PORT``, or None if neither is set.

    Raises:
        UsageError: the value is not a valid port number.
    """
    text = os.environ.get("MRCORE_DATA_PORT", "") if option is None else str(option)
    if text and not (text.isascii() and text.isdigit() and len(text) <= 5 and 0 < int(text) < 1 << 16):
        name = "MRCORE_DATA_PORT" if option is None else "--data-port"
        raise UsageError(f"invalid {name}: {text!r}: write a port from 1 to 65535")
    return int(text) if text else None


def open_data_port(
    folder: bytes,
    family: int,
    host: str,
    number: int = DATA_PORT,
    *,
    is_plain: bool = False,
    or_next: bool | None = None,
) -> tuple[SegmentServer, int]:
    """Opens a data port, and returns its server and its port number.

    Args:
        folder: the worker's directory, which contains its certificate.
        family: the address family.
        host: the address to listen on, or empty for all interfaces.
        number: the preferred port number.
        is_plain: serve without TLS.
        or_next: see :func:`mrcore.net.listener.open_endpoint`.
    """
    listening = open_endpoint(Endpoint(family, (host, number)), or_next=or_next)
    port: int = listening.getsockname()[1]
    listening.setblocking(True)
    if is_plain:
        return SegmentServer(listening), port
    certificate = own_certificate(folder)
    return SegmentServer(listening, certificate.context, certificate.binding), port


def own_host(towards: Endpoint) -> str:
    """Returns the local address of the route to an endpoint, which is what the peer sees unless there is NAT.

    Raises:
        MrcoreError: there is no route to the endpoint.
    """
    with socket.socket(towards.family, socket.SOCK_DGRAM) as probe:
        try:
            probe.connect(towards.place)  # connecting a datagram socket sends nothing
        except OSError as error:
            raise MrcoreError(f"no route to another machine: {towards}: {error.strerror}: check the network") from error
        return str(probe.getsockname()[0])
