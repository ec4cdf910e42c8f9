"""A replica's in-memory log: the batches and all replicas' votes for each sequence number."""

from __future__ import annotations

from itertools import pairwise

import msgspec

from mrcore.cluster.pbft.messages import NULL, Kind, Message, ViewChange

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.cluster.pbft.config import PbftConfig

DIGESTS_MAX = 16  # digests remembered per sequence number; exceeded only if many views fail in a row


class SlotRecord(msgspec.Struct, frozen=True, array_like=True):
    """The durable part of a slot: this replica's own votes."""

    pre_prepared: dict[bytes, int]
    prepared: tuple[int, bytes] | None


class Slot:
    """The agreement state of one sequence number.

    Attributes:
        sequence: the sequence number.
        proposal: the current PRE_PREPARE.
        refused: the last view whose proposal this replica rejected.
        pre_prepared: the digests that this replica voted for, each with the last view in which it did.
        prepared: the last view in which a quorum accepted a batch, and that batch's digest.
        prepares: the last PREPARE of each replica.
        commits: the last COMMIT of each replica.
        batches: the encoded batches, by digest.
        final: the digest of the committed batch, or None if it is not known yet.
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
        """The part of the slot that must survive a restart."""
        return SlotRecord(self.pre_prepared, self.prepared)

    def has(self, digest: bytes) -> bool:
        """Returns whether the batch with this digest is available locally."""
        return digest == NULL or digest in self.batches

    def digest_in(self, view: int) -> bytes | None:
        """Returns the single digest that this replica voted for in a view, or None."""
        return next((digest for digest, voted_view in self.pre_prepared.items() if voted_view == view), None)

    def propose(self, message: Message, view: int) -> None:
        """Stores a PRE_PREPARE as the proposal for this sequence number, unless the stored one takes precedence.

        ``view`` is the current view. A stored proposal of an earlier view is always replaced, and one of the current
        view never. One of a later view is replaced only by a proposal of the current view.
        """
        old = self.proposal
        if old is None or old.view < view or (message.view == view and old.view > view):
            self.proposal = message

    def vote(self, view: int, digest: bytes) -> list[bytes]:
        """Records this replica's vote, and returns the digests of the old batches evicted to stay in the limit."""
        self.pre_prepared[digest] = view
        oldest = sorted(self.pre_prepared, key=self.pre_prepared.__getitem__)[:-DIGESTS_MAX]
        for old_digest in oldest:
            del self.pre_prepared[old_digest]
        return [
            old_digest
            for old_digest in oldest
            if old_digest != self.final and self.batches.pop(old_digest, None) is not None
        ]

    def count(self, message: Message, config: PbftConfig) -> None:
        """Records a PREPARE or COMMIT. Only each replica's vote from its latest view counts."""
        votes = self.prepares if message.kind is Kind.PREPARE else self.commits
        if message.sender in votes and votes[message.sender].view >= message.view:
            return
        votes[message.sender] = message
        # A quorum of COMMITs suffices even if this replica has not prepared the batch: f + 1 honest replicas have.
        if message.kind is Kind.COMMIT and _count_matching_votes(votes, message.view, message.digest) >= config.quorum:
            self.final = message.digest

    def has_enough(self, message: Message) -> bool:
        """Returns whether a message is a vote that can no longer affect this slot, regardless of its sender."""
        if message.kind is Kind.PREPARE:  # a later view needs its own PREPAREs, for the sake of lagging replicas
            return self.prepared is not None and self.prepared[0] >= message.view
        return message.kind is Kind.COMMIT and self.final is not None

    def is_prepared(self, view: int, digest: bytes, config: PbftConfig) -> bool:
        """Returns whether a quorum accepted a batch in a view: the primary, which proposed it, and 2f backups."""
        backups = {sender: vote for sender, vote in self.prepares.items() if sender != view % config.size}
        return _count_matching_votes(backups, view, digest) >= config.quorum - 1


def _count_matching_votes(votes: dict[int, Message], view: int, digest: bytes) -> int:
    return sum(vote.view == view and vote.digest == digest for vote in votes.values())


class Slots:
    """The slots after the last stable checkpoint.

    The replica votes only within the window. It buffers messages for one further window, because other replicas may be
    ahead.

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
        """Returns the slot for a sequence number, creating it if needed, or None if it is too old or too far ahead."""
        if not self.low < sequence <= self.high + self._config.window:
            return None
        return self._slots.get(sequence) or self._slots.setdefault(sequence, Slot(sequence))

    def put(self, slot: Slot) -> None:
        """Adds a slot that was loaded after a restart."""
        self._slots[slot.sequence] = slot

    def all(self) -> list[Slot]:
        """Returns all slots, in order."""
        return [self._slots[sequence] for sequence in sorted(self._slots)]

    def move(self, low: int) -> list[Slot]:
        """Moves the start of the log to a later checkpoint, and returns the removed slots."""
        removed = [slot for slot in self.all() if slot.sequence <= low]
        for slot in removed:
            del self._slots[slot.sequence]
        self.low = low
        return removed

    def change(self, checkpoints: tuple[tuple[int, bytes], ...]) -> ViewChange:
        """Returns the body of the VIEW_CHANGE that this replica sends when it leaves a view."""
        slots = self.all()
        prepared = [(slot.sequence, slot.prepared[1], slot.prepared[0]) for slot in slots if slot.prepared]
        pre_prepared = [(slot.sequence, *item) for slot in slots for item in sorted(slot.pre_prepared.items())]
        return ViewChange(self.low, checkpoints, tuple(prepared), tuple(pre_prepared))


def is_possible(change: ViewChange, view: int, config: PbftConfig) -> bool:
    """Returns whether an honest replica could have sent this VIEW_CHANGE to move to ``view``."""
    low = change.stable
    high = change.stable + config.window
    prepared = [entry[0] for entry in change.prepared]
    pre_prepared = [entry[:2] for entry in change.pre_prepared]
    checkpoints = [entry[0] for entry in change.checkpoints]
    return (
        all(
            low < sequence <= high and voted_view < view
            for sequence, _, voted_view in change.prepared + change.pre_prepared
        )
        and len(change.pre_prepared) <= DIGESTS_MAX * config.window
        and all(left < right for left, right in pairwise(prepared))
        and all(left < right for left, right in pairwise(pre_prepared))
        and all(left < right for left, right in pairwise(checkpoints))
        and checkpoints[0] == low
        and checkpoints[-1] <= high
    )
