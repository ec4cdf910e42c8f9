"""Writes and reads the list of the files of an index, with their names as the lines of the index show them.

Files are numbered in the order of the bytes of their paths, so the files of a key come out in path order. The names are
written once, escaped as lines need them (:func:`mrcore.kernels.text.postings.escape_path`), to a file of the work
directory that reduce tasks read.
"""

from __future__ import annotations

import re

from xxhash import xxh3_64

from mrcore.errors import CorruptionError, shown
from mrcore.storage.filesystem.files import reading, writing
from mrcore.storage.filesystem.ownership import own_opener

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

_NAMES = {b"t": b"\t", b"n": b"\n", b"r": b"\r"}


def write_documents(path: bytes, names: Iterable[bytes]) -> None:
    """Writes the names in the order of their numbers, each escaped and with an LF after it, and then a checksum."""
    from mrcore.kernels.text.postings import escape_path

    check = xxh3_64()
    with writing(path), open(path, "xb") as file:
        for name in names:
            line = escape_path(name) + b"\n"
            check.update(line)
            file.write(line)
        file.write(check.digest())


def read_documents(path: bytes) -> list[bytes]:
    """Returns the escaped names in the order of their numbers.

    Raises:
        CorruptionError: the file is not as it was written.
    """
    with reading(path), open(path, "rb", opener=own_opener) as file:
        data = file.read()
    if xxh3_64(data[:-8]).digest() != data[-8:]:
        raise CorruptionError(f"corrupt list of files: {shown(path)}: it fails its checksum")
    return data[:-8].split(b"\n")[:-1]


def unescape(path: bytes) -> bytes:
    """Returns a name, or a field of a line, without its escapes."""
    if b"\\" not in path:
        return path
    return re.sub(rb"(?s)\\(.)", lambda match: _NAMES.get(match[1], match[1]), path)
