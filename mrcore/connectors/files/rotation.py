"""Parses the names of rotated logs, and orders the files by age.

Rotation inserts a number or a date into the name, at its end or before its extension, may add another extension, and
may compress the file: ``app.log.1``, ``app.1.log``, ``app.log-20260101.old``, ``app.log.2.gz``. A name is only a hint,
because ``app.2.log`` may also be the log of another program. A file's identity and content decide whether it was read.
"""

from __future__ import annotations

import contextlib
import functools
import itertools
import os
import re
from typing import NamedTuple

from mrcore.connectors.files.identity import FileStatus, status_of
from mrcore.errors import InputError
from mrcore.formats.codecs.compressed import HEAD_BYTES, UNICODE, has_compressed_suffix, packing_of
from mrcore.storage.filesystem.files import open_above_stdio, reading

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

TEMPORARY = b".tmp"
"""The suffix that logrotate's ``renamecopy`` adds to the name of a log until it has copied it."""

_DATE = rb"[._-]\d{4}-?\d\d-?\d\d[\dT:._-]*"
_ADDED = re.compile(rb"(?:" + _DATE + rb"|\.\d{1,5}|\.old)$")
_INSERTED = re.compile(rb"(?:" + _DATE + rb"|\.\d{1,5})(?=\.[A-Za-z]\w*$)")
_NUMBER = re.compile(rb"\.\d{1,5}")
_DIGITS = re.compile(rb"\d+")
_EXTENSION = re.compile(rb"(?<=.)[._-][A-Za-z][A-Za-z0-9]*$")
_LOG = re.compile(rb"(?i)(?:^|[._-])(?:log|out|err)(?:$|[._-])")
_LISTINGS_MAX = 5


class Rotated(NamedTuple):
    """A file whose name suggests that it is a rotated log.

    Attributes:
        scheme: its directory, and its name without numbers and compression suffix. All files from one rotation
            configuration have the same scheme.
        numbers: the numbers that rotation put into the name.
        is_numbered: whether the number counts rotations, rather than being a date.
        is_usual: whether the name has a standard form that almost only rotation produces.
    """

    path: bytes
    status: FileStatus
    is_packed: bool
    scheme: tuple[bytes, bytes]
    numbers: tuple[int, ...]
    is_numbered: bool
    is_usual: bool

    @property
    def is_dated(self) -> bool:
        """Whether the name has as many digits as a date, or ends with a separator followed by digits."""
        name = self.scheme[1]
        digits = sum([len(str(number)) for number in self.numbers])
        return digits >= 6 or (digits > 0 and name.rstrip(b"/").endswith((b"-", b".", b"_")))

    @property
    def is_likely(self) -> bool:
        """Whether the name suggests rotation rather than a separate log, such as ``app2.log`` next to ``app.log``."""
        return self.is_packed or self.is_usual or self.is_numbered or self.is_dated

    @property
    def is_unfinished(self) -> bool:
        """Whether compression may still be in progress: the file is compressed, and its original still exists."""
        return self.is_packed and os.path.lexists(os.path.splitext(self.path)[0])


def original_names(path: bytes) -> tuple[bytes, ...]:
    """Returns the path without a compression suffix, followed by the path without its rotation number or date.

    The second path is omitted if the name has no standard number or date.
    """
    if has_compressed_suffix(path):
        path = os.path.splitext(path)[0]
    folder, name = os.path.split(path)
    for pattern in (_ADDED, _INSERTED):
        original_name = pattern.sub(b"", name)
        if original_name not in (b"", name):
            return path, os.path.join(folder, original_name)
    return (path,)


def is_rotated_name(path: bytes) -> bool:
    """Whether a path names a rotated log, so that the next file at that path does not continue the current file."""
    if has_compressed_suffix(path):
        return True
    names = original_names(path)
    return len(names) > 1 and has_log_name(path) and (_ADDED.search(path) is not None or os.path.lexists(names[1]))


def has_log_name(path: bytes) -> bool:
    """Whether a file name has ``log``, ``out`` or ``err`` as one of its components."""
    return _LOG.search(os.path.basename(path)) is not None


@functools.lru_cache(maxsize=4096)
def stem_of(name: bytes) -> bytes:
    """Returns a log's name without its extension, which is the prefix of all its rotated names."""
    return _EXTENSION.sub(b"", name)


def split_rotated(log: bytes, name: bytes) -> tuple[bytes, bytes, bytes] | None:
    """Splits ``name`` into a prefix, the part that rotation inserted, and a suffix.

    Returns None if it is not a rotated name of the log.

    Args:
        log: the file name of the log, without directories.
        name: the file name to split, without directories and compression suffix.
    """
    stem = stem_of(log)
    if name.startswith(log):
        parts = log, name[len(log) :], b""
    elif name.startswith(stem) and name.endswith(log[len(stem) :]) and len(name) > len(log):
        parts = stem, name[len(stem) : len(name) - len(log) + len(stem)], log[len(stem) :]
    else:
        return None
    is_other_number = parts[0][-1:].isdigit() and len(re.split(rb"\D", parts[1])[0]) in (1, 2, 3)  # web1, web12
    is_marked = parts[1] in (b"", b".old", TEMPORARY) or _DIGITS.search(parts[1]) is not None
    return parts if is_marked and not is_other_number else None


def rotated_file(log: bytes, path: bytes, status: FileStatus | None = None) -> Rotated | None:
    """Parses ``path`` as a rotated file of the log named ``log``. Returns None if it is not one, or does not exist."""
    folder, name = os.path.split(path)
    uncompressed_name, extension = os.path.splitext(name)
    if name == log and status is None:
        return None
    is_packed = (
        split_rotated(log, uncompressed_name) is not None and not extension[1:].isdigit() and is_compressed(path)
    )
    parts = split_rotated(log, uncompressed_name if is_packed else name)
    status = parts and (status or status_of(path))
    if parts is None or not status or not status.is_regular:
        return None
    prefix, added, suffix = parts
    digits = _DIGITS.findall(added)
    is_numbered = len(digits) == 1 and _NUMBER.match(added) is not None and len(digits[0]) <= 5
    is_usual = _ADDED.fullmatch(added) is not None and not (suffix and is_numbered)
    scheme = folder, prefix + _DIGITS.sub(b"/", added) + suffix
    return Rotated(path, status, is_packed, scheme, tuple(map(int, digits)), is_numbered, is_usual)


def is_compressed(path: bytes) -> bool:
    """Whether a file is compressed, by its name or its first bytes: ``compressext`` may be anything."""
    if has_compressed_suffix(path):
        return True
    try:
        fd = open_above_stdio(path, os.O_RDONLY | os.O_NONBLOCK)
    except OSError:
        return False
    try:
        return packing_of(path, os.pread(fd, HEAD_BYTES, 0)) not in ("", *UNICODE)
    except InputError:  # compressed in an unsupported format
        return True
    except OSError:
        return False
    finally:
        os.close(fd)


def rotated_in(folder: bytes, log: bytes) -> list[Rotated]:
    """Returns the files in a directory that may be rotated files of the log named ``log``.

    Raises:
        InputError: the directory cannot be read.
    """
    stem = stem_of(log)
    files = list[Rotated]()
    for _ in range(_LISTINGS_MAX):  # a file that is renamed during a listing may be missing from it
        status_before = status_of(folder or b".")
        with reading(folder or b"."), contextlib.suppress(FileNotFoundError):
            paths = [os.path.join(folder, name) for name in os.listdir(folder or b".") if name.startswith(stem)]
            files = [file for path in paths if (file := rotated_file(log, path)) is not None]
        if status_of(folder or b".") == status_before:
            break
    return files


def in_order(files: Iterable[Rotated]) -> list[Rotated]:
    """Returns rotated files, oldest first.

    Files with one naming scheme are ordered by name, because a writer may have kept writing to an older file after
    newer files were complete. But some tools count upwards, or write dates that do not sort. So if the timestamps
    contradict the names, the files are ordered by mtime.
    """
    by_name = sorted(
        files, key=lambda file: (-file.numbers[0],) if file.is_numbered else (*file.numbers, file.is_packed)
    )
    inversions = [_is_older(later, earlier) for earlier, later in itertools.pairwise(by_name)]
    is_contradicted = all(inversions) if all(file.is_numbered for file in by_name) else any(inversions)
    if is_contradicted or len({file.scheme for file in by_name}) > 1:
        return sorted(by_name, key=lambda file: file.status.written_ns)
    return by_name


def _is_older(file: Rotated, other: Rotated) -> bool:
    """Whether the timestamps show that ``file`` is older than ``other``."""
    if file.is_packed != other.is_packed:
        return file.is_packed and file.status.written_ns < other.status.written_ns
    return file.status.written_ns < other.status.written_ns and file.status.born_ns <= other.status.born_ns
