"""Rolls back a stream's first start if it fails before running, since its state would reject a corrected start."""

from __future__ import annotations

import contextlib
import os

from mrcore.errors import MrcoreError
from mrcore.storage.epochs.stream_marker import remove_marker
from mrcore.storage.filesystem.removal import list_names, remove_empty, remove_tree

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence


class FirstStart:
    """A context manager that removes the files of a failed first start. Enter it while holding the state's lock.

    Create it before the stream writes anything, so that it can record which files already exist.

    Args:
        stream: the ID for a new state.
        outputs: the output directories.

    Attributes:
        is_kept: set once the stream has run, now or earlier. An error then removes nothing.
    """

    def __init__(self, stream: str, state: bytes, outputs: Sequence[bytes]) -> None:
        self._stream = stream
        self._state = state
        self._outputs = outputs
        self._new = [folder for folder in (*outputs, state) if not os.path.lexists(folder)]
        self._names: list[bytes] = []
        with contextlib.suppress(OSError):
            self._names = list_names(state)
        self.is_kept = False

    def __enter__(self) -> None:
        pass

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        if kind is None or self.is_kept:
            return
        for folder in self._outputs:
            with contextlib.suppress(OSError, MrcoreError):
                remove_marker(folder, self._stream)
        with contextlib.suppress(OSError):
            added = [name for name in list_names(self._state) if name not in self._names]
            for name in sorted(added, key=lambda name: name == b"journal.lock"):  # the lock goes last
                path = os.path.join(self._state, name)
                (remove_tree if os.path.isdir(path) else os.unlink)(path)
        for folder in sorted(self._new, reverse=True):  # subdirectories first
            with contextlib.suppress(OSError):
                remove_empty(folder)
