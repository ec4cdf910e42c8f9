"""What a new view begins with: a function of the view changes that its primary has got.

A batch that may be final somewhere must keep its place (section 5.4 of the paper; Castro's dissertation, 3.2.4). Each
replica runs this function on the view changes inside a NEW_VIEW, so a primary cannot choose for itself.
"""

from __future__ import annotations

from typing import NamedTuple

from mrcore.cluster.pbft.messages import NULL

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.cluster.pbft.config import PbftConfig
    from mrcore.cluster.pbft.messages import ViewChange


class Decision(NamedTuple):
    """A checkpoint, and the batches behind it."""

    start: int
    root: bytes
    digests: tuple[bytes, ...]

    @property
    def last(self) -> int:
        """The last sequence number that is decided."""
        return self.start + len(self.digests)

    def digest_at(self, sequence: int) -> bytes | None:
        """Returns which batch has a place; None: this does not say it."""
        return self.digests[sequence - self.start - 1] if self.start < sequence <= self.last else None


class _Votes(NamedTuple):
    """A view change, by sequence numbers."""

    stable: int
    prepared: dict[int, tuple[bytes, int]]
    pre_prepared: dict[tuple[int, bytes], int]


def decide(changes: Sequence[ViewChange], config: PbftConfig) -> Decision | None:
    """Returns what a view begins with; None: more view changes are needed."""
    checkpoint = _choose_checkpoint(changes, config)
    if checkpoint is None:
        return None
    start, root = checkpoint
    votes = [
        _Votes(
            one.stable,
            {at: (digest, view) for at, digest, view in one.prepared},
            {(at, digest): view for at, digest, view in one.pre_prepared},
        )
        for one in changes
    ]
    # A liar may name any number, so the window limits it. NULLs at the end stay: one of them may be final somewhere.
    named = [at for one in votes for at in one.prepared if start < at <= start + config.window]
    digests = []
    for sequence in range(start + 1, max(named, default=start) + 1):
        digest = _choose(sequence, votes, config)
        if digest is None:
            return None
        digests.append(digest)
    return Decision(start, root, tuple(digests))


def _choose_checkpoint(changes: Sequence[ViewChange], config: PbftConfig) -> tuple[int, bytes] | None:
    """Returns the latest checkpoint that an honest replica has, and behind which a quorum can go on."""
    for start, root in sorted({one for change in changes for one in change.checkpoints}, reverse=True):
        reached = sum(change.stable <= start for change in changes)
        holders = sum((start, root) in change.checkpoints for change in changes)
        if reached >= config.quorum and holders > config.faulty:
            return start, root
    return None


def _choose(sequence: int, votes: Sequence[_Votes], config: PbftConfig) -> bytes | None:
    """Returns the digest for a place; None: it cannot be known yet."""
    begun = [one for one in votes if one.stable < sequence]
    named = {one.prepared[sequence] for one in votes if sequence in one.prepared}
    for digest, view in sorted(named, key=lambda one: (-one[1], one[0])):
        # A1: a quorum has prepared nothing that speaks against it. A2: an honest replica has voted for it, and has it.
        fitting = sum(_fits(one.prepared.get(sequence), digest, view) for one in begun)
        voters = sum(one.pre_prepared.get((sequence, digest), -1) >= view for one in votes)
        if fitting >= config.quorum and voters > config.faulty:
            return digest
    if sum(sequence not in one.prepared for one in begun) >= config.quorum:
        return NULL
    return None


def _fits(prepared: tuple[bytes, int] | None, digest: bytes, view: int) -> bool:
    return prepared is None or prepared[1] < view or prepared == (digest, view)
