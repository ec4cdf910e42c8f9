"""States that replicas have agreed on, in pieces that are checked one by one.

The digest of a state is that of the list of its pieces' digests. So whoever knows it can take each piece from
anybody. The state has more than the state machine's own: the last reply to each client, or a request could run twice
at a replica that has got its state from others."""

from __future__ import annotations

from typing import Annotated, Any

import msgspec

from mrcore.cluster.pbft.messages import NULL, Digest, Message, Name, Number, digest_of, encode, read_body

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.cluster.pbft.config import PbftConfig

PIECES_MAX = 1 << 16
VOTES_MAX = 4  # checkpoints that a replica may have beside each other
FETCHES_MAX = 8  # pieces that are asked for at the same time

_NAMES: Any = Annotated[list[Digest], msgspec.Meta(max_length=PIECES_MAX)]


class State(msgspec.Struct, frozen=True, array_like=True):
    """What all requests up to one batch have come to."""

    sequence: Number
    time_ns: Number  # of the last batch
    clients: tuple[tuple[Name, Number, bytes, Number], ...]  # name, number of the last request, result, time
    data: bytes  # of the state machine


class Checkpoint:
    """A state in pieces.

    Attributes:
        root: the digest of the state.
        pieces: what others may want, by digest.
    """

    __slots__ = ("pieces", "root")

    def __init__(self, state: bytes, piece_bytes: int) -> None:
        parts = [state[at : at + piece_bytes] for at in range(0, len(state), piece_bytes)]
        names = [digest_of(part) for part in parts]
        index = encode(names)
        self.root = digest_of(index)
        self.pieces = {self.root: index, **dict(zip(names, parts, strict=True))}


class States:
    """The checkpoints of this replica, and what others say of theirs.

    Attributes:
        held: this replica's own, by sequence number, in order.
    """

    def __init__(self, config: PbftConfig) -> None:
        self._config = config
        self.held: dict[int, Checkpoint] = {}
        self._lent: dict[int, int] = {}  # by replica: the checkpoint that it is fetching
        self._votes: dict[int, dict[int, Message]] = {}  # by sender and sequence number

    def add(self, sequence: int, state: bytes) -> bytes:
        """Holds a state; returns its digest."""
        self.held[sequence] = Checkpoint(state, self._config.piece_bytes)
        return self.held[sequence].root

    def names(self, low: int) -> tuple[tuple[int, bytes], ...]:
        """Returns the checkpoints from one on with their digests. That before the first batch has none."""
        first = ((0, NULL),) if low == 0 else ()
        return first + tuple((sequence, one.root) for sequence, one in self.held.items() if sequence >= low)

    def vote(self, message: Message) -> None:
        """Takes a CHECKPOINT. The last few of each replica count."""
        votes = self._votes.setdefault(message.sender, {})
        votes.setdefault(message.sequence, message)
        if len(votes) > VOTES_MAX:
            del votes[min(votes)]

    def votes_of(self, sender: int) -> list[Message]:
        """Returns the last CHECKPOINTs of a replica."""
        return list(self._votes.get(sender, {}).values())

    def certified(self, above: int, count: int) -> list[tuple[int, bytes]]:
        """Returns the states above a number that so many replicas have, in order; some more than once."""
        said = [(one.sequence, one.digest) for votes in self._votes.values() for one in votes.values()]
        return sorted(one for one in said if one[0] > above and said.count(one) >= count)

    def drop(self, low: int) -> list[int]:
        """Forgets checkpoints before one; returns their numbers. Those that somebody is fetching stay."""
        gone = [sequence for sequence in self.held if sequence < low and sequence not in self._lent.values()]
        for sequence in gone:
            del self.held[sequence]
        return gone

    def piece(self, digest: bytes) -> bytes | None:
        """Returns a piece; None: it is not here."""
        return next((one.pieces[digest] for one in self.held.values() if digest in one.pieces), None)

    def lend(self, digest: bytes, to: int) -> bytes | None:
        """The same for another replica. If it begins with a state, the state stays until it has it."""
        started = [sequence for sequence, one in self.held.items() if one.root == digest]
        if started:
            self._lent[to] = started[-1]
        return self.piece(digest)

    def hear_progress(self, sender: int, sequence: int) -> None:
        """Hears how far another replica has come."""
        if self._lent.get(sender, sequence + 1) <= sequence:
            del self._lent[sender]


class Transfer:
    """A state that comes from others.

    Args:
        sequence: of its last batch.
        root: its digest, which f + 1 replicas have said.
        states: those that are here: what has not changed since need not come.
    """

    def __init__(self, sequence: int, root: bytes, states: States) -> None:
        self.sequence = sequence
        self.root = root
        self._states = states
        self._mark = 0
        self._names: list[bytes] | None = None
        self._pieces: dict[bytes, bytes] = {}

    def wanted(self) -> list[bytes]:
        """Returns what to ask for next."""
        if self._names is None:
            return [self.root]
        return [name for name in dict.fromkeys(self._names) if name not in self._pieces][:FETCHES_MAX]

    def is_moving(self) -> bool:
        """Returns whether something has come since the last call."""
        before = self._mark
        self._mark = len(self._pieces) + (self._names is not None)
        return self._mark > before

    def take(self, digest: bytes, body: bytes) -> None:
        """Takes a piece whose digest is right."""
        if digest == self.root:
            self._names = read_body(body, _NAMES)
            found = {name: self._states.piece(name) for name in self._names or ()}
            self._pieces = {name: piece for name, piece in found.items() if piece is not None}
        elif self._names is not None and digest in self._names:
            self._pieces[digest] = body

    def result(self) -> bytes | None:
        """Returns the state; None: it is not complete."""
        if self._names is None or len(self._pieces) < len(set(self._names)):
            return None
        return b"".join(self._pieces[name] for name in self._names)
