"""Runs a job to its end, and kills its processes on the way: disturb.py none|kills|resume TASKS COMMAND...

TASKS is the job's number of map tasks. The kills follow its progress, so that a slower machine does not get more.
"""

from __future__ import annotations

import contextlib
import os
import random
import signal
import subprocess
import sys
import time
from pathlib import Path

from mrcore import resources

WORKERS = 2
WORKER_KILLS = 10
RESUME_SHARE = 0.6


class Job:
    """A command that is run again after a kill."""

    def __init__(self, tasks: int, command: list[str]) -> None:
        self._tasks = tasks
        self._command = command
        self._marks = Path("marks").resolve()
        self._marks.mkdir()
        self._random = random.Random(1)
        self._first_start_s = time.monotonic()
        self.start()

    def start(self) -> None:
        self.process = subprocess.Popen(self._command, env=os.environ | {"MARKS": str(self._marks)}, process_group=0)

    def wait_for_share(self, share: float) -> None:
        """Waits until a share of the map tasks has started, and then for a random part of a task's time."""
        while (started := self._started()) < share * self._tasks:
            self._pause()
        # A task that is killed at its very start would lose no work. The estimate includes start-ups, so it is too long
        # for a small job, whose progress then ends the wait.
        task_s = WORKERS * (time.monotonic() - self._first_start_s) / started
        end_s = time.monotonic() + self._random.random() * task_s
        while time.monotonic() < end_s and self._started() <= started + WORKERS:
            self._pause()

    def kill_worker(self) -> None:
        while True:
            with contextlib.suppress(IndexError, ProcessLookupError):
                os.kill(self._random.choice(resources.children(self.process.pid)), signal.SIGKILL)
                return
            self._pause()

    def _started(self) -> int:
        return len(os.listdir(self._marks))

    def _pause(self) -> None:
        time.sleep(0.01)
        if self.process.poll() is not None:
            raise SystemExit(f"the job has ended with status {self.process.returncode} before its last kill")


def main(case: str, tasks: str, *command: str) -> int:
    job = Job(int(tasks), list(command))
    if case == "kills":
        for number in range(1, WORKER_KILLS + 1):
            job.wait_for_share(number / (WORKER_KILLS + 2))
            job.kill_worker()
            if number == WORKER_KILLS // 2:
                job.process.kill()
                job.process.wait()
                job.start()
    elif case == "resume":
        job.wait_for_share(RESUME_SHARE)
        os.killpg(job.process.pid, signal.SIGKILL)
        job.process.wait()
        job.start()
    return job.process.wait()


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
