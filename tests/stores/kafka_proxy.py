"""A proxy in front of the broker that knows where Kafka's requests begin, and makes faults at single ones.

::

    with KafkaProxy.of(kafka) as proxy:             # clients connect to kafka.proxied_brokers
        late = proxy.hold(END_TXN)                  # the client sees its connection break, and retries
        ...
        late.wait()                                 # until the request has come
        late.deliver()                              # the broker gets it only now

Each fault happens once, at the next request of a kind, or after ``skip`` of them. It works only without TLS.
"""

from __future__ import annotations

import collections
import contextlib
import socket
import struct
import threading
from collections.abc import Callable
from typing import Self

from tests.stores.tcp_proxy import TcpProxy

PRODUCE = 0
FETCH = 1
METADATA = 3
OFFSET_FETCH = 9
FIND_COORDINATOR = 10
INIT_PRODUCER_ID = 22
ADD_PARTITIONS_TO_TXN = 24
ADD_OFFSETS_TO_TXN = 25
END_TXN = 26
TXN_OFFSET_COMMIT = 28
WAIT_S = 300  # a fault may restart the broker, which takes over a minute on a busy machine


class Fault:
    """What happens to one request.

    Attributes:
        request: its bytes, once it has come.
    """

    def __init__(self, api_key: int, skip: int, act: Callable[[bytes], bool], send: Callable[[bytes], bytes]) -> None:
        self.api_key = api_key
        self.skip = skip
        self.act = act  # returns whether the request goes on to the broker; if not, the connection ends
        self.change_response: Callable[[bytes], bytes] | None = None
        self.request = b""
        self.happened = threading.Event()
        self._send = send

    def wait(self) -> None:
        """Waits until the fault has happened."""
        assert self.happened.wait(WAIT_S), f"no request with the API key {self.api_key} has come"

    def deliver(self) -> bytes:
        """Gives a held request to the broker, and returns the answer, which no client gets."""
        self.wait()
        return self._send(self.request)


class KafkaProxy(TcpProxy):
    """Passes requests one by one.

    Attributes:
        counts: how many requests have come, by API key.
    """

    def __init__(self, upstream_port: int, port: int = 0) -> None:
        self.counts = collections.Counter[int]()
        self._faults: list[Fault] = []
        self._faults_lock = threading.Lock()
        super().__init__(upstream_port, port)

    @classmethod
    def of(cls, kafka) -> Self:
        """Returns the proxy at ``kafka.proxied_brokers``."""
        return cls(kafka._ports["behind_proxy"], kafka._ports["proxy"])

    def hold(self, api_key: int, skip: int = 0) -> Fault:
        """Keeps a request from the broker, until :meth:`Fault.deliver` if ever, and ends its connection."""
        return self._add(api_key, skip, lambda request: False)

    def lose_response(self, api_key: int, skip: int = 0) -> Fault:
        """Lets the broker serve a request, and ends the connection instead of answering."""
        return self.after(api_key, lambda: None, skip)

    def before(self, api_key: int, call: Callable[[], object], skip: int = 0) -> Fault:
        """Calls a function while a request and the rest of its connection wait, and then passes the request on."""

        def act(request: bytes) -> bool:
            call()
            return True

        return self._add(api_key, skip, act)

    def after(self, api_key: int, call: Callable[[], object], skip: int = 0) -> Fault:
        """Lets the broker serve a request, calls a function, and ends the connection instead of answering."""

        def act(request: bytes) -> bool:
            self._send(request)
            call()
            return False

        return self._add(api_key, skip, act)

    def change_response(self, api_key: int, change: Callable[[bytes], bytes]) -> Fault:
        """Lets the broker serve a request, and gives the client what a function makes of the response."""
        fault = Fault(api_key, 0, lambda request: True, self._send)
        fault.change_response = change
        with self._faults_lock:
            self._faults.append(fault)
        return fault

    def relay(self, source: socket.socket, target: socket.socket, *, is_request: bool) -> None:
        if not is_request:
            super().relay(source, target, is_request=False)
            return
        while request := _read_frame(source):
            fault = self._fault_for(struct.unpack_from(">h", request, 4)[0])
            if fault is not None:
                fault.request = request
                try:
                    if not fault.act(request):
                        return
                finally:
                    fault.happened.set()
                if fault.change_response is not None:
                    source.sendall(fault.change_response(self._send(request)))
                    continue
            target.sendall(request)

    def _add(self, api_key: int, skip: int, act: Callable[[bytes], bool]) -> Fault:
        fault = Fault(api_key, skip, act, self._send)
        with self._faults_lock:
            self._faults.append(fault)
        return fault

    def _fault_for(self, api_key: int) -> Fault | None:
        with self._faults_lock:
            self.counts[api_key] += 1
            waiting = [fault for fault in self._faults if fault.api_key == api_key]
            due = next((fault for fault in waiting if fault.skip <= 0), None)
            for fault in waiting:
                fault.skip -= 1
            if due is not None:
                self._faults.remove(due)
            return due

    def _send(self, request: bytes) -> bytes:
        """Sends a request on a connection of its own, since the client's may have ended, and returns the answer."""
        with contextlib.closing(socket.create_connection(self._upstream, WAIT_S)) as connection:
            connection.sendall(request)
            return _read_frame(connection)


def _read_frame(source: socket.socket) -> bytes:
    """Returns a request or response with the size before it; nothing if the connection ends first."""
    frame = bytearray()
    size = 4
    while len(frame) < size:
        if not (data := source.recv(min(size - len(frame), 1 << 20))):
            return b""
        frame += data
        if len(frame) == 4:
            size += struct.unpack(">i", frame)[0]
    return bytes(frame)
