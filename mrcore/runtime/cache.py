"""Keeps the elements of ``Dataset.cache()`` on disk for later jobs of the program.

The first job that computes the elements stores them in a :class:`CacheCell`, which the dataset's plan holds. Later
plans read the cell instead of recomputing them (:func:`mrcore.plan.physical.lower.graph_of`). The files are removed
together with the last plan that refers to the cell, or when the program exits. If the program is killed, the next job
removes them.

User functions may read the environment variables and data files attached to a job, so jobs share a cell only if their
attachments are equal.

Pickled elements refer to the classes and functions of the program's script by name. A cell keeps these names, so that
later jobs send the definitions to their workers even if their own functions do not use them.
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
    from mrcore.runtime.stages.stage_outputs import MaterializedPart

_SHORT_BINUNICODE = b"\x8c"  # pickle's opcode for a str of fewer than 256 bytes


class CacheCell:
    """Holds the cached elements of one dataset, once a job has computed them."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._stored: Stored | None = None
        self._variant: tuple[bytes, CacheCell] | None = None  # the last job's digest and cell, if it had attachments

    def for_job(self, attachments: bytes) -> CacheCell:
        """Returns the cache to use for a job, since jobs with different attachments must not share cached elements.

        Args:
            attachments: the digest of the job's environment variables and data files; empty if it has none.
        """
        with self._lock:
            if not attachments:
                self._variant = None
            elif self._variant is None or self._variant[0] != attachments:
                self._variant = attachments, CacheCell()
            return self.latest

    @property
    def latest(self) -> CacheCell:
        """The cache that the most recent job used: this one, or a separate one if that job had attachments."""
        variant = self._variant
        return self if variant is None else variant[1]

    @property
    def stored(self) -> Stored | None:
        """The cached elements, or None if they have not been computed yet or an input has changed since."""
        if self._stored is not None and not all(listing.is_current() for listing in self._stored.found):
            self._stored = None
        return self._stored

    def fill(
        self,
        parts: Sequence[MaterializedPart],
        parser: ParseLines | None,
        found: Sequence[Found],
        tmp: bytes,
        columns: tuple[Column, ...] = (),
        main_names: Sequence[str] = (),
    ) -> None:
        """Moves a finished job's files into the cache. The cache stays empty if that fails, as on a full disk.

        Args:
            parser: parses the lines of text parts; None if the parts are not text.
            found: the inputs from which the elements were computed.
            tmp: the directory under which the cached files are kept.
            columns: the schema, if the parts are column files.
            main_names: the classes and functions of ``__main__`` that the job's tasks had, by qualified name.
        """
        with self._lock:
            if self._stored is not None:  # a concurrent job has already filled the cell
                return
            try:
                folder = OwnedFolder(tmp)
            except MrcoreError:  # the job has succeeded anyway, and the next one recomputes the elements
                return
            stored_parts: list[StoredPart] = []
            try:
                for number, part in enumerate(parts):
                    path = _rename_or_copy(part.path, folder.file(f"part-{number}"))
                    stored = StoredPart(path, part.size, part.payload, part.partitions, part.raw_bytes, part.rows)
                    stored_parts.append(stored)
                used_names = _names_in(stored_parts, main_names) if main_names and not (parser or columns) else ()
            except MrcoreError:
                folder.remove()
                return
            self._stored = Stored(tuple(stored_parts), parser, folder, tuple(found), columns, used_names)


def _names_in(parts: Sequence[StoredPart], main_names: Sequence[str]) -> tuple[str, ...]:
    """Returns the names of ``__main__`` that the pickles in run files may refer to.

    Keeping all names would make each later job send, and its workers load, whatever computed the elements, such as a
    model in a global. A name that only occurs in the data is kept needlessly.
    """
    from mrcore.storage.intermediate.runfile import RunReader

    unseen = {name: _pickled_text(name) for name in main_names}
    for part in parts:
        with RunReader(part.path) as reader:
            for index in range(reader.segment_count):
                for block in map(bytes, reader.blocks(reader.segment(index))):  # no element spans two blocks
                    if b"__main__" in block:
                        unseen = {name: text for name, text in unseen.items() if text not in block}
    return tuple([name for name in main_names if name not in unseen])


def _pickled_text(name: str) -> bytes:
    """Returns bytes that a pickle has if it refers to a name. With its opcode and size, a short name is distinctive."""
    text = name.encode("utf-8", "surrogatepass")
    return _SHORT_BINUNICODE + bytes([len(text)]) + text if len(text) < 256 else text


def _rename_or_copy(path: bytes, target: bytes) -> bytes:
    """Renames a file to ``target``, or copies it if that is on another file system. Returns ``target``."""
    if os.lstat(path).st_dev == os.lstat(os.path.dirname(target)).st_dev:
        publish(path, target)
    else:
        copy_part(path, target)
    return target
