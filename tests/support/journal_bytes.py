"""Journals on a real disk, for tests that look at their bytes."""

from __future__ import annotations

import os
from pathlib import Path

from mrcore.storage.journals.disk import RealDisk
from mrcore.storage.journals.journal import Journal, Recovery, open_journal
from mrcore.storage.journals.journal_generation import NAME

SALT = 0x1122334455667788
EMPTY = 64
"""Bytes of a batch without records."""
FIRST_END = 32 + EMPTY
"""Where the first batch ends if it holds no snapshot."""


def opened(path: bytes, salt: int = SALT) -> tuple[Journal, Recovery]:
    """The journal of a folder, and what was in it."""
    return open_journal(RealDisk(path), salt)


def content(path: bytes) -> bytes:
    """The bytes of the journal of a folder."""
    return Path(os.fsdecode(path), NAME).read_bytes()


def recover(path: bytes, data: bytes | None = None) -> Recovery:
    """What is in the journal, of these bytes if they are given; the journal is closed again, uncleanly."""
    if data is not None:
        Path(os.fsdecode(path), NAME).write_bytes(data)
    journal, recovery = opened(path)
    journal.abandon()
    return recovery
