"""The backend of a coordinator that leads a Raft group. A record is committed once a quorum has it.

The coordinator's server and the Raft node run on separate threads, so that heartbeats continue while the server is
busy. Calls between them are posted to each other's event loops.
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
    from mrcore.net.greeting import AuthenticatedConnection, PeerConnection
    from mrcore.storage.inputs.blobs import BlobStore
    from mrcore.wire.view_messages import SeenLog

ENTRY_BYTES = 1 << 20
"""Records go into one entry up to this size, so that heartbeats get through between entries."""


LIVENESS_POLL_S = 1.0  # how often a blocked append checks that the Raft thread is alive


class Leader(Protocol):
    """The Raft node as the leader's server uses it. All methods except ``replicate_blobs`` must run on its loop thread.

    Attributes:
        loop: the Raft event loop.
        runner: drives the Raft node.
        blobs: this coordinator's blob store.
        addresses: the addresses that peers connect to.
    """

    loop: EventLoop
    runner: RaftRunner
    blobs: BlobStore
    addresses: tuple[str, ...]

    def propose(self, term: int, data: Sequence[bytes], on_done: Callable[[int], None]) -> None:
        """Appends entries, and calls back with the last index once committed, or with 0 if leadership is lost."""
        ...

    def compact(self, term: int, index: int, data: bytes) -> None: ...
    def read(self, term: int, on_done: Callable[[int], None]) -> None: ...
    def describe(self) -> SeenLog: ...
    def replicate_blobs(self, step: str, blobs: Sequence[TaskBlob], on_done: Callable[[], None]) -> None: ...


class RaftLog:
    """A :class:`mrcore.executors.coordinator.replicated_log.ReplicatedLog` that commits through Raft.

    Args:
        leader: the Raft node.
        term: the term in which it leads. Calls have no effect once that term is over.
        replica: the state built from the committed entries. This object takes ownership of it.
        secret: the cluster secret.
        clock: bounds the error of this machine's clock.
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
        """Appends records, and blocks until a quorum has them. Raises DeposedError if leadership is lost."""
        entries = list[bytes]()
        batch = list[bytes]()
        size = 0
        for record in records:
            batch.append(record)
            size += len(record)
            if size >= ENTRY_BYTES:
                entries.append(self._entry(batch))
                batch = []
                size = 0
        if batch:
            entries.append(self._entry(batch))
        if not entries:
            return
        results: queue.SimpleQueue[int] = queue.SimpleQueue()
        self._leader.loop.soon(lambda: self._leader.propose(self.term, entries, results.put))
        index = -1
        while index < 0:
            try:
                index = results.get(timeout=LIVENESS_POLL_S)
            except queue.Empty:
                index = index if self._leader.loop.is_alive else 0
        if not index:
            raise DeposedError("this coordinator is no longer the leader")
        self._index = index
        self._is_secret_new = False
        self.size += sum(map(len, entries))

    def _entry(self, records: list[bytes]) -> bytes:
        """Encodes records as one log entry, with an upper bound of the current time and any new cluster secret."""
        self._time_ns = max(self._time_ns, self._clock.now(time.time_ns()).latest_ns)
        return encode_decided(Decided(self._time_ns, tuple(records), self._secret if self._is_secret_new else b""))

    def compact(self, snapshot: bytes) -> bool:
        """Replaces the records with a snapshot on this coordinator. Followers take their own snapshots."""
        index = self._index
        data = encode_image(self._time_ns, self._secret, snapshot)
        self._leader.loop.soon(lambda: self._leader.compact(self.term, index, data))
        self.size = 0
        return True

    def close(self) -> None:
        """Does nothing, because the Raft node owns the log."""

    def abandon(self) -> None:
        """Does nothing, because the Raft node owns the log."""


class RaftBackend:
    """The :class:`mrcore.distributed.coordinator.backend.CoordinatorBackend` of a Raft leader, for one term.

    Args:
        leader: the Raft node.
        log: the replicated log.
        secret: the cluster secret.
    """

    def __init__(self, leader: Leader, log: RaftLog, secret: bytes) -> None:
        self._leader = leader
        self._log = log
        self.blobs = leader.blobs
        self.secret = secret
        self.addresses = leader.addresses
        self.count_voters()
        self._loop: EventLoop
        # Hands a connection to the server, on the server's thread. None while it is not listening.
        self._admit: Callable[[AuthenticatedConnection], None] | None = None
        self._passed: list[PeerConnection] = []  # connections that were handed to the server

    def count_voters(self) -> None:
        """Updates ``durability`` from the number of voters; learners add no fault tolerance.

        Runs on the Raft thread.
        """
        node = self._leader.runner.node
        # A membership change may be uncommitted.
        size = min(len(node.log.group.voters), len(node.log.group_at(node.commit).voters))
        self.durability = f"while at most {(size - 1) // 2} of {size} coordinators are down or cut off"

    def open_log(self) -> RaftLog:
        """Returns the log."""
        return self._log

    def listen(self, loop: EventLoop, admit: Callable[[AuthenticatedConnection], None]) -> None:
        """Registers the handler for the connections that the Raft thread accepts."""
        self._loop = loop
        self._admit = admit

    def pass_on(self, known: AuthenticatedConnection) -> None:
        """Moves a worker's or driver's connection to the server's loop. Runs on the Raft thread."""
        admit = self._admit
        if admit is None:  # the server has stopped listening
            known.connection.abort()
            return
        self._passed = [connection for connection in self._passed if connection.end is None]
        self._passed.append(known.connection)
        known.connection.move(self._loop.watch)
        self._loop.soon(lambda: admit(known))

    def replicate_blobs(self, step: str, blobs: Sequence[TaskBlob], on_done: Callable[[], None]) -> None:
        """Replicates a step's blobs, and calls back on the server's loop once a quorum has them."""
        self._leader.replicate_blobs(step, blobs, lambda: self._loop.soon(on_done))

    def confirm_leadership(self, on_done: Callable[[SeenLog | None], None]) -> None:
        """Confirms leadership with a quorum, and then calls back. If leadership is lost, it never calls back."""

        def answer(index: int) -> None:
            if index:
                log = self._leader.describe()
                self._loop.soon(lambda: on_done(log))

        self._leader.loop.soon(lambda: self._leader.read(self._log.term, answer))

    def stop_listening(self) -> None:
        """Stops handing connections to the server."""
        self._admit = None

    def leave(self) -> None:
        """Aborts all connections that were handed over, because the server may have stopped before it took some."""
        for connection in self._passed:
            connection.abort()
