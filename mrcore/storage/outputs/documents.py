"""Writes and reads the list of input files of an inverted index, escaped as they appear in its output lines.

Files are numbered in the byte order of their paths, so the files of a key come out in path order. The names are escaped
once (:func:`mrcore.kernels.text.postings.escape_path`) and written to a file in the work directory, which reduce tasks
read.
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

_ESCAPES = {b"t": b"\t", b"n": b"\n", b"r": b"\r"}


def write_documents(path: bytes, names: Iterable[bytes]) -> None:
    """Writes the escaped file names of an inverted index, one per line, followed by a checksum."""
    from mrcore.kernels.text.postings import escape_path

    check = xxh3_64()
    with writing(path), open(path, "xb") as file:
        for name in names:
            line = escape_path(name) + b"\n"
            check.update(line)
            file.write(line)
        file.write(check.digest())


def read_documents(path: bytes) -> list[bytes]:
    """Returns the escaped file names of an inverted index, ordered by file number.

    Raises:
        CorruptionError: the file fails its checksum.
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
    return re.sub(rb"(?s)\\(.)", lambda match: _ESCAPES.get(match[1], match[1]), path)
