"""The base for sinks that cannot retract rows: records the last delivered epoch in a file.

::

    STATE/done-0      the number of that epoch for sink 0, as text

Such a sink receives an epoch twice only if the process died during the delivery, or before the file was updated. A
power failure may lose the last updates of the file, in which case several epochs are delivered again.
"""

from __future__ import annotations

import os

from mrcore.errors import CorruptionError, shown
from mrcore.storage.filesystem.removal import remove_tree
from mrcore.storage.filesystem.small_files import read_own_file, replace_file
from mrcore.streaming.sinks.staged_folder import make_staged, remove_epoch

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.storage.epochs.epoch_records import Output
    from mrcore.streaming.sinks.epoch_sinks import EpochSinkContext

DONE = b"done-"


class AtLeastOnceSink:
    """An :class:`mrcore.streaming.sinks.epoch_sinks.EpochSink` that skips epochs recorded as delivered.

    Args:
        deliver: called with the number of an epoch and its staged files.
        is_synced: whether the last delivered epoch is synced, so that it survives a power failure.

    Raises:
        CorruptionError: the file of the last delivered epoch does not contain a number.
    """

    is_finished: bool | None = None

    def __init__(
        self, place: EpochSinkContext, deliver: Callable[[int, Sequence[Output]], None], *, is_synced: bool = False
    ) -> None:
        self.staged = make_staged(place)
        self._deliver = deliver
        self._is_synced = is_synced
        self._path = os.path.join(place.state, DONE + b"%d" % place.number)
        text = read_own_file(self._path) or b"0"
        if not text.isdigit():
            raise CorruptionError(f"invalid epoch number: {shown(self._path)}: set it to the last epoch you received")
        self._last_delivered = int(text)

    def prepare(self, outputs: Sequence[Output]) -> None:
        """Does nothing, because no work can be done ahead."""

    def publish(self, epoch: int, outputs: Sequence[Output], watermark: int) -> None:
        """Delivers an epoch unless it was already delivered, and removes its staged files."""
        if self._is_due(epoch):
            self._deliver(epoch, outputs)
            self._set_last_delivered(epoch)
        remove_epoch(self.staged, outputs)

    def reconcile(self, epoch: int, journalled: Sequence[Output], outputs: Sequence[Output]) -> Sequence[Output] | None:
        """Returns the replayed files, or None if the epoch was already delivered."""
        return outputs if self._is_due(epoch) else None

    def paths_of(self, outputs: Sequence[Output]) -> list[bytes]:
        """Returns the paths of staged files."""
        return [os.path.join(self.staged, output.name.encode()) for output in outputs]

    def _is_due(self, epoch: int) -> bool:
        """Returns whether an epoch has yet to be delivered."""
        return epoch > self._last_delivered

    def retract(self, epoch: int) -> None:
        """Forgets the epochs after ``epoch``, which the journal lost in a power failure."""
        if self._last_delivered > epoch:
            self._set_last_delivered(epoch)

    def _set_last_delivered(self, epoch: int) -> None:
        self._last_delivered = epoch
        replace_file(self._path, b"%d" % epoch, sync=self._is_synced)

    def save_checkpoint(self, epoch: int) -> tuple[str, ...]:
        """Returns no checkpoint files: the receiver holds the delivered rows."""
        return ()

    def sync(self) -> None:
        """Does nothing: the receiver is responsible for durability."""

    def finish(self) -> None:
        """Does nothing: the receiver needs no end-of-stream marker."""

    def close(self) -> None:
        """Removes unpublished files. The next start recomputes them."""
        remove_tree(self.staged, ignore_errors=True)
