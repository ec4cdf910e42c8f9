"""An end that can take nothing back: it remembers the last epoch with which it is done.

::

    STATE/done-0      its number, as text

So such an end gets an epoch once more only if the process has died while it was at work, or before the file had the
number. A power failure may take the last numbers, and then it gets several epochs once more.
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
    from mrcore.streaming.sinks.epoch_sinks import SinkPlace

DONE = b"done-"


class NotedSink:
    """Delivers each epoch once; see :class:`mrcore.streaming.sinks.epoch_sinks.EpochSink`.

    Args:
        deliver: takes the number of an epoch, and the files with its rows.
        is_synced: whether the number survives a power failure.

    Raises:
        CorruptionError: the file of the number has something else.
    """

    is_finished: bool | None = None

    def __init__(
        self, place: SinkPlace, deliver: Callable[[int, Sequence[Output]], None], *, is_synced: bool = False
    ) -> None:
        self.staged = make_staged(place)
        self._deliver = deliver
        self._is_synced = is_synced
        self._path = os.path.join(place.state, DONE + b"%d" % place.number)
        text = read_own_file(self._path) or b"0"
        if not text.isdigit():
            raise CorruptionError(f"invalid epoch number: {shown(self._path)}: set it to the last epoch you received")
        self._last_delivered = int(text)

    def publish(self, epoch: int, outputs: Sequence[Output], watermark: int) -> None:
        """Delivers the rows, unless that has happened before."""
        if self._is_due(epoch):
            self._deliver(epoch, outputs)
            self._note(epoch)
        remove_epoch(self.staged, outputs)

    def reconcile(self, epoch: int, journalled: Sequence[Output], outputs: Sequence[Output]) -> Sequence[Output] | None:
        """Takes the replayed rows, unless the epoch was delivered."""
        return outputs if self._is_due(epoch) else None

    def paths_of(self, outputs: Sequence[Output]) -> list[bytes]:
        """Returns the paths of staged files."""
        return [os.path.join(self.staged, output.name.encode()) for output in outputs]

    def _is_due(self, epoch: int) -> bool:
        return epoch > self._last_delivered

    def retract(self, epoch: int) -> None:
        """Forgets the epochs behind one, which a power failure has taken from the journal."""
        if self._last_delivered > epoch:
            self._note(epoch)

    def _note(self, epoch: int) -> None:
        self._last_delivered = epoch
        replace_file(self._path, b"%d" % epoch, sync=self._is_synced)

    def keep(self, epoch: int) -> tuple[str, ...]:
        """Keeps nothing: whoever has got the rows has them."""
        return ()

    def sync(self) -> None:
        """Does nothing: whoever has got the rows must do this."""

    def finish(self) -> None:
        """Does nothing: nobody asks for more than epochs."""

    def leave(self) -> None:
        """Removes what was not published. The next start makes it again."""
        remove_tree(self.staged, ignore_errors=True)
