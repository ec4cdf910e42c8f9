"""The backend of a coordinator that leads a Raft group: its log is final when a quorum has it.

The coordinator has a thread of its own, and the group another one, so that heartbeats go on while the coordinator
works. All calls between the two are passed on.
"""

from __future__ import annotations

import queue
import time
from typing import Protocol

from mrcore.cluster.clocks.interval import IntervalClock
from mrcore.distributed.raft.replica import Decided, encode_decided, encode_image
from mrcore.executors.coordinator.replicated_log import DeposedError
from mrcore.storage.journals.journal import Recovery

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

    from mrcore.distributed.driver.submissions import TaskBlob
    from mrcore.distributed.raft.raft_runner import RaftRunner
    from mrcore.distributed.raft.replica import Replica
    from mrcore.net.event_loop import EventLoop
    from mrcore.net.greeting import Known, PeerConnection
    from mrcore.storage.inputs.blobs import BlobStore
    from mrcore.wire.view_messages import SeenLog

ENTRY_BYTES = 1 << 20
"""Records go into one entry up to this size, so that heartbeats get through between entries."""


LOOK_S = 1.0  # between two looks whether the group still has a thread


class Leader(Protocol):
    """The group, as long as this coordinator leads it. All calls but ``spread`` are made on the thread of its loop.

    Attributes:
        loop: has the thread.
        runner: has the node.
        blobs: of this coordinator.
        addresses: where others connect.
    """

    loop: EventLoop
    runner: RaftRunner
    blobs: BlobStore
    addresses: tuple[str, ...]

    def propose(self, term: int, data: Sequence[bytes], told: Callable[[int], None]) -> None:
        """Appends entries. Calls ``told`` with the index of the last one when they are final; 0: they may not be."""
        ...

    def compact(self, term: int, index: int, data: bytes) -> None: ...
    def read(self, term: int, told: Callable[[int], None]) -> None: ...
    def describe(self) -> SeenLog: ...
    def spread(self, step: str, blobs: Sequence[TaskBlob], told: Callable[[], None]) -> None: ...


class RaftLog:
    """See :class:`mrcore.executors.coordinator.replicated_log.ReplicatedLog`.

    Args:
        leader: see there.
        term: in which it leads. What comes later than that does nothing.
        replica: what the log has come to. It belongs to this object from now on.
        secret: of the cluster.
        clock: by how much this machine's clock may be wrong.
    """

    linger_s = 0.1

    def __init__(self, leader: Leader, term: int, replica: Replica, secret: bytes, clock: IntervalClock) -> None:
        self._leader = leader
        self.term = term
        self._secret = secret
        self._clock = clock
        self._is_secret_new = not replica.secret
        self._time_ns = replica.time_ns
        self._index = 0
        self.size = 0
        self.ledger = replica.ledger
        self.recovery = Recovery(1, None, [], 0)

    def append(self, records: Iterable[bytes]) -> None:
        """Returns when a quorum has the records."""
        entries = list[bytes]()
        some = list[bytes]()
        size = 0
        for record in records:
            some.append(record)
            size += len(record)
            if size >= ENTRY_BYTES:
                entries.append(self._entry(some))
                some = []
                size = 0
        if some:
            entries.append(self._entry(some))
        if not entries:
            return
        done: queue.SimpleQueue[int] = queue.SimpleQueue()
        self._leader.loop.soon(lambda: self._leader.propose(self.term, entries, done.put))
        index = -1
        while index < 0:
            try:
                index = done.get(timeout=LOOK_S)
            except queue.Empty:
                index = index if self._leader.loop.is_alive else 0
        if not index:
            raise DeposedError("another coordinator leads")
        self._index = index
        self._is_secret_new = False
        self.size += sum(map(len, entries))

    def _entry(self, records: list[bytes]) -> bytes:
        self._time_ns = max(self._time_ns, self._clock.now(time.time_ns()).latest_ns)
        return encode_decided(Decided(self._time_ns, tuple(records), self._secret if self._is_secret_new else b""))

    def compact(self, snapshot: bytes) -> bool:
        """Replaces the records by a snapshot on this coordinator. The others make their own."""
        index = self._index
        data = encode_image(self._time_ns, self._secret, snapshot)
        self._leader.loop.soon(lambda: self._leader.compact(self.term, index, data))
        self.size = 0
        return True

    def close(self) -> None:
        """Does nothing: the group has the log."""

    def abandon(self) -> None:
        """Does nothing: the group has the log."""


class RaftBackend:
    """See the module, and :class:`mrcore.distributed.coordinator.backend.CoordinatorBackend`.

    Args:
        leader: see there.
        log: of the group.
        secret: of the cluster.

    Attributes:
        admit: takes a connection, on the thread of the coordinator; None until it listens.
    """

    def __init__(self, leader: Leader, log: RaftLog, secret: bytes) -> None:
        self._leader = leader
        self._log = log
        self.blobs = leader.blobs
        self.secret = secret
        self.addresses = leader.addresses
        self.count_voters()
        self._loop: EventLoop
        self._admit: Callable[[Known], None] | None = None
        self._passed: list[PeerConnection] = []  # those that the coordinator has got

    def count_voters(self) -> None:
        """Notes what must hold so that nothing is lost; on the thread of the group. Only voters help with that."""
        node = self._leader.runner.node
        size = min(len(node.log.group.voters), len(node.log.group_at(node.commit).voters))  # a change may be on its way
        self.safe = f"while at most {(size - 1) // 2} of {size} coordinators are down or cut off"

    def open_log(self) -> RaftLog:
        """Returns the log."""
        return self._log

    def listen(self, loop: EventLoop, admit: Callable[[Known], None]) -> None:
        """Takes connections that the group passes on."""
        self._loop = loop
        self._admit = admit

    def pass_on(self, known: Known) -> None:
        """Gives the coordinator a connection of a worker or a driver; on the thread of the group."""
        admit = self._admit
        if admit is None:  # it has stopped listening
            known.connection.abort()
            return
        self._passed = [one for one in self._passed if one.end is None]
        self._passed.append(known.connection)
        known.connection.move(self._loop.watch)
        self._loop.soon(lambda: admit(known))

    def spread(self, step: str, blobs: Sequence[TaskBlob], told: Callable[[], None]) -> None:
        """Waits until a quorum has the blobs."""
        self._leader.spread(step, blobs, lambda: self._loop.soon(told))

    def confirm(self, told: Callable[[SeenLog | None], None]) -> None:
        """Has a quorum say that this coordinator still leads. If it does not, ``told`` is never called."""

        def answer(index: int) -> None:
            if index:
                log = self._leader.describe()
                self._loop.soon(lambda: told(log))

        self._leader.loop.soon(lambda: self._leader.read(self._log.term, answer))

    def stop_listening(self) -> None:
        """Takes no more connections."""
        self._admit = None

    def leave(self) -> None:
        """Breaks off what the coordinator has left open: it may have ended before it took a connection."""
        for connection in self._passed:
            connection.abort()
