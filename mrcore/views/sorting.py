"""Puts rows in the order of their keys, however many they are. Jobs and streams give theirs in any order."""

from __future__ import annotations

import os

from mrcore.kernels.shuffle.merge import encode_record
from mrcore.kernels.streaming.key_index import encode_bytes
from mrcore.storage.outputs.key_file import KeyFile, write_key_file
from mrcore.views.kinds import merge

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator
    from typing import Any

    from typing_extensions import Buffer

    from mrcore.views.form import Form

HELD_BYTES = 16 << 20
"""About how much memory the rows may take that wait to be sorted."""
PAIR_BYTES = 150
RUNS_MAX = 64


class Sorter:
    """Takes keys with their values: numbers of counts, else bytes. The last value of a key counts.

    Args:
        folder: takes files that have no name once they are written.

    Attributes:
        taken: how many values it has got.
    """

    def __init__(self, form: Form, folder: bytes) -> None:
        self._form = form
        self._path = os.path.join(folder, b"sorted")
        self._is_sum = form.kind == "counts"
        self._held: dict[bytes, Any] = {}
        self._runs: list[KeyFile] = []  # the newest first
        self.taken = 0
        self._size = 0

    def add(self, pairs: Iterable[tuple[bytes, Any]]) -> None:
        """Takes more."""
        for key, value in pairs:
            self._held[key] = value
            self.taken += 1
            self._size += PAIR_BYTES + len(key) + (0 if self._is_sum else len(value))
            if self._size > HELD_BYTES:
                self._spill()

    def records(self) -> Iterator[Buffer]:
        """Yields all records in pieces, and forgets them."""
        pairs = sorted(self._held.items())
        runs = self._runs
        self._held = {}
        self._runs = []
        self._size = 0
        held = b"".join([encode_record(*pair) for pair in pairs]) if self._is_sum else encode_bytes(pairs)
        return merge(self._form, [[held], *[run.scan() for run in runs]]) if runs else iter([held])

    def _spill(self) -> None:
        kept, self._runs = ([], self._runs) if len(self._runs) >= RUNS_MAX else (self._runs, [])
        write_key_file(self._path, self.records(), is_sum=self._is_sum, sync=False)
        self._runs = [KeyFile(self._path, is_sum=self._is_sum, remedy="check the disk"), *kept]
        os.unlink(self._path)
