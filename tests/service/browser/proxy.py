"""A proxy as Jupyter has one: it serves the service below a path, and knows no other."""

import contextlib
import http.client
import socket
import socketserver
import threading

PREFIX = "/user/x/proxy/7463"


class Proxy(socketserver.ThreadingTCPServer):
    """See the module.

    Attributes:
        buffers: whether it passes on only whole answers.
        paths: that browsers have asked for.
    """

    request_queue_size = 64

    def __init__(self, port, *, buffers):
        super().__init__(("127.0.0.1", 0), _Passing)
        self.port = port
        self.buffers = buffers
        self.paths = []
        self.url = f"http://127.0.0.1:{self.server_address[1]}{PREFIX}"
        self._sockets = []
        self._is_closed = False
        self._thread = threading.Thread(target=self.serve_forever, args=(0.02,))
        self._thread.start()

    def watch(self, connection):
        """Sees to it that no thread waits at a connection when the proxy closes."""
        self._sockets.append(connection)
        if self._is_closed:
            connection.shutdown(socket.SHUT_RDWR)

    def close(self):
        self.shutdown()
        self._thread.join()
        self._is_closed = True
        for connection in list(self._sockets):
            with contextlib.suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)
        self.server_close()


class _Passing(socketserver.StreamRequestHandler):
    def handle(self):
        with contextlib.suppress(OSError):  # a browser leaves whenever it likes
            self.server.watch(self.connection)
            if len(words := self.rfile.readline().decode().split()) == 3:
                self._pass(words[0], words[1], http.client.parse_headers(self.rfile))

    def _pass(self, method, path, headers):
        self.server.paths.append(path)
        if not path.startswith(f"{PREFIX}/"):
            self.wfile.write(b"HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")
            return
        lines = [f"{name}: {value}" for name, value in headers.items() if name.lower() != "connection"]
        head = "\r\n".join([f"{method} {path.removeprefix(PREFIX)} HTTP/1.1", *lines, "Connection: close", "", ""])
        with socket.create_connection(("127.0.0.1", self.server.port)) as service:
            self.server.watch(service)
            service.sendall(head.encode() + self.rfile.read(int(headers.get("Content-Length", 0))))
            pieces = iter(lambda: service.recv(1 << 16), b"")
            for piece in [b"".join(pieces)] if self.server.buffers else pieces:
                self.wfile.write(piece)
