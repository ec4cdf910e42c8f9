"""Starts a worker as a process of its own: its data port, its address, and then the worker itself."""

from __future__ import annotations

import contextlib
import os
import queue
import socket
from typing import NamedTuple

from mrcore.distributed.worker.claim import claim
from mrcore.distributed.worker.coordinator_link import link_to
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
_ANSWER_S = 10.0  # a thread that stands still for so long has lost its lease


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
    host: str = ""  # what dies with it; empty: this machine, by its name
    is_plain: bool = False  # its data port speaks without TLS
    data_port: int | None = None  # None: the usual one, or the next free one


class RunningWorker:
    """A worker in this process. Any thread may call this object."""

    def __init__(self, worker: Worker) -> None:
        self._worker, self._loop = worker, worker_pool().loop

    @property
    def is_alive(self) -> bool:
        """Whether the thread of the worker runs."""
        return self._loop.is_alive

    def drain(self, patience_s: float) -> None:
        """Asks the coordinator for no new tasks. The caller closes the worker after ``patience_s`` at the latest."""
        self._loop.soon(lambda: self._worker.drain(patience_s))

    def is_awaited(self) -> bool:
        """Whether a job would lose work if the worker closed now. False if its thread does not answer any more."""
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


def start_worker(plan: WorkerPlan, note: Callable[[str], None]) -> RunningWorker:
    """Starts a worker.

    Raises:
        UsageError: another worker has the folder, or the coordinator's name leads nowhere.
        MrcoreError: the system does not let it listen.
    """
    claimed = claim(plan.folder, note)  # first, because nothing of another worker may be touched
    towards = resolve(plan.coordinator[0])[0]
    own = own_host(towards)
    here = own if towards.is_loopback else ""
    number, or_next = plan.data_port or DATA_PORT, plan.data_port is None
    server, port = open_data_port(plan.folder, towards.family, here, number, is_plain=plan.is_plain, or_next=or_next)
    reached = parse_addresses(plan.advertise, port) if plan.advertise else (Address(own, port),)
    if plan.is_plain:
        note("serving outputs without TLS: they can be read or changed on the network")
    start = PLAIN if plan.is_plain else ""
    options = WorkerOptions(
        plan.folder, plan.slots, plan.memory_bytes, plan.disk_bytes, tuple([f"{start}{one}" for one in reached]), note,
        plan.host, has_members=True,
    )  # fmt: skip
    leads = f", which must be forwarded to port {port} here" if plan.advertise else ""
    note(f"serving outputs at {', '.join(map(str, reached))}{leads}, {plan.slots} tasks at a time")
    if plan.tokens.secret(GROUP):
        from mrcore.distributed.pbft.worker_link import link_to_group

        make_link = link_to_group(plan.coordinator, plan.tokens, note)
    else:
        make_link = link_to(plan.coordinator, plan.tokens, plan.pin, note)
    return RunningWorker(Worker(options, claimed, server, dialler_context(), make_link))


def chosen_data_port(given: int | None = None) -> int | None:
    """Returns the data port that an option or ``$MRCORE_DATA_PORT`` names; None if neither does.

    Raises:
        UsageError: it is no number of a port.
    """
    text = os.environ.get("MRCORE_DATA_PORT", "") if given is None else str(given)
    if text and not (text.isascii() and text.isdigit() and len(text) <= 5 and 0 < int(text) < 1 << 16):
        name = "MRCORE_DATA_PORT" if given is None else "--data-port"
        raise UsageError(f"invalid {name}: {text!r}: write a port from 1 to 65535")
    return int(text) if text else None


def open_data_port(
    folder: bytes, family: int, host: str, number: int = DATA_PORT, *, is_plain: bool = False,
    or_next: bool | None = None,
) -> tuple[SegmentServer, int]:  # fmt: skip
    """Returns a data port, and its number.

    Args:
        folder: of the worker, with its certificate.
        family: of the network's addresses.
        host: where it listens; empty: everywhere.
        number: that it should have.
        is_plain: without TLS.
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
    """Returns the address of this machine that another one sees, if nothing stands between the two.

    Raises:
        MrcoreError: there is no way to it.
    """
    with socket.socket(towards.family, socket.SOCK_DGRAM) as probe:
        try:
            probe.connect(towards.place)  # of a datagram socket: nothing is sent
        except OSError as error:
            raise MrcoreError(f"no route to another machine: {towards}: {error.strerror}: check the network") from error
        return str(probe.getsockname()[0])
