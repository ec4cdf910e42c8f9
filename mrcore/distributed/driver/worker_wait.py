"""Waits until a cluster has enough workers, for scripts that start both at once."""

from __future__ import annotations

import math
import time

from mrcore.base.notes import note, without_repeated_notes
from mrcore.distributed.builds import own_build
from mrcore.distributed.driver.cluster_place import cluster_at
from mrcore.distributed.driver.question import CONNECT_S, NOTE_S, ask
from mrcore.errors import MrcoreError, UsageError, WorkerLostError
from mrcore.plan.options import check_number
from mrcore.wire.handshake import is_rejection
from mrcore.wire.view_messages import AskView, View

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.plan.options import ClusterPlace

_WORKERS_MAX = 1 << 20
_PAUSE_S = 0.2
_ANSWER_S = 10.0
_CONNECT_S_MIN = 2.0  # so that a timeout of 0 still checks once
_READY = ("live", "avoided")  # the states of a worker that gets tasks


def wait_for_workers(place: ClusterPlace, count: int, timeout_s: float | None) -> int:
    """Returns the number of workers that can run this process's jobs, as soon as there are ``count``.

    The coordinator need not be up yet, nor its name resolve.

    Raises:
        WorkerLostError: the timeout has expired.
        MrcoreError: the coordinator refuses the token.
    """
    check_number("workers", count, 0, _WORKERS_MAX)
    is_number = isinstance(timeout_s, int | float) and not isinstance(timeout_s, bool)
    if timeout_s is not None and not (is_number and timeout_s >= 0):
        raise UsageError(f"invalid timeout: {timeout_s!r}: give a number of seconds, or None to wait indefinitely")
    cluster = cluster_at(place)
    deadline = math.inf if timeout_s is None else time.monotonic() + timeout_s
    note_at = time.monotonic() + NOTE_S
    printed: set[str] = set()
    workers = "a worker" if count == 1 else f"{count} workers"
    while True:
        connect_s = min(CONNECT_S, max(_CONNECT_S_MIN, deadline - time.monotonic()))
        try:
            with without_repeated_notes(printed):
                view = ask(cluster, AskView(), View, _ANSWER_S, connect_s=connect_s)
        except MrcoreError as error:
            if is_rejection(error):
                raise
            shortfall = str(error)
        else:
            ready = sum(worker.state in _READY and worker.build == own_build() for worker in view.workers)
            if ready >= count:
                return ready
            shortfall = f"{ready} ready: {_reason(view)}"
            if time.monotonic() >= note_at:
                with without_repeated_notes(printed):
                    note(f"waiting for {workers}: {shortfall}")
        if time.monotonic() >= deadline:
            raise WorkerLostError(f"gave up waiting for {workers} after {timeout_s:g} s: {shortfall}")
        time.sleep(_PAUSE_S)


def _reason(view: View) -> str:
    """Returns the most likely reason why too few workers are ready, or else general advice."""
    if view.refusals:
        return f"the coordinator refuses {view.refusals[0].worker}: {view.refusals[0].reason}"
    for worker in view.workers:
        if worker.state in _READY and worker.build != own_build():
            return f"{worker.name} has {worker.build}: install {own_build()} there"
    return "start more workers, see their logs, or wait longer"
