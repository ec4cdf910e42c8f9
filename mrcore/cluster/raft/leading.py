"""The Raft leader: replicates its entries to the other nodes, and decides which entries are committed.

An entry is committed when a quorum has stored it, and it or a later such entry is from the leader's own term (section
3.6.2). So a new leader first appends a no-op entry; only then can it determine the commit index.

A follower acknowledges only durable entries. If it later lacks one of them, its state was restored from a copy or cut
short, and it may have forgotten its votes too. The leader then refuses it for the rest of the term.
"""

from __future__ import annotations

import zlib
from typing import NamedTuple

from mrcore.cluster.raft.actions import EndRead
from mrcore.cluster.raft.entries import Entry, Group, Kind, encode_group
from mrcore.cluster.raft.messages import Append, Appended, ChunkTaken, SendChunk
from mrcore.errors import UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.cluster.raft.node import RaftNode


class LostEntries(NamedTuple):
    """The proof that a follower has lost entries that it had acknowledged."""

    acknowledged: int  # the last index that it has acknowledged
    last: int  # the last index that it has now


class _Peer:
    """The leader's replication state for one follower.

    Attributes:
        match: the index up to which both logs are known to match.
        match_round: the heartbeat round in which ``match`` last grew.
        next: the index of the first entry that has not been sent.
        batches: the number of unacknowledged messages with entries.
        is_probed: whether the leader is still searching for where the logs diverge, one message at a time.
        sent_ns: when entries or a snapshot chunk were last sent.
        last_message_ns: when any message was last sent, including heartbeats.
        last_reply_ns: when the follower last replied.
        round: the latest heartbeat round that the follower has acknowledged.
        offset: the offset of the next snapshot chunk that the follower needs.
    """

    __slots__ = (
        "batches",
        "is_probed",
        "last_message_ns",
        "last_reply_ns",
        "match",
        "match_round",
        "next",
        "offset",
        "round",
        "sent_ns",
    )

    def __init__(self, following: int, now_ns: int) -> None:
        self.match = 0
        self.match_round = 0
        self.next = following
        self.batches = 0
        self.is_probed = True
        self.sent_ns = now_ns
        self.last_reply_ns = now_ns
        self.last_message_ns = 0
        self.round = 0
        self.offset = 0


class Leading:
    """The replication state and pending reads of one node while it leads one term.

    Attributes:
        refused: the members that have lost entries. They are sent nothing, and count toward no quorum.
    """

    def __init__(self, node: RaftNode) -> None:
        self._node = node
        config = node.config
        self._peers: dict[str, _Peer] = {}  # all other members, except for the refused ones
        self.refused: dict[str, LostEntries] = {}
        # The current heartbeat round, and the index of this leader's first entry.
        self._round = 0
        self._term_start_index = node.log.last + 1
        self._reads: list[tuple[int, int, int]] = []  # pending reads: ID, heartbeat round and read index
        self._beat_ns = node.now_ns
        self._check_ns = node.now_ns + config.election_ns

    @property
    def due_ns(self) -> int:
        """When to call :meth:`pass_time` next."""
        return min(self._beat_ns, self._check_ns)

    def begin(self) -> None:
        """Appends the first entry of the term."""
        self._update_peers()
        self._append_and_replicate([Entry(self._node.term, Kind.BEGINNING, b"")])

    def end(self) -> None:
        """Fails all pending reads, because another node may now be the leader."""
        for number, _, _ in self._reads:
            self._node.actions.append(EndRead(number, 0))

    def _update_peers(self) -> None:
        """Updates the set of followers to match the latest membership in the log."""
        node = self._node
        self.refused = {name: loss for name, loss in self.refused.items() if name in node.log.group.all}
        self._peers = {
            name: self._peers.get(name) or _Peer(node.log.last + 1, node.now_ns)
            for name in node.log.group.all
            if name != node.me and name not in self.refused
        }

    # ---- entries ------------------------------------------------------------------------------------

    def propose(self, data: Sequence[bytes]) -> int:
        """Appends entries; returns the index of the first one."""
        index = self._node.log.last + 1
        self._append_and_replicate([Entry(self._node.term, Kind.DATA, payload) for payload in data])
        return index

    def change(self, group: Group) -> int:
        """Appends a membership change, which takes effect immediately, and returns the index of its entry.

        Every quorum of the old group must overlap every quorum of the new group. So only one voter is added or removed
        at a time, and only after the previous change and an entry of this term have been committed (section 4.1, and
        the author's correction of 10 July 2015).

        Raises:
            UsageError: the change violates these rules, or a new voter lacks too many entries.
        """
        node = self._node
        old = self._node.log.group
        if node.commit < max(self._term_start_index, node.log.group_index):
            raise UsageError("a membership change is in progress, or the leader is new: try again soon")
        changed = set(group.voters) ^ set(old.voters)
        if len(changed) > 1 or not group.voters or set(group.voters) & set(group.learners):
            raise UsageError(
                "invalid membership change: add or remove voters one at a time, keep at least one voter, and do not "
                "list a node as both voter and learner"
            )
        for name in sorted(changed - set(old.voters)):
            if name not in self._peers or self._peers[name].match + node.config.lag_max < node.log.last:
                raise UsageError(
                    f"{name} cannot become a voter, because its log is behind the leader's: keep it a learner until "
                    "it has caught up"
                )
        self._append_and_replicate([Entry(node.term, Kind.GROUP, encode_group(group))])
        return node.log.last

    def _append_and_replicate(self, entries: Sequence[Entry]) -> None:
        """Appends entries to the leader's log and sends them to the followers."""
        node = self._node
        node.put(node.log.last + 1, entries)
        if entries[-1].kind is Kind.GROUP:
            self._update_peers()
        for name, peer in self._peers.items():
            self._replicate(name, peer)
        self.advance()

    def advance(self) -> None:
        """Advances the commit index to the last entry of this term that a quorum has stored."""
        node = self._node
        voters = self._node.log.group.voters
        matches = [node.durable if name == node.me else self._match_of(name) for name in voters]
        index = sorted(matches, reverse=True)[node.log.group.quorum - 1]
        if index > node.commit and node.log.term_at(index) == node.term:
            node.commit_to(index)
            self._end_reads()
            if node.me not in voters and node.commit >= node.log.group_index:
                node.follow(node.term)  # step down after committing its own removal (section 4.2.2)

    def _match_of(self, name: str) -> int:
        return 0 if name in self.refused else self._peers[name].match

    # ---- other nodes ----------------------------------------------------------------------------------

    def pass_time(self) -> None:
        """Sends the heartbeats that are due, and steps down if no quorum replied within the election timeout."""
        node = self._node
        if node.now_ns >= self._check_ns:
            self._check_ns = node.now_ns + node.config.election_ns
            if not self._is_quorum({name for name, peer in self._peers.items() if self._is_responsive(peer)}):
                node.follow(node.term)
                return
        if node.now_ns >= self._beat_ns:
            self._send_heartbeats(node.now_ns - node.config.heartbeat_ns)

    def behind(self) -> dict[str, int]:
        """Returns the number of entries that each responsive node lacks, by name."""
        last = self._node.log.last
        others = {name: last - peer.match for name, peer in self._peers.items() if self._is_responsive(peer)}
        return {self._node.me: 0} | others

    def _is_responsive(self, peer: _Peer) -> bool:
        """Returns whether a follower has replied within the election timeout."""
        return self._node.now_ns - peer.last_reply_ns < self._node.config.election_ns

    def _is_quorum(self, names: set[str]) -> bool:
        """Returns whether these nodes and the leader together form a quorum."""
        group = self._node.log.group
        return len((names | {self._node.me}) & set(group.voters)) >= group.quorum

    def _send_heartbeats(self, since_ns: int) -> None:
        """Starts a heartbeat round: retransmits lost entries, and contacts followers idle since ``since_ns``."""
        node = self._node
        self._round += 1
        for name, peer in self._peers.items():
            if peer.batches and node.now_ns - peer.sent_ns >= 2 * node.config.heartbeat_ns:  # a message was lost
                peer.next = peer.match + 1
                peer.batches = 0
                peer.is_probed = True
            if not self._replicate(name, peer) and peer.last_message_ns <= since_ns:
                self._send(name, max(peer.next, node.log.snapshot.index + 1), [])
        oldest_message_ns = min([peer.last_message_ns for peer in self._peers.values()], default=node.now_ns)
        self._beat_ns = oldest_message_ns + node.config.heartbeat_ns

    def _replicate(self, name: str, peer: _Peer) -> bool:
        """Sends a follower missing entries or a snapshot chunk, if flow control allows. Returns whether it did."""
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
        """Sends a follower the entries that start at index ``start``; without entries, this is a heartbeat."""
        node = self._node
        previous_index = start - 1
        previous_term = node.log.term_at(previous_index)
        assert previous_term is not None
        message = Append(node.term, previous_index, previous_term, tuple(entries), node.commit, self._round)
        self._peers[name].last_message_ns = node.now_ns
        node.send(name, message, at_once=True)

    def _send_chunk(self, name: str, peer: _Peer) -> None:
        """Sends a follower the next chunk of the snapshot."""
        node = self._node
        snapshot = self._node.log.snapshot
        data = snapshot.data[peer.offset : peer.offset + node.config.chunk_bytes]
        is_last = peer.offset + len(data) == len(snapshot.data)
        checksum = zlib.crc32(snapshot.data) if is_last else 0
        peer.batches = 1
        peer.sent_ns = node.now_ns
        peer.last_message_ns = node.now_ns
        node.send(
            name,
            SendChunk(
                node.term,
                snapshot.index,
                snapshot.term,
                snapshot.group,
                peer.offset,
                data,
                is_last,
                checksum,
                self._round,
            ),
            at_once=True,
        )

    def hear(self, name: str, message: Appended | ChunkTaken) -> None:
        """Updates a follower's progress from its reply, backing up after a log mismatch, and sends it more."""
        peer = self._peers.get(name)
        if peer is None:
            return
        # Only the rejection of a message that was sent after the acknowledgement had arrived contradicts it. Earlier
        # rejections may just be late.
        if isinstance(message, Appended) and not message.fits and message.round > peer.match_round:
            if message.match < peer.match and peer.match >= self._term_start_index:
                self.refused[name] = LostEntries(peer.match, message.match)
                del self._peers[name]
                return
            # Before the follower has an entry of this term, a low hint proves nothing, since it may skip a conflicting
            # term. No commit rests on its progress yet, so the leader can start over from the hint.
            peer.match = min(peer.match, message.match)
        peer.last_reply_ns = self._node.now_ns
        peer.round = max(peer.round, message.round)
        snapshot_index = self._node.log.snapshot.index
        if isinstance(message, ChunkTaken):
            peer.offset = message.offset if message.index == snapshot_index else 0
            peer.batches = 0
        elif message.fits:
            if message.match > peer.match:
                peer.match = message.match
                peer.match_round = self._round
            if peer.next > snapshot_index or peer.match >= snapshot_index:  # otherwise it still needs the snapshot
                peer.next = max(peer.next, peer.match + 1)
                peer.is_probed = False
                peer.offset = 0
                peer.batches = max(0, peer.batches - 1)
            self.advance()
        elif peer.next > snapshot_index:
            peer.next = max(peer.match + 1, min(message.match + 1, peer.next - 1))
            peer.is_probed = True
            peer.batches = 0
        self._end_reads()
        self._replicate(name, peer)

    # ---- reading --------------------------------------------------------------------------------------

    def read(self, number: int) -> None:
        """Registers a linearizable read, and starts a heartbeat round to confirm that this node still leads."""
        self._reads.append((number, self._round + 1, max(self._node.commit, self._term_start_index)))
        self._send_heartbeats(self._node.now_ns)
        self._end_reads()

    def _end_reads(self) -> None:
        """Completes the reads whose index is committed and whose heartbeat round a quorum has acknowledged."""
        node = self._node
        pending = []
        for number, read_round, index in self._reads:
            confirmed_by = {name for name, peer in self._peers.items() if peer.round >= read_round}
            if node.commit >= index and self._is_quorum(confirmed_by):
                node.actions.append(EndRead(number, index))
            else:
                pending.append((number, read_round, index))
        self._reads = pending
