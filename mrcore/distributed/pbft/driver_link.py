"""A driver's connection to a group of PBFT coordinators."""

from __future__ import annotations

import msgspec

from mrcore.cluster.pbft.config import PbftConfig
from mrcore.distributed.driver.driver_link import DriverLink
from mrcore.distributed.driver.submissions import blobs_of
from mrcore.distributed.pbft.quorum_link import QuorumLink, party_at
from mrcore.distributed.pbft.receipts import SignedStep, certified, statement
from mrcore.net.tokens import GROUP
from mrcore.wire.blob_messages import AskPiece, BlobPiece
from mrcore.wire.driver_messages import JobWaits
from mrcore.wire.greetings import Role
from mrcore.wire.view_messages import View

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.distributed.driver.driver_link import LinkOwner
    from mrcore.distributed.driver.submissions import Submission
    from mrcore.distributed.pbft.quorum_link import Party
    from mrcore.net.addresses import Address
    from mrcore.net.event_loop import EventLoop
    from mrcore.net.tokens import TokenSource
    from mrcore.scheduler.stage_ledger import StageLedger
    from mrcore.wire.driver_messages import FromDriver, OpenJob, ToDriver


class OrderedDriverLink(DriverLink):
    """A :class:`mrcore.distributed.driver.driver_link.DriverLink` whose messages are ordered by PBFT.

    A step's files are offered to all coordinators before the step is submitted.
    """

    def __init__(self, loop: EventLoop, opening: OpenJob, owner: LinkOwner, party: Party) -> None:
        self._group: QuorumLink
        self._party = party
        super().__init__(loop, opening, owner, lambda connected, fail: self._dial(party, connected, fail))

    def _dial(self, party: Party, connected: Callable[..., None], fail: Callable[..., None]) -> QuorumLink:
        self._group = QuorumLink(self._loop, party, connected, fail, self._on_file_message)
        self._group.files.on_upload_delayed = lambda step, reason: self._owner.take(JobWaits(step, reason))
        return self._group

    def _on_file_message(self, message: AskPiece | BlobPiece | None) -> None:
        if isinstance(message, AskPiece):  # a driver only serves pieces, and never requests any
            self._owner.take(message)

    def say(self, message: FromDriver) -> bool:
        """Sends a message. File pieces bypass consensus."""
        if isinstance(message, BlobPiece):
            self._group.files.answer(message)
            return True
        return super().say(message)

    def submit(self, step: str, submission: Submission) -> None:
        """Submits a step when enough coordinators have its files."""
        submit_step = super().submit
        self._group.files.replicate_blobs(step, blobs_of(submission.payload), lambda: submit_step(step, submission))

    def pass_on(self, message: ToDriver) -> None:
        """Delivers a message to the owner, first adding each replica's own status to a cluster view."""
        if isinstance(message, View):
            self._group.status_query.ask(lambda log: self._owner.take(msgspec.structs.replace(message, log=log)))
        else:
            super().pass_on(message)

    def _describe_silence(self, silent_s: float) -> str:
        addresses = self._party.members.addresses
        quorum = PbftConfig(size=len(addresses)).quorum
        return (
            f"the coordinators have not answered for {silent_s:g} s: check the processes and the disks of "
            f"{', '.join(addresses)}, of which {quorum} are needed"
        )

    def prove(self, step: str, stage: StageLedger, on_done: Callable[[object], None]) -> None:
        """Collects a quorum of signatures for a step's outputs, and passes the proof, or None, to the callback."""
        outputs = certified(stage)
        checks = tuple(stage.checks)
        members = self._party.tokens.secret(GROUP)
        self._group.proofs.ask(
            step,
            statement(step, outputs),
            lambda signatures: on_done(SignedStep(step, outputs, checks, members, signatures) if signatures else None),
        )


def link_to_group(
    addresses: Sequence[Address], tokens: TokenSource
) -> Callable[[EventLoop, OpenJob, LinkOwner], DriverLink]:
    """Returns a factory of links from a driver to a PBFT group.

    Args:
        addresses: the coordinators that the user named. The list in the token file is authoritative.
        tokens: a driver's token file.

    Raises:
        InputError: the token file is corrupt.
        UsageError: the token file belongs to other coordinators, or is not a driver's.
    """
    party = party_at(addresses, tokens, Role.DRIVER, "driver")
    return lambda loop, opening, owner: OrderedDriverLink(loop, opening, owner, party)
