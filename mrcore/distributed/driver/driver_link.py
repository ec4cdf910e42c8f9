"""A driver's reconnecting connection to the coordinator.

The kernel of a frozen coordinator still answers TCP keepalives, so the driver sends heartbeats of its own, and tries
the other coordinators when it hears nothing. It counts heartbeats and not seconds, so that it does not blame the
coordinator for a time in which it was suspended itself.
"""

from __future__ import annotations

import time
from typing import Protocol

from mrcore.distributed.driver.submissions import encode_submission
from mrcore.errors import MrcoreError, ProtocolError
from mrcore.net.reconnecting import ReconnectingConnection
from mrcore.net.redialler import Redialler
from mrcore.wire.driver_messages import (
    DRIVER_HEARTBEAT_S,
    FROM_DRIVER,
    TO_DRIVER,
    TO_DRIVER_BYTES_MAX,
    DriverHeard,
    FromDriver,
    OpenJob,
    SubmitStep,
    ToDriver,
)
from mrcore.wire.greetings import Role
from mrcore.wire.handshake import is_rejection
from mrcore.wire.leader_redirect import NO_LEADER_MESSAGE, LedBy
from mrcore.wire.payloads import UnknownMessage
from mrcore.wire.view_messages import AskView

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

MISSED_HEARTBEATS_MAX = 3
REDIRECTS_S = 3.5
"""The owner is told if the link is still being redirected to the same leader after this time."""


class LinkOwner(Protocol):
    """The driver's job, which receives the messages of a :class:`DriverLink`."""

    def take(self, message: ToDriver) -> None:
        """Handles a message from the coordinator."""
        ...

    def link_failed(self, error: MrcoreError) -> None:
        """Called when the coordinator is unreachable. The link retries, except after a rejected token or pin."""
        ...

    def link_waits(self, reason: str) -> None:
        """Called when the coordinator has become silent, and with "" if it then answers on the same connection."""
        ...


class DriverLink(ReconnectingConnection):
    """Opens the job on each new connection, and follows redirects to the leader. Used on the event loop thread only.

    Args:
        opening: the first message of each connection.
    """

    def __init__(self, loop: EventLoop, opening: OpenJob, owner: LinkOwner, dial: Dial) -> None:
        self._opening = opening
        self._owner = owner
        self._address = ""  # of the current connection
        self._silent_address: str | None = None  # of the coordinator that was last left because it was silent
        self._redirect = ("", 0.0)  # the leader to which the link is being redirected, and since when
        self._next_heartbeat_s = 0.0
        self._has_heard = False  # whether any bytes have arrived since the last heartbeat was due
        self._missed_heartbeats = 0
        self._missed_heartbeats_max = MISSED_HEARTBEATS_MAX
        super().__init__(loop, dial, TO_DRIVER_BYTES_MAX)
        loop.add(self)

    def say(self, message: FromDriver) -> bool:
        """Sends a message, or drops it and returns False while disconnected. The owner resends after reopening."""
        return self.connection is not None and self._send_frame(FROM_DRIVER.encode(message))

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
        self._address = known.address
        self._next_heartbeat_s = time.monotonic() + DRIVER_HEARTBEAT_S
        self._has_heard = False
        self._missed_heartbeats = 0
        self.say(self._opening)

    def _feed(self, data: bytes) -> None:
        if data:  # any bytes count, because a large message may take longer than a heartbeat
            if self._missed_heartbeats >= MISSED_HEARTBEATS_MAX:
                self._owner.link_waits("")
            self._has_heard = True
            self._missed_heartbeats = 0
        super()._feed(data)

    def _on_message(self, payload: memoryview) -> None:
        message = TO_DRIVER.decode(payload)
        assert not isinstance(message, UnknownMessage)
        if isinstance(message, DriverHeard):
            return
        if not isinstance(message, LedBy):
            self._redirect = ("", 0.0)
            self._adjust_patience()
            self.pass_on(message)
            return
        self._frames.take_rest()  # discard any bytes after the redirect
        self._disconnect()
        if message.address:
            self._follow_redirect(message.address)
        else:
            self._owner.link_failed(MrcoreError(NO_LEADER_MESSAGE))

    def _follow_redirect(self, address: str) -> None:
        """Dials the leader next. If that fails, the attempt ends at a follower again, and so reports no error."""
        self._redialler.redirect_to(address)
        leader, since_s = self._redirect
        if leader != address:
            self._redirect = (address, time.monotonic())
        elif time.monotonic() - since_s >= REDIRECTS_S:
            problem = f"the leader at {address} does not answer, although other coordinators reach it"
            self._owner.link_failed(MrcoreError(f"{problem}: check the network between it and this machine"))

    def _on_protocol_error(self, error: ProtocolError) -> None:
        self._owner.link_failed(error)
        self._disconnect()

    def _on_disconnected(self, reason: str, pause_s: float) -> None:
        self._redialler.schedule_retry(pause_s)

    def _on_connect_failed(self, error: MrcoreError) -> None:
        self._owner.link_failed(error)
        if not is_rejection(error):
            self._redialler.schedule_retry()

    # ---- heartbeats -----------------------------------------------------------------------------

    @property
    def timeout_s(self) -> float | None:
        """Seconds until the next heartbeat, or the next attempt to connect."""
        dial_s = super().timeout_s
        if self.connection is None:
            return dial_s
        heartbeat_s = max(0.0, self._next_heartbeat_s - time.monotonic())
        return heartbeat_s if dial_s is None else min(dial_s, heartbeat_s)

    def work(self, now_ns: int) -> None:
        """Sends a heartbeat or counts a missed one, and reconnects."""
        if self.connection is not None and now_ns / 1e9 >= self._next_heartbeat_s:
            self._next_heartbeat_s = now_ns / 1e9 + DRIVER_HEARTBEAT_S
            if self._has_heard:
                self._has_heard = False
                self.say(AskView(is_heartbeat=True))
            else:
                self._miss_heartbeat()
        super().work(now_ns)

    def _miss_heartbeat(self) -> None:
        self._missed_heartbeats += 1
        if self._missed_heartbeats == MISSED_HEARTBEATS_MAX:
            self._owner.link_waits(self._describe_silence(MISSED_HEARTBEATS_MAX * DRIVER_HEARTBEAT_S))
        if self._missed_heartbeats >= self._missed_heartbeats_max:
            self._silent_address = self._address
            self._disconnect()

    def _describe_silence(self, silent_s: float) -> str:
        return f"the coordinator at {self._address} has not answered for {silent_s:g} s: check its process and its disk"

    def _adjust_patience(self) -> None:
        """Doubles the silence that the link tolerates, if the coordinator that it had left turns out to be serving.

        That one is then just slow, or a slow upload delays the heartbeats. Each reconnection repeats the driver's
        requests, so with a fixed limit the job would never get past them.
        """
        if self._silent_address is not None:
            is_same = self._silent_address == self._address
            self._missed_heartbeats_max = 2 * self._missed_heartbeats_max if is_same else MISSED_HEARTBEATS_MAX
            self._silent_address = None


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
