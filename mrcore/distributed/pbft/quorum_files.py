"""What a client gets from coordinators, and gives them, that needs no order: files, and signatures for what is done."""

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
# a coordinator that is behind signs a little later
PROOF_S = 5.0
PROOF_AGAIN_S = 0.2
ASKS_MAX = 64
"""Pieces of files that one coordinator may want at a time. An honest one asks for a few."""
NEVER = float("inf")


class ReplicaConnections(Protocol):
    """Connections to all coordinators, by their numbers from 0."""

    def say_to(self, number: int, message: FromClient) -> bool:
        """Sends one of them a message; returns whether it is on its way."""
        ...

    def say_to_all(self, message: FromClient) -> None: ...


class _Offer(NamedTuple):
    message: OfferBlobs
    have: dict[int, None]
    told: Callable[[], None]


class QuorumFiles:
    """Files of jobs. Their names are their hashes, so it does not matter who gives them.

    Args:
        connections: see there.
        size: how many coordinators there are.
        quorum: how many have to have the files of a step: with 2f + 1, f + 1 honest ones do.
        beside: takes questions for pieces, and pieces. None: ask again for those that have not come.

    Attributes:
        due: when to call :meth:`work`, by the clock that does not jump.
        late: hears of a step whose files too few coordinators have, and why it waits.
    """

    def __init__(
        self,
        connections: ReplicaConnections,
        size: int,
        quorum: int,
        beside: Callable[[AskPiece | BlobPiece | None], None],
    ) -> None:
        self._connections = connections
        self._size = size
        self._quorum = quorum
        self._beside = beside
        self._offers: dict[str, _Offer] = {}
        self.late: Callable[[str, str], None] = lambda step, why: None
        self._offer_again = NEVER
        self._piece_by = NEVER
        self._source = 0
        self._asked: dict[tuple[str, int], None] = {}  # pieces of files that the source has not given yet
        self._askers: dict[tuple[str, int], dict[int, None]] = {}  # by piece of a file, who wants it

    @property
    def due(self) -> float:
        return min(self._offer_again, self._piece_by)

    def spread(self, step: str, blobs: Sequence[TaskBlob], told: Callable[[], None]) -> None:
        """Calls ``told`` when enough coordinators have the files of a step."""
        if not blobs:
            return told()
        message = OfferBlobs(step, tuple([OfferedBlob(one.name, one.size) for one in blobs]))
        self._offers[step] = _Offer(message, {}, told)
        self._offer_again = time.monotonic() + OFFER_S
        return self._connections.say_to_all(message)

    def ask(self, message: AskPiece) -> None:
        """Asks a coordinator for a piece of a file."""
        is_sent = self._connections.say_to(self._source, message)
        self._asked[message.blob, message.offset] = None
        self._piece_by = time.monotonic() + (PIECE_S if is_sent else TURN_S)

    def turn(self) -> None:
        """Has another coordinator asked from now on."""
        self._source = (self._source + 1) % self._size
        self._asked.clear()

    def answer(self, piece: BlobPiece) -> None:
        """Gives a piece of a file to those who want it."""
        for number in self._askers.pop((piece.blob, piece.offset), ()):
            self._connections.say_to(number, piece)

    def met(self, number: int) -> None:
        """Says again what a coordinator may have missed."""
        for offer in self._offers.values():
            self._connections.say_to(number, offer.message)

    def hear(self, number: int, message: HaveBlobs | AskPiece | BlobPiece) -> None:
        """Takes what a coordinator says."""
        match message:
            case HaveBlobs(step=step) if step in self._offers:
                offer = self._offers[step]
                offer.have[number] = None
                if len(offer.have) >= self._quorum:
                    self._offers.pop(step).told()
            case AskPiece() if sum(number in who for who in self._askers.values()) < ASKS_MAX:
                self._askers.setdefault((message.blob, message.offset), {})[number] = None
                self._beside(message)
            case BlobPiece(blob=blob, offset=offset) if number == self._source and (blob, offset) in self._asked:
                del self._asked[blob, offset]  # with anything else, a liar could keep this process waiting for ever
                self._piece_by = time.monotonic() + PIECE_S if self._asked else NEVER
                self._beside(message)

    def work(self, now: float) -> None:
        """Does what is due."""
        if now >= self._piece_by:
            self._piece_by = NEVER
            self.turn()
            self._beside(None)
        if now >= self._offer_again:
            self._offer_again = now + OFFER_S if self._offers else NEVER
            for step, offer in self._offers.items():
                self._connections.say_to_all(offer.message)
                have = f"{len(offer.have)} of {self._size} coordinators have the files of the job"
                self.late(step, f"{have}, but {self._quorum} are required: check their logs if this persists")


class _Wanted(NamedTuple):
    said: bytes
    signatures: dict[int, bytes]
    told: Callable[[dict[int, bytes]], None]
    until: float


class QuorumProofs:
    """Signatures for steps that are done.

    Args:
        connections: see there.
        quorum: how many signatures are needed.
        verify: says whether a coordinator has signed bytes.

    Attributes:
        due: as of :class:`QuorumFiles`.
    """

    def __init__(
        self, connections: ReplicaConnections, quorum: int, verify: Callable[[int, bytes, bytes], bool]
    ) -> None:
        self._connections = connections
        self._quorum = quorum
        self._verify = verify
        self._wanted: dict[str, _Wanted] = {}
        self.due = NEVER

    def ask(self, step: str, said: bytes, told: Callable[[dict[int, bytes]], None]) -> None:
        """Calls ``told`` with enough signatures for a step; with none if they do not come.

        Args:
            said: what is to be signed, as the client knows it.
        """
        self._wanted[step] = _Wanted(said, {}, told, time.monotonic() + PROOF_S)
        self._connections.say_to_all(AskProof(step))
        self.due = time.monotonic() + PROOF_AGAIN_S

    def hear(self, number: int, message: StepProof) -> None:
        """Takes a signature."""
        wanted = self._wanted.get(message.step)
        if wanted is not None and self._verify(number, wanted.said, message.signature):
            wanted.signatures[number] = message.signature
            if len(wanted.signatures) >= self._quorum:
                self._wanted.pop(message.step).told(wanted.signatures)

    def work(self, now: float) -> None:
        """Asks again."""
        if now < self.due:
            return
        self.due = now + PROOF_AGAIN_S if self._wanted else NEVER
        for step, wanted in list(self._wanted.items()):
            if now >= wanted.until:
                self._wanted.pop(step).told({})
            else:
                self._connections.say_to_all(AskProof(step))
