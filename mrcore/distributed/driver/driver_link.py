"""A driver's reconnecting connection to the coordinator."""

from __future__ import annotations

from typing import Protocol

from mrcore.distributed.driver.submissions import encode_submission
from mrcore.errors import MrcoreError, ProtocolError
from mrcore.net.reconnecting import ReconnectingConnection
from mrcore.net.redialler import Redialler
from mrcore.wire.driver_messages import (
    FROM_DRIVER,
    TO_DRIVER,
    TO_DRIVER_BYTES_MAX,
    FromDriver,
    OpenJob,
    SubmitStep,
    ToDriver,
)
from mrcore.wire.greetings import Role
from mrcore.wire.handshake import is_rejection
from mrcore.wire.leader_redirect import NO_LEADER_MESSAGE, LedBy
from mrcore.wire.payloads import UnknownMessage

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.distributed.driver.submissions import Submission
    from mrcore.net.addresses import Address
    from mrcore.net.event_loop import EventLoop
    from mrcore.net.greeting import AuthenticatedConnection
    from mrcore.net.reconnecting import Dial
    from mrcore.net.tokens import TokenSource
    from mrcore.scheduler.stage_ledger import StageLedger
    from mrcore.wire.blob_messages import BlobPiece


class LinkOwner(Protocol):
    """The driver's job, which receives the messages of a :class:`DriverLink`."""

    def take(self, message: ToDriver) -> None:
        """Handles a message from the coordinator."""
        ...

    def link_failed(self, error: MrcoreError) -> None:
        """Called when the coordinator is unreachable. The link retries, except after a rejected token or pin."""
        ...


class DriverLink(ReconnectingConnection):
    """Opens the job on each new connection, and follows redirects to the leader. Used on the event loop thread only.

    Args:
        opening: the first message of each connection.
    """

    def __init__(self, loop: EventLoop, opening: OpenJob, owner: LinkOwner, dial: Dial) -> None:
        self._opening = opening
        self._owner = owner
        super().__init__(loop, dial, TO_DRIVER_BYTES_MAX)
        loop.add(self)

    def say(self, message: FromDriver) -> bool:
        """Sends a message, or drops it and returns False while disconnected. The owner resends after reopening."""
        return self.connection is not None and self._send_frame(FROM_DRIVER.encode(message))

    def push_unwritten(self, blob: BlobPiece) -> None:
        """Sends the job's memory-only blob, which the coordinator does not request."""
        self.say(blob)

    def submit(self, step: str, submission: Submission) -> None:
        """Submits a step. The coordinator then requests its files."""
        self.say(SubmitStep(step, encode_submission(submission)))

    def prove(self, step: str, stage: StageLedger, on_done: Callable[[object], None]) -> None:
        """Passes the proof of a finished step's outputs to the callback: None, as only PBFT coordinators sign."""
        on_done(None)

    def pass_on(self, message: ToDriver) -> None:
        """Delivers a message to the owner."""
        self._owner.take(message)

    def _on_connected(self, known: AuthenticatedConnection) -> None:
        self.say(self._opening)

    def _on_message(self, payload: memoryview) -> None:
        message = TO_DRIVER.decode(payload)
        assert not isinstance(message, UnknownMessage)
        if not isinstance(message, LedBy):
            self.pass_on(message)
            return
        self._frames.take_rest()  # discard any bytes after the redirect
        self._disconnect()
        if message.address:
            self._redialler.redirect_to(message.address)
        else:
            self._owner.link_failed(MrcoreError(NO_LEADER_MESSAGE))

    def _on_protocol_error(self, error: ProtocolError) -> None:
        self._owner.link_failed(error)
        self._disconnect()

    def _on_disconnected(self, reason: str, pause_s: float) -> None:
        self._redialler.schedule_retry(pause_s)

    def _on_connect_failed(self, error: MrcoreError) -> None:
        self._owner.link_failed(error)
        if not is_rejection(error):
            self._redialler.schedule_retry()


def link_to_leader(
    addresses: Sequence[Address], tokens: TokenSource, pin: bytes | None = None
) -> Callable[[EventLoop, OpenJob, LinkOwner], DriverLink]:
    """Returns a factory of links to a single coordinator, or to the leader of a Raft group.

    Args:
        addresses: the coordinators' addresses, which are tried in order.
        tokens: supplies a driver token.
        pin: the certificate that the coordinator must present; None accepts any, and relies on the token handshake.
    """

    def make(loop: EventLoop, opening: OpenJob, owner: LinkOwner) -> DriverLink:
        identity = Role.DRIVER, "driver"
        return DriverLink(
            loop,
            opening,
            owner,
            lambda connected, fail: Redialler(loop, addresses, identity, tokens, connected, fail, pin),
        )

    return make
