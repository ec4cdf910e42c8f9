"""Says of which state in a store a local folder is the cache: a file beside the folder has its path and the URL."""

from __future__ import annotations

import os

from mrcore.errors import MrcoreError
from mrcore.storage.filesystem.small_files import read_own_file, replace_file

_ORIGIN = b"origin"


def mark_cache(folder: bytes, url: str) -> None:
    """Writes that file."""
    replace_file(os.path.join(os.path.dirname(folder), _ORIGIN), folder + b"\0" + url.encode(), sync=False)


def url_of_cache(folder: bytes) -> str | None:
    """Returns the URL of the state that a folder of this user caches; None: it is no cache."""
    try:
        origin = read_own_file(os.path.join(os.path.dirname(folder), _ORIGIN))
    except (MrcoreError, ValueError):
        return None
    cache, _, url = (origin or b"").partition(b"\0")
    return url.decode(errors="replace") if url and cache == folder else None
