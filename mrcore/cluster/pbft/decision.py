"""Computes the checkpoint and batches that a new view starts with, from the VIEW_CHANGE messages.

A batch that may have committed on any replica must keep its sequence number (section 5.4 of the paper; Castro's
dissertation, 3.2.4). Each replica repeats the computation on the view changes inside a NEW_VIEW, so the primary cannot
choose freely.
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
    """The start of a view: a checkpoint's sequence number and digest, and the digests of the batches after it."""

    start: int
    root: bytes
    digests: tuple[bytes, ...]

    @property
    def last(self) -> int:
        """The last sequence number that is decided."""
        return self.start + len(self.digests)

    def digest_at(self, sequence: int) -> bytes | None:
        """Returns the digest of the batch at a sequence number, or None if the decision does not cover it."""
        return self.digests[sequence - self.start - 1] if self.start < sequence <= self.last else None


class _Votes(NamedTuple):
    """The contents of a VIEW_CHANGE message, indexed by sequence number."""

    stable: int
    prepared: dict[int, tuple[bytes, int]]
    pre_prepared: dict[tuple[int, bytes], int]


def decide(changes: Sequence[ViewChange], config: PbftConfig) -> Decision | None:
    """Returns the checkpoint and batches that a new view starts with, or None if more view changes are needed."""
    checkpoint = _choose_checkpoint(changes, config)
    if checkpoint is None:
        return None
    start, root = checkpoint
    votes = [
        _Votes(
            change.stable,
            {sequence: (digest, view) for sequence, digest, view in change.prepared},
            {(sequence, digest): view for sequence, digest, view in change.pre_prepared},
        )
        for change in changes
    ]
    # A faulty replica may claim any number, hence the window. Trailing NULL batches are kept, because one of them may
    # have committed on some replica.
    prepared_sequences = [
        sequence for vote in votes for sequence in vote.prepared if start < sequence <= start + config.window
    ]
    digests = []
    for sequence in range(start + 1, max(prepared_sequences, default=start) + 1):
        digest = _choose_digest(sequence, votes, config)
        if digest is None:
            return None
        digests.append(digest)
    return Decision(start, root, tuple(digests))


def _choose_checkpoint(changes: Sequence[ViewChange], config: PbftConfig) -> tuple[int, bytes] | None:
    """Returns the latest checkpoint that an honest replica holds and from which a quorum can continue, or None."""
    for start, root in sorted({checkpoint for change in changes for checkpoint in change.checkpoints}, reverse=True):
        not_past_count = sum(change.stable <= start for change in changes)
        holder_count = sum((start, root) in change.checkpoints for change in changes)
        if not_past_count >= config.quorum and holder_count > config.faulty:
            return start, root
    return None


def _choose_digest(sequence: int, votes: Sequence[_Votes], config: PbftConfig) -> bytes | None:
    """Returns the digest of the batch that a new view assigns to a sequence number.

    It is NULL if a quorum prepared nothing there, and None if more view changes are needed.
    """
    covering_votes = [vote for vote in votes if vote.stable < sequence]
    candidates = {vote.prepared[sequence] for vote in votes if sequence in vote.prepared}
    for digest, view in sorted(candidates, key=lambda candidate: (-candidate[1], candidate[0])):
        # A1: a quorum has prepared no conflicting batch. A2: an honest replica pre-prepared this batch, so holds it.
        compatible_count = sum(_is_compatible(vote.prepared.get(sequence), digest, view) for vote in covering_votes)
        voter_count = sum(vote.pre_prepared.get((sequence, digest), -1) >= view for vote in votes)
        if compatible_count >= config.quorum and voter_count > config.faulty:
            return digest
    if sum(sequence not in vote.prepared for vote in covering_votes) >= config.quorum:
        return NULL
    return None


def _is_compatible(prepared: tuple[bytes, int] | None, digest: bytes, view: int) -> bool:
    """Returns whether a replica's prepared (digest, view) allows choosing ``digest`` from ``view`` in a view change.

    This is condition A1 of PBFT: the replica prepared nothing, or a batch in an earlier view, or this very batch.
    """
    return prepared is None or prepared[1] < view or prepared == (digest, view)
