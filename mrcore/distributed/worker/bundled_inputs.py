"""Extracts the small input files that a driver has sent together in one blob, so that tasks can open them."""

from __future__ import annotations

import contextlib
import os

from mrcore.distributed.sent_tasks import SentInput, uploaded_input_name
from mrcore.errors import CorruptionError, shown
from mrcore.storage.filesystem.files import reading, writing
from mrcore.storage.filesystem.ownership import own_opener
from mrcore.storage.inputs.blobs import BlobStore, read_piece
from mrcore.storage.intermediate.budget import DiskBudget


class BundledInputs:
    """The files that were extracted into a job's directory. They count against the worker's disk budget."""

    def __init__(self, folder: bytes, blobs: BlobStore, disk: DiskBudget | None) -> None:
        self._folder = folder
        self._blobs = blobs
        self._disk = disk
        self._reserved_bytes = 0
        # The files are not synced, so one that an earlier process has left may be incomplete, and is written again.
        self._paths: set[bytes] = set()

    def extract(self, file: SentInput) -> None:
        """Copies a file out of its bundle, which must be in the blob store.

        Raises:
            CorruptionError: the bundle does not contain the file's range of bytes.
            BudgetError, DiskFullError: there is not enough space.
        """
        assert file.position is not None
        path = os.path.join(self._folder, uploaded_input_name(file))
        if path in self._paths:
            return
        offset = file.position.offset
        if not 0 <= offset <= offset + file.size <= self._blobs.size(file.blob):
            raise CorruptionError(
                f"input lies outside its blob: {shown(file.path)}: {file.size:,} bytes at {offset:,}: run the job again"
            )
        bundle_path = self._blobs.path(file.blob)
        with reading(bundle_path):
            data = read_piece(bundle_path, offset, file.size)
        if self._disk is not None:
            self._disk.give(self._disk.take(file.size, path) - file.size)  # take() may reserve more than is needed
            self._reserved_bytes += file.size
        with writing(path), open(path, "wb", opener=own_opener) as copy:
            copy.write(data)
        self._paths.add(path)

    def remove_all(self) -> None:
        """Deletes the extracted files, and releases their space."""
        while self._paths:
            with contextlib.suppress(OSError):  # the worker removes the whole directory when the job has ended
                os.unlink(self._paths.pop())
        if self._disk is not None:
            self._disk.give(self._reserved_bytes)
            self._reserved_bytes = 0
