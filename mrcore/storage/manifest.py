"""Reads the manifest of an output directory, for a job that resumes or replaces what is there.

``docs/reference/formats/output.md`` has the format. A part file is a job's only if a manifest names it, because other
programs have files called ``part-00000`` too.
"""

from __future__ import annotations

import json
import os
import re
import stat
from typing import Any, TypeVar

from mrcore.tuples import NamedTuple

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

T = TypeVar("T")

FORMAT = "mrcore-output"
VERSIONS = (1, 2, 3, 4, 5)
PART = re.compile(r"(?:[^/\0=]+=[^/\0]*/)*part-[0-9]{5,}(?:\.[a-z][a-z0-9]*){0,2}")
"""The name of a part: in folders, if columns name some, and with the endings of its format and its compression."""

BYTES_MAX = 64 << 20  # a manifest of as many parts as there may be takes a hundredth of this


class Part(NamedTuple):
    """What the manifest says about a part file."""

    file: str
    records: int
    bytes: int
    xxh3: str
    types: tuple[str | None, ...]  # types of the columns, in the lines of a Python job


def version_of(ending: str) -> int:
    """Returns the version for a manifest whose parts have this ending: the oldest one that can describe them."""
    return 5 if ending.endswith((".gz", ".zst", ".bz2", ".xz", ".lz4")) else 4


def read_parts(path: bytes) -> list[Part] | None:
    """Returns the parts that a manifest lists; None if there is no manifest, or it is damaged or not ours.

    It follows no link, and reads no pipe or device, for which it might have to wait.
    """
    return _read(path, _parts_in)


def parse_parts(data: bytes) -> list[Part] | None:
    """Does the same for the bytes of a manifest."""
    return _parse(data, _parts_in)


def read_verb(path: bytes) -> str | None:
    """Returns the verb of the job that a manifest describes; None if it names none."""
    return _read(path, lambda manifest: str(manifest["job"]["verb"]))


def _read(path: bytes, take: Callable[[Any], T | None]) -> T | None:
    try:
        fd = os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC)
    except OSError:
        return None
    with open(fd, "rb") as file:
        if not stat.S_ISREG(os.fstat(fd).st_mode):
            return None
        try:
            return _parse(file.read(BYTES_MAX), take)
        except OSError:
            return None


def _parse(data: bytes, take: Callable[[Any], T | None]) -> T | None:
    try:
        return take(json.loads(data))
    except (ValueError, KeyError, TypeError, RecursionError):
        return None


def _parts_in(manifest: Any) -> list[Part] | None:
    if manifest["format"] != FORMAT or manifest["version"] not in VERSIONS:
        return None
    parts = [
        Part(part["file"], int(part["records"]), int(part["bytes"]), str(part["xxh3"]), tuple(part.get("types", ())))
        for part in manifest["parts"]
    ]
    return parts if all(PART.fullmatch(part.file) for part in parts) else None
