"""The output of a task that writes several part files: a list of them. The files stand beside it, under its name.

::

    file := "mrparts1" msgpack         an array of FolderPart

A file has the name of the attempt that wrote it, with ``.part-N`` behind it, and keeps it when the attempt is
committed. So attempts of one task never write to the same file.
"""

from __future__ import annotations

import os

import msgspec

from mrcore.errors import InputError
from mrcore.storage.outputs.partfile import file_check

MARK = b"mrparts1"


class FolderPart(msgspec.Struct, frozen=True, array_like=True):
    """A part file.

    Attributes:
        name: in the job's folder.
        folder: in which it belongs, below the output folder, with a slash at its end.
        check: XXH3-64 of the file, as 16 hexadecimal digits.
    """

    name: bytes
    folder: str
    records: int
    size: int
    check: str


def encode_list(parts: list[FolderPart]) -> bytes:
    """Returns the list as bytes."""
    return MARK + msgspec.msgpack.encode(parts)


def read_list(path: bytes) -> list[FolderPart]:
    """Returns the parts that a task's output lists; none if it is no list. Cost: a few microseconds if it is none."""
    with open(path, "rb") as file:
        if file.read(len(MARK)) != MARK:
            return []
        return msgspec.msgpack.decode(file.read(), type=list[FolderPart])


def part_name(output: bytes, number: int) -> bytes:
    """Returns the path of a part, whose list is ``output``."""
    return b"%s.part-%d" % (output, number)


def beside(output: bytes, part: FolderPart) -> bytes:
    """Returns the path of a part."""
    return os.path.join(os.path.dirname(output), part.name)


def is_as_written(path: bytes, size: int, check: int) -> bool:
    """Whether an output is intact, and if it is a list, also the parts. Reads all of it.

    Args:
        check: XXH3-64 of the file.
    """
    try:
        if os.path.getsize(path) != size or file_check(path) != (size, f"{check:016x}"):
            return False
        return all(file_check(beside(path, part)) == (part.size, part.check) for part in read_list(path))
    except (OSError, InputError):
        return False
