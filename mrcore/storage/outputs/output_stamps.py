"""Tells whether an output is still the one that a job wrote, by comparing it with a stamp from the job's record.

A stamp describes one file: a single-file output, or the manifest of a directory, which has the checksums of all parts.
The comparison looks only at that file, because the program that replaced it may have left no record.
"""

from __future__ import annotations

import contextlib
import os

import msgspec
from xxhash import xxh3_64_hexdigest

from mrcore.base.urls import is_url
from mrcore.errors import MrcoreError

MANIFEST = b"_manifest.json"
DIGEST_BYTES = 1 << 20  # a job must not read a large output again


class Stamp(msgspec.Struct, frozen=True, omit_defaults=True):
    """The state of a local file, or of an object in a store.

    Attributes:
        version: the XXH3-64 of a file's first ``DIGEST_BYTES`` bytes, or the version that the store gives an object.
        mtime_ns, inode: 0 for an object.
    """

    size: int
    version: str
    mtime_ns: int = 0
    inode: int = 0

    def matches(self, current: Stamp) -> bool:
        """Returns whether ``current`` describes the same file with the same content."""
        if (current.size, current.version) != (self.size, self.version):
            return False
        if self.size > DIGEST_BYTES:  # only the time vouches for the rest
            return current.mtime_ns == self.mtime_ns
        # A later job's file is newer and has another inode. After ``touch``, a file is only newer. A restored backup
        # only has another inode, and its time may be rounded down.
        return current.mtime_ns <= self.mtime_ns or current.inode == self.inode


def stamp_of_file(fd: int) -> Stamp:
    """Returns the stamp of an open regular file. Raises OSError if it cannot be read."""
    status = os.fstat(fd)
    digest = xxh3_64_hexdigest(os.pread(fd, min(status.st_size, DIGEST_BYTES), 0))
    return Stamp(status.st_size, digest, status.st_mtime_ns, status.st_ino)


def stamp_of_output(path: bytes) -> Stamp | None:
    """Returns the stamp of the output at a path or URL, or None if there is none or it cannot be read."""
    if is_url(path):
        return _stamp_of_object(os.path.join(path, MANIFEST)) or _stamp_of_object(path)
    if os.path.isdir(path):
        path = os.path.join(path, MANIFEST)
    if os.path.isfile(path):  # opening a pipe or a device could block
        with contextlib.suppress(OSError), open(path, "rb", buffering=0) as file:
            return stamp_of_file(file.fileno())
    return None


def stamp_fields(path: bytes | None) -> dict[str, object]:
    """Returns the fields of ``status.json`` with which a job that has just written an output records its stamp."""
    stamp = None if path is None else stamp_of_output(path)
    return {} if stamp is None else {"output_stamp": msgspec.to_builtins(stamp)}


def _stamp_of_object(url: bytes) -> Stamp | None:
    from mrcore.storage.stores.access import head

    if url.endswith(b"/") or url.count(b"/") < 3:  # a prefix or a bucket
        return None
    with contextlib.suppress(MrcoreError):
        if (stored_object := head(url.decode())) is not None:
            return Stamp(stored_object.size, stored_object.version)
    return None
