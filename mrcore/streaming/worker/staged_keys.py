"""Stages the sort keys by which :mod:`mrcore.streaming.sinks.part_merge` merges the parts of an epoch."""

import os

from mrcore.kernels.streaming.part_order import key_records
from mrcore.storage.filesystem.files import writing
from mrcore.storage.intermediate.runfile import BLOCK_SIZE, RunWriter

KEYS = b".keys"


class StagedKeys:
    """Writes the sort keys of a part, given the path of its rows."""

    def __init__(self, path: bytes, part: int) -> None:
        with writing(path):
            os.makedirs(os.path.dirname(path), exist_ok=True)
        self._run = RunWriter(path + KEYS, part + 1, kind="values", sync=False, compress=False)
        self._run.begin()
        self._part = part
        self._count = 0
        self._greatest = b""
        self._block = bytearray()  # batches may be small, and each block costs the coordinator a read

    def add(self, keys: list[bytes]) -> None:
        """Appends the sort keys of the next rows. ``keys`` must not be empty."""
        if len(self._block) >= BLOCK_SIZE:
            self._run.block(bytes(self._block))
            self._block.clear()
        records, self._greatest = key_records(keys, self._part, self._greatest)
        self._block += records
        self._count += len(keys)

    def finish(self) -> None:
        """Completes the file."""
        with self._run:
            self._run.block(bytes(self._block))
            self._run.end(self._part, self._count)

    def discard(self) -> None:
        """Removes the incomplete file."""
        self._run.abandon()
