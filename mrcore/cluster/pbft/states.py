"""Checkpoints of the replicated state, split into pieces that can be verified individually.

A checkpoint's digest is the hash of the list of its pieces' digests. So a replica that knows the digest can fetch each
piece from any replica. A checkpoint holds the last reply to each client in addition to the state machine's data;
otherwise a request could run twice on a replica that fetched its state.
"""

from __future__ import annotations

from typing import Annotated, Any

import msgspec

from mrcore.cluster.pbft.messages import NULL, Digest, Message, Name, Number, digest_of, encode, read_body

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.cluster.pbft.config import PbftConfig

PIECES_MAX = 1 << 16
VOTES_MAX = 4  # CHECKPOINT messages kept per replica: as many checkpoints as it may hold at once
FETCHES_MAX = 8  # the maximum number of pieces requested concurrently

_PIECE_DIGESTS: Any = Annotated[list[Digest], msgspec.Meta(max_length=PIECES_MAX)]


class State(msgspec.Struct, frozen=True, array_like=True):
    """The replicated state after all batches up to ``sequence``."""

    sequence: Number
    time_ns: Number  # the timestamp of the last batch
    clients: tuple[tuple[Name, Number, bytes, Number], ...]  # name, number of the last request, result, time
    data: bytes  # the state machine's own state


class Checkpoint:
    """An encoded state, split into pieces for transfer.

    Attributes:
        root: the digest of the state, which is the hash of the list of piece digests.
        pieces: that list and all pieces, by digest.
    """

    __slots__ = ("pieces", "root")

    def __init__(self, state: bytes, piece_bytes: int) -> None:
        parts = [state[offset : offset + piece_bytes] for offset in range(0, len(state), piece_bytes)]
        digests = [digest_of(part) for part in parts]
        index = encode(digests)
        self.root = digest_of(index)
        self.pieces = {self.root: index, **dict(zip(digests, parts, strict=True))}


class States:
    """This replica's checkpoints, and the CHECKPOINT votes of all replicas.

    Attributes:
        held: this replica's checkpoints by sequence number, in ascending order.
    """

    def __init__(self, config: PbftConfig) -> None:
        self._config = config
        self.held: dict[int, Checkpoint] = {}
        self._pinned_by_replica: dict[int, int] = {}  # by replica: the checkpoint that it is fetching
        self._votes: dict[int, dict[int, Message]] = {}  # by sender and sequence number

    def add(self, sequence: int, state: bytes) -> bytes:
        """Stores a state as a checkpoint and returns its digest."""
        self.held[sequence] = Checkpoint(state, self._config.piece_bytes)
        return self.held[sequence].root

    def names(self, low: int) -> tuple[tuple[int, bytes], ...]:
        """Returns (sequence, digest) for each checkpoint from ``low`` on. The initial state has the digest NULL."""
        initial = ((0, NULL),) if low == 0 else ()
        return initial + tuple(
            (sequence, checkpoint.root) for sequence, checkpoint in self.held.items() if sequence >= low
        )

    def vote(self, message: Message) -> None:
        """Records a CHECKPOINT message, keeping only the latest few of each replica."""
        votes = self._votes.setdefault(message.sender, {})
        votes.setdefault(message.sequence, message)
        if len(votes) > VOTES_MAX:
            del votes[min(votes)]

    def votes_of(self, sender: int) -> list[Message]:
        """Returns the last CHECKPOINTs of a replica."""
        return list(self._votes.get(sender, {}).values())

    def certified(self, above: int, count: int) -> list[tuple[int, bytes]]:
        """Returns (sequence, digest) of the checkpoints after ``above`` that at least ``count`` replicas hold.

        The list is sorted and may contain duplicates.
        """
        claims = [(vote.sequence, vote.digest) for votes in self._votes.values() for vote in votes.values()]
        return sorted(claim for claim in claims if claim[0] > above and claims.count(claim) >= count)

    def drop(self, low: int) -> list[int]:
        """Drops the checkpoints before ``low`` that no replica is fetching, and returns their sequence numbers."""
        dropped = [
            sequence for sequence in self.held if sequence < low and sequence not in self._pinned_by_replica.values()
        ]
        for sequence in dropped:
            del self.held[sequence]
        return dropped

    def piece(self, digest: bytes) -> bytes | None:
        """Returns the piece with this digest from any local checkpoint, or None."""
        return next(
            (checkpoint.pieces[digest] for checkpoint in self.held.values() if digest in checkpoint.pieces), None
        )

    def lend(self, digest: bytes, to: int) -> bytes | None:
        """Returns the checkpoint chunk with this digest for replica ``to``, or None.

        If the digest identifies a whole checkpoint, its list of chunks is returned, and the checkpoint is kept until
        that replica has caught up.
        """
        requested_sequences = [sequence for sequence, checkpoint in self.held.items() if checkpoint.root == digest]
        if requested_sequences:
            self._pinned_by_replica[to] = requested_sequences[-1]
        return self.piece(digest)

    def hear_progress(self, sender: int, sequence: int) -> None:
        """Unpins the checkpoint that a replica was fetching, once that replica has reached it."""
        if self._pinned_by_replica.get(sender, sequence + 1) <= sequence:
            del self._pinned_by_replica[sender]


class Transfer:
    """A checkpoint that is being fetched from other replicas.

    Args:
        sequence: the sequence number of its last batch.
        root: its digest, as reported by f + 1 replicas.
        states: the local checkpoints, whose unchanged pieces need not be fetched.
    """

    def __init__(self, sequence: int, root: bytes, states: States) -> None:
        self.sequence = sequence
        self.root = root
        self._states = states
        self._last_received_count = 0
        self._piece_digests: list[bytes] | None = None
        self._pieces: dict[bytes, bytes] = {}

    def wanted(self) -> list[bytes]:
        """Returns the digests to request next: first the list of pieces, then the missing pieces."""
        if self._piece_digests is None:
            return [self.root]
        return [digest for digest in dict.fromkeys(self._piece_digests) if digest not in self._pieces][:FETCHES_MAX]

    def is_moving(self) -> bool:
        """Returns whether any piece has arrived since the last call."""
        previous_count = self._last_received_count
        self._last_received_count = len(self._pieces) + (self._piece_digests is not None)
        return self._last_received_count > previous_count

    def take(self, digest: bytes, body: bytes) -> None:
        """Stores a received piece, or the list of pieces. The caller has verified its digest."""
        if digest == self.root:
            self._piece_digests = read_body(body, _PIECE_DIGESTS)
            local_pieces = {
                piece_digest: self._states.piece(piece_digest) for piece_digest in self._piece_digests or ()
            }
            self._pieces = {piece_digest: piece for piece_digest, piece in local_pieces.items() if piece is not None}
        elif self._piece_digests is not None and digest in self._piece_digests:
            self._pieces[digest] = body

    def result(self) -> bytes | None:
        """Returns the assembled state, or None if pieces are still missing."""
        if self._piece_digests is None or len(self._pieces) < len(set(self._piece_digests)):
            return None
        return b"".join(self._pieces[digest] for digest in self._piece_digests)
