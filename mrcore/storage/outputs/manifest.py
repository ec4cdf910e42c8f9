"""Reads the manifest of an output directory, for a job that resumes or replaces what is there.

``docs/reference/formats/output.md`` has the format. A part file is a job's only if a manifest names it, because other
programs have files called ``part-00000`` too.
"""

from __future__ import annotations

import re
from typing import Any, TypeVar

from mrcore.base.tuples import NamedTuple
from mrcore.storage.filesystem.ownership import open_plain_file

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

T = TypeVar("T")

FORMAT = "mrcore-output"
VERSIONS = (1, 2, 3, 4, 5, 6, 7)
_TYPES_OF_VERSION_7 = frozenset({"date", "datetime", "time", "decimal", "repr"})
DATASET_CONFIG = ".huggingface.yaml"  # lists the parts of a corpus job for Hugging Face's load_dataset
REPORTS = ("_removed.jsonl", "_report.json", "_contaminated.jsonl", "_unchecked.jsonl", "_report.html", DATASET_CONFIG)
"""Of corpus jobs. Readers of a manifest return them behind the parts, because they are the job's files too."""

BYTES_MAX = 64 << 20  # a manifest of as many parts as there may be takes a hundredth of this


class Part(NamedTuple):
    """What the manifest says about a part file."""

    file: str
    records: int
    bytes: int
    xxh3: str
    types: tuple[str | None, ...]  # types of the columns, in the lines of a Python job


def is_part_name(name: str) -> bool:
    """Whether it names a part: in folders, if columns name some, and with the endings of its format and compression."""
    return re.fullmatch(r"(?:[^/\0=]+=[^/\0]*/)*part-[0-9]{5,}(?:\.[a-z][a-z0-9]*){0,2}", name) is not None


def is_relative(name: str) -> bool:
    """Whether a path stays below a folder, and outside ``_work``. From version 6 on, a part may have any such name."""
    folders = name.split("/")
    return "\0" not in name and folders[0] != "_work" and {"", ".", ".."}.isdisjoint(folders)


def version_of(ending: str, names: Sequence[str] = (), types: Iterable[str | None] = ()) -> int:
    """Returns the oldest version of a manifest that can describe parts with this ending and these types of columns."""
    if not _TYPES_OF_VERSION_7.isdisjoint(types):
        return 7
    if not all(map(is_part_name, names)):
        return 6
    return 5 if any(name.endswith((".gz", ".zst", ".bz2", ".xz", ".lz4")) for name in (ending, *names)) else 4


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
        with open(open_plain_file(path), "rb") as file:
            return _parse(file.read(BYTES_MAX), take)
    except OSError:
        return None


def _parse(data: bytes, take: Callable[[Any], T | None]) -> T | None:
    import json

    try:
        return take(json.loads(data))
    except (ValueError, KeyError, TypeError, RecursionError):
        return None


def _parts_in(manifest: Any) -> list[Part] | None:
    if manifest["format"] != FORMAT or manifest["version"] not in VERSIONS:
        return None
    parts = [
        Part(part["file"], int(part["records"]), int(part["bytes"]), str(part["xxh3"]), tuple(part.get("types", ())))
        for part in (*manifest["parts"], *manifest.get("reports", ()))
    ]
    is_valid = is_part_name if manifest["version"] < 6 else is_relative
    return parts if all(type(part.file) is str and is_valid(part.file) for part in parts) else None
