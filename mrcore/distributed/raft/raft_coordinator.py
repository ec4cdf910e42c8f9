"""One of several coordinators of a cluster, of which one leads: when it dies, the next one goes on by itself.

Each has the whole log, and what drivers have sent for their tasks. The one that leads runs a
:class:`mrcore.distributed.coordinator.server.ClusterServer` for as long as that lasts, as a coordinator does that is
alone. All others tell workers and drivers where it is::

    worker --> coordinator 2: "1 leads" --> coordinator 1: ClusterServer --> its log --> a quorum of 1, 2 and 3

The state directory is as that of :mod:`mrcore.distributed.coordinator.server`, but for these::

    raft/           this coordinator's part of the log, its term and its vote
    coordinators    which state directories the coordinators have
"""

from __future__ import annotations

import functools
import os
import threading
from typing import NamedTuple

from mrcore.cluster.raft.actions import Role as RaftRole
from mrcore.cluster.raft.config import RaftConfig
from mrcore.distributed.coordinator.blob_copies import BlobCopies
from mrcore.distributed.coordinator.home import BLOB_BYTES_MAX, Door
from mrcore.distributed.coordinator.server import ClusterServer, ServerOptions
from mrcore.distributed.coordinator.state_folder import RAFT, claim_state, own_folder
from mrcore.distributed.limited_log import LimitedLog
from mrcore.distributed.raft.file_keeper import FileKeeper
from mrcore.distributed.raft.founding import open_disk
from mrcore.distributed.raft.group_changes import number_of
from mrcore.distributed.raft.lobby import Lobby
from mrcore.distributed.raft.peer_links import PeerLinks
from mrcore.distributed.raft.raft_home import RaftHome, RaftLog
from mrcore.distributed.raft.raft_runner import RaftRunner
from mrcore.distributed.raft.replica import Replica
from mrcore.distributed.raft.succession import Succession, uncertainty
from mrcore.errors import MrcoreError
from mrcore.net.event_loop import EventLoop
from mrcore.net.process_clock import process_clock
from mrcore.storage.blobs import BlobStore
from mrcore.storage.clock_file import ClockFile
from mrcore.wire.blob_messages import AskPiece, BlobPiece
from mrcore.wire.greetings import Role
from mrcore.wire.peer_messages import HaveBlobs, Introduce, OfferBlobs
from mrcore.wire.view_messages import SeenCoordinator, SeenLog

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.cluster.raft.actions import Commit, ReportRole, Restore
    from mrcore.cluster.raft.messages import Message
    from mrcore.distributed.driver.submissions import TaskBlob
    from mrcore.distributed.raft.peer_links import Group, Said
    from mrcore.distributed.raft.raft_disk import RaftDisk
    from mrcore.net.greeting import Known

CONFIG = RaftConfig(heartbeat_ns=250_000_000, election_ns=1_000_000_000)
"""A coordinator whose process dies is noticed at once, so heartbeats are only for machines and networks that die."""
COMPACT_BYTES = 16 << 20  # a log larger than this, and than twice the last snapshot, is compacted
LOOK_S, CHANGE_S, AGAIN_S, CLOSE_S = 0.02, 1.0, 1.0, 10.0


class _Waiting(NamedTuple):
    """Entries that are not final yet."""

    last: int  # index of the last one
    told: Callable[[int], None]


class RaftCoordinator:
    """See the module. The constructor listens; after that, all happens on the thread of ``loop``.

    Args:
        options: as for a coordinator that is alone.
        group: all coordinators.

    Attributes:
        addresses: where it listens.
        server: what it runs while it leads, else None.
        replica: what the final entries have come to, unless it leads.

    Raises:
        UsageError: another coordinator has the state directory.
        MrcoreError: its log cannot be opened, or the system does not let it listen.
    """

    def __init__(self, options: ServerOptions, group: Group, config: RaftConfig | None = None) -> None:
        self._options, self._group, self._note = options, group, LimitedLog(options.note)
        folder = options.folder
        if len(group.names) > 1:
            options.tokens.for_dialler(Role.PEER)  # it says what to do if there is none
        self._lock, clock = claim_state(folder, RAFT), process_clock()
        clock.keep(clock_file := ClockFile(os.path.join(folder, b"clock")), options.note)
        self._end_stamps = functools.partial(clock.release, clock_file)
        self.blobs = BlobStore(own_folder(folder, b"blobs"), BLOB_BYTES_MAX)
        self.server: ClusterServer | None = None
        self._home: RaftHome | None = None
        self._busy: threading.Thread | None = None  # begins or ends a server
        self._succession: Succession | None = None
        self._waiting: list[_Waiting] = []
        self._lobby = Lobby()
        self._is_over, self._next_change_ns, self._why_not = False, 0, ""
        try:
            disk = open_disk(folder, group)
        except BaseException:
            self._leave_folder()
            raise
        self._snapshot_bytes, self._bytes, self._applied = len(disk.state.snapshot.data), 0, disk.state.snapshot.index
        self.loop = EventLoop()
        with self.loop.holding():  # the others may call before all is here
            self._assemble(group, disk, config or CONFIG)
        self.loop.soon(lambda: self.loop.add(self))
        self.loop.soon(self._found)

    def _assemble(self, group: Group, disk: RaftDisk, config: RaftConfig) -> None:
        """Makes the parts that know of each other."""
        options, folder = self._options, self._options.folder
        others = [name for name in group.names if name != group.me]
        self.links = PeerLinks(
            self.loop, group, folder, options.tokens, self._take, self._met, self._lost, options.note
        )
        self._files = EventLoop()  # blobs have a thread of their own, because a disk may take seconds for a large one
        self._copies = BlobCopies(
            self.blobs, others, lambda name, message: self.loop.soon(lambda: self.links.send(name, message)), self._note
        )
        self._keeper = FileKeeper(
            self.blobs, lambda step, blobs: self._files.soon(lambda: self._copies.settle(step, blobs))
        )
        self.replica: Replica | None = self._keeper.replica_of(disk.state.snapshot)
        self.runner = RaftRunner(self.loop, self.links.me, disk, config, self)
        self._door = Door(folder, options.addresses, options.tokens, self.loop, self._admit, options.note)
        self.addresses = self._door.addresses

    @property
    def is_alive(self) -> bool:
        """Whether this coordinator takes part."""
        return self.loop.is_alive and self._files.is_alive and not self._is_over

    def tell_metrics(self, told: Callable[[str], None]) -> None:
        """Calls ``told`` with the metrics of the cluster; with none if another one leads. Any thread may call this."""
        told("") if (server := self.server) is None else server.tell_metrics(told)

    # ---- what the node wants: see mrcore.distributed.raft.raft_runner.RunnerOwner --------------------------------
    # It is in the midst of its actions, so nothing here may call it.

    def send(self, to: str, message: Message) -> None:
        """Sends a message to another coordinator."""
        self.links.send(to, message)

    def commit(self, action: Commit) -> None:
        """Takes entries that are final, and tells those who wait for them."""
        self._applied = action.start + len(action.entries) - 1
        if self.replica is not None:
            self.replica.apply(action.entries)
            self._bytes += sum([len(entry.data) for entry in action.entries])
            if self._bytes > max(COMPACT_BYTES, 2 * self._snapshot_bytes):
                self._bytes = 0
                self.loop.soon(self._compact)
        while self._waiting and self._waiting[0].last <= self._applied:
            one = self._waiting.pop(0)
            one.told(one.last)

    def restore(self, action: Restore) -> None:
        """Takes a snapshot of the leader."""
        self._applied, self._bytes = action.snapshot.index, 0
        self.replica = self._keeper.replica_of(action.snapshot)
        self._snapshot_bytes = len(action.snapshot.data)

    def change_role(self, action: ReportRole) -> None:
        """Begins to lead, or makes way."""
        if action.role is RaftRole.LEADER:
            self._note(f"leads in term {action.term}")
            self._succession = Succession(self, action.term)
            return
        self._step_down()
        if action.leader:
            self._note(f"coordinator {number_of(action.leader)} leads in term {action.term}")
            self._send_on()

    def _step_down(self) -> None:
        """Leaves the cluster to another coordinator, if this one has led."""
        waiting, self._waiting, self._succession = self._waiting, [], None
        for one in waiting:
            one.told(0)
        self._files.soon(self._copies.forget)
        if self.server is not None:
            self._note("does not lead any more: leaves all jobs to another coordinator")
            self._end_server()

    def fail(self, error: Exception) -> None:
        """Ends: what this coordinator says could be forgotten."""
        self._options.note(f"the coordinator ends: {type(error).__name__}: {error}")
        self._is_over = True
        self._door.close()
        self.links.close()  # so that the others notice at once
        self._step_down()

    def _compact(self) -> None:
        if self.replica is not None:
            data = self.replica.encode()
            self._snapshot_bytes = len(data)
            self.runner.compact(self._applied, data)

    # ---- the server of the one that leads ---------------------------------------------------------------------

    def _begin(self) -> None:
        """Begins to run the cluster, on a thread of its own: it has to write first."""
        replica = self.replica
        assert replica is not None
        self.replica = self._succession = None
        secret = replica.secret or os.urandom(32)
        term = self.runner.node.term
        home = RaftHome(self, RaftLog(self, term, replica, secret, uncertainty()), secret)

        def run() -> None:
            try:
                server = ClusterServer(self._options, home)
            except Exception as error:  # also if it has been deposed
                self._note(f"cannot run the cluster: {error}")
                self.loop.soon(lambda: self._begin_again(term))
            else:
                self.loop.soon(lambda: self._open(server, home, term))

        self._busy = threading.Thread(target=run, name="mrcore-begin", daemon=True)
        self._busy.start()

    def _begin_again(self, term: int) -> None:
        """Tries once more after a while, if nobody else leads: the system may have had no room."""
        self._rebuild()
        if self.leads(term):
            self._succession = Succession(self, term, AGAIN_S)

    def _open(self, server: ClusterServer, home: RaftHome, term: int) -> None:
        self.server, self._home, self._busy = server, home, None
        if not self.leads(term):
            self._end_server()
            return
        for known in self._lobby.leave():
            home.pass_on(known)

    def _end_server(self) -> None:
        """Closes the server on a thread of its own, because it has threads that may wait for this one."""
        server, self.server, self._home = self.server, None, None
        assert server is not None

        def run() -> None:
            server.close()
            self.loop.soon(self._rebuild)

        self._busy = threading.Thread(target=run, name="mrcore-end", daemon=True)
        self._busy.start()

    def _rebuild(self) -> None:
        """Makes the replica from the log, because the server's may have more than is final."""
        self._busy, log = None, self.runner.node.log
        self.replica = self._keeper.replica_of(log.snapshot)
        self.replica.apply(log.entries(log.snapshot.index + 1, self._applied + 1))

    def leads(self, term: int) -> bool:
        """Whether this coordinator leads in a term."""
        node = self.runner.node
        return not self._is_over and (node.role, node.term) == (RaftRole.LEADER, term)

    def propose(self, term: int, data: Sequence[bytes], told: Callable[[int], None]) -> None:
        """See :class:`mrcore.distributed.raft.raft_home.Leader`."""
        index = self.runner.propose(data) if self.leads(term) else 0
        if not index or index <= self._applied:
            told(index)
        else:
            self._waiting.append(_Waiting(index, told))

    def compact(self, term: int, index: int, data: bytes) -> None:
        """Replaces the entries up to one by a snapshot."""
        if self.leads(term):
            self._snapshot_bytes = len(data)
            self.runner.compact(index, data)

    def read(self, term: int, told: Callable[[int], None]) -> None:
        """Calls ``told`` when a quorum has said that this coordinator leads in a term; with 0 if it does not."""
        self.runner.read(lambda index: told(index if self.leads(term) else 0))

    def describe(self) -> SeenLog:
        """Returns what there is to say of all coordinators."""
        node, leader = self.runner.node, number_of(self.runner.node.leader)
        behind = {number_of(name): count for name, count in node.behind().items()}
        places = self._group.addresses.items()
        seen = [SeenCoordinator(str(place), number == leader, behind.get(number)) for number, place in places]
        return SeenLog(node.term, node.commit, tuple(seen))

    def spread(self, step: str, blobs: Sequence[TaskBlob], told: Callable[[], None]) -> None:
        """Calls ``told`` when a quorum has the blobs of a step. Any thread may call this."""
        self._files.soon(lambda: self._copies.spread(step, blobs, told))

    def fetch(self, blobs: Sequence[TaskBlob], told: Callable[[], None]) -> None:
        """Calls ``told`` when this coordinator has blobs that others may have."""
        self._files.soon(lambda: self._copies.fetch(blobs, told))

    # ---- connections --------------------------------------------------------------------------------------------

    def _admit(self, known: Known) -> None:
        if known.peer.role is Role.PEER:
            self.links.admit(known)
        elif self._home is not None:
            self._home.pass_on(known)
        else:
            self.loop.watch(known.connection.fd, 0)
            self._lobby.enter(known)
            self._send_on()

    def _send_on(self) -> None:
        """Tells those who wait who leads, if that is another one."""
        leader = self.runner.node.leader
        is_here = self.links.is_here(leader)  # not if there is none, if it is this one, or if it has died just now
        self._lobby.send_on(str(self._group.addresses[number_of(leader)]) if is_here else "")

    def _met(self, name: str) -> None:
        self._files.soon(lambda: self._copies.met(name))

    def _found(self) -> None:
        """Begins to vote when the group is founded, or this coordinator has joined it."""
        if not self.runner.has_begun:
            why_not = self.links.known.found(self._group.names)
            if not why_not:
                self.runner.begin()
            elif why_not != self._why_not:
                self._note(why_not)
            self._why_not = why_not

    def _lost(self, name: str) -> None:
        self.runner.suspect(name)

    def _take(self, name: str, message: Said) -> None:
        match message:
            case OfferBlobs() | HaveBlobs() | AskPiece() | BlobPiece():
                self._files.soon(lambda: self._copies.take(number_of(name), message))
            case Introduce():
                self._found()
            case _:
                self.runner.receive(name, message)

    # ---- on the loop: see mrcore.net.event_loop.LoopClient ---------------------------------------

    @property
    def timeout_s(self) -> float | None:
        """Seconds until somebody needs a look."""
        if self._succession is not None or not self._lobby.is_empty:
            return LOOK_S
        return None if self.server is None else CHANGE_S

    def work(self, now_ns: int) -> None:
        """Goes on with a succession, or with those who wait for one elsewhere."""
        if not self._lobby.is_empty:
            self._send_on()
        if self._home is not None:
            self._home.count_voters()
        if self.server is not None and not self.server.is_alive:
            self.fail(MrcoreError("it could not run the cluster any more"))
            return
        if self.server is not None and now_ns >= self._next_change_ns:
            self._next_change_ns = now_ns + int(CHANGE_S * 1e9)
            self.runner.change(self.links.here)
            self._files.soon(self._copies.repeat)
        if self._succession is not None and self._busy is None and self._succession.is_over(self._applied):
            self._begin()

    def leave(self, error: BaseException | None) -> None:
        """Notes the error that ended the thread, if there was one."""
        self._is_over = True
        if error is not None:
            self._options.note(f"the coordinator ends: {type(error).__name__}: {error}")

    def close(self) -> None:
        """Ends this coordinator in order. The others go on."""
        done = threading.Event()

        def stop() -> None:
            self._is_over, self._succession = True, None
            self._door.close()
            for known in self._lobby.leave():
                known.connection.abort()
            self.links.close()
            done.set()

        self.loop.soon(stop)
        done.wait(CLOSE_S)
        if (busy := self._busy) is not None:
            busy.join(CLOSE_S)
        if (server := self.server) is not None:
            server.close()
        self.runner.close()
        for loop in (self.loop, self._files):
            loop.close()
        self._copies.close()
        self._leave_folder()

    def _leave_folder(self) -> None:
        self._end_stamps()
        os.close(self._lock)
