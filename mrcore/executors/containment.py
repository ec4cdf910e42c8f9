"""Limits the memory that user functions can allocate in a worker process.

RLIMIT_DATA covers the whole process: the interpreter, the engine and user functions. If a task declares how much memory
its functions need, the limit is that amount plus the size of the process when they were loaded, and it tracks the
engine's own mappings. Otherwise the limit is a fixed ceiling for the process, so that a runaway function cannot bring
down the machine.

At the limit, Python raises MemoryError, which is reported with a traceback and the current record. RLIMIT_AS is
unsuitable because it counts memory-mapped input. With no limit, the kernel's OOM killer would choose which process to
kill.
"""

from __future__ import annotations

import os
import resource
import sys

from mrcore import resources
from mrcore.kernels.base.memory import limit_others, mapped_bytes
from mrcore.storage.inputs.attachments import SOURCES_VARIABLE

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.spec import Code

LOADED_BYTES = 64 << 20
"""Headroom above a task's declared memory.

It covers imported modules, and the memory of the interpreter and the engine other than sort buffers.
"""
SOURCE_BYTES = 384 << 20
"""Headroom for a message source. Each of two Kafka clients has three threads plus one per broker, with 8 MiB stacks."""


def _stores_bytes() -> int:
    """Returns the memory headroom for object store requests, or 0 if no store is in use.

    It covers the stacks of the request threads and of one library thread per core, and the read-ahead blocks.
    """
    if "mrcore.storage.stores.read_ahead" not in sys.modules:
        return 0
    from mrcore.storage.stores.read_ahead import BLOCK_MAX, BLOCKS
    from mrcore.storage.stores.request_threads import STACK_BYTES, THREADS_MAX

    return THREADS_MAX * STACK_BYTES + len(os.sched_getaffinity(0)) * (2 << 20) + BLOCKS * BLOCK_MAX


def _sources_bytes() -> int:
    """Returns the memory headroom for a message source's thread stacks and buffers, or 0 if the job has none."""
    return SOURCE_BYTES if SOURCES_VARIABLE in os.environ else 0


class MemoryLimiter:
    """Manages this process's memory limit, starting with a job's first task that has user functions."""

    def __init__(self) -> None:
        self._baseline_bytes = 0

    def contain(self, code: Code) -> None:
        """Sets the memory limit. Call this after loading the user functions and before calling any of them."""
        if code.memory:
            self._baseline_bytes = self._baseline_bytes or resources.data_bytes() - mapped_bytes()
            limit_others(self._baseline_bytes + code.memory + LOADED_BYTES + _stores_bytes() + _sources_bytes())
            return
        limit_others(0)
        if code.ceiling:
            hard = resource.getrlimit(resource.RLIMIT_DATA)[1]
            soft = code.ceiling if hard == resource.RLIM_INFINITY else min(code.ceiling, hard)
            resource.setrlimit(resource.RLIMIT_DATA, (soft, hard))
