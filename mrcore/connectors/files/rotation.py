"""What rotation makes of the name of a log, and in which order the rotated files came.

Rotation inserts a number or a date into the name, at its end or before its extension, may add another extension, and
may compress the file: ``app.log.1``, ``app.1.log``, ``app.log-20260101.old``, ``app.log.2.gz``. A name is only a hint,
because ``app.2.log`` may as well be the log of another program. What a file is and holds decides whether it was read.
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
from mrcore.formats.codecs.compressed import HEAD_BYTES, UNICODE, has_packed_name, packing_of
from mrcore.storage.filesystem.files import open_apart, reading

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

TEMPORARY = b".tmp"
"""What logrotate's ``renamecopy`` adds to the name of a log until it has copied it."""

_DATE = rb"[._-]\d{4}-?\d\d-?\d\d[\dT:._-]*"
_ADDED = re.compile(rb"(?:" + _DATE + rb"|\.\d{1,5}|\.old)$")
_INSERTED = re.compile(rb"(?:" + _DATE + rb"|\.\d{1,5})(?=\.[A-Za-z]\w*$)")
_NUMBER = re.compile(rb"\.\d{1,5}")
_DIGITS = re.compile(rb"\d+")
_EXTENSION = re.compile(rb"(?<=.)[._-][A-Za-z][A-Za-z0-9]*$")
_LOG = re.compile(rb"(?i)(?:^|[._-])(?:log|out|err)(?:$|[._-])")
_LISTINGS_MAX = 5


class Rotated(NamedTuple):
    """A file whose name may be made of that of a log.

    Attributes:
        scheme: its folder, and its name without numbers and compression. One configuration gives one scheme.
        numbers: those that rotation has put into the name.
        is_numbered: they count rotations, and are no date.
        is_usual: hardly anything but rotation makes such a name.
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
        """Whether the name has as many digits as a date, or digits behind a separator at its end."""
        name = self.scheme[1]
        digits = sum([len(str(number)) for number in self.numbers])
        return digits >= 6 or (digits > 0 and name.rstrip(b"/").endswith((b"-", b".", b"_")))

    @property
    def is_likely(self) -> bool:
        """Whether the name is more than that of a sibling, such as ``app2.log`` beside ``app.log``."""
        return self.is_packed or self.is_usual or self.is_numbered or self.is_dated

    @property
    def is_unfinished(self) -> bool:
        """Whether it is compressed, and its original is still there, so that it may lack its end."""
        return self.is_packed and os.path.lexists(os.path.splitext(self.path)[0])


def original_names(path: bytes) -> tuple[bytes, ...]:
    """Returns the paths that a file may have had before it was compressed, and before it got a usual number or date."""
    if has_packed_name(path):
        path = os.path.splitext(path)[0]
    folder, name = os.path.split(path)
    for pattern in (_ADDED, _INSERTED):
        before = pattern.sub(b"", name)
        if before not in (b"", name):
            return path, os.path.join(folder, before)
    return (path,)


def is_rotated_name(path: bytes) -> bool:
    """Whether a path is that of a rotated log, so that the next file to have it does not continue this one."""
    if has_packed_name(path):
        return True
    names = original_names(path)
    return len(names) > 1 and has_log_name(path) and (_ADDED.search(path) is not None or os.path.lexists(names[1]))


def has_log_name(path: bytes) -> bool:
    """Whether a file is called as logs are."""
    return _LOG.search(os.path.basename(path)) is not None


@functools.lru_cache(maxsize=4096)
def stem_of(name: bytes) -> bytes:
    """Returns what all rotated names of a log begin with."""
    return _EXTENSION.sub(b"", name)


def split_rotated(log: bytes, name: bytes) -> tuple[bytes, bytes, bytes] | None:
    """Returns what stands before, in and behind the part that rotation has put into a name; None: it has not.

    Args:
        log, name: without folders, and the second one without the extension of a compressed file.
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
    """Returns a file as a rotated one of the log with this name; None: it cannot be one, or is not there."""
    folder, name = os.path.split(path)
    plain, extension = os.path.splitext(name)
    if name == log and status is None:
        return None
    is_packed = split_rotated(log, plain) is not None and not extension[1:].isdigit() and is_compressed(path)
    parts = split_rotated(log, plain if is_packed else name)
    status = parts and (status or status_of(path))
    if parts is None or not status or not status.is_regular:
        return None
    before, added, behind = parts
    digits = _DIGITS.findall(added)
    is_numbered = len(digits) == 1 and _NUMBER.match(added) is not None and len(digits[0]) <= 5
    is_usual = _ADDED.fullmatch(added) is not None and not (behind and is_numbered)
    scheme = folder, before + _DIGITS.sub(b"/", added) + behind
    return Rotated(path, status, is_packed, scheme, tuple(map(int, digits)), is_numbered, is_usual)


def is_compressed(path: bytes) -> bool:
    """Whether a file is compressed, by its name or its first bytes: ``compressext`` may be anything."""
    if has_packed_name(path):
        return True
    try:
        fd = open_apart(path, os.O_RDONLY | os.O_NONBLOCK)
    except OSError:
        return False
    try:
        return packing_of(path, os.pread(fd, HEAD_BYTES, 0)) not in ("", *UNICODE)
    except InputError:  # in a format that we cannot read
        return True
    except OSError:
        return False
    finally:
        os.close(fd)


def rotated_in(folder: bytes, log: bytes) -> list[Rotated]:
    """Returns the files of a folder that may be rotated ones of the log with this name.

    Raises:
        InputError: the folder cannot be read.
    """
    stem = stem_of(log)
    found = list[Rotated]()
    for _ in range(_LISTINGS_MAX):  # a file that is renamed during a listing may be missing from it
        before = status_of(folder or b".")
        with reading(folder or b"."), contextlib.suppress(FileNotFoundError):
            paths = [os.path.join(folder, name) for name in os.listdir(folder or b".") if name.startswith(stem)]
            found = [file for path in paths if (file := rotated_file(log, path)) is not None]
        if status_of(folder or b".") == before:
            break
    return found


def in_order(files: Iterable[Rotated]) -> list[Rotated]:
    """Returns rotated files, the oldest first.

    Within one scheme the names decide, because a writer may have kept an older file after newer ones were complete.
    Other tools count upwards, or write dates that do not sort: where times contradict the names, the times decide.
    """
    by_name = sorted(files, key=lambda one: (-one.numbers[0],) if one.is_numbered else (*one.numbers, one.is_packed))
    wrong = [_is_older(later, earlier) for earlier, later in itertools.pairwise(by_name)]
    is_contradicted = all(wrong) if all(one.is_numbered for one in by_name) else any(wrong)
    if is_contradicted or len({one.scheme for one in by_name}) > 1:
        return sorted(by_name, key=lambda one: one.status.written_ns)
    return by_name


def _is_older(file: Rotated, other: Rotated) -> bool:
    """Whether the times of a file show that it came before another one."""
    if file.is_packed != other.is_packed:
        return file.is_packed and file.status.written_ns < other.status.written_ns
    return file.status.written_ns < other.status.written_ns and file.status.born_ns <= other.status.born_ns
