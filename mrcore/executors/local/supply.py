"""The interface between a job and whatever supplies its workers."""

from __future__ import annotations

from typing import Protocol

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from mrcore.executors.coordinator.session import Connection, Session
    from mrcore.executors.local.pool import ProcessEnvironment
    from mrcore.executors.local.worker_slot import WorkerSlot
    from mrcore.ids import AttemptId


class WorkerSupply(Protocol):
    """Keeps as many workers at work as a job wants; :class:`mrcore.executors.local.local_supply.LocalSupply` is one."""

    @property
    def workers(self) -> Mapping[str, WorkerSlot]:
        """The workers, by name."""
        ...

    def want(self, environment: ProcessEnvironment, processes: int, *, fresh: bool) -> None:
        """Sets what the next step needs of workers, and gives back those that are of no use to it.

        Args:
            environment: the one in which the workers must have been started.
            processes: how many there should be at least.
            fresh: whether they read a stream, which only a process that is started for it can do.
        """
        ...

    def start_missing(self) -> None:
        """Starts workers until there are as many as there should be.

        Raises:
            WorkerLostError: new workers end before they register.
            MrcoreError: the system has no room for another one.
        """
        ...

    def registered(self) -> None:
        """Notes that a worker has registered."""
        ...

    def look_after(self, now_ns: int) -> None:
        """Handles workers that are dead, silent, stuck or stopped; called several times a second."""
        ...

    def refuse(self, worker: str) -> None:
        """Ends a worker that breaks the protocol."""
        ...

    def release(self, *, kill: bool, part: Callable[[], None]) -> None:
        """Releases all workers, because the job is over.

        Args:
            kill: kill all workers, not only those that are busy.
            part: ends the coordinator, and so the connections.
        """
        ...


class WorkerRegistry(Protocol):
    """Where workers register: a coordinator, or what stands for it on a machine of a cluster."""

    def accept(self, connection: Connection, now_ns: int) -> Session: ...
    def receive(self, session: Session, data: bytes, now_ns: int) -> None: ...
    def close(self, session: Session, now_ns: int) -> None: ...
    def process_ended(self, session: Session, text: str, record: bytes, now_ns: int) -> None: ...
    def keep_alive(self, session: Session, running: Sequence[AttemptId], now_ns: int) -> None: ...

    def is_lost(self, worker: str) -> bool:
        """Whether a worker's lease has run out and the worker has not come back."""
        ...


class SupplyOwner(Protocol):
    """The job that workers work for."""

    def worker_ended(
        self, worker: str, attempts: Sequence[AttemptId], how: str, record: tuple[bytes, int] | None, *, wanted: bool
    ) -> None:
        """Reports that a worker has ended, and its attempts with it.

        Args:
            record: the record that it was at.
            wanted: whether the job did not need the worker any more.
        """
        ...
