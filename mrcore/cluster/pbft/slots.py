"""The log of one replica, as it is in memory: for each sequence number the votes of all, and what was voted for."""

from __future__ import annotations

from itertools import pairwise

import msgspec

from mrcore.cluster.pbft.messages import NULL, Kind, Message, ViewChange

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.cluster.pbft.config import PbftConfig

DIGESTS_MAX = 16  # that a replica remembers of one sequence number; more come only if view after view fails


class SlotRecord(msgspec.Struct, frozen=True, array_like=True):
    """What a replica must not forget of a sequence number."""

    pre_prepared: dict[bytes, int]
    prepared: tuple[int, bytes] | None


class Slot:
    """A sequence number.

    Attributes:
        sequence: the number.
        proposal: the last PRE_PREPARE that counts.
        refused: the last view whose proposal this replica has refused.
        pre_prepared: digests that it has voted for, each with the last view.
        prepared: the last view in which a quorum wanted a batch, and the digest.
        prepares: the last PREPARE of each replica.
        commits: the last COMMIT of each replica.
        batches: bodies by digest.
        final: the digest of the batch that has this place for ever; None: it is not known.
    """

    __slots__ = (
        "batches", "commits", "final", "pre_prepared", "prepared", "prepares", "proposal", "refused", "sequence",
    )  # fmt: skip

    def __init__(self, sequence: int, record: SlotRecord | None = None) -> None:
        self.sequence = sequence
        self.proposal: Message | None = None
        self.refused = -1
        self.pre_prepared = dict(record.pre_prepared) if record else {}
        self.prepared = record.prepared if record else None
        self.prepares: dict[int, Message] = {}
        self.commits: dict[int, Message] = {}
        self.batches: dict[bytes, bytes] = {}
        self.final: bytes | None = None

    @property
    def record(self) -> SlotRecord:
        """What to keep."""
        return SlotRecord(self.pre_prepared, self.prepared)

    def has(self, digest: bytes) -> bool:
        """Whether the batch is here."""
        return digest == NULL or digest in self.batches

    def digest_in(self, view: int) -> bytes | None:
        """Returns what this replica has voted for in a view; there is one such digest at most."""
        return next((digest for digest, at in self.pre_prepared.items() if at == view), None)

    def propose(self, message: Message, view: int) -> None:
        """Takes a PRE_PREPARE. The first one of the view counts; one of a later view waits if there is room."""
        old = self.proposal
        if old is None or old.view < view or (message.view == view and old.view > view):
            self.proposal = message

    def vote(self, view: int, digest: bytes) -> list[bytes]:
        """Notes what this replica votes for; returns what it forgets for that."""
        self.pre_prepared[digest] = view
        oldest = sorted(self.pre_prepared, key=self.pre_prepared.__getitem__)[:-DIGESTS_MAX]
        for one in oldest:
            del self.pre_prepared[one]
        return [one for one in oldest if one != self.final and self.batches.pop(one, None) is not None]

    def count(self, message: Message, config: PbftConfig) -> None:
        """Takes a PREPARE or COMMIT. One of each replica counts, that of its last view."""
        votes = self.prepares if message.kind is Kind.PREPARE else self.commits
        if message.sender in votes and votes[message.sender].view >= message.view:
            return
        votes[message.sender] = message
        # A quorum of COMMITs is enough, also for who has not prepared it: f + 1 of them are honest, and had.
        if message.kind is Kind.COMMIT and _matching(votes, message.view, message.digest) >= config.quorum:
            self.final = message.digest

    def has_enough(self, message: Message) -> bool:
        """Whether a message is a vote that changes nothing any more. Who has sent it need not be known for that."""
        if message.kind is Kind.PREPARE:  # a later view needs its own, also for those who lag
            return self.prepared is not None and self.prepared[0] >= message.view
        return message.kind is Kind.COMMIT and self.final is not None

    def is_prepared(self, view: int, digest: bytes, config: PbftConfig) -> bool:
        """Whether a quorum wants a batch in a view: the primary, who has proposed it, and 2f others."""
        backups = {sender: one for sender, one in self.prepares.items() if sender != view % config.size}
        return _matching(backups, view, digest) >= config.quorum - 1


def _matching(votes: dict[int, Message], view: int, digest: bytes) -> int:
    return sum(one.view == view and one.digest == digest for one in votes.values())


class Slots:
    """The sequence numbers behind the last stable checkpoint.

    Those of the window can be voted for. Messages for as many behind it are kept, because the others may be ahead.

    Attributes:
        low: the last stable checkpoint.
    """

    def __init__(self, low: int, config: PbftConfig) -> None:
        self.low = low
        self._config = config
        self._slots: dict[int, Slot] = {}

    def __len__(self) -> int:
        return len(self._slots)

    @property
    def high(self) -> int:
        """The last number of the window."""
        return self.low + self._config.window

    def get(self, sequence: int) -> Slot | None:
        """Returns a slot if there is one."""
        return self._slots.get(sequence)

    def make(self, sequence: int) -> Slot | None:
        """Returns a slot; None: it is too old, or too far ahead."""
        if not self.low < sequence <= self.high + self._config.window:
            return None
        return self._slots.get(sequence) or self._slots.setdefault(sequence, Slot(sequence))

    def put(self, slot: Slot) -> None:
        """Has a slot of an earlier life."""
        self._slots[slot.sequence] = slot

    def all(self) -> list[Slot]:
        """Returns all slots, in order."""
        return [self._slots[sequence] for sequence in sorted(self._slots)]

    def move(self, low: int) -> list[Slot]:
        """Begins behind a later checkpoint; returns the slots that go."""
        gone = [slot for slot in self.all() if slot.sequence <= low]
        for slot in gone:
            del self._slots[slot.sequence]
        self.low = low
        return gone

    def change(self, checkpoints: tuple[tuple[int, bytes], ...]) -> ViewChange:
        """Returns what this replica says when it leaves a view."""
        slots = self.all()
        prepared = [(one.sequence, one.prepared[1], one.prepared[0]) for one in slots if one.prepared]
        pre_prepared = [(one.sequence, *item) for one in slots for item in sorted(one.pre_prepared.items())]
        return ViewChange(self.low, checkpoints, tuple(prepared), tuple(pre_prepared))


def is_possible(change: ViewChange, view: int, config: PbftConfig) -> bool:
    """Returns whether an honest replica could say this when it leaves for a view."""
    low = change.stable
    high = change.stable + config.window
    prepared = [one[0] for one in change.prepared]
    pre_prepared = [one[:2] for one in change.pre_prepared]
    checkpoints = [one[0] for one in change.checkpoints]
    return (
        all(low < at <= high and before < view for at, _, before in change.prepared + change.pre_prepared)
        and len(change.pre_prepared) <= DIGESTS_MAX * config.window
        and all(one < other for one, other in pairwise(prepared))
        and all(one < other for one, other in pairwise(pre_prepared))
        and all(one < other for one, other in pairwise(checkpoints))
        and checkpoints[0] == low
        and checkpoints[-1] <= high
    )
