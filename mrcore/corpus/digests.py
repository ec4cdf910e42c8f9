"""Computes the file digests that represent models and lists in a job's fingerprint."""

from __future__ import annotations

import functools
import os

from xxhash import xxh3_128

from mrcore.base.config import MIB
from mrcore.storage.filesystem.files import reading


def file_digest(path: str) -> str:
    """Returns XXH3-128 of a local file. It is read again only if its size, time or inode has changed."""
    with reading(os.fsencode(path)):
        status = os.stat(path)
        return _digest(os.path.abspath(path), status.st_size, status.st_mtime_ns, status.st_ctime_ns, status.st_ino)


@functools.lru_cache(maxsize=16)
def _digest(path: str, *state: int) -> str:
    """Returns the XXH3-128 of a file. ``state`` only serves as part of the cache key."""
    digest = xxh3_128()
    with open(path, "rb") as file:
        while block := file.read(MIB):
            digest.update(block)
    return digest.hexdigest()
