"""A real HTTP endpoint that takes OpenTelemetry's requests."""

import gzip
import http.server
import threading

from mrcore.runtime.trace.export import TraceExport
from tests.telemetry.made_records import parse_request, spans_in


class SmallCollector(http.server.ThreadingHTTPServer):
    """See the module; a context manager.

    Attributes:
        answers: the bytes of the next answers; after them it takes all.
        taken: path, headers and body of each request that it has taken.
        may_answer: it waits for this before each answer.
    """

    daemon_threads = False

    def __init__(self, tls=None):
        super().__init__(("127.0.0.1", 0), _Handler)
        if tls is not None:
            self.socket = tls.wrap_socket(self.socket, server_side=True)
        self.url = f"{'https' if tls else 'http'}://127.0.0.1:{self.server_address[1]}"
        self.answers = []
        self.taken = []
        self.may_answer = threading.Event()
        self.may_answer.set()
        self._thread = threading.Thread(target=self.serve_forever, args=(0.01,))
        self._thread.start()

    def __exit__(self, *error):
        self.may_answer.set()
        await_exports()
        self.shutdown()
        self._thread.join()
        self.server_close()

    def handle_error(self, request, client_address):
        """A sender may have given up."""

    def requests(self):
        await_exports()
        return [parse_request(body, headers["content-type"]) for _, headers, body in self.taken]

    def spans(self):
        return spans_in(*self.requests())


class _Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers["content-length"]))
        self.server.may_answer.wait()
        if self.server.answers:
            self.wfile.write(self.server.answers.pop(0))
            return
        is_packed = self.headers["content-encoding"] == "gzip"
        self.server.taken.append((self.path, self.headers, gzip.decompress(body) if is_packed else body))
        self.wfile.write(b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")


def await_exports():
    """Waits until the jobs of this process have sent or given up all spans."""
    for thread in threading.enumerate():
        if isinstance(thread, TraceExport):
            thread.join()
