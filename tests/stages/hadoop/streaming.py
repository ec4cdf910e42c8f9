"""``mrcore streaming`` as the tests run it."""

from __future__ import annotations

import contextlib
import os
import re
import shutil
import signal
import time
from pathlib import Path

from mrcore.cli.main import main
from tests.conftest import Done
from tests.stages.hadoop.jobs import FAILED, Counters, Job, read_parts

PATIENCE_S = 60
ONE_ATTEMPT = "-D mapreduce.map.maxattempts=1 -D mapreduce.reduce.maxattempts=1"


class Streaming:
    """Runs jobs whose programs have a folder for notes to the test, in the variable ``NOTES``.

    A program's process is known by that folder, in its environment or among its arguments. ``tail -f $NOTES/idle``
    hangs, and is known even if it has cleared its environment.
    """

    def __init__(self, shell) -> None:
        self.shell = shell
        self.output = shell.folder / "out"
        self.notes = shell.folder.parent / "notes"
        self.notes.mkdir()
        (self.notes / "idle").touch()
        shell.env["NOTES"] = os.fspath(self.notes)

    def run(self, job: Job, *options: str):
        return self.shell.run(*self._prepared(job), *options)

    def start(self, job: Job, *options: str):
        return self.shell.start(*self._prepared(job), *options)

    def _prepared(self, job: Job) -> list[str]:
        job.write_files(self.shell.folder)
        return ["streaming", *job.arguments()]

    def parts(self, job: Job, *options: str) -> dict[str, bytes]:
        """The output of a job that must succeed. It is removed, to make room for the next."""
        done = self.run(job, *options)
        assert done.status == 0, done.err.decode(errors="replace")
        parts = read_parts(self.output)
        shutil.rmtree(self.output)
        return parts

    def error(self, job: Job, *options: str) -> str:
        """The standard error of a job that must fail, and leave neither a result nor a process."""
        done = self.run(job, *options)
        text = done.err.decode(errors="replace")
        assert done.status > 0 and done.out == b"" and "internal error" not in text, text
        assert "\nTraceback" not in f"\n{text}", text  # that of a program is indented
        assert not (self.output / "_SUCCESS").exists() and not list(self.output.glob("part-*"))
        wait_until(lambda: not self.programs())
        return text

    def answer(self, job: Job, *options: str) -> str:
        done = self.run(job, *options)
        if done.status == 0:
            return job.answer(self.output, counters_in(done.err))
        assert done.err.startswith(b"mrcore") and b"Traceback" not in done.err and b"internal error" not in done.err, (
            done
        )
        assert not (self.output / "_SUCCESS").exists()
        print(done.err.decode(errors="replace"))  # for the report, if Hadoop has succeeded
        return FAILED

    def clear(self) -> None:
        """Removes the files and the output of the last job."""
        for path in self.shell.folder.iterdir():
            shutil.rmtree(path) if path.is_dir() else path.unlink()

    def noted(self, name: str) -> list[str]:
        """The lines that programs have appended to ``$NOTES/name``."""
        path = self.notes / name
        return path.read_text().splitlines() if path.exists() else []

    def programs(self, argument: Path | None = None) -> list[int]:
        """The living processes of the jobs, or only those with this argument."""
        mark = bytes(argument or self.notes)
        files = ["cmdline"] if argument else ["cmdline", "environ"]
        pids = []
        for name in filter(str.isdigit, os.listdir("/proc")):
            with contextlib.suppress(OSError):  # it has ended
                if any(mark in Path("/proc", name, file).read_bytes() for file in files):
                    pids.append(int(name))
        return pids

    def end_programs(self) -> list[int]:
        """Kills what the jobs have left, and returns it."""
        self.shell.gone()
        pids = self.programs()
        for pid in pids:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        return pids


class InProcess(Streaming):
    """Runs the command in this process, whose workers then stay for the next job."""

    def __init__(self, shell, capture) -> None:
        super().__init__(shell)
        self._capture = capture

    def run(self, job: Job, *options: str) -> Done:
        self._capture.readouterr()
        status = main([*self._prepared(job), *options, "--progress", "off"])
        return Done(status, *self._capture.readouterr(), 0)


def counters_in(errors: bytes) -> Counters:
    """Reads the counters that end the standard error of a job."""
    counters = {}
    group = ""
    for indent, text in re.findall(r"^(\t+)(.*)$", errors.decode(errors="replace").partition("Counters")[2], re.M):
        if indent == "\t":
            group = text
        else:
            name, _, value = text.rpartition("=")
            counters[group, name] = int(value)
    return counters


def wait_until(is_so) -> None:
    deadline = time.monotonic() + PATIENCE_S
    while not is_so():
        assert time.monotonic() < deadline, "what was waited for did not come"
        time.sleep(0.01)
