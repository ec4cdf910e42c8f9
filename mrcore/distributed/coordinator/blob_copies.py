"""Replicates the blobs that drivers upload across coordinators, so that the next leader has them.

Before it logs a step, the leader offers the step's blobs to all followers and waits until a quorum has them. A new
leader downloads any missing blobs from its peers before it starts. This is always possible, because the quorum that
stored the blobs and the quorum that elected the leader have a coordinator in common.
"""

from __future__ import annotations

import contextlib
import functools
import time
from typing import NamedTuple

from mrcore.distributed.blob_puller import BlobPuller, piece_of
from mrcore.errors import MrcoreError
from mrcore.wire.blob_messages import AskPiece, BlobPiece
from mrcore.wire.peer_messages import HaveBlobs, OfferBlobs, OfferedBlob

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

    from mrcore.distributed.driver.submissions import TaskBlob
    from mrcore.storage.inputs.blobs import BlobStore


BlobCopyMessage = OfferBlobs | HaveBlobs | AskPiece | BlobPiece
OFFER_RETRY_S = 5.0
OFFERED_MAX = 100
"""The maximum number of offered steps whose blobs stay pinned while the step is not in the log yet."""


class _Offer(NamedTuple):
    """Blobs of a step that a quorum does not have yet."""

    message: OfferBlobs
    have: dict[str, None]  # the peers that have acknowledged the blobs
    on_done: Callable[[], None]


class BlobCopies:
    """Replicates blobs between this coordinator and its peers. All calls must come from one thread.

    Args:
        store: this coordinator's blob store.
        others: the names of the other coordinators.
        send: sends a message to the named coordinator. It may drop the message.
        note: writes a line to the log.
    """

    def __init__(
        self,
        store: BlobStore,
        others: Sequence[str],
        send: Callable[[str, BlobCopyMessage], None],
        note: Callable[[str], None],
    ) -> None:
        self._store = store
        self._others = others
        self._send = send
        self._note = note
        self._pullers: dict[str, BlobPuller] = {}
        self._offers: dict[str, _Offer] = {}
        self._last_resend = time.monotonic()
        self._offered: dict[str, None] = {}  # steps whose blobs a peer has offered, oldest first

    def _puller(self, name: str) -> BlobPuller:
        if name not in self._pullers:
            self._pullers[name] = BlobPuller(self._store, functools.partial(self._send, name))
        return self._pullers[name]

    def remove_peer(self, name: str) -> None:
        """Forgets a peer that has left, and cancels the downloads from it."""
        if (puller := self._pullers.pop(name, None)) is not None:
            puller.close()

    def handle_message(self, name: str, message: BlobCopyMessage) -> None:
        """Handles a message from the named coordinator."""
        match message:
            case OfferBlobs():
                self._handle_offer(name, message)
            case HaveBlobs(step=step) if step in self._offers:
                self._offers[step].have[name] = None
                self._complete_if_quorum(step)
            case AskPiece():
                self._send(name, piece_of(self._store, message))
            case BlobPiece():
                self._puller(name).receive_piece(message)

    def on_peer_connected(self, name: str) -> None:
        """Resends pending requests and offers on a new connection to a peer, because they may have been lost."""
        self._puller(name).restart()
        for offer in self._offers.values():
            self._send(name, offer.message)

    # ---- the leader -----------------------------------------------------------------------------------

    def replicate_blobs(self, step: str, blobs: Sequence[TaskBlob], on_done: Callable[[], None]) -> None:
        """Offers a step's local blobs to all peers, and calls back once a quorum has them."""
        message = OfferBlobs(step, tuple([OfferedBlob(blob.name, blob.size) for blob in blobs]))
        self._offers[step] = _Offer(message, {}, on_done)
        self._complete_if_quorum(step)
        for name in self._others:
            self._send(name, message)

    def _complete_if_quorum(self, step: str) -> None:
        """Completes the step's offer if a majority, counting this coordinator, has its blobs."""
        if 1 + len(self._offers[step].have) > (1 + len(self._others)) // 2:
            self._offers.pop(step).on_done()

    def fetch(self, blobs: Iterable[TaskBlob], on_done: Callable[[], None]) -> None:
        """Downloads the blobs that are missing here from any peer, and calls back once all are present."""
        missing = {blob.name: blob.size for blob in blobs if blob.name not in self._store}
        if not missing:
            return on_done()
        remaining = dict.fromkeys(missing)

        def arrived(name: str, error: MrcoreError | None) -> None:
            if error is None and name in remaining:
                del remaining[name]
                if not remaining:
                    on_done()

        for name, size in missing.items():
            for peer in self._others:
                self._puller(peer).request_blob(name, size, lambda error, name=name: arrived(name, error))  # type: ignore[misc]
        return None

    def abandon_offers(self) -> None:
        """Drops the pending offers, because another coordinator has become the leader."""
        self._offers.clear()

    def resend_offers(self) -> None:
        """Periodically resends offers to peers that have not acknowledged them, for example because of a full disk."""
        now = time.monotonic()
        if now - self._last_resend >= OFFER_RETRY_S:
            self._last_resend = now
            for offer in self._offers.values():
                for name in self._others:
                    if name not in offer.have:
                        self._send(name, offer.message)

    # ---- followers -------------------------------------------------------------------------------------

    def _handle_offer(self, leader: str, message: OfferBlobs) -> None:
        """Downloads the offered blobs of a step from the leader, and then acknowledges them."""
        self._offered[message.step] = None
        self._store.pin(f"offer of {message.step}", [blob.name for blob in message.blobs])
        if len(self._offered) > OFFERED_MAX:  # by now the log has the step, or its driver has died
            oldest = next(iter(self._offered))
            del self._offered[oldest]
            self._store.unpin(f"offer of {oldest}")
        remaining = dict.fromkeys([blob.name for blob in message.blobs])

        def arrived(blob: str, error: MrcoreError | None) -> None:
            if error is not None:  # the leader offers it again
                self._note(f"cannot store the files of step {message.step}, which may delay the step: {error}")
                return
            remaining.pop(blob, None)
            if not remaining:
                self._send(leader, HaveBlobs(message.step))

        for blob in message.blobs:
            self._puller(leader).request_blob(blob.name, blob.size, lambda error, blob=blob.name: arrived(blob, error))  # type: ignore[misc]

    def on_step_logged(self, step: str, blobs: Sequence[TaskBlob]) -> None:
        """Releases the temporary pin on the blobs of a step that is now in the log, and downloads missing ones."""
        if step in self._offered:
            del self._offered[step]
            self._store.unpin(f"offer of {step}")
        self.fetch(blobs, lambda: None)

    def close(self) -> None:
        """Cancels all downloads and deletes their partial files."""
        for puller in self._pullers.values():
            with contextlib.suppress(MrcoreError):
                puller.close()
