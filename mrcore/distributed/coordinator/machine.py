"""The environment of a coordinator: its clocks, event loop, port checks, task source and journal writer.

PBFT replicas must behave identically, so they replace these with deterministic versions that are driven by the agreed
log (:mod:`mrcore.distributed.pbft.cluster_machine`).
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
    """The clock functions of Python's ``time`` module that a coordinator uses."""

    def monotonic(self) -> float: ...
    def monotonic_ns(self) -> int: ...
    def time_ns(self) -> int: ...


class Journal(Protocol):
    """Writes batches of records asynchronously, like :class:`mrcore.net.write_thread.WriteThread`."""

    took_ns: int

    @property
    def is_writing(self) -> bool: ...
    def write(self, batch: Batch) -> None: ...
    def close(self) -> None: ...


class Ports(Protocol):
    """Probes workers' data ports, like :class:`mrcore.distributed.coordinator.port_checks.PortChecks`."""

    def check(self, worker: str, addresses: tuple[str, ...], then: Callable[[str], None]) -> None: ...
    def verify_unreachable(self, coordinator: Coordinator, output: AttemptId, reason: LossReason) -> None: ...


class TaskSource(Protocol):
    """Supplies encoded tasks, like :class:`mrcore.distributed.coordinator.task_reader.TaskReader`."""

    def task(self, step: str, payload: bytes, stage: int, number: int) -> bytes: ...
    def forget(self, step: str) -> None: ...


class Machine(NamedTuple):
    """The services of a coordinator's environment that PBFT replaces with deterministic versions.

    Attributes:
        open_journal: creates the journal writer from the loop, a function that writes a batch, and a callback that runs
            on the loop after each write.
    """

    time: Time
    clock: Clock
    loop: EventLoop
    ports: Ports
    tasks: TaskSource
    open_journal: Callable[[EventLoop, Callable[[Batch], None], Callable[[Batch, Exception | None], None]], Journal]


def own_machine(blobs: BlobStore) -> Machine:
    """Returns the real environment of this process, and starts its event loop thread."""
    loop = EventLoop()
    return Machine(time, process_clock(), loop, PortChecks(loop), TaskReader(blobs), journal_writer)
