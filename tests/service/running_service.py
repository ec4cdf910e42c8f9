"""A real ``mrcore serve`` with a folder of its own, and requests as curl would send them."""

import contextlib
import http.client
import json
import os
import signal
import subprocess
import sys
import time
from typing import NamedTuple

import mrcore
from mrcore.resources import processes_with
from tests.net.ports import reserved_port

TEXT = b"to be or not to be\n"
COUNTS = b"be\t2\nnot\t1\nor\t1\nto\t2\n"
HELD = b'''\
import os
import time

import mrcore as mr


class Held(mr.MapReduce):
    """Counts words. It notes each run and each record, and waits at the word `hold` until a file is there."""

    combine = mr.Sum()

    def __init__(self, marks):
        self.marks = marks
        self.note("runs")

    def note(self, name, text=b""):
        with open(f"{self.marks}.{name}", "ab") as file:
            file.write(text + b"\\n")

    def map(self, record, ctx):
        self.note("records", record)
        print("at", record.decode())
        ctx.log("said " + record.decode())
        while record == b"hold" and not os.path.exists(f"{self.marks}.go"):
            time.sleep(0.02)
        if record == b"fail":
            raise ValueError("<b>no good</b>")
        for word in record.split():
            yield word.decode(), 1
'''


def wait_for(find):
    """Returns the first answer that is true; the test's time limit ends that."""
    while not (found := find()):
        time.sleep(0.02)
    return found


class Answer(NamedTuple):
    status: int
    headers: http.client.HTTPMessage
    body: bytes

    @property
    def json(self):
        return json.loads(self.body)

    def is_problem(self, status, code, *said):
        """Asserts, so that a failure shows why."""
        assert (self.status, self.headers["Content-Type"]) == (status, "application/problem+json"), self
        assert (self.json["status"], self.json["code"]) == (status, code), self
        assert "\n" not in self.json["detail"] and all(words in self.json["detail"] for words in said), self
        return True


class RunningService:
    """See the module.

    Attributes:
        data: the folder that jobs may use. It has the file ``text``.
        state: the service's state directory.
        link: signs a browser in, once.
        token: of its owner.
        env: for commands that are to see the same history.
    """

    def __init__(self, folder, *options, state=None, code=""):
        self.folder = folder
        self.data = folder / "data"
        self.options = options
        self.code = code
        self.data.mkdir(exist_ok=True)
        (self.data / "text").write_bytes(TEXT)
        home = state or folder / "state"
        self._mark = f"{os.getpid()}-{time.monotonic_ns()}"
        self.state = home / "mrcore" / "service"
        root = os.path.dirname(os.path.dirname(mrcore.__file__))
        self.env = {**os.environ, "XDG_STATE_HOME": str(home), "PYTHONPATH": root, "SERVICE_OF_TEST": self._mark}
        self.env["TMPDIR"] = str(folder)  # jobs are killed in the end, and leave what they have there
        self.port = reserved_port()
        self.tls = None
        self.start()

    def start(self):
        """Starts the service; after a stop, at the same port. ``code`` runs before it, to change its constants."""
        words = ["serve", "--listen", f"127.0.0.1:{self.port}", "--allow", self.data, *self.options]
        with open(self.folder / "service.log", "ab") as log:
            self.process = subprocess.Popen(
                [sys.executable, "-P", "-c", f"{self.code}\nfrom mrcore.cli.entry import entry\nentry()", *words],
                env=self.env,
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=log,
            )
        with self.process.stdout as out:
            self.link = out.readline().decode().strip()
        assert self.link, self.log
        self.url = (self.state / "lock").read_text()
        self.token = (self.state / "token").read_text().strip()

    @property
    def log(self):
        return (self.folder / "service.log").read_text()

    def stop(self, number=signal.SIGTERM):
        """Ends the service, but not its jobs; returns its exit status."""
        self.process.send_signal(number)
        return self.process.wait()

    def close(self):
        """Ends the service and all its jobs."""
        self.stop(signal.SIGKILL)
        while left := processes_with(f"SERVICE_OF_TEST={self._mark}"):
            for pid in left:
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
            time.sleep(0.01)
        assert "internal error" not in self.log and "Traceback" not in self.log, self.log

    def connect(self):
        if self.tls is not None:
            return contextlib.closing(http.client.HTTPSConnection("127.0.0.1", self.port, context=self.tls))
        return contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port))

    def ask(self, method, path, body=None, *, token="", headers=()):
        """Sends a request; a path without a slash is below ``/api/v1/``. ``token=None`` sends none."""
        sent = {} if token is None else {"Authorization": f"Bearer {token or self.token}"}
        if isinstance(body, dict):
            body = json.dumps(body)
            sent = sent | {"Content-Type": "application/json"}
        with self.connect() as connection:
            connection.request(method, path if path[0] == "/" else f"/api/v1/{path}", body, sent | dict(headers))
            with connection.getresponse() as response:
                return Answer(response.status, response.headers, response.read())

    def get(self, path, **how):
        answer = self.ask("GET", path, **how)
        assert answer.status == 200, answer
        return answer.json

    def submit(self, token="", **job):
        """Submits a job, by default a word count of ``text``; returns its ID."""
        answer = self.ask("POST", "jobs", {"verb": "wordcount", "inputs": ["text"]} | job, token=token)
        assert answer.status == 202, answer
        return answer.json["id"]

    def held_job(self, marks, lines=("hold",), **more):
        """Returns the submission of :data:`HELD`, with a map task for each line. Its files are ``data/MARKS.*``."""
        (self.data / marks).mkdir()
        for number, line in enumerate(lines):
            (self.data / marks / str(number)).write_text(f"{line}\n")
        return {
            "verb": "run",
            "file": "held.py",
            "bundle": self.ask("POST", "blobs", HELD).json["blob"],
            "inputs": [marks],
            "arguments": [str(self.data / marks)],
            "resources": {"workers": 1},
            "options": {"split": "file", "max-attempts": 1, "speculation": "off"},
        } | more

    def marks(self, marks, name):
        path = self.data / f"{marks}.{name}"
        return path.read_text().splitlines() if path.exists() else []

    def hold(self, marks, lines=("hold",), **more):
        """Submits such a job, and returns its ID when it waits."""
        identity = self.submit(**self.held_job(marks, lines, **more))
        wait_for(lambda: "hold" in self.marks(marks, "records"))
        return identity

    def release(self, marks):
        (self.data / f"{marks}.go").touch()

    def ended(self, identity):
        """Returns a job when lists have its end."""
        find = f"jobs?search={identity}&state="
        wait_for(
            lambda: (
                (state := self.get(f"jobs/{identity}")["state"]) not in ("queued", "running")
                and self.get(find + state)["total"]
            )
        )
        return self.get(f"jobs/{identity}")

    def new_token(self, name, scope):
        return self.ask("POST", "tokens", {"name": name, "scope": scope}).json["token"]

    def command(self, *words, **how):
        """Runs ``mrcore WORDS`` in ``data``, as the user of the service."""
        return self.python("-m", "mrcore", *words, **how)

    def python(self, *words, **how):
        how = {"env": self.env, "cwd": self.data, "capture_output": True, "stdin": subprocess.DEVNULL} | how
        return subprocess.run([sys.executable, "-P", *map(str, words)], check=False, **how)

    @contextlib.contextmanager
    def listen(self, query="", *, token="", headers=()):
        """Yields an iterator of server-sent events: their ID, kind and data."""
        with self.connect() as connection:
            sent = ({} if token is None else {"Authorization": f"Bearer {token or self.token}"}) | dict(headers)
            connection.request("GET", f"/api/v1/stream?{query}", headers=sent)
            with connection.getresponse() as response:
                yield _events(response)


def _events(response):
    fields = {}
    for line in response:
        name, _, value = line.decode().rstrip("\n").partition(": ")
        fields[name] = value
        if name == "data":
            yield fields["id"], fields["event"], json.loads(value)
