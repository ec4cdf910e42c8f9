"""A TCP proxy on loopback, in front of one loopback server, with which tests make outages."""

from __future__ import annotations

import contextlib
import socket
import threading
from collections.abc import Iterator
from typing import Self


class TcpProxy:
    """Passes bytes in both directions, from its construction until :meth:`close`. Subclasses override :meth:`relay`."""

    def __init__(self, upstream_port: int, port: int = 0) -> None:
        self._upstream = ("127.0.0.1", upstream_port)
        self._listener = socket.create_server(("127.0.0.1", port))
        self.port = self._listener.getsockname()[1]
        self._is_down = False
        self._lock = threading.Lock()
        self._sockets: list[socket.socket] = []
        self._threads: list[threading.Thread] = []
        self._acceptor = threading.Thread(target=self._accept, daemon=True)
        self._acceptor.start()

    @contextlib.contextmanager
    def outage(self) -> Iterator[None]:
        """Ends all connections, and during the block each new one."""
        with self._lock:
            self._is_down = True
            _shut_down(*self._sockets)
        try:
            yield
        finally:
            self._is_down = False

    def relay(self, source: socket.socket, target: socket.socket, *, is_request: bool) -> None:
        """Passes on one direction of a connection. When it returns or raises OSError, the connection ends."""
        while data := source.recv(1 << 16):
            target.sendall(data)

    def close(self) -> None:
        _shut_down(self._listener)
        self._acceptor.join()
        _shut_down(*self._sockets)
        for thread in self._threads:
            thread.join()
        for one in (self._listener, *self._sockets):
            one.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                client = self._listener.accept()[0]
                with self._lock:
                    self._connect(client)

    def _connect(self, client: socket.socket) -> None:
        server = None
        if not self._is_down:
            with contextlib.suppress(OSError):
                server = socket.create_connection(self._upstream)
        if server is None:
            client.close()
            return
        self._sockets += [client, server]
        for source, target in ((client, server), (server, client)):
            source.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self._threads.append(
                threading.Thread(target=self._run, args=(source, target, source is client), daemon=True)
            )
            self._threads[-1].start()

    def _run(self, source: socket.socket, target: socket.socket, is_request: bool) -> None:
        with contextlib.suppress(OSError):
            self.relay(source, target, is_request=is_request)
        _shut_down(source, target)


def _shut_down(*sockets: socket.socket) -> None:
    """Unlike closing, this wakes a blocked thread, and works although a forked child has a copy of the socket."""
    for one in sockets:
        with contextlib.suppress(OSError):
            one.shutdown(socket.SHUT_RDWR)
