"""A PBFT client's exchanges that bypass consensus: file transfers, and signatures for finished steps."""

from __future__ import annotations

import time
from typing import NamedTuple, Protocol

from mrcore.wire.blob_messages import AskPiece, BlobPiece
from mrcore.wire.ordered_messages import AskProof, StepProof
from mrcore.wire.peer_messages import HaveBlobs, OfferBlobs, OfferedBlob

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.distributed.driver.submissions import TaskBlob
    from mrcore.wire.ordered_messages import FromClient

OFFER_S = 5.0
PIECE_S = 3.0
TURN_S = 0.2
# The timeout and retry interval for signatures. A lagging coordinator can sign only a little later.
PROOF_S = 5.0
PROOF_AGAIN_S = 0.2
ASKS_MAX = 64
"""The limit on one coordinator's outstanding piece requests. An honest coordinator requests a few at a time."""
NEVER = float("inf")


class ReplicaConnections(Protocol):
    """Connections to all coordinators, by their numbers from 0."""

    def send_to_replica(self, number: int, message: FromClient) -> bool:
        """Sends a message to one coordinator, and returns whether it could be sent."""
        ...

    def broadcast(self, message: FromClient) -> None: ...


class _Offer(NamedTuple):
    message: OfferBlobs
    have: dict[int, None]
    on_done: Callable[[], None]


class QuorumFiles:
    """Uploads and downloads job files. They are named by their hashes, so their source need not be trusted.

    Args:
        connections: the connections to the coordinators.
        size: the number of coordinators.
        quorum: how many must have a step's files. With 2f + 1, at least f + 1 honest coordinators do.
        on_file_message: receives requests for file chunks, and the chunks. It is called with None when outstanding
            requests must be repeated.

    Attributes:
        due: the monotonic time at which to call :meth:`work`.
        on_upload_delayed: called with a step and a reason while too few coordinators have the step's files.
    """

    def __init__(
        self,
        connections: ReplicaConnections,
        size: int,
        quorum: int,
        on_file_message: Callable[[AskPiece | BlobPiece | None], None],
    ) -> None:
        self._connections = connections
        self._size = size
        self._quorum = quorum
        self._on_file_message = on_file_message
        self._offers: dict[str, _Offer] = {}
        self.on_upload_delayed: Callable[[str, str], None] = lambda step, reason: None
        self._offer_again = NEVER
        self._piece_deadline = NEVER
        self._source = 0
        self._asked: dict[tuple[str, int], None] = {}  # pieces requested from the current source
        self._askers: dict[tuple[str, int], dict[int, None]] = {}  # the coordinators that have requested each piece

    @property
    def due(self) -> float:
        return min(self._offer_again, self._piece_deadline)

    def replicate_blobs(self, step: str, blobs: Sequence[TaskBlob], on_done: Callable[[], None]) -> None:
        """Offers a step's files to all coordinators, and calls back once a quorum has them."""
        if not blobs:
            return on_done()
        message = OfferBlobs(step, tuple([OfferedBlob(blob.name, blob.size) for blob in blobs]))
        self._offers[step] = _Offer(message, {}, on_done)
        self._offer_again = time.monotonic() + OFFER_S
        return self._connections.broadcast(message)

    def ask(self, message: AskPiece) -> None:
        """Asks a coordinator for a piece of a file."""
        is_sent = self._connections.send_to_replica(self._source, message)
        self._asked[message.blob, message.offset] = None
        self._piece_deadline = time.monotonic() + (PIECE_S if is_sent else TURN_S)

    def switch_source(self) -> None:
        """Directs further piece requests to the next coordinator."""
        self._source = (self._source + 1) % self._size
        self._asked.clear()

    def answer(self, piece: BlobPiece) -> None:
        """Sends a file piece to the coordinators that requested it."""
        for number in self._askers.pop((piece.blob, piece.offset), ()):
            self._connections.send_to_replica(number, piece)

    def on_replica_connected(self, number: int) -> None:
        """Resends the pending offers to a coordinator that has just connected."""
        for offer in self._offers.values():
            self._connections.send_to_replica(number, offer.message)

    def handle_message(self, number: int, message: HaveBlobs | AskPiece | BlobPiece) -> None:
        """Handles a coordinator's acknowledgement, piece request or piece."""
        match message:
            case HaveBlobs(step=step) if step in self._offers:
                offer = self._offers[step]
                offer.have[number] = None
                if len(offer.have) >= self._quorum:
                    self._offers.pop(step).on_done()
            case AskPiece() if sum(number in requesters for requesters in self._askers.values()) < ASKS_MAX:
                self._askers.setdefault((message.blob, message.offset), {})[number] = None
                self._on_file_message(message)
            case BlobPiece(blob=blob, offset=offset) if number == self._source and (blob, offset) in self._asked:
                # Only requested pieces extend the deadline. Otherwise a Byzantine source could stall this process
                # forever.
                del self._asked[blob, offset]
                self._piece_deadline = time.monotonic() + PIECE_S if self._asked else NEVER
                self._on_file_message(message)

    def work(self, now: float) -> None:
        """Switches to another source if a piece is overdue, and periodically repeats the pending offers."""
        if now >= self._piece_deadline:
            self._piece_deadline = NEVER
            self.switch_source()
            self._on_file_message(None)
        if now >= self._offer_again:
            self._offer_again = now + OFFER_S if self._offers else NEVER
            for step, offer in self._offers.items():
                self._connections.broadcast(offer.message)
                progress = f"{len(offer.have)} of {self._size} coordinators have the files of the job"
                self.on_upload_delayed(
                    step, f"{progress}, but {self._quorum} are required: check their logs if this persists"
                )


class _PendingProof(NamedTuple):
    """A request for signatures: the statement to sign, the signatures so far, the callback and the deadline."""

    said: bytes
    signatures: dict[int, bytes]
    on_done: Callable[[dict[int, bytes]], None]
    until: float


class QuorumProofs:
    """Collects the coordinators' signatures for finished steps.

    Args:
        connections: the connections to the coordinators.
        quorum: the number of signatures needed.
        verify: checks a coordinator's signature.

    Attributes:
        due: the monotonic time at which to call :meth:`work`.
    """

    def __init__(
        self, connections: ReplicaConnections, quorum: int, verify: Callable[[int, bytes, bytes], bool]
    ) -> None:
        self._connections = connections
        self._quorum = quorum
        self._verify = verify
        self._pending: dict[str, _PendingProof] = {}
        self.due = NEVER

    def ask(self, step: str, said: bytes, on_done: Callable[[dict[int, bytes]], None]) -> None:
        """Requests signatures for a step. ``said`` is the statement to sign, as the client computed it.

        The callback receives a quorum of valid signatures, or none on timeout.
        """
        self._pending[step] = _PendingProof(said, {}, on_done, time.monotonic() + PROOF_S)
        self._connections.broadcast(AskProof(step))
        self.due = time.monotonic() + PROOF_AGAIN_S

    def handle_signature(self, number: int, message: StepProof) -> None:
        """Verifies a coordinator's signature, and completes the request once there is a quorum."""
        pending = self._pending.get(message.step)
        if pending is not None and self._verify(number, pending.said, message.signature):
            pending.signatures[number] = message.signature
            if len(pending.signatures) >= self._quorum:
                self._pending.pop(message.step).on_done(pending.signatures)

    def work(self, now: float) -> None:
        """Repeats the pending requests, and fails those that have timed out."""
        if now < self.due:
            return
        self.due = now + PROOF_AGAIN_S if self._pending else NEVER
        for step, pending in list(self._pending.items()):
            if now >= pending.until:
                self._pending.pop(step).on_done({})
            else:
                self._connections.broadcast(AskProof(step))
