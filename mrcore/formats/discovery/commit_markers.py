"""Finds the files in a directory that Databricks' DBIO commit protocol marks as uncommitted or removed.

A transaction writes ``_started_ID``, then data files with ``-tid-ID-`` in their names, and finally ``_committed_ID``::

    {"added": [NAME, ...], "removed": [NAME, ...]}

A file is data unless a commit removed it, its transaction has not committed, or the commit does not list it, as happens
after a task was retried. Old markers are deleted, so a file whose transaction has no marker is data. An empty
``_committed_ID`` is still being written, and is ignored.
"""

from __future__ import annotations

import re

import msgspec

from mrcore.errors import InputError, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping

_STARTED = b"_started_"
_COMMITTED = b"_committed_"


class _Commit(msgspec.Struct):
    added: list[str] = []
    removed: list[str] = []


class CommitMarkers:
    """The Databricks transactions recorded in one directory.

    Args:
        markers: the content of each marker file, by path. The content of ``_started_`` markers is unused.
        remedy: the advice to include in the error for a corrupt marker.
    """

    def __init__(self, markers: Mapping[bytes, bytes], remedy: str) -> None:
        self._added: dict[bytes, set[bytes]] = {}  # file names by transaction; empty if it has not committed
        self._removed: set[bytes] = set()
        self._damage = ""
        for path, text in markers.items():
            name = path.rpartition(b"/")[2]
            if name.startswith(_STARTED):
                self._added.setdefault(name.removeprefix(_STARTED), set())
            elif text.strip():
                try:
                    commit = msgspec.json.decode(text, type=_Commit)
                except (msgspec.DecodeError, UnicodeDecodeError) as error:
                    self._damage = f"damaged commit marker of Databricks: {shown(path)}: {error}: {remedy}"
                    continue
                self._added[name.removeprefix(_COMMITTED)] = {added.encode() for added in commit.added}
                self._removed.update([removed.encode() for removed in commit.removed])

    def excludes(self, name: bytes) -> bool:
        """Whether a file in the directory is uncommitted or removed.

        Raises:
            InputError: the file belongs to a transaction, and a marker that may list it is corrupt.
        """
        transaction = re.search(rb"tid-(\d+)", name)
        if transaction is not None and self._damage:
            raise InputError(self._damage)
        added = None if transaction is None else self._added.get(transaction[1])
        return name in self._removed or (added is not None and name not in added)
