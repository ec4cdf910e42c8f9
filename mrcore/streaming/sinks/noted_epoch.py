"""An end that can take nothing back: it remembers the last epoch with which it is done.

::

    STATE/done-0      its number, as text

So such an end gets an epoch once more only if the process has died while it was at work, or before the file had the
number. A power failure may take the last numbers, and then it gets several epochs once more.
"""

from __future__ import annotations

import os

from mrcore.errors import CorruptionError, shown
from mrcore.storage.removal import remove_tree
from mrcore.storage.small_files import read_own_file, replace_file
from mrcore.streaming.sinks.staged_folder import make_staged

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.streaming.sinks.epoch_sinks import SinkPlace

DONE = b"done-"


class NotedSink:
    """What such ends have in common; see :class:`mrcore.streaming.sinks.epoch_sinks.EpochSink`."""

    is_finished: bool | None = None

    def __init__(self, place: SinkPlace) -> None:
        self.staged, self._done = make_staged(place), NotedEpoch(place)

    def retract(self, epoch: int) -> None:
        self._done.retract(epoch)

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


class NotedEpoch:
    """The number, in memory and in the file.

    Raises:
        CorruptionError: the file has something else.
    """

    def __init__(self, place: SinkPlace) -> None:
        self._path = os.path.join(place.state, DONE + b"%d" % place.number)
        text = read_own_file(self._path) or b"0"
        if not text.isdigit():
            raise CorruptionError(f"invalid epoch number: {shown(self._path)}: set it to the last epoch you received")
        self.number = int(text)

    def note(self, epoch: int) -> None:
        """Says that the end is done with an epoch."""
        self.number = epoch
        replace_file(self._path, b"%d" % epoch, sync=False)

    def retract(self, epoch: int) -> None:
        """Forgets the epochs behind one, which a power failure has taken from the journal."""
        if self.number > epoch:
            self.note(epoch)
