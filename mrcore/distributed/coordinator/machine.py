"""What the process of a coordinator takes from its machine: the time, a thread, and the way to its log.

Coordinators that check each other must all do the same. They take these things from what they have agreed on
(:mod:`mrcore.distributed.pbft.cluster_machine`).
"""

from __future__ import annotations

import time
from typing import NamedTuple, Protocol

from mrcore.distributed.coordinator.port_checks import PortChecks
from mrcore.distributed.coordinator.task_reader import TaskReader
from mrcore.net.event_loop import EventLoop
from mrcore.net.process_clock import process_clock
from mrcore.net.write_thread import journal_writer

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.base.ids import AttemptId, LossReason
    from mrcore.executors.coordinator.coordinator import Batch, Coordinator
    from mrcore.storage.inputs.blobs import BlobStore
    from mrcore.wire.stamped_frames import Clock


class Time(Protocol):
    """The functions of these names in Python's module ``time``."""

    def monotonic(self) -> float: ...
    def monotonic_ns(self) -> int: ...
    def time_ns(self) -> int: ...


class Journal(Protocol):
    """See :class:`mrcore.net.write_thread.WriteThread`."""

    took_ns: int

    @property
    def is_writing(self) -> bool: ...
    def write(self, batch: Batch) -> None: ...
    def close(self) -> None: ...


class Ports(Protocol):
    """See :class:`mrcore.distributed.coordinator.port_checks.PortChecks`."""

    def check(self, worker: str, addresses: tuple[str, ...], then: Callable[[str], None]) -> None: ...
    def doubt(self, coordinator: Coordinator, output: AttemptId, reason: LossReason) -> None: ...


class TaskSource(Protocol):
    """See :class:`mrcore.distributed.coordinator.task_reader.TaskReader`."""

    def task(self, step: str, payload: bytes, stage: int, number: int) -> bytes: ...
    def forget(self, step: str) -> None: ...


class Machine(NamedTuple):
    """See the module.

    Attributes:
        open_journal: takes the loop, what writes a batch, and what is called on the loop after that.
    """

    time: Time
    clock: Clock
    loop: EventLoop
    ports: Ports
    tasks: TaskSource
    open_journal: Callable[[EventLoop, Callable[[Batch], None], Callable[[Batch, Exception | None], None]], Journal]


def own_machine(blobs: BlobStore) -> Machine:
    """Returns the machine on which this process runs, and starts the thread of its loop."""
    loop = EventLoop()
    return Machine(time, process_clock(), loop, PortChecks(loop), TaskReader(blobs), journal_writer)
