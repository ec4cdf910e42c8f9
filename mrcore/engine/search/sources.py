"""Finds the files that grep's operands stand for, in order. A file that cannot be found does not stop the others.

A folder stands for all regular files below it, ordered by the bytes of their paths. Unlike the readers of jobs, the
search skips no hidden files, and reads a file as often as it is named. It leaves out only the bookkeeping beside
mrcore's own output, and the epochs of a stream that were merged into others.
"""

from __future__ import annotations

import os
import stat

from mrcore.base.tuples import NamedTuple
from mrcore.base.urls import is_url
from mrcore.errors import InputError, MrcoreError, shown
from mrcore.storage.filesystem.files import read_error
from mrcore.storage.inputs import standard_input
from mrcore.storage.inputs.mapped import GROWS, STDIN, FileState
from mrcore.storage.inputs.remote_files import host_and_place

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from typing import Literal


class Source:
    """One file or stream.

    Attributes:
        name: what the output calls it.
        size: when it was found; None for a stream.
        state: what it must still be when a part of it is opened. It may grow.
        error: why it cannot be searched, if that is known already.
        is_listed: it was found in a folder or by a pattern.
        is_standard_input: the operand was ``-``.
        is_compressed: its reader has found that it is, or converts it.
        raw_format: an archive or an encoding that its reader has found, and searches as it is.
        encoding: from which it is converted to UTF-8, as ``ENCODING:ERRORS``; empty: it is searched as it is.
        is_done: no more of it is needed. The report sets this, and the threads that search it stop.
    """

    def __init__(self, path: bytes, *, is_listed: bool = False, error: MrcoreError | None = None) -> None:
        self.path = path
        self.name = path
        self.size: int | None = 0
        self.state: FileState | None = None
        self.error = error
        self.is_listed = is_listed
        self.is_standard_input = False
        self.is_compressed = False
        self.raw_format = ""
        self.encoding = ""
        self.is_done = False


class Listing(NamedTuple):
    """Which files are searched.

    Attributes:
        name_rules: patterns for the names of files, each with whether it includes them. The last one that matches
            decides. If none does, a file is searched unless the first rule includes.
        skipped_folders: patterns for the names of folders.
        links: those in a folder that are followed: ``none``, those to ``files``, or ``all`` that do not lead to a
            folder above them.
        label: the name of standard input.
        output: the device and inode of a file that must not be read, because the output goes there.
    """

    name_rules: Sequence[tuple[bytes, bool]] = ()
    skipped_folders: Sequence[bytes] = ()
    links: Literal["none", "files", "all"] = "files"
    label: bytes = b"(standard input)"
    output: tuple[int, int] | None = None

    def wants_file(self, names: Sequence[bytes]) -> bool:
        """Whether a file is searched, given the names by which a rule can match it."""
        verdicts = [includes for pattern, includes in self.name_rules if _matches(names, pattern)]
        return verdicts[-1] if verdicts else not (self.name_rules and self.name_rules[0][1])

    def wants_folder(self, names: Sequence[bytes]) -> bool:
        """The same for a folder."""
        return not any(_matches(names, pattern.rstrip(b"/")) for pattern in self.skipped_folders)


def find_sources(operands: Sequence[bytes], listing: Listing) -> Iterator[Source]:
    """Yields the sources of each operand when they are asked for. Without operands, those in the current folder."""
    if not operands:
        yield from _in_folder(b"", listing)
    for index, operand in enumerate(operands):
        try:
            if operand == STDIN:
                yield _standard_input(listing, is_first=operands.index(STDIN) == index)
            else:
                yield from _of_operand(operand, listing)
        except MrcoreError as error:
            yield Source(operand, error=error)
        except OSError as error:
            yield Source(operand, error=read_error(b"standard input" if operand == STDIN else operand, error))


def _of_operand(operand: bytes, listing: Listing) -> Iterator[Source]:
    is_pattern = any(sign in operand for sign in b"*?[") and not os.path.lexists(operand)
    if is_pattern or is_url(operand) or host_and_place(operand) or b"\0" in operand:
        yield from _as_for_jobs(operand, listing)
    elif stat.S_ISDIR((status := os.stat(operand)).st_mode):
        if listing.wants_folder(_endings(operand)):
            yield from _in_folder(operand, listing)
    elif listing.wants_file(_endings(operand)):
        yield _with_status(Source(operand), status, listing)


def _standard_input(listing: Listing, *, is_first: bool) -> Source:
    status = os.fstat(standard_input.descriptor())
    source = _with_status(Source(STDIN), status, listing)
    source.name = listing.label
    source.is_standard_input = True
    # A file at its start is divided like a named one, through a path that gives each part a descriptor of its own.
    is_whole = is_first and source.size is not None and os.access(standard_input.name_for_all(), os.R_OK)
    if is_whole and not os.lseek(standard_input.descriptor(), 0, os.SEEK_CUR):
        source.path = standard_input.name_for_all()
    else:
        source.size = None
    return source


def _with_status(source: Source, status: os.stat_result, listing: Listing) -> Source:
    if (status.st_dev, status.st_ino) == listing.output:
        remedy = "write to another file, outside the folders that are searched"
        source.error = InputError(f"input file is also the output: {shown(source.path)}: {remedy}")
    elif stat.S_ISREG(status.st_mode):
        source.size = status.st_size
        source.state = FileState(status.st_dev, status.st_ino, status.st_size, GROWS)
    else:
        source.size = None
    return source


def _as_for_jobs(operand: bytes, listing: Listing) -> Iterator[Source]:
    """Yields the files of a URL, a pattern or ``HOST:PATH``."""
    from mrcore.formats.discovery.inputs import find_inputs
    from mrcore.formats.discovery.paths import copied_paths

    paths = copied_paths([operand], all_files=True)
    named = os.fsencode(paths[0])  # a URL without its query
    shared_folders = named.rstrip(b"/").count(b"/")
    for found in find_inputs(paths, raw=True):
        *folders, name = found.path.split(b"/")
        if listing.wants_file([name]) and listing.wants_folder(folders[shared_folders:]):
            source = Source(found.path, is_listed=found.path != named)
            if found.copy or host_and_place(found.path):
                source.size = found.size
                yield source
            else:
                yield _listed(source, listing)


def _in_folder(folder: bytes, listing: Listing) -> Iterator[Source]:
    from mrcore.formats.discovery.epoch_folders import without_replaced

    errors: dict[bytes, MrcoreError] = {}
    for path in sorted(without_replaced(lambda: _walk(folder, listing, errors))):
        source = Source(path, is_listed=True, error=errors.get(path))
        yield source if source.error else _listed(source, listing)


def _listed(source: Source, listing: Listing) -> Source:
    try:
        return _with_status(source, os.stat(source.path), listing)
    except FileNotFoundError:  # opening it says so, or finds it if a stream has moved it
        return source
    except OSError as error:
        source.error = read_error(source.path, error)
        return source


def _walk(top: bytes, listing: Listing, errors: dict[bytes, MrcoreError]) -> Iterator[bytes]:
    """Yields the files below a folder, and the folders that cannot be listed, whose errors it adds."""
    from mrcore.formats.discovery.inputs import OUTPUT_EXTRAS, OUTPUT_SIGNS

    folders: list[tuple[bytes, tuple[tuple[int, int], ...]]] = [(top, ())]  # each with the inodes of those above it
    while folders:
        folder, above = folders.pop()
        try:
            if listing.links == "all":
                status = os.stat(folder or b".")
                if (status.st_dev, status.st_ino) in above:
                    continue
                above = (*above, (status.st_dev, status.st_ino))
            with os.scandir(folder or b".") as entries:
                children = list(entries)
        except OSError as error:
            errors[folder] = read_error(folder or b".", error)
            yield folder
            continue
        prefix = folder.rstrip(b"/") + b"/" if folder else b""
        is_output = any(child.name in OUTPUT_SIGNS for child in children)
        for child in children:
            if is_output and child.name in OUTPUT_EXTRAS:
                continue
            try:
                is_folder = child.is_dir(follow_symlinks=listing.links == "all")
                is_file = child.is_file(follow_symlinks=listing.links != "none")
            except OSError:  # such as a loop of links, which is reported when the file is looked at
                is_folder = False
                is_file = True
            if is_folder and listing.wants_folder([child.name]):
                folders.append((prefix + child.name, above))
            elif is_file and (not listing.name_rules or listing.wants_file([child.name])):
                yield prefix + child.name


def _endings(operand: bytes) -> list[bytes]:
    """Returns an operand, and each part of it that begins behind a slash."""
    parts = operand.rstrip(b"/").split(b"/")
    return [b"/".join(parts[start:]) for start in range(len(parts))]


def _matches(names: Sequence[bytes], pattern: bytes) -> bool:
    import fnmatch

    return any(fnmatch.fnmatchcase(name, pattern.replace(b"[^", b"[!")) for name in names)
