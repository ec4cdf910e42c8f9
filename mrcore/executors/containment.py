"""Limits how much memory users' functions may map in a worker process.

The system's limit of data (RLIMIT_DATA) counts everything in a process: interpreter, engine and functions. Where a task
says how much its functions take, the limit is that amount on top of what the process had when they were loaded, and
follows what the engine maps. Elsewhere it is a ceiling for the whole process, so that a function that takes too much
does not bring down the machine.

At the limit, Python raises MemoryError with a traceback and the current record. RLIMIT_AS would count mapped input, and
without any limit the kernel's OOM killer would choose the victim.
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
"""Added to what the task says: for modules that functions import, and what Python and the engine hold beside sort
buffers."""
SOURCE_BYTES = 384 << 20
"""Each of the two clients of Kafka has three threads, and one for each broker that it asks. A stack has 8 MiB."""


def _stores_bytes() -> int:
    """Returns what requests to stores may map later: stacks, also of a library's thread for each core, and blocks."""
    if "mrcore.storage.stores.read_ahead" not in sys.modules:
        return 0
    from mrcore.storage.stores.read_ahead import BLOCK_MAX, BLOCKS
    from mrcore.storage.stores.request_threads import STACK_BYTES, THREADS_MAX

    return THREADS_MAX * STACK_BYTES + len(os.sched_getaffinity(0)) * (2 << 20) + BLOCKS * BLOCK_MAX


def _sources_bytes() -> int:
    """Returns what the reader of a source of messages may map later: the stacks of its threads, and its buffers."""
    return SOURCE_BYTES if SOURCES_VARIABLE in os.environ else 0


class Container:
    """The memory limit of this process, from a job's first task with users' functions on."""

    def __init__(self) -> None:
        self._before_bytes = 0

    def contain(self, code: Code) -> None:
        """Sets the limit; to be called when the functions are loaded and before any is called."""
        if code.memory:
            self._before_bytes = self._before_bytes or resources.data_bytes() - mapped_bytes()
            limit_others(self._before_bytes + code.memory + LOADED_BYTES + _stores_bytes() + _sources_bytes())
            return
        limit_others(0)
        if code.ceiling:
            hard = resource.getrlimit(resource.RLIMIT_DATA)[1]
            soft = code.ceiling if hard == resource.RLIM_INFINITY else min(code.ceiling, hard)
            resource.setrlimit(resource.RLIMIT_DATA, (soft, hard))
