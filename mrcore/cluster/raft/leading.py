"""What the leader of a term does: it sends its entries to all others, and says which of them are final.

An entry is final when a quorum has it, and it or a later one is of the leader's own term (section 3.6.2). So the first
thing that a leader appends is an entry of its own: only then does it know what is final.
"""

from __future__ import annotations

import zlib

from mrcore.cluster.raft.actions import EndRead
from mrcore.cluster.raft.entries import Entry, Group, Kind, encode_group
from mrcore.cluster.raft.messages import Append, Appended, ChunkTaken, SendChunk
from mrcore.errors import UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.cluster.raft.node import RaftNode


class _Peer:
    """What the leader knows of another node.

    Attributes:
        match: both logs are the same up to here.
        next: the first entry that was not sent.
        batches: messages with entries that have no answer.
        is_probed: the leader does not know where the logs part, and asks with one message at a time.
        sent_ns: when something was sent last that wants an answer.
        told_ns: when anything was sent last.
        heard_ns: when it answered last.
        round: the last one that it has answered.
        offset: of the next piece of a snapshot that it needs.
    """

    __slots__ = ("batches", "heard_ns", "is_probed", "match", "next", "offset", "round", "sent_ns", "told_ns")

    def __init__(self, following: int, now_ns: int) -> None:
        self.match = 0
        self.next = following
        self.batches = 0
        self.is_probed = True
        self.sent_ns = now_ns
        self.heard_ns = now_ns
        self.told_ns = 0
        self.round = 0
        self.offset = 0


class Leading:
    """See the module. It belongs to one node and one term."""

    def __init__(self, node: RaftNode) -> None:
        self._node = node
        config = node.config
        self._peers: dict[str, _Peer] = {}
        # of its own entries
        self._round = 0
        self._first = node.log.last + 1
        self._reads: list[tuple[int, int, int]] = []  # number, round and index
        self._beat_ns = node.now_ns
        self._check_ns = node.now_ns + config.election_ns

    @property
    def due_ns(self) -> int:
        """When to call :meth:`pass_time` next."""
        return min(self._beat_ns, self._check_ns)

    def begin(self) -> None:
        """Appends the first entry of the term."""
        self._meet()
        self._put([Entry(self._node.term, Kind.BEGINNING, b"")])

    def end(self) -> None:
        """Tells all who want to read that somebody else may lead."""
        for number, _, _ in self._reads:
            self._node.actions.append(EndRead(number, 0))

    def _meet(self) -> None:
        """Takes the group that is in the log now."""
        node = self._node
        self._peers = {
            name: self._peers.get(name) or _Peer(node.log.last + 1, node.now_ns)
            for name in node.log.group.all
            if name != node.me
        }

    # ---- entries ------------------------------------------------------------------------------------

    def propose(self, data: Sequence[bytes]) -> int:
        """Appends entries; returns the index of the first one."""
        index = self._node.log.last + 1
        self._put([Entry(self._node.term, Kind.DATA, one) for one in data])
        return index

    def change(self, group: Group) -> int:
        """Begins another group; returns the index of its entry. It counts from now on.

        Any two quorums of the old group and the new one must have a node in common. So one voter comes or goes at a
        time, and only when the change before is final, and something of this term (section 4.1, and the author's
        correction of 10 July 2015).

        Raises:
            UsageError: that is not so, or a new voter lacks too many entries.
        """
        node = self._node
        old = self._node.log.group
        if node.commit < max(self._first, node.log.group_index):
            raise UsageError("a membership change is in progress, or the leader is new: try again soon")
        changed = set(group.voters) ^ set(old.voters)
        if len(changed) > 1 or not group.voters or set(group.voters) & set(group.learners):
            raise UsageError("more than one voter is added or removed: change one at a time")
        for name in sorted(changed - set(old.voters)):
            if name not in self._peers or self._peers[name].match + node.config.lag_max < node.log.last:
                raise UsageError(f"{name} is behind: keep it a learner until it has caught up")
        self._put([Entry(node.term, Kind.GROUP, encode_group(group))])
        return node.log.last

    def _put(self, entries: Sequence[Entry]) -> None:
        node = self._node
        node.put(node.log.last + 1, entries)
        if entries[-1].kind is Kind.GROUP:
            self._meet()
        for name, peer in self._peers.items():
            self._go_on(name, peer)
        self.advance()

    def advance(self) -> None:
        """Notes which entries are final."""
        node = self._node
        voters = self._node.log.group.voters
        matches = [node.durable if name == node.me else self._peers[name].match for name in voters]
        index = sorted(matches, reverse=True)[node.log.group.quorum - 1]
        if index > node.commit and node.log.term_at(index) == node.term:
            node.commit_to(index)
            self._end_reads()
            if node.me not in voters and node.commit >= node.log.group_index:
                node.follow(node.term)  # it has led its own removal (section 4.2.2)

    # ---- other nodes ----------------------------------------------------------------------------------

    def pass_time(self) -> None:
        """Speaks to all others now and then, and stops to lead if too few answer."""
        node = self._node
        if node.now_ns >= self._check_ns:
            self._check_ns = node.now_ns + node.config.election_ns
            if not self._is_quorum({name for name, one in self._peers.items() if self._is_heard(one)}):
                node.follow(node.term)
                return
        if node.now_ns >= self._beat_ns:
            self._beat(node.now_ns - node.config.heartbeat_ns)

    def behind(self) -> dict[str, int]:
        """See :meth:`mrcore.cluster.raft.node.RaftNode.behind`."""
        last = self._node.log.last
        others = {name: last - peer.match for name, peer in self._peers.items() if self._is_heard(peer)}
        return {self._node.me: 0} | others

    def _is_heard(self, peer: _Peer) -> bool:
        return self._node.now_ns - peer.heard_ns < self._node.config.election_ns

    def _is_quorum(self, names: set[str]) -> bool:
        group = self._node.log.group
        return len((names | {self._node.me}) & set(group.voters)) >= group.quorum

    def _beat(self, since_ns: int) -> None:
        """Speaks to all others who have been told nothing since a time."""
        node = self._node
        self._round += 1
        for name, peer in self._peers.items():
            if peer.batches and node.now_ns - peer.sent_ns >= 2 * node.config.heartbeat_ns:  # something is lost
                peer.next = peer.match + 1
                peer.batches = 0
                peer.is_probed = True
            if not self._go_on(name, peer) and peer.told_ns <= since_ns:
                self._send(name, max(peer.next, node.log.snapshot.index + 1), [])
        told_ns = min([peer.told_ns for peer in self._peers.values()], default=node.now_ns)
        self._beat_ns = told_ns + node.config.heartbeat_ns

    def _go_on(self, name: str, peer: _Peer) -> bool:
        """Sends a node what it lacks, as far as it can take more; returns whether it was sent anything."""
        node = self._node
        log = self._node.log
        has_sent = False
        while peer.next <= log.last and peer.batches < (1 if peer.is_probed else node.config.batches_max):
            if peer.next <= log.snapshot.index:
                self._send_chunk(name, peer)
                return True
            entries = log.batch(peer.next, node.config.batch_bytes)
            self._send(name, peer.next, entries)
            peer.next += len(entries)
            peer.batches = peer.batches + 1
            peer.sent_ns = node.now_ns
            has_sent = True
        return has_sent

    def _send(self, name: str, start: int, entries: Sequence[Entry]) -> None:
        node = self._node
        before = start - 1
        term = node.log.term_at(before)
        assert term is not None
        message = Append(node.term, before, term, tuple(entries), node.commit, self._round)
        self._peers[name].told_ns = node.now_ns
        node.send(name, message, at_once=True)

    def _send_chunk(self, name: str, peer: _Peer) -> None:
        node = self._node
        snapshot = self._node.log.snapshot
        data = snapshot.data[peer.offset : peer.offset + node.config.chunk_bytes]
        is_last = peer.offset + len(data) == len(snapshot.data)
        check = zlib.crc32(snapshot.data) if is_last else 0
        peer.batches = 1
        peer.sent_ns = node.now_ns
        peer.told_ns = node.now_ns
        node.send(
            name,
            SendChunk(
                node.term, snapshot.index, snapshot.term, snapshot.group, peer.offset, data, is_last, check, self._round
            ),
            at_once=True,
        )

    def hear(self, name: str, message: Appended | ChunkTaken) -> None:
        """Takes an answer."""
        peer = self._peers.get(name)
        if peer is None:
            return
        peer.heard_ns = self._node.now_ns
        peer.round = max(peer.round, message.round)
        snapshot = self._node.log.snapshot.index
        if isinstance(message, ChunkTaken):
            peer.offset = message.offset if message.index == snapshot else 0
            peer.batches = 0
        elif message.fits:
            peer.match = max(peer.match, message.match)
            if peer.next > snapshot or peer.match >= snapshot:  # else it still needs the snapshot
                peer.next = max(peer.next, peer.match + 1)
                peer.is_probed = False
                peer.offset = 0
                peer.batches = max(0, peer.batches - 1)
            self.advance()
        elif peer.next > snapshot:
            peer.next = max(peer.match + 1, min(message.match + 1, peer.next - 1))
            peer.is_probed = True
            peer.batches = 0
        self._end_reads()
        self._go_on(name, peer)

    # ---- reading --------------------------------------------------------------------------------------

    def read(self, number: int) -> None:
        """Notes that somebody wants to know all that is final now."""
        self._reads.append((number, self._round + 1, max(self._node.commit, self._first)))
        self._beat(self._node.now_ns)
        self._end_reads()

    def _end_reads(self) -> None:
        """Answers those since whose question a quorum has said that this node still leads."""
        node = self._node
        left = []
        for number, since, index in self._reads:
            heard = {name for name, peer in self._peers.items() if peer.round >= since}
            if node.commit >= index and self._is_quorum(heard):
                node.actions.append(EndRead(number, index))
            else:
                left.append((number, since, index))
        self._reads = left
