"""The process on a node of another engine that runs attempts: our own worker, to which the driver connects.

:class:`mrcore.distributed.dask_ray.node_end.NodeEnd` starts it, in a process of the engine, and has the other end of a
socket. The plan comes through that, and names of tasks that the engine is to run go back. When it ends, so does this
process, with all its children and files.
"""

from __future__ import annotations

import collections
import contextlib
import os
import select
import socket
import sys
import threading

import msgspec

from mrcore.distributed.dask_ray.slot_gate import SlotGate
from mrcore.distributed.worker.claim import claim
from mrcore.distributed.worker.start import RunningWorker, chosen_data_port, open_data_port
from mrcore.distributed.worker.worker import Worker, WorkerOptions
from mrcore.errors import MrcoreError
from mrcore.executors.local.pool import worker_pool
from mrcore.net.addresses import DATA_PORT, Address, resolve
from mrcore.net.certificates import own_certificate
from mrcore.net.listener import Listener, coordinator_greeting
from mrcore.net.port_tls import dialler_context
from mrcore.net.tcp import TcpConnection
from mrcore.net.tokens import TokenSource
from mrcore.storage.filesystem.secret_files import write_secret
from mrcore.storage.intermediate.workdir import temporary

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.distributed.worker.coordinator_link import Facts, LinkOwner
    from mrcore.net.event_loop import EventLoop
    from mrcore.net.greeting import Known, PeerConnection


_LOOK_S = 1.0


class AgentPlan(msgspec.Struct, frozen=True):
    """How to start the process: the first line that it hears, as JSON.

    Attributes:
        tmp: a folder for its own one.
        host: the address of this node for others.
        slots: how many attempts run at a time.
        memory_bytes: what these may hold together.
        tokens: as in a coordinator's file; the driver has the same.
    """

    tmp: str
    host: str
    slots: int
    memory_bytes: int
    tokens: str


class Greeting(msgspec.Struct, frozen=True):
    """The first line that the process says, as JSON.

    Attributes:
        name: of the worker.
        folder: its own, where tasks of the engine connect.
        data_port: where it gives outputs.
        port: where it waits for the driver.
        error: why it has ended already; empty: it has not.
    """

    name: str = ""
    folder: str = ""
    data_port: int = 0
    port: int = 0
    error: str = ""


class _DriversPort(Listener):
    """Stands in for what dials a coordinator: here, the driver dials, again after each break."""

    def __init__(self, loop: EventLoop, address: Address, folder: bytes, connected: Callable[[Known], None]) -> None:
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

    def _replace_last(self, known: Known) -> None:
        if self._last is not None:
            self._last.abort()
        self._last = known.connection
        self._connected(known)

    def turn_to(self, where: str) -> None:
        """Does nothing: there is one coordinator."""

    def again(self, least_s: float = 0.0) -> None:
        """Does nothing: it listens all the time."""


class _EngineEnd:
    """Our end of the connection to the engine's process.

    Attributes:
        has_ended: set when that process has ended, or has closed the connection.
    """

    def __init__(self, link: socket.socket, loop: EventLoop) -> None:
        link.setblocking(False)
        self.has_ended = threading.Event()
        self._loop = loop
        self._connection = TcpConnection(link, loop.watch)
        loop.soon(lambda: loop.watch(self._connection.fd, select.POLLIN, self._stir))

    def say(self, line: str | bytes) -> None:
        """Sends a line."""
        data = line.encode() if isinstance(line, str) else line
        self._loop.soon(lambda: self._send(data + b"\n"))

    def _send(self, data: bytes) -> None:
        with contextlib.suppress(OSError):  # `_stir` notices the end
            self._connection.send(data)

    def _stir(self, mask: int) -> None:
        if mask & select.POLLOUT:
            self._connection.go_on()
        if mask & ~select.POLLOUT and self._connection.receive() == b"":
            self._connection.close()
            self.has_ended.set()


def _start(plan: AgentPlan, folder: bytes, engine: _EngineEnd, note: Callable[[str], None]) -> RunningWorker:
    """Starts the worker, and greets. ``note`` hears what would be in a worker's log."""
    claimed = claim(folder, note)
    endpoint = resolve(Address(plan.host, 0))[0]
    write_secret(os.path.join(folder, b"token"), plan.tokens.encode())
    everywhere = "::" if endpoint.family == socket.AF_INET6 else "0.0.0.0"
    host = endpoint.place[0] if endpoint.is_loopback else everywhere
    first = chosen_data_port()  # each job and each worker of the engine has an agent, so ports may be in use
    server, data_port = open_data_port(folder, endpoint.family, host, first or DATA_PORT, or_next=True)
    ports = list[_DriversPort]()

    def make_link(loop: EventLoop, facts: Facts, owner: LinkOwner) -> SlotGate:
        def dial(connected: Callable[[Known], None], fail: Callable[[MrcoreError], None]) -> _DriversPort:
            ports.append(_DriversPort(loop, Address(host, first or 0), folder, connected))
            return ports[0]

        return SlotGate(loop, facts, owner, dial, folder, engine.say)

    address = str(Address(plan.host, data_port))
    options = WorkerOptions(folder, plan.slots, plan.memory_bytes, None, (address,), note)
    worker = RunningWorker(Worker(options, claimed, server, dialler_context(), make_link))
    engine.say(msgspec.json.encode(Greeting(claimed.name, os.fsdecode(folder), data_port, ports[0].port)))
    return worker


def main(descriptor: int) -> None:
    """Runs until the connection to the engine's process ends."""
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
            worker = _start(plan, work.file("worker"), engine, notes.append)
            while not engine.has_ended.wait(_LOOK_S):
                if not worker.is_alive:
                    sys.exit(f"mrcore: {notes[0]}")  # the engine keeps what its processes say
            worker.close()
            loop.close()  # the processes of attempts end before their files go
    except MrcoreError as error:
        engine.say(msgspec.json.encode(Greeting(error=str(error))))
        engine.has_ended.wait()


if __name__ == "__main__":
    main(int(sys.argv[1]))
