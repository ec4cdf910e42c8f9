"""Waits for the coordinator to open a job, and ends jobs that were detached."""

from __future__ import annotations

import queue
import time

from mrcore.distributed.driver.driver_job import DriverJob
from mrcore.distributed.driver.question import ask
from mrcore.errors import MrcoreError, UsageError
from mrcore.executors.base import NOBODY
from mrcore.executors.job_events import Noted
from mrcore.executors.local.pool import worker_pool
from mrcore.wire.driver_messages import JobOpened, Keeping
from mrcore.wire.handshake import is_rejection
from mrcore.wire.view_messages import AskView

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.distributed.driver.driver_job import Cluster
    from mrcore.executors.job_events import Watcher

CONNECT_S = 30.0
"""How long a starting job waits for the coordinator to respond."""
SILENCE_S = 3.0
"""After this long without a reply, the user is notified that the job is waiting."""
SETTLE_S = 4.0
WORKER_POLL_S = 0.25
"""How long to wait for the workers that a verified job needs, and the polling interval during that wait."""
LEAVE_S = 5.0
"""The longest time that a leaving driver waits for the workers to stop its attempts."""


def wait_until_open(opened: queue.SimpleQueue[JobOpened | MrcoreError], watcher: Watcher = NOBODY) -> JobOpened:
    """Waits until the coordinator has opened a job, and returns its answer.

    Args:
        opened: receives the coordinator's reply, or connection errors.
        watcher: is notified once of each reason for waiting.

    Raises:
        MrcoreError: the coordinator did not answer in time, or the error is permanent.
    """
    deadline = time.monotonic() + CONNECT_S
    last_error = MrcoreError("the coordinator does not answer")
    reported = ""
    while (remaining_s := deadline - time.monotonic()) > 0:
        try:
            reply = opened.get(timeout=min(remaining_s, SILENCE_S))
        except queue.Empty:
            reply = last_error
        if isinstance(reply, JobOpened):
            return reply
        last_error = reply
        if is_rejection(reply) or isinstance(reply, UsageError):  # a retry would fail the same way
            break
        if str(reply) != reported:
            reported = str(reply)
            watcher.say(Noted("log", f"waiting for the coordinator: {reported}"))
    raise last_error


def await_workers(cluster: Cluster, worker_count: int) -> int:
    """Returns the number of workers that can run a job with result verification.

    If there are too few, waits briefly, because the workers of a new cluster may not all have registered yet.

    Args:
        worker_count: the number of workers when the job was opened.
    """
    deadline = time.monotonic() + SETTLE_S
    while worker_count <= cluster.verify_tasks and time.monotonic() < deadline:
        time.sleep(WORKER_POLL_S)
        worker_count = ask(cluster, AskView(), JobOpened, CONNECT_S).workers
    return worker_count


def end_job(cluster: Cluster, name: str) -> bool:
    """Ends a job that no driver waits for, and removes its files from the workers.

    Args:
        name: the job's name on the cluster.

    Returns:
        Whether the cluster still had any of the job's steps.

    Raises:
        MrcoreError: the coordinator did not answer in time.
    """
    loop = worker_pool().loop
    opened = queue.SimpleQueue[JobOpened | MrcoreError]()
    job = DriverJob(name, cluster, b"", loop, NOBODY, opened)  # it fetches nothing, so it needs no directory
    try:
        answer = wait_until_open(opened)
        loop.soon(lambda: job.leave(Keeping.ENDED, rests=False))
        job.left.wait(LEAVE_S)
        return bool(answer.steps)
    finally:
        loop.soon(job.close)
