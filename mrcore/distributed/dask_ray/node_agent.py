"""The mrcore worker process on a Dask or Ray node. It runs attempts, and the driver connects to it.

:class:`mrcore.distributed.dask_ray.node_end.NodeEnd` starts it from a process of the engine, and talks to it over a
socket pair. The agent receives its configuration on that socket, and sends back the names of the tasks that the engine
should run. When the socket closes, the agent stops its children, deletes its files and exits. It also exits when its
driver has been disconnected for too long, or when the worker of a later run has taken its outputs.
"""

from __future__ import annotations

import collections
import contextlib
import functools
import os
import select
import socket
import sys
import threading
import time

import msgspec

from mrcore.distributed.dask_ray.attempt_log import AttemptLog, Handover, SupersededError
from mrcore.distributed.dask_ray.slot_gate import SlotGate
from mrcore.distributed.worker.claim import claim
from mrcore.distributed.worker.start import RunningWorker, chosen_data_port, open_data_port
from mrcore.distributed.worker.worker import Worker, WorkerOptions
from mrcore.errors import MrcoreError
from mrcore.executors.coordinator.holdings import key_of
from mrcore.executors.local.pool import worker_pool
from mrcore.net.addresses import DATA_PORT, Address, resolve
from mrcore.net.certificates import own_certificate
from mrcore.net.listener import Listener, coordinator_greeting
from mrcore.net.port_tls import dialler_context
from mrcore.net.tcp import TcpConnection
from mrcore.net.tokens import TokenSource
from mrcore.storage.filesystem.secret_files import write_secret
from mrcore.storage.intermediate.workdir import temporary
from mrcore.wire.cluster_fields import HeldFile

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.distributed.worker.coordinator_link import Facts, LinkOwner
    from mrcore.net.event_loop import EventLoop
    from mrcore.net.greeting import AuthenticatedConnection, PeerConnection


_POLL_S = 0.25


class AgentPlan(msgspec.Struct, frozen=True):
    """The agent's configuration, which it receives as one line of JSON at startup.

    Attributes:
        tmp: the directory in which the agent creates its working directory.
        host: the address at which other nodes reach this one.
        slots: the number of concurrent attempts.
        memory_bytes: the memory budget of all attempts together.
        tokens: the contents of a coordinator's token file, shared with the driver.
        silence_s, keep_s: how long the agent survives without its driver. ``keep_s`` applies once its log has a
            finished attempt.
        handover: identifies the run of a resumable job, or None if the job cannot be resumed.
    """

    tmp: str
    host: str
    slots: int
    memory_bytes: int
    tokens: str
    silence_s: float
    keep_s: float
    handover: Handover | None


class Greeting(msgspec.Struct, frozen=True):
    """The agent's startup report, which it sends as its first line of JSON.

    Attributes:
        name: the worker's name.
        folder: the worker's directory, which contains the socket that the engine's tasks connect to.
        data_port: the port that serves outputs.
        port: the port that accepts the driver's connection.
        error: why the worker failed to start, or empty on success.
        log: the path of the log of finished attempts, if there is one.
        is_superseded: whether startup failed because a later run of the job is using this node.
    """

    name: str = ""
    folder: str = ""
    data_port: int = 0
    port: int = 0
    error: str = ""
    log: str = ""
    is_superseded: bool = False


class _DriversPort(Listener):
    """A listener that replaces a worker's dialler, because here the driver connects and reconnects to the worker."""

    def __init__(
        self, loop: EventLoop, address: Address, folder: bytes, connected: Callable[[AuthenticatedConnection], None]
    ) -> None:
        self._connected = connected
        self._last: PeerConnection | None = None
        greeting = coordinator_greeting("driver", TokenSource(os.path.join(folder, b"token")))
        super().__init__(
            (address,),
            own_certificate(folder),
            greeting,
            loop.watch,
            self._replace_last,
            lambda text: None,
            or_next=True,
        )
        self.port = int(self.addresses[0].rpartition(":")[2])

    def _replace_last(self, known: AuthenticatedConnection) -> None:
        """Accepts a new connection from the driver, and aborts its previous one."""
        if self._last is not None:
            self._last.abort()
        self._last = known.connection
        self._connected(known)

    def redirect_to(self, where: str) -> None:
        """Does nothing: there is one coordinator."""

    def schedule_retry(self, least_s: float = 0.0) -> None:
        """Does nothing, because the port is always listening."""


class _EngineEnd:
    """The agent's end of the socket to the engine's process.

    Attributes:
        has_ended: set when that process exits or closes the socket.
    """

    def __init__(self, link: socket.socket, loop: EventLoop) -> None:
        link.setblocking(False)
        self.has_ended = threading.Event()
        self._loop = loop
        self._connection = TcpConnection(link, loop.watch)
        loop.soon(lambda: loop.watch(self._connection.fd, select.POLLIN, self._handle_poll_events))

    def send_line(self, line: str | bytes) -> None:
        """Sends a line."""
        data = line.encode() if isinstance(line, str) else line
        self._loop.soon(lambda: self._send(data + b"\n"))

    def _send(self, data: bytes) -> None:
        with contextlib.suppress(OSError):  # ``_handle_poll_events`` detects the closed socket
            self._connection.send(data)

    def _handle_poll_events(self, mask: int) -> None:
        """Flushes pending output, and sets ``has_ended`` at EOF."""
        if mask & select.POLLOUT:
            self._connection.on_writable()
        if mask & ~select.POLLOUT and self._connection.receive() == b"":
            self._connection.close()
            self.has_ended.set()


def _start(
    plan: AgentPlan, folder: bytes, engine: _EngineEnd, note: Callable[[str], None], log: AttemptLog | None
) -> tuple[RunningWorker, SlotGate]:
    """Starts the worker on a Dask or Ray node, takes over earlier runs' outputs, and reports its name and ports.

    Returns the worker and its coordinator link, which holds each attempt back until Dask or Ray grants a slot. ``note``
    receives the worker's log lines.
    """
    claimed = claim(folder, note)
    endpoint = resolve(Address(plan.host, 0))[0]
    write_secret(os.path.join(folder, b"token"), plan.tokens.encode())
    wildcard = "::" if endpoint.family == socket.AF_INET6 else "0.0.0.0"
    host = endpoint.place[0] if endpoint.is_loopback else wildcard
    first_port = chosen_data_port()  # each job and each worker of the engine has an agent, so ports may be in use
    server, data_port = open_data_port(folder, endpoint.family, host, first_port or DATA_PORT, or_next=True)
    ports = list[_DriversPort]()
    gates = list[SlotGate]()

    def make_link(loop: EventLoop, facts: Facts, owner: LinkOwner) -> SlotGate:
        def dial(
            connected: Callable[[AuthenticatedConnection], None], fail: Callable[[MrcoreError], None]
        ) -> _DriversPort:
            ports.append(_DriversPort(loop, Address(host, first_port or 0), folder, connected))
            return ports[0]

        gates.append(SlotGate(loop, facts, owner, dial, folder, engine.send_line, log))
        return gates[0]

    address = str(Address(plan.host, data_port))
    options = WorkerOptions(folder, plan.slots, plan.memory_bytes, None, (address,), note)
    worker = Worker(options, claimed, server, dialler_context(), make_link)
    greeting = Greeting(claimed.name, os.fsdecode(folder), data_port, ports[0].port)
    if log is not None:
        for record in log.take_over(claimed.name):
            if record.holder:
                file = HeldFile(str(record.id), record.output_bytes, record.output_check.to_bytes(8, "big"))
                worker.soon(functools.partial(worker.hold, file))
        for step in log.inherited_steps:
            server.serve(step, key_of(log.handover.secret, step), os.fsencode(log.folder))
        greeting = msgspec.structs.replace(greeting, log=str(log.path))
    engine.send_line(msgspec.json.encode(greeting))
    return RunningWorker(worker), gates[0]


def main(descriptor: int) -> None:
    """Runs an mrcore worker on a Dask or Ray node, until it is no longer needed.

    ``descriptor`` is a socket to the parent process, from which the configuration is read.
    """
    link = socket.socket(fileno=descriptor)
    link.set_inheritable(False)
    line = b""
    while not line.endswith(b"\n"):
        if not (data := link.recv(1 << 16)):
            return
        line += data
    plan = msgspec.json.decode(line, type=AgentPlan)
    loop = worker_pool().loop
    engine = _EngineEnd(link, loop)
    notes = collections.deque[str](maxlen=1)
    try:
        with temporary(os.fsencode(plan.tmp)) as work:
            log = None if plan.handover is None else AttemptLog(work.path, plan.handover)
            worker, gate = _start(plan, work.file("worker"), engine, notes.append, log)
            driver_seen = time.monotonic()
            while not engine.has_ended.wait(_POLL_S) and (log is None or log.path.exists()):
                if not worker.is_alive:
                    sys.exit(f"mrcore: {notes[0]}")  # the engine logs the stderr of its processes
                if gate.is_up:
                    driver_seen = time.monotonic()
                elif time.monotonic() - driver_seen > (plan.silence_s if log is None or log.is_empty else plan.keep_s):
                    break
            worker.close()
            loop.close()  # stop the attempts' processes before their files are deleted
    except MrcoreError as error:
        engine.send_line(
            msgspec.json.encode(Greeting(error=str(error), is_superseded=isinstance(error, SupersededError)))
        )
        engine.has_ended.wait(plan.silence_s)


if __name__ == "__main__":
    main(int(sys.argv[1]))
