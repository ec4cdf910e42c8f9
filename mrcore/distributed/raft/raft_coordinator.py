"""A coordinator whose log is replicated with Raft, for automatic failover.

Each replica stores the whole log and the blobs that drivers submit. The leader runs a
:class:`mrcore.distributed.coordinator.server.ClusterServer` for its term, like a single coordinator. Followers redirect
workers and drivers to it::

    worker --> coordinator 2: "1 leads" --> coordinator 1: ClusterServer --> its log --> a quorum of 1, 2 and 3

The state directory is that of :mod:`mrcore.distributed.coordinator.server`, with these additions::

    raft/           this coordinator's part of the log, its term and its vote
    coordinators    which state directories the coordinators have
"""

from __future__ import annotations

import os
import threading
import time
from typing import NamedTuple

from mrcore.cluster.raft.actions import Role as RaftRole
from mrcore.cluster.raft.config import RaftConfig
from mrcore.distributed.coordinator.blob_copies import BlobCopies
from mrcore.distributed.coordinator.replicated import CLOSE_S, ReplicatedCoordinator
from mrcore.distributed.coordinator.server import ClusterServer, ServerOptions
from mrcore.distributed.coordinator.state_folder import RAFT
from mrcore.distributed.raft.blob_retention import BlobRetention
from mrcore.distributed.raft.bootstrap import open_disk, record_refusal
from mrcore.distributed.raft.group_changes import number_of
from mrcore.distributed.raft.peer_links import PeerLinks
from mrcore.distributed.raft.pending_connections import PendingConnections
from mrcore.distributed.raft.raft_backend import RaftBackend, RaftLog
from mrcore.distributed.raft.raft_runner import RaftRunner
from mrcore.distributed.raft.reachability import Reachability
from mrcore.distributed.raft.replica import Replica
from mrcore.distributed.raft.takeover import Takeover, uncertainty
from mrcore.errors import MrcoreError
from mrcore.wire.blob_messages import AskPiece, BlobPiece
from mrcore.wire.driver_messages import DRIVER_HEARTBEAT_S
from mrcore.wire.greetings import Role
from mrcore.wire.peer_messages import HaveBlobs, Introduce, OfferBlobs, Redirected, RefuseMember
from mrcore.wire.view_messages import SeenCoordinator, SeenLog

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.cluster.raft.actions import Commit, ReportRole, Restore
    from mrcore.cluster.raft.leading import LostEntries
    from mrcore.cluster.raft.messages import Message
    from mrcore.distributed.driver.submissions import TaskBlob
    from mrcore.distributed.raft.peer_links import Group, RaftPeerMessage
    from mrcore.distributed.raft.raft_disk import RaftDisk
    from mrcore.net.greeting import AuthenticatedConnection

CONFIG = RaftConfig(heartbeat_ns=250_000_000, election_ns=1_000_000_000)
"""A dead process is detected at once, so heartbeats only have to detect failed machines and networks."""
COMPACT_BYTES = 16 << 20  # a log larger than this, and than twice the last snapshot, is compacted
POLL_S = 0.02
CHANGE_S = 1.0
RETRY_S = 1.0


class _Proposal(NamedTuple):
    """Proposed entries that are not committed yet."""

    last: int  # index of the last one
    on_done: Callable[[int], None]


class RaftCoordinator(ReplicatedCoordinator["RaftDisk"]):
    """One member of a Raft group: it applies committed entries as a follower, and runs the cluster as the leader.

    Attributes:
        server: the cluster server while it leads, else None.
        replica: the state built from committed entries; None while it leads.
    """

    def __init__(self, options: ServerOptions, group: Group, config: RaftConfig | None = None) -> None:
        if len(group.names) > 1:
            options.tokens.for_dialler(Role.PEER)  # raises if the token is missing
        self._group = group
        self.server: ClusterServer | None = None
        self._backend: RaftBackend | None = None
        self._transition_thread: threading.Thread | None = None  # starts or stops a server
        self._takeover: Takeover | None = None
        self._proposals: list[_Proposal] = []
        self._pending = PendingConnections()
        self._reachability = Reachability(max(DRIVER_HEARTBEAT_S, options.scheduler.heartbeat_ns / 1e9))
        self._next_change_ns = 0
        self._bootstrap_wait_reason = ""
        super().__init__(
            options, RAFT, lambda: open_disk(options.folder, group), lambda disk: self._assemble(disk, config or CONFIG)
        )
        self.loop.soon(lambda: self.loop.add(self))
        self.loop.soon(self._bootstrap)

    def _assemble(self, disk: RaftDisk, config: RaftConfig) -> None:
        """Creates the coordinator's components: peer links, blob replication, the replica and the Raft runner."""
        options = self._options
        folder = self._options.folder
        group = self._group
        self._snapshot_bytes = len(disk.state.snapshot.data)
        self._bytes = 0
        self._applied = disk.state.snapshot.index
        others = [name for name in group.names if name != group.me]
        self.links = PeerLinks(
            self.loop,
            group,
            folder,
            options.tokens,
            self._on_peer_message,
            self._on_peer_connected,
            self._on_peer_lost,
            options.note,
        )
        self._copies = BlobCopies(
            self.blobs, others, lambda name, message: self.loop.soon(lambda: self.links.send(name, message)), self._note
        )
        self._retention = BlobRetention(
            self.blobs, lambda step, blobs: self._files.soon(lambda: self._copies.on_step_logged(step, blobs))
        )
        self.replica: Replica | None = self._retention.replica_of(disk.state.snapshot)
        self.runner = RaftRunner(self.loop, self.links.me, disk, config, self)

    def request_metrics(self, on_done: Callable[[str], None]) -> None:
        """Passes the cluster's metrics to the callback, or "" on a follower. Safe to call from any thread."""
        on_done("") if (server := self.server) is None else server.request_metrics(on_done)

    # ---- Raft actions: see mrcore.distributed.raft.raft_runner.RunnerOwner --------------------------------
    # The runner is not reentrant, so these must not call it.

    def send(self, to: str, message: Message) -> None:
        """Sends a message to another coordinator."""
        self.links.send(to, message)

    def commit(self, action: Commit) -> None:
        """Applies committed entries, and completes the proposals among them."""
        self._applied = action.start + len(action.entries) - 1
        if self.replica is not None:
            self.replica.apply(action.entries)
            self._bytes += sum([len(entry.data) for entry in action.entries])
            if self._bytes > max(COMPACT_BYTES, 2 * self._snapshot_bytes):
                self._bytes = 0
                self.loop.soon(self._compact)
        while self._proposals and self._proposals[0].last <= self._applied:
            proposal = self._proposals.pop(0)
            proposal.on_done(proposal.last)

    def restore(self, action: Restore) -> None:
        """Installs a snapshot from the leader."""
        self._applied = action.snapshot.index
        self._bytes = 0
        self.replica = self._retention.replica_of(action.snapshot)
        self._snapshot_bytes = len(action.snapshot.data)

    def change_role(self, action: ReportRole) -> None:
        """Starts a leader takeover, or steps down."""
        if action.role is RaftRole.LEADER:
            self._note(f"leads in term {action.term}")
            self._takeover = Takeover(self, action.term)
            return
        self._step_down()
        if action.leader:
            self._note(f"coordinator {number_of(action.leader)} leads in term {action.term}")
            self._redirect()

    def _step_down(self) -> None:
        """Fails pending proposals, and stops the server if there is one."""
        proposals = self._proposals
        self._proposals = []
        self._takeover = None
        for proposal in proposals:
            proposal.on_done(0)
        self._files.soon(self._copies.abandon_offers)
        if self.server is not None:
            self._note("no longer the leader: another coordinator takes over all jobs")
            self._stop_server()

    def fail(self, error: Exception) -> None:
        """Leaves the group after a fatal error, and steps down."""
        super().fail(error)
        self._step_down()

    def _compact(self) -> None:
        """On a follower, replaces the applied log entries with a snapshot of the replica."""
        if self.replica is not None:
            data = self.replica.encode()
            self._snapshot_bytes = len(data)
            self.runner.compact(self._applied, data)

    # ---- the leader's server ---------------------------------------------------------------------------------

    def _start_server(self) -> None:
        """Starts the server on a separate thread, because it waits for its first entries to commit."""
        replica = self.replica
        assert replica is not None
        self.replica = None
        self._takeover = None
        secret = replica.secret or os.urandom(32)
        term = self.runner.node.term
        backend = RaftBackend(self, RaftLog(self, term, replica, secret, uncertainty()), secret)

        def run() -> None:
            try:
                server = ClusterServer(self._options, backend)
            except Exception as error:  # including the loss of leadership
                self._note(f"cannot run the cluster: {error}")
                self.loop.soon(lambda: self._retry_start(term))
            else:
                self.loop.soon(lambda: self._on_server_started(server, backend, term))

        self._transition_thread = _start_daemon_thread(run, "mrcore-begin")

    def _retry_start(self, term: int) -> None:
        """Schedules another start of the cluster server after a failed one, if this coordinator still leads.

        The failure may have been a temporary lack of resources.
        """
        self._rebuild()
        if self.leads(term):
            self._takeover = Takeover(self, term, RETRY_S)

    def _on_server_started(self, server: ClusterServer, backend: RaftBackend, term: int) -> None:
        """Hands the pending connections to a new server, or stops it if leadership was lost while it started."""
        self.server = server
        self._backend = backend
        self._transition_thread = None
        if not self.leads(term):
            self._stop_server()
            return
        for known in self._pending.take_all():
            backend.pass_on(known)

    def _stop_server(self) -> None:
        """Closes the server on a thread of its own, because it has threads that may wait for this one."""
        server = self.server
        self.server = None
        self._backend = None
        assert server is not None

        def run() -> None:
            server.close()
            self.loop.soon(self._rebuild)

        self._transition_thread = _start_daemon_thread(run, "mrcore-end")

    def _rebuild(self) -> None:
        """Rebuilds the replica from the log, because the server's state may include uncommitted entries."""
        self._transition_thread = None
        log = self.runner.node.log
        self.replica = self._retention.replica_of(log.snapshot)
        self.replica.apply(log.entries(log.snapshot.index + 1, self._applied + 1))

    def leads(self, term: int) -> bool:
        """Whether this coordinator leads in a term."""
        node = self.runner.node
        return not self._is_over and (node.role, node.term) == (RaftRole.LEADER, term)

    def propose(self, term: int, data: Sequence[bytes], on_done: Callable[[int], None]) -> None:
        """Appends entries, and calls back with the last index once committed, or with 0 if leadership is lost."""
        index = self.runner.propose(data) if self.leads(term) else 0
        if not index or index <= self._applied:
            on_done(index)
        else:
            self._proposals.append(_Proposal(index, on_done))

    def compact(self, term: int, index: int, data: bytes) -> None:
        """Replaces the entries up to ``index`` with a snapshot, if this coordinator still leads in ``term``."""
        if self.leads(term):
            self._snapshot_bytes = len(data)
            self.runner.compact(index, data)

    def read(self, term: int, on_done: Callable[[int], None]) -> None:
        """Calls back with the read index once a quorum confirms leadership in ``term``, or with 0 if it is lost."""
        self.runner.read(lambda index: on_done(index if self.leads(term) else 0))

    def describe(self) -> SeenLog:
        """Returns the status of all replicas."""
        node = self.runner.node
        leader = number_of(self.runner.node.leader)
        lags = {number_of(name): count for name, count in node.behind().items()}
        refusals = {number_of(name): _describe_refusal(loss) for name, loss in node.refused().items()}
        coordinators = [
            SeenCoordinator(str(address), number == leader, lags.get(number), refusals.get(number, ""))
            for number, address in self._group.addresses.items()
        ]
        return SeenLog(node.term, node.commit, tuple(coordinators))

    def replicate_blobs(self, step: str, blobs: Sequence[TaskBlob], on_done: Callable[[], None]) -> None:
        """Replicates a step's blobs, and calls back once a quorum has them. Safe to call from any thread."""
        self._files.soon(lambda: self._copies.replicate_blobs(step, blobs, on_done))

    def fetch(self, blobs: Sequence[TaskBlob], on_done: Callable[[], None]) -> None:
        """Downloads any of the blobs that are missing from the peers, and calls back once all are here."""
        self._files.soon(lambda: self._copies.fetch(blobs, on_done))

    # ---- connections --------------------------------------------------------------------------------------------

    def _admit(self, known: AuthenticatedConnection) -> None:
        """Routes a new connection. A worker or driver goes to the cluster server, or is redirected to the leader."""
        if known.peer.role is Role.PEER:
            self.links.admit(known)
        elif self._backend is not None:
            self._reachability.reset(known.peer.role)
            self._backend.pass_on(known)
        else:
            self.loop.watch(known.connection.fd, 0)
            self._pending.add(known)
            self._redirect()

    def _redirect(self) -> None:
        """Redirects pending connections to the leader, if that is another coordinator."""
        leader = self.runner.node.leader
        # False if there is no leader, if this is the leader, or if the leader has just died.
        is_reachable = self.links.is_connected(leader)
        address = str(self._group.addresses[number_of(leader)]) if is_reachable else ""
        for role in self._pending.redirect(address):
            if is_reachable:
                self.links.send(leader, Redirected(role))

    def _on_redirect_reported(self, role: Role) -> None:
        """Steps down if the clients that the followers redirect do not arrive."""
        server = self.server
        if server is not None and self._reachability.is_cut_off(role, time.monotonic(), server.last_heard_s[role]):
            self._reachability.reset(role)
            self._note(f"stepping down, because {role.title}s reach other coordinators but not this one")
            self.runner.step_down()

    def _refuse_members(self) -> None:
        """Tells the members that have lost acknowledged entries to stop, before they can vote in an election."""
        for name, loss in self.runner.node.refused().items():
            self.links.complain(number_of(name), f"refused: {_describe_refusal(loss)}")
            self.links.send(name, RefuseMember(name, _describe_loss(loss)))

    def _on_peer_connected(self, name: str) -> None:
        self._files.soon(lambda: self._copies.on_peer_connected(name))

    def _bootstrap(self) -> None:
        """Starts voting once the group is bootstrapped, or this coordinator has joined it."""
        if not self.runner.has_begun:
            reason = self.links.known.try_bootstrap(self._group.names)
            if not reason:
                self.runner.begin()
            elif reason != self._bootstrap_wait_reason:
                self._note(reason)
            self._bootstrap_wait_reason = reason

    def _on_peer_lost(self, name: str) -> None:
        self.runner.suspect(name)

    def _on_peer_message(self, name: str, message: RaftPeerMessage) -> None:
        match message:
            case OfferBlobs() | HaveBlobs() | AskPiece() | BlobPiece():
                self._files.soon(lambda: self._copies.handle_message(number_of(name), message))
            case Introduce():
                self._bootstrap()
            case Redirected(role=Role.WORKER | Role.DRIVER as role):
                self._on_redirect_reported(role)
            case RefuseMember() if message.name == self.links.me and not self._is_over:
                self.fail(record_refusal(self._options.folder, self._group, message.problem))
            case Redirected() | RefuseMember():
                pass
            case _:
                self.runner.receive(name, message)

    # ---- on the loop: see mrcore.net.event_loop.LoopClient ---------------------------------------

    @property
    def timeout_s(self) -> float | None:
        """Seconds until the next call of :meth:`work`."""
        if self._takeover is not None or not self._pending.is_empty:
            return POLL_S
        return None if self.server is None else CHANGE_S

    def work(self, now_ns: int) -> None:
        """Advances a leader takeover and membership changes, and redirects pending connections."""
        if not self._pending.is_empty:
            self._redirect()
        if self._backend is not None:
            self._backend.count_voters()
        if self.server is not None and not self.server.is_alive:
            self.fail(MrcoreError("the leader's cluster server has stopped unexpectedly"))
            return
        if self.server is not None and now_ns >= self._next_change_ns:
            self._next_change_ns = now_ns + int(CHANGE_S * 1e9)
            self._refuse_members()
            self.runner.change(self.links.connected_members)
            self._files.soon(self._copies.resend_offers)
        if self._takeover is not None and self._transition_thread is None and self._takeover.is_over(self._applied):
            self._start_server()

    def _close_connections(self) -> None:
        self.links.close()

    def _stop(self) -> None:
        super()._stop()
        self._takeover = None
        for known in self._pending.take_all():
            known.connection.abort()

    def _close_log(self) -> None:
        for _ in range(2):  # a second thread closes a server that was starting
            if (busy := self._transition_thread) is not None:
                busy.join(CLOSE_S)
            self._await_loop()
        if (server := self.server) is not None:
            server.close()
        self.runner.close()


def _describe_loss(loss: LostEntries) -> str:
    return (
        f"its log ends at entry {loss.last:,}, although it had acknowledged entry {loss.acknowledged:,}, so its state "
        "was restored from a copy or cut short"
    )


def _describe_refusal(loss: LostEntries) -> str:
    return f"{_describe_loss(loss)}: remove raft/ from its state directory, and start it with --join"


def _start_daemon_thread(run: Callable[[], None], name: str) -> threading.Thread:
    """Starts a daemon thread and then returns it, so that any thread that sees it can join it."""
    thread = threading.Thread(target=run, name=name, daemon=True)
    thread.start()
    return thread
