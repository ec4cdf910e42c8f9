"""Keeps the elements of ``Dataset.cache()`` on disk for later jobs of the program.

The first job that makes the elements leaves them in a cell, which the dataset's plan holds. Later plans read the cell
and do not compute the elements again (:func:`mrcore.plan.physical.lower.graph_of`). The files are removed with the last
plan that refers to the cell, and at the end of the program; the next job sweeps those of a program that was killed.

Functions may read the variables and data files that are sent with a job, so jobs share a cell only if these are equal.
"""

from __future__ import annotations

import os
import threading

from mrcore.errors import MrcoreError
from mrcore.plan.physical.scans import Stored, StoredPart
from mrcore.storage.filesystem.files import publish
from mrcore.storage.intermediate.owned_folder import OwnedFolder
from mrcore.storage.outputs.partfile import copy_part

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.engine.operators.text import ParseLines
    from mrcore.formats.discovery.inputs import Found
    from mrcore.formats.row_form import Column
    from mrcore.runtime.stages.left_parts import LeftPart


class CacheCell:
    """Holds the elements of one dataset, once a job has made them."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._stored: Stored | None = None
        self._variant: tuple[bytes, CacheCell] | None = None  # of the last job, if that had variables or files

    def for_job(self, attachments: bytes) -> CacheCell:
        """Returns the cell for a job whose variables and data files have this digest; empty: it has none."""
        with self._lock:
            if not attachments:
                self._variant = None
            elif self._variant is None or self._variant[0] != attachments:
                self._variant = attachments, CacheCell()
            return self.latest

    @property
    def latest(self) -> CacheCell:
        """What :meth:`for_job` has returned last."""
        variant = self._variant
        return self if variant is None else variant[1]

    @property
    def stored(self) -> Stored | None:
        """The elements for later jobs; None if no job has made them yet, or if an input has changed since."""
        if self._stored is not None and not all(found.is_current() for found in self._stored.found):
            self._stored = None
        return self._stored

    def fill(
        self,
        parts: Sequence[LeftPart],
        parser: ParseLines | None,
        found: Sequence[Found],
        tmp: bytes,
        columns: tuple[Column, ...] = (),
    ) -> None:
        """Takes over the files of a job that is done. Does nothing if there is no room for them.

        Args:
            parser: None if the parts are no text.
            found: the inputs that the elements come from.
            tmp: the directory under which the cell keeps the files.
            columns: of rows in column files.
        """
        with self._lock:
            if self._stored is not None:  # another job was faster
                return
            try:
                folder = OwnedFolder(tmp)
            except MrcoreError:  # the job is done; without a cache the next one makes the elements again
                return
            try:
                kept = tuple(
                    StoredPart(
                        _moved(part.path, folder.file(f"part-{number}")),
                        part.size,
                        part.payload,
                        part.partitions,
                        part.raw_bytes,
                        part.rows,
                    )
                    for number, part in enumerate(parts)
                )
            except MrcoreError:
                folder.remove()
                return
            self._stored = Stored(kept, parser, folder, tuple(found), columns)


def _moved(path: bytes, target: bytes) -> bytes:
    if os.lstat(path).st_dev == os.lstat(os.path.dirname(target)).st_dev:
        publish(path, target)
    else:
        copy_part(path, target)
    return target
