"""The message with which a parent assigns its worker process to a job, sent over their socket pair.

The parent (:mod:`mrcore.executors.worker_process`) sends one :class:`Attach` per job. The worker connects to that job's
coordinator, runs tasks until the connection ends, and then sends an empty frame, :data:`FREE`.

Messages use :mod:`marshal`, because both ends run this program under the same interpreter, and because a parent that
starts workers early then has little to import.
"""

from __future__ import annotations

import marshal

from mrcore.base.tuples import NamedTuple
from mrcore.wire.frames import encode_frame

FREE = encode_frame(b"")


class Attach(NamedTuple):
    """Assigns a worker process to a job.

    Attributes:
        folder: the directory of the coordinator's Unix socket, which is named ``socket``.
        files: the job's work directory, where outputs are written.
        token: the secret that authenticates the job's workers.
        name: the worker's name, which is never reused within the job.
        slots, memory_bytes: the capacity with which the worker registers.
        disk: the job's temporary disk budget, as the fields of a :class:`mrcore.storage.intermediate.budget.DiskQuota`,
            or None.
        disk_slot: the worker's accounting slot in that budget.
        log: the file that captures printed output of user functions; empty to keep the process's original stderr.
        cwd: the working directory; empty to leave it unchanged.
        has_functions: whether the job calls user functions.
        is_apart: whether ``files`` is local to this machine rather than shared; see
            :class:`mrcore.engine.environment.TaskEnv`.
        trace: the job's :data:`mrcore.base.ids.Trace`; None if it is not traced, or if each attempt is sent its own
            span.
    """

    folder: bytes
    files: bytes
    token: bytes
    name: str
    slots: int
    memory_bytes: int
    disk: tuple[bytes, int | None, str, bool] | None
    disk_slot: int
    log: bytes
    cwd: bytes
    has_functions: bool = True
    is_apart: bool = False
    trace: tuple[str, str, bool] | None = None


def encode_attach(attach: Attach) -> bytes:
    """Encodes the message."""
    return marshal.dumps(tuple(attach))


def decode_attach(data: bytes) -> Attach:
    """Decodes the output of :func:`encode_attach`. Only safe for trusted bytes from the parent process."""
    return Attach(*marshal.loads(data))
