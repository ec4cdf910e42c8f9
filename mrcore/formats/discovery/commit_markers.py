"""Finds the files of a folder that Databricks marks as uncommitted or as removed, by its DBIO commit protocol.

A transaction writes ``_started_ID``, then data files with ``-tid-ID-`` in their names, and at last ``_committed_ID``::

    {"added": [NAME, ...], "removed": [NAME, ...]}

A file is data unless a commit has removed it, its transaction has only started, or its transaction has committed other
files, as after a task was retried. Old markers are deleted, so a file whose transaction has none is data. An empty
``_committed_ID`` is still being written, and does not count.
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
    """The transactions of one folder.

    Args:
        markers: by path, the content of each marker; that of a ``_started_`` one is not used.
        remedy: for a damaged one.
    """

    def __init__(self, markers: Mapping[bytes, bytes], remedy: str) -> None:
        self._added: dict[bytes, set[bytes]] = {}  # by transaction; nothing if it has only started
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
        """Whether a file of the folder is uncommitted or removed.

        Raises:
            InputError: it is of a transaction, and a marker that may list it is damaged.
        """
        transaction = re.search(rb"tid-(\d+)", name)
        if transaction is not None and self._damage:
            raise InputError(self._damage)
        added = None if transaction is None else self._added.get(transaction[1])
        return name in self._removed or (added is not None and name not in added)
