"""Copies of what drivers have sent for their tasks, on several coordinators, so that the next leader has them.

The leader offers the blobs of a step to all others before the step is in the log, and waits until a quorum has them. A
new leader that lacks some gets them from the others before it begins: the quorum that has the blobs and the quorum that
votes have a coordinator in common.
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


Copying = OfferBlobs | HaveBlobs | AskPiece | BlobPiece
AGAIN_S = 5.0
OFFERED_MAX = 100
"""Steps whose blobs stay here before the log has them."""


class _Offer(NamedTuple):
    """Blobs of a step that a quorum does not have yet."""

    message: OfferBlobs
    have: dict[str, None]  # the coordinators that have them
    told: Callable[[], None]


class BlobCopies:
    """See the module. All calls are made on one thread.

    Args:
        store: of this coordinator.
        others: names of the other ones.
        send: sends one of them a message, or drops it.
        note: takes a line for the log.
    """

    def __init__(
        self, store: BlobStore, others: Sequence[str], send: Callable[[str, Copying], None], note: Callable[[str], None]
    ) -> None:
        self._store = store
        self._others = others
        self._send = send
        self._note = note
        self._pullers: dict[str, BlobPuller] = {}
        self._offers: dict[str, _Offer] = {}
        self._said = time.monotonic()
        self._offered: dict[str, None] = {}  # steps whose blobs another one has offered

    def _puller(self, name: str) -> BlobPuller:
        if name not in self._pullers:
            self._pullers[name] = BlobPuller(self._store, functools.partial(self._send, name))
        return self._pullers[name]

    def leave(self, name: str) -> None:
        """Forgets somebody who is gone, and what was to come from him."""
        if (puller := self._pullers.pop(name, None)) is not None:
            puller.close()

    def take(self, name: str, message: Copying) -> None:
        """Takes what another coordinator says."""
        match message:
            case OfferBlobs():
                self._take_offer(name, message)
            case HaveBlobs(step=step) if step in self._offers:
                self._offers[step].have[name] = None
                self._count(step)
            case AskPiece():
                self._send(name, piece_of(self._store, message))
            case BlobPiece():
                self._puller(name).take(message)

    def met(self, name: str) -> None:
        """Says again what may have been lost, because there is a new connection."""
        self._puller(name).restart()
        for offer in self._offers.values():
            self._send(name, offer.message)

    # ---- the leader -----------------------------------------------------------------------------------

    def spread(self, step: str, blobs: Sequence[TaskBlob], told: Callable[[], None]) -> None:
        """Calls ``told`` when a quorum has the blobs of a step. This coordinator has them."""
        message = OfferBlobs(step, tuple([OfferedBlob(one.name, one.size) for one in blobs]))
        self._offers[step] = _Offer(message, {}, told)
        self._count(step)
        for name in self._others:
            self._send(name, message)

    def _count(self, step: str) -> None:
        if 1 + len(self._offers[step].have) > (1 + len(self._others)) // 2:
            self._offers.pop(step).told()

    def fetch(self, blobs: Iterable[TaskBlob], told: Callable[[], None]) -> None:
        """Gets blobs that this coordinator lacks from any of the others. Calls ``told`` when it has them all."""
        missing = {one.name: one.size for one in blobs if one.name not in self._store}
        if not missing:
            return told()
        left = dict.fromkeys(missing)

        def arrived(name: str, error: MrcoreError | None) -> None:
            if error is None and name in left:
                del left[name]
                if not left:
                    told()

        for name, size in missing.items():
            for other in self._others:
                self._puller(other).want(name, size, lambda error, name=name: arrived(name, error))  # type: ignore[misc]
        return None

    def forget(self) -> None:
        """Leaves what is not done, because another coordinator leads."""
        self._offers.clear()

    def repeat(self) -> None:
        """Offers again what was not taken for a while: somebody had no room."""
        now = time.monotonic()
        if now - self._said >= AGAIN_S:
            self._said = now
            for offer in self._offers.values():
                for name in self._others:
                    if name not in offer.have:
                        self._send(name, offer.message)

    # ---- the others -------------------------------------------------------------------------------------

    def _take_offer(self, name: str, message: OfferBlobs) -> None:
        """Gets the blobs of a step from the leader, and tells it."""
        self._offered[message.step] = None
        self._store.pin(f"offer of {message.step}", [blob.name for blob in message.blobs])
        if len(self._offered) > OFFERED_MAX:  # by now the log has the step, or its driver has died
            oldest = next(iter(self._offered))
            del self._offered[oldest]
            self._store.unpin(f"offer of {oldest}")
        left = dict.fromkeys([blob.name for blob in message.blobs])

        def arrived(blob: str, error: MrcoreError | None) -> None:
            if error is not None:  # the leader offers it again
                self._note(f"cannot keep the files of step {message.step}, which may have to wait: {error}")
                return
            left.pop(blob, None)
            if not left:
                self._send(name, HaveBlobs(message.step))

        for blob in message.blobs:
            self._puller(name).want(blob.name, blob.size, lambda error, blob=blob.name: arrived(blob, error))  # type: ignore[misc]

    def settle(self, step: str, blobs: Sequence[TaskBlob]) -> None:
        """Hears that a step is in the log; gets those of its blobs that are not here."""
        if step in self._offered:
            del self._offered[step]
            self._store.unpin(f"offer of {step}")
        self.fetch(blobs, lambda: None)

    def close(self) -> None:
        """Leaves no unfinished file."""
        for puller in self._pullers.values():
            with contextlib.suppress(MrcoreError):
                puller.close()
