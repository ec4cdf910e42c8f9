"""A driver's connection to the coordinator, through all breaks."""

from __future__ import annotations

import select
from typing import Protocol

from mrcore.distributed.driver.submissions import encode_submission
from mrcore.errors import AuthenticationError, MrcoreError, ProtocolError
from mrcore.net.process_clock import process_clock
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
from mrcore.wire.led_by import NOBODY_LEADS, LedBy
from mrcore.wire.payloads import UnknownMessage
from mrcore.wire.stamped_frames import StampedFrames

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.distributed.driver.submissions import Submission
    from mrcore.net.addresses import Address
    from mrcore.net.event_loop import EventLoop
    from mrcore.net.greeting import Known, PeerConnection
    from mrcore.net.redialler import Dialling
    from mrcore.net.tokens import TokenSource
    from mrcore.scheduler.stage_ledger import StageLedger


class LinkOwner(Protocol):
    """The job of the driver."""

    def take(self, message: ToDriver) -> None:
        """Takes a message."""
        ...

    def link_failed(self, error: MrcoreError) -> None:
        """Hears that the coordinator cannot be reached. The link tries again, unless the error is about a token."""
        ...


class DriverLink:
    """See the module. All calls are made on the thread of the loop.

    Args:
        opening: what the driver says first on each connection.
        owner: of the job.
        dial: returns what makes the connections, from what takes each one, and what hears why there is none.
    """

    def __init__(
        self, loop: EventLoop, opening: OpenJob, owner: LinkOwner,
        dial: Callable[[Callable[[Known], None], Callable[[MrcoreError], None]], Dialling],
    ) -> None:  # fmt: skip
        self._loop, self._opening, self._owner = loop, opening, owner
        self._redialler = dial(self._connected, self._fail)
        self._connection: PeerConnection | None = None
        self._frames = StampedFrames(process_clock(), TO_DRIVER_BYTES_MAX)
        loop.add(self)

    def say(self, message: FromDriver) -> bool:
        """Sends a message. Without a connection it is dropped: the owner says it again when the job is open again."""
        if self._connection is not None:
            try:
                self._connection.send(self._frames.encode(FROM_DRIVER.encode(message)))
                return True
            except OSError:
                self._break()
        return False

    def submit(self, step: str, submission: Submission) -> None:
        """Submits a step. The coordinator asks for its files."""
        self.say(SubmitStep(step, encode_submission(submission)))

    def prove(self, step: str, stage: StageLedger, told: Callable[[object], None]) -> None:
        """Calls ``told`` with what proves the outputs of a step that is done; None: one coordinator alone says so."""
        told(None)

    def close(self) -> None:
        """Ends the connection when all is sent. Nothing is dialled any more."""
        self._loop.remove(self)
        self._redialler.close()
        if self._connection is not None:
            self._connection.close()

    # ---- the connection -------------------------------------------------------------------------

    def _stir(self, mask: int) -> None:
        connection = self._connection
        if connection is None:
            return
        if mask & select.POLLOUT:
            connection.go_on()
        while mask & ~select.POLLOUT and self._connection is connection:
            data = connection.receive()
            if data is None:
                return
            if not data:
                self._break()
                return
            self._feed(data)

    def _feed(self, data: bytes) -> None:
        try:
            for payload in self._frames.feed(data):
                message = TO_DRIVER.decode(payload)
                assert not isinstance(message, UnknownMessage)
                if isinstance(message, LedBy):
                    self._break()
                    if message.address:
                        self._redialler.turn_to(message.address)
                    else:
                        self._owner.link_failed(MrcoreError(NOBODY_LEADS))
                    return
                self.pass_on(message)
        except ProtocolError as error:
            self._owner.link_failed(error)
            self._break()

    def pass_on(self, message: ToDriver) -> None:
        """Gives the owner what the coordinator has said."""
        self._owner.take(message)

    def _break(self) -> None:
        if self._connection is not None:
            self._connection.abort()
            self._connection = None
            self._redialler.again()

    def _connected(self, known: Known) -> None:
        self._connection = known.connection
        self._frames = StampedFrames(process_clock(), TO_DRIVER_BYTES_MAX)
        self._loop.watch(known.connection.fd, select.POLLIN, self._stir)
        self.say(self._opening)
        self._feed(known.rest)

    def _fail(self, error: MrcoreError) -> None:
        self._owner.link_failed(error)
        if not isinstance(error, AuthenticationError):
            self._redialler.again()

    # ---- on the loop: see mrcore.net.event_loop.LoopClient -----------------------------

    @property
    def timeout_s(self) -> float | None:
        """Seconds until there is something to do."""
        return self._redialler.timeout_s

    def work(self, now_ns: int) -> None:
        """Does what is due."""
        self._redialler.tick(now_ns)

    def leave(self, error: BaseException | None) -> None:
        """Does nothing: the owner hears of the end of the thread."""


def link_to_leader(
    addresses: Sequence[Address], tokens: TokenSource, pin: bytes | None = None
) -> Callable[[EventLoop, OpenJob, LinkOwner], DriverLink]:
    """Returns what makes the link of a driver to the coordinator that is alone, or leads.

    Args:
        addresses: of the coordinators, which are tried in turn.
        tokens: has one for drivers.
        pin: the certificate that the coordinator must have; None: any, because the proofs decide.
    """

    def make(loop: EventLoop, opening: OpenJob, owner: LinkOwner) -> DriverLink:
        me = Role.DRIVER, "driver"
        return DriverLink(
            loop, opening, owner, lambda connected, fail: Redialler(loop, addresses, me, tokens, connected, fail, pin)
        )

    return make
