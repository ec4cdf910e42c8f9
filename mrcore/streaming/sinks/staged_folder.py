"""Where the rows of an epoch wait for an end that does not keep them as files: in a folder of the state."""

from __future__ import annotations

import os

from mrcore.storage.filesystem.files import writing
from mrcore.storage.filesystem.removal import remove_tree

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.storage.epochs.epoch_records import Output
    from mrcore.streaming.sinks.epoch_sinks import SinkPlace

STAGED = b"staged-"


def make_staged(place: SinkPlace) -> bytes:
    """Returns the path of an empty folder. What an earlier run has left there is made again."""
    path = os.path.join(place.state, STAGED + b"%d" % place.number)
    with writing(path):
        if os.path.lexists(path):
            remove_tree(path)
        os.mkdir(path, 0o700)
    return path


def remove_epoch(staged: bytes, outputs: Sequence[Output]) -> None:
    """Removes the rows of an epoch."""
    for folder in dict.fromkeys(os.path.dirname(one.name.encode()) for one in outputs):
        with writing(staged):
            remove_tree(os.path.join(staged, folder))
