"""The message by which a parent has its worker process work for a job, sent on their socket pair.

The parent, :mod:`mrcore.executors.worker_process`, sends one :class:`Attach` for each job. The process connects to that
job's coordinator, works until the connection ends, and sends an empty frame, :data:`FREE`, when it is free again.

Messages are marshalled, because both ends are this program under one interpreter, and a parent that starts processes
early then has little to load.
"""

from __future__ import annotations

import marshal

from mrcore.base.tuples import NamedTuple
from mrcore.wire.frames import encode_frame

FREE = encode_frame(b"")


class Attach(NamedTuple):
    """Work for a job.

    Attributes:
        folder: directory of the coordinator's socket, which is named ``socket``.
        files: directory of the job's files, where outputs go.
        token: the secret that proves that a worker belongs to the job.
        name: of the worker; no other worker of this job has had it.
        slots, memory_bytes: what the worker registers with.
        disk: the job's budget of intermediate files, as a :class:`mrcore.storage.intermediate.budget.DiskQuota`; None:
            it has none.
        disk_slot: the worker's slot in that budget while it works for the job.
        log: file for what users' functions print; empty: they print to where the process was started.
        cwd: the directory that relative paths start from; empty: the process stays in its own.
        has_functions: whether the job calls users' functions.
        is_apart: whether ``files`` is this machine's own; see :class:`mrcore.engine.environment.TaskEnv`.
        trace: of the job, as :data:`mrcore.base.ids.Trace`; None: it has none, or each attempt is told its span.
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
    """Decodes what :func:`encode_attach` wrote; only for bytes from our own parent."""
    return Attach(*marshal.loads(data))
