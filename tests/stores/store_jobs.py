"""What the tests of outputs in stores share: commands that can be signalled, and outputs as dictionaries."""

import contextlib
import os
import signal
import subprocess
import sys

from tests.conftest import Done

QUICK_LEASE = """\
import mrcore as mr
from mrcore.storage.stores import lease
lease.RENEW_S, lease.EXPIRY_S, lease._POLL_S = 600, 0.02, 0.01

def job(inputs):
    return mr.read_csv(inputs)
"""
"""A job that copies rows. It never renews its lease, and takes over that of another job at once."""


def rows(count, first=0):
    return b"k,n\n" + b"".join(b"%c,%d\n" % (97 + number % 3, number) for number in range(first, first + count))


def stored(server, folder):
    """Returns the objects under a prefix by their names, except ``_identity``, which says how the job was run."""
    names = [key.removeprefix(f"{folder}/") for key in server.keys(f"{folder}/")]
    return {name: server.get(f"{folder}/{name}") for name in names if name != "_identity"}


def local(folder):
    """Returns the same for a directory."""
    files = [path for path in folder.rglob("*") if path.is_file() and path.name != "_identity"]
    return {path.relative_to(folder).as_posix(): path.read_bytes() for path in files}


def without_leases(output):
    """After a takeover, one lease stays for the earlier holder to find."""
    leases = [name for name in output if name.startswith("_work/lease-")]
    assert len(leases) <= 1 and all(b'"is_free": true' in output[name] for name in leases), leases
    return {name: content for name, content in output.items() if name not in leases}


def succeed(shell, *arguments):
    done = shell.run(*arguments)
    assert done.status == 0, done
    return done


def python(shell, program, *arguments):
    """Runs a program in the shell's folder, and returns what it prints."""
    shell.write("program.py", program.encode())
    done = subprocess.run(
        [sys.executable, "program.py", *arguments],
        cwd=shell.folder,
        env=shell.env,
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    return done.stdout


class Running:
    """A command in the background, as a fork of the warm process. The end of its context kills it."""

    def __init__(self, shell, *arguments, **variables):
        streams = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
        self._command = shell._warm.start(arguments, os.fspath(shell.folder), shell.env | variables, **streams)
        self.pid = self._command.pid
        self._done = None
        shell._sessions.add(self.pid)

    def signal(self, number=signal.SIGKILL):
        """Sends a signal to all its processes."""
        if self._done is None:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self.pid, number)

    def wait(self):
        if self._done is None:
            try:
                self._done = Done(*self._command.communicate(b"", 120), 0)
            except BaseException:  # it has killed the command
                self._done = Done(-signal.SIGKILL, b"", b"", 0)
                raise
        return self._done

    def __enter__(self):
        return self

    def __exit__(self, *error):
        self.signal()
        self.wait()


def is_upload(request):
    """Whether a request uploads a part, or a piece of one."""
    name = request.path.rpartition("/")[2]
    return request.method == "PUT" and len(name) == 36 and name.endswith(".tmp")


def is_delete(request):
    return request.method == "DELETE" or "delete" in request.query


def is_copy(request):
    """Whether a request copies a part, and not the probe that precedes the work."""
    return request.copy_source is not None and "/.probe." not in request.path


def puts(name):
    return lambda request: request.method == "PUT" and request.path.endswith(name)
