"""Undoes the first start of a stream that fails before it runs, because its state would refuse the corrected start."""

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
    """Notes what is there before a stream makes anything. As a context manager, it must be inside the state's lock.

    Args:
        stream: the ID that a new state gets.
        outputs: the folders of its epochs.

    Attributes:
        is_kept: whether an error leaves everything as it is: the stream has run, now or earlier.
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
        for folder in sorted(self._new, reverse=True):  # one may lie in another
            with contextlib.suppress(OSError):
                remove_empty(folder)
