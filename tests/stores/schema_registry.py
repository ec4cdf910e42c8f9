"""A schema registry on loopback, with those routes of Confluent's REST API that its serializers and mrcore use."""

from __future__ import annotations

import base64
import contextlib
import http.server
import json
import threading
from urllib.parse import unquote, urlsplit

from tests.net.ports import reserved_port


class SchemaRegistry:
    """A context manager. With an ``ssl.SSLContext`` it speaks TLS.

    Attributes:
        login: ``user:password`` that it demands, if any.
        fault: answers in its place, if it is set: a status, or a function that gets the request's handler.
        requests: the path and the Authorization header of each GET.
    """

    def __init__(self, tls=None):
        self._tls = tls
        self._port = reserved_port()
        self.url = f"http{'s' if tls else ''}://127.0.0.1:{self._port}"
        self.login = None
        self.fault = None
        self.requests = []
        self.schemas = []
        self.subjects = {}

    def __enter__(self):
        self._server = http.server.ThreadingHTTPServer(("127.0.0.1", self._port), _Handler)
        self._server.registry = self
        self._server.handle_error = lambda *_: None  # clients hang up
        if self._tls:
            self._server.socket = self._tls.wrap_socket(self._server.socket, server_side=True)
        threading.Thread(target=self._server.serve_forever, args=(0.01,), daemon=True).start()
        return self

    def __exit__(self, *_):
        self._server.shutdown()
        self._server.server_close()

    @contextlib.contextmanager
    def stopped(self):
        """Refuses connections during a block."""
        self.__exit__()
        try:
            yield
        finally:
            self.__enter__()

    def register(self, subject, schema, **more):
        """Adds a version to a subject, and returns the schema's ID. ``more`` has references and schemaType."""
        entry = {"schema": schema if isinstance(schema, str) else json.dumps(schema), **more}
        if entry not in self.schemas:
            self.schemas.append(entry)
        schema_id = self.schemas.index(entry) + 1
        if schema_id not in self.subjects.setdefault(subject, []):
            self.subjects[subject].append(schema_id)
        return schema_id

    def _version(self, subject, version):
        schema_id = self.subjects[subject][version - 1]
        return {"subject": subject, "version": version, "id": schema_id, **self.schemas[schema_id - 1]}

    def answer(self, path, posted):
        match [unquote(part) for part in urlsplit(path).path.split("/")[1:]]:
            case ["schemas", "ids", number] if 0 < int(number) <= len(self.schemas):
                return 200, self.schemas[int(number) - 1]
            case ["schemas", "ids", _]:
                return 404, {"error_code": 40403, "message": "Schema not found"}
            case ["subjects", subject, "versions"] if posted:
                schema_id = self.register(subject, **{name: value for name, value in posted.items() if value})
                return 200, self._version(subject, self.subjects[subject].index(schema_id) + 1)
            case ["subjects", subject, *_] if subject not in self.subjects:
                return 404, {"error_code": 40401, "message": "Subject not found"}
            case ["subjects", subject, "versions", "latest"]:
                return 200, self._version(subject, len(self.subjects[subject]))
            case ["subjects", subject, "versions", number] if 0 < int(number) <= len(self.subjects[subject]):
                return 200, self._version(subject, int(number))
            case ["subjects", _, "versions", _]:
                return 404, {"error_code": 40402, "message": "Version not found"}
        return 404, {"error_code": 404, "message": "HTTP 404 Not Found"}


class _Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.server.registry.requests.append((self.path, self.headers["Authorization"]))
        self._serve(None)

    def do_POST(self):
        self._serve(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))

    def _serve(self, posted):
        registry = self.server.registry
        fault = registry.fault
        login = registry.login and f"Basic {base64.b64encode(registry.login.encode()).decode()}"
        if callable(fault):
            fault(self)
        elif fault:
            self.reply(fault, {"error_code": fault, "message": "a fault"})
        elif login and self.headers["Authorization"] != login:
            self.reply(401, {"error_code": 401, "message": "Unauthorized"})
        else:
            self.reply(*registry.answer(self.path, posted))

    def reply(self, status, body, headers=None):
        data = body if isinstance(body, bytes) else json.dumps(body).encode()
        self.send_response(status)
        own = {"Content-Type": "application/vnd.schemaregistry.v1+json", "Content-Length": str(len(data))}
        for name, value in (own | (headers or {})).items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(data)

    def log_message(self, *_):
        pass
