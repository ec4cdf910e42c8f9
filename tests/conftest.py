"""What the tests share: a text that is hard to count, and the command as a user starts it."""

from __future__ import annotations

import contextlib
import gc
import os
import random
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import NamedTuple

import pytest
import reference
from hypothesis import HealthCheck, settings
from warm_command import WarmCommand

import mrcore

MARK = "MRCORE_TEST_MARK"
_HOME = os.getcwd()
pytest_plugins = [
    "soak_counts",
    "extended_tier",
    "last_skipped",
    "leftovers",
    "loaded_modules",
    "through_cluster",
    "without_extras",
]
pytest.register_assert_rewrite("mrcore.testing.executor_contract", "mrcore.testing.store_contract")

# The suite plays the same examples each time; `make soak` draws others, and forty times as many.
# How long drawing takes says something about the machine only.
_UNTIMED = {"deadline": None, "suppress_health_check": [HealthCheck.too_slow]}
settings.register_profile("suite", max_examples=50, derandomize=True, database=None, **_UNTIMED)
settings.register_profile("soak", max_examples=2000, print_blob=True, **_UNTIMED)
if "few_examples" not in sys.modules:  # the sanitizers have their own
    settings.load_profile("suite")


def pytest_configure() -> None:
    """Undoes what the shell that started us may have done, and gives the history of jobs a place of its own.

    A shell's background jobs ignore Ctrl-C, and so would the commands that the tests interrupt.
    """
    os.environ["XDG_STATE_HOME"] = tempfile.mkdtemp(prefix="state-of-tests-")
    os.environ["AWS_EC2_METADATA_DISABLED"] = "true"  # a stray s3:// URL must not make botocore ask for credentials
    os.environ["MRCORE_SPLIT_ADVICE"] = "0"  # whether a function is slow depends on the machine
    os.environ["MRCORE_STRICT_REPLAY"] = "1"  # or kill tests would not notice nondeterminism in mrcore itself
    # The HTTP client of huggingface_hub passes this timeout to epoll, which refuses more than 24 days.
    if float(os.environ.get("HF_HUB_ETAG_TIMEOUT", "0")) > 86_400:
        os.environ["HF_HUB_ETAG_TIMEOUT"] = "86400"
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) is signal.SIG_IGN:
            signal.signal(number, signal.default_int_handler if number == signal.SIGINT else signal.SIG_DFL)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_teardown(item: pytest.Item) -> Iterator[None]:
    """A test leaves the current folder as it was: in one that is removed, all tests behind it would fail."""
    yield
    try:
        here = os.getcwd()
    except FileNotFoundError:
        here = "a folder that is gone"
    if here != _HOME:
        os.chdir(_HOME)
        pytest.fail(f"{item.nodeid} left the process in {here}")


@pytest.hookimpl(wrapper=True)
def pytest_collection() -> Iterator[None]:
    """Suspends garbage collection: nearly all objects that test collection creates stay alive."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.enable()


def pytest_collection_finish() -> None:
    """Ten thousand tests are a million objects, which no garbage collection need go through again."""
    gc.collect()
    gc.freeze()


def pytest_unconfigure() -> None:
    """Removes that place."""
    shutil.rmtree(os.environ["XDG_STATE_HOME"], ignore_errors=True)


def make_text(size: int, seed: int = 1) -> bytes:
    """About ``size`` bytes of words: frequent and rare ones, long ones, NULs, CRLF and bytes that are not UTF-8."""
    rng = random.Random(seed)
    common = [rng.randbytes(rng.randint(1, 9)).hex().encode() for _ in range(200)]
    odd = [b"\0", b"a", b"a\0", b"a\0\0", b"\xff\xfe", b"\xc3\xa9t\xc3\xa9", b"x" * 15, b"x" * 16, b"y" * 70_000]
    gaps = [b" ", b" ", b"\n", b"\r\n", b"\t", b"  ", b"\x0b", b"\x0c"]
    pieces = []
    total = 0
    while total < size:
        kind = rng.random()
        word = rng.choice(common) if kind < 0.7 else b"%x" % rng.getrandbits(40) if kind < 0.999 else rng.choice(odd)
        pieces += [word, rng.choice(gaps)]
        total += len(word) + 1
    return b"".join(pieces[:-1])  # no final newline


def count_lines(data: bytes, tokenizer: str = "whitespace", lower: bool = False, min_count: int = 1) -> bytes:
    """What wordcount prints for ``data``, in plain Python."""
    counts = Counter(reference.tokenize(data, tokenizer, lower))
    return b"".join(b"%s\t%d\n" % (word, counts[word]) for word in sorted(counts) if counts[word] >= min_count)


@pytest.fixture(scope="session")
def text() -> bytes:
    return make_text(300_000)


@pytest.fixture(scope="session")
def counted(text: bytes) -> bytes:
    return count_lines(text)


@pytest.fixture(scope="session", name="count_lines")
def count_lines_fixture() -> Callable[..., bytes]:
    return count_lines


class Done(NamedTuple):
    """How a command ended."""

    status: int
    out: bytes
    err: bytes
    seconds: float

    @property
    def err_after_resuming(self) -> bytes:
        """Standard error without the note in which a resumed job says what it has kept."""
        return re.sub(rb"^mrcore: note: .*: resuming( from the store)?: .*\n", b"", self.err, count=1, flags=re.M)

    def failed(self, status: int, *said: str) -> bool:
        """One clear line, the right status, nothing on standard output; asserts, so that a failure shows why."""
        assert self.status == status, self
        assert self.out == b""
        err = self.err_after_resuming
        assert err.startswith(b"mrcore: ") and err.endswith(b"\n") and err.count(b"\n") == 1, self.err
        for words in said:
            assert words in self.err.decode(), self.err
        return True


@pytest.fixture(scope="session", autouse=True)
def _no_closing_line_in_this_process() -> Iterator[None]:
    """Keeps a command that a test calls in this process from printing a summary because the machine is slow."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("mrcore.cli.jobs.foreground.LONG_JOB_S", float("inf"))
        yield


def _without_closing_line(err: bytes) -> bytes:
    """On a busy machine any job may be long, and end with a line; ``tests/cli/jobs/test_foreground.py`` is about
    that.
    """
    closing_line = rb"^mrcore: .*: [0-9,]+ records?, [0-9,]+ bytes, in [0-9 .mins]+(; .* fell back to Python)?\n"
    return re.sub(closing_line, b"", err, flags=re.MULTILINE)


class Shell:
    """Runs the command in a folder of its own, with a place for temporary files that must end up empty."""

    def __init__(self, folder: Path, warm: WarmCommand) -> None:
        self._warm = warm
        self._sessions: set[int] = set()
        self.folder = folder / "here"
        self.tmp = folder / "tmp"
        self.folder.mkdir()
        self.tmp.mkdir()
        self._mark = f"{os.getpid()}-{time.monotonic_ns()}"
        root = os.path.dirname(os.path.dirname(os.path.abspath(mrcore.__file__)))
        self.env = {**os.environ, "PYTHONPATH": root, "TMPDIR": os.fspath(self.tmp), MARK: self._mark}
        self.command = [sys.executable, "-P", "-m", "mrcore"]
        self._usual = self.command

    def start(self, *args: str | bytes, prefix: Sequence[str] = (), **how: object) -> subprocess.Popen[bytes]:
        """Starts ``mrcore ARGS``, in a session and process group of its own."""
        how = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE} | how
        return subprocess.Popen(
            [*prefix, *self.command, *args], cwd=self.folder, env=self.env, start_new_session=True, **how
        )

    def wait_for_stderr(self, process: subprocess.Popen[bytes], timeout: float) -> bytes:
        """Waits for a started command to end, and returns its standard error without the summary of a long job."""
        _, err = process.communicate(timeout=timeout)
        return _without_closing_line(err)

    def run(
        self,
        *args: str | bytes,
        stdin_bytes: bytes | None = None,
        timeout: float = 60,
        real: bool = False,
        **how: object,
    ) -> Done:
        """Runs ``mrcore ARGS`` to its end: as a fork of the warm process, see :mod:`warm_command`.

        A process of its own interpreter, as :meth:`start` starts it, costs fifty times as much. ``real`` asks for one;
        so does anything in ``how`` beyond the standard descriptors, or a variable that decides how Python starts.
        """
        start = time.monotonic()
        how = {"stdin": subprocess.DEVNULL if stdin_bytes is None else subprocess.PIPE} | how
        how |= {name: subprocess.PIPE for name in ("stdout", "stderr") if name not in how}
        if real or len(how) > 3 or self.command != self._usual or not self._warm.stands_for(self.env):
            return self._run_real(args, stdin_bytes, timeout, how)
        command = self._warm.start(args, os.fspath(self.folder), self.env, **how)
        self._sessions.add(command.pid)
        status, out, err = command.communicate(stdin_bytes or b"", timeout)
        return Done(status, out, _without_closing_line(err), time.monotonic() - start)

    def _run_real(
        self, args: Sequence[str | bytes], stdin_bytes: bytes | None, timeout: float, how: dict[str, object]
    ) -> Done:
        start = time.monotonic()
        with self.start(*args, **how) as process:
            try:
                out, err = process.communicate(stdin_bytes, timeout)
            except BaseException:
                process.kill()
                raise
        return Done(process.returncode, out or b"", _without_closing_line(err or b""), time.monotonic() - start)

    def sh(self, script: str, timeout: float = 60) -> Done:
        """Runs a shell script in which ``mrcore`` is the command."""
        start = time.monotonic()
        define = 'mrcore() { "$PYTHON" -P -m mrcore "$@"; }\n'
        done = subprocess.run(
            ["bash", "-c", define + script],
            cwd=self.folder,
            env={**self.env, "PYTHON": sys.executable},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            timeout=timeout,
            check=False,
        )
        return Done(done.returncode, done.stdout, _without_closing_line(done.stderr), time.monotonic() - start)

    def write(self, name: str | bytes, content: bytes) -> str | bytes:
        """Writes a file into the folder; its name."""
        with open(os.path.join(os.fsencode(self.folder), os.fsencode(name)), "wb") as file:
            file.write(content)
        return name

    def processes(self) -> list[int]:
        """Living processes that come from commands of this shell."""
        return [int(pid) for pid in os.listdir("/proc") if pid.isdigit() and self._is_ours(pid)]

    def _is_ours(self, pid: str) -> bool:
        try:
            with open(f"/proc/{pid}/stat", "rb") as file:
                state, _, _, session = file.read().rpartition(b")")[2].split()[:4]
            with open(f"/proc/{pid}/environ", "rb") as file:  # of a fork of the warm process it is that one's
                marked = f"{MARK}={self._mark}".encode() in file.read().split(b"\0")
        except OSError:
            return False
        return state != b"Z" and (marked or int(session) in self._sessions)

    def gone(self, seconds: float = 2) -> bool:
        """Whether no process is left, now or very soon."""
        end = time.monotonic() + seconds
        while self.processes() and time.monotonic() < end:
            time.sleep(0.01)
        return not self.processes()


@pytest.fixture(scope="session")
def warm_command() -> Iterator[WarmCommand]:
    """The warm process behind :meth:`Shell.run`."""
    root = os.path.dirname(os.path.dirname(os.path.abspath(mrcore.__file__)))
    with contextlib.closing(WarmCommand({**os.environ, "PYTHONPATH": root})) as warm:
        yield warm


@pytest.fixture
def shell(tmp_path: Path, warm_command: WarmCommand) -> Iterator[Shell]:
    here = Shell(tmp_path, warm_command)
    yield here
    left = here.processes()
    for pid in left:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
    assert left == []
    assert os.listdir(here.tmp) == []


@pytest.fixture
def tried_again_at_once(monkeypatch: pytest.MonkeyPatch) -> None:
    """A task that failed on this machine is tried again at once: no pause, which doubles each time."""
    from mrcore.executors.local import executor as local_executor
    from mrcore.executors.local import job as local_job
    from mrcore.scheduler.spec import JobOptions

    monkeypatch.setattr(local_executor, "JobOptions", lambda **how: JobOptions(**how | {"backoff_ns": 0}))
    monkeypatch.setattr(local_job, "TICK_S", 0.01)


@pytest.fixture
def small_disk(tmp_path: Path) -> Iterator[Path]:
    """A file system of 2 MiB; skips where mounting is not allowed."""
    disk = tmp_path / "disk"
    disk.mkdir()
    if (
        os.geteuid()
        or subprocess.run(
            ["mount", "-t", "tmpfs", "-o", "size=2m", "tmpfs", disk], capture_output=True, check=False
        ).returncode
    ):
        pytest.skip("mounting needs root")
    yield disk
    subprocess.run(["umount", "-l", disk], check=True)
