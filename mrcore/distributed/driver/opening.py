"""Opens a driver's job at the coordinator, and ends one that a driver has left to the cluster."""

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
"""How long the coordinator may be silent at the start of a job."""
SILENCE_S = 3.0
"""After this time without any answer, the user is told what the job waits for."""
SETTLE_S = 4.0
LOOK_S = 0.25
"""How long workers may take to come that a job needs from the beginning, and the time between two looks."""
LEAVE_S = 5.0
"""How long a driver waits at most until the workers have stopped what they ran for it."""


def wait_until_open(opened: queue.SimpleQueue[JobOpened | MrcoreError], watcher: Watcher = NOBODY) -> JobOpened:
    """Waits until the coordinator has opened a job, and returns its answer.

    Args:
        opened: gets the answer, or errors of connections.
        watcher: is told why the job waits, once for each reason.

    Raises:
        MrcoreError: the coordinator did not answer in time, or trying again is of no use.
    """
    until = time.monotonic() + CONNECT_S
    last = MrcoreError("the coordinator does not answer")
    told = ""
    while (left := until - time.monotonic()) > 0:
        try:
            found = opened.get(timeout=min(left, SILENCE_S))
        except queue.Empty:
            found = last
        if isinstance(found, JobOpened):
            return found
        last = found
        if is_rejection(found) or isinstance(found, UsageError):  # it would be the same again
            break
        if str(found) != told:
            told = str(found)
            watcher.say(Noted("log", f"waiting for the coordinator: {told}"))
    raise last


def await_workers(cluster: Cluster, here: int) -> int:
    """Returns how many workers could run a job whose results are to be checked.

    If there are too few, it waits a little: a cluster that was just started has not heard of all of them yet.

    Args:
        here: how many there were when the job was opened.
    """
    until = time.monotonic() + SETTLE_S
    while here <= cluster.verify_tasks and time.monotonic() < until:
        time.sleep(LOOK_S)
        here = ask(cluster, AskView(), JobOpened, CONNECT_S).workers
    return here


def end_job(cluster: Cluster, name: str) -> bool:
    """Ends a job that no driver waits for, and removes its files from the workers.

    Args:
        name: of the job on the cluster.

    Returns:
        Whether the cluster still had something of it.

    Raises:
        MrcoreError: the coordinator did not answer in time.
    """
    loop = worker_pool().loop
    opened = queue.SimpleQueue[JobOpened | MrcoreError]()
    job = DriverJob(name, cluster, b"", loop, NOBODY, opened)  # it fetches nothing, so it needs no folder
    try:
        answer = wait_until_open(opened)
        loop.soon(lambda: job.leave(Keeping.ENDED, rests=False))
        job.left.wait(LEAVE_S)
        return bool(answer.steps)
    finally:
        loop.soon(job.close)
