"""The ``mrcore`` command as a program that prints which tasks do work, and signals itself in the middle of its job.

    python killed_driver.py SIGNAL COUNT ARGUMENT...

The signal comes when COUNT tasks are committed; with ``all``, before the output is.
"""

import os
import signal
import subprocess
import sys
import tempfile
from typing import NamedTuple

COPY_BYTES_MAX = 10_000  # in place of the limit of S3


class Run(NamedTuple):
    """Names of tasks."""

    began: set
    committed: set


def start_driver(arguments, tmp, kill_after, how, *, cwd, env):
    command = [sys.executable, "-P", __file__, str(int(how)), str(kill_after), *arguments]
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    return subprocess.Popen(command, cwd=cwd, env=env | {"TMPDIR": os.fspath(tmp)}, text=True, **pipes)


def run_driver(*arguments, cwd, env, kill_after="never", how=signal.SIGKILL):
    """Runs this program with a new, empty temporary directory, which goes with it."""
    with tempfile.TemporaryDirectory() as tmp, start_driver(arguments, tmp, kill_after, how, cwd=cwd, env=env) as job:
        try:
            stdout, stderr = job.communicate(timeout=400)
        finally:
            job.kill()
    assert job.returncode in ((0,) if kill_after == "never" else (-how, 128 + how)), stderr
    events = [line.partition(" ") for line in stdout.splitlines()]
    return Run(*[{task for kind, _, task in events if kind == wanted} for wanted in Run._fields])


def main(how, count):
    from mrcore.cli.entry import entry
    from mrcore.executors.job_events import AttemptBegan, AttemptEnded
    from mrcore.runtime.job_control import JobControl
    from mrcore.runtime.job_scope import JobScope
    from mrcore.storage.stores import lease
    from mrcore.storage.stores.s3 import S3

    say = JobControl.say
    committed = []
    stdout = os.dup(1)  # some commands redirect it

    def watched(control, event):
        if isinstance(event, AttemptBegan):
            os.write(stdout, f"began {event.attempt.task_name}\n".encode())
        if isinstance(event, AttemptEnded) and event.outcome == "committed":
            os.write(stdout, f"committed {event.attempt.task_name}\n".encode())
            committed.append(event.attempt)
            if str(len(committed)) == count:
                os.kill(os.getpid(), how)
        say(control, event)

    JobControl.say = watched
    if count == "all":
        JobScope.commit = lambda *arguments: os.kill(os.getpid(), how)
    S3.copy_bytes_max = COPY_BYTES_MAX
    # so that the next run takes over at once
    lease.RENEW_S = 600
    lease.EXPIRY_S = 0.02
    lease._POLL_S = 0.01
    entry()


if __name__ == "__main__":
    main(int(sys.argv.pop(1)), sys.argv.pop(1))
