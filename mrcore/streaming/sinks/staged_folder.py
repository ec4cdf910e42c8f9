"""Staging directories inside the state, for sinks that do not keep an epoch's rows as files."""

from __future__ import annotations

import os

from mrcore.storage.filesystem.files import writing
from mrcore.storage.filesystem.removal import remove_tree

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.storage.epochs.epoch_records import Output
    from mrcore.streaming.sinks.epoch_sinks import EpochSinkContext

STAGED = b"staged-"


def make_staged(place: EpochSinkContext) -> bytes:
    """Creates an empty staging directory for a sink, and returns its path.

    Files left by an earlier run are removed, because the replay recomputes them.
    """
    path = os.path.join(place.state, STAGED + b"%d" % place.number)
    with writing(path):
        if os.path.lexists(path):
            remove_tree(path)
        os.mkdir(path, 0o700)
    return path


def remove_epoch(staged: bytes, outputs: Sequence[Output]) -> None:
    """Removes the staged directory that holds an epoch's files."""
    for folder in dict.fromkeys(os.path.dirname(output.name.encode()) for output in outputs):
        with writing(staged):
            remove_tree(os.path.join(staged, folder))
