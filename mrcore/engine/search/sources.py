"""Expands grep's operands into the files to search, in order. A missing file does not stop the others.

A directory expands to all regular files below it, in byte order of their paths. Unlike a job's input discovery, the
search includes hidden files, and reads a file as often as it is named. It skips only the reports of mrcore's jobs, the
metadata files in their output directories, and stream epochs that have been merged into others.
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
from mrcore.storage.inputs.remote_files import split_host_path

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from typing import Literal


class Source:
    """One file or stream to search.

    Attributes:
        name: the name shown in the output.
        size: the size when it was listed, or None for a stream.
        state: the file's identity, which must be unchanged when a part is opened. The file may grow.
        error: the reason why it cannot be searched, if that is already known.
        is_listed: whether it was found in a directory or by a glob.
        is_standard_input: whether the operand was ``-``.
        is_compressed: whether the reader decompresses or transcodes it.
        raw_format: an archive format or encoding that the reader detected, but searches as raw bytes.
        encoding: the encoding from which it is transcoded to UTF-8, as ``ENCODING:ERRORS``, or empty for none.
        is_done: whether no more of it is needed. The report sets this to stop the threads that search it.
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
    """The options that select the files to search.

    Attributes:
        name_rules: pairs of a glob for file names and whether it includes (rather than excludes) them. The last
            matching rule wins. If none matches, a file is searched unless the first rule is an include.
        skipped_folders: globs for the names of directories to skip.
        links: which symbolic links in a directory are followed: ``none``; all, but ``once`` for each directory, as in
            a job; or ``all`` except links to an ancestor directory, as in GNU's ``grep -R``.
        label: the name of standard input.
        output: the device and inode of a file that must not be read, because the output goes there.
    """

    name_rules: Sequence[tuple[bytes, bool]] = ()
    skipped_folders: Sequence[bytes] = ()
    links: Literal["none", "once", "all"] = "once"
    label: bytes = b"(standard input)"
    output: tuple[int, int] | None = None

    def wants_file(self, names: Sequence[bytes]) -> bool:
        """Returns whether to search a file. A rule applies if it matches any of ``names``."""
        verdicts = [includes for pattern, includes in self.name_rules if _matches(names, pattern)]
        return verdicts[-1] if verdicts else not (self.name_rules and self.name_rules[0][1])

    def wants_folder(self, names: Sequence[bytes]) -> bool:
        """Returns whether to search a directory, which is so unless any of ``names`` is excluded."""
        return not any(_matches(names, pattern.rstrip(b"/")) for pattern in self.skipped_folders)


def find_sources(operands: Sequence[bytes], listing: Listing) -> Iterator[Source]:
    """Lazily yields the sources of each operand, or of the current directory if there are no operands."""
    if not operands:
        yield from _in_folder(b"", listing)
    if len(operands) > 1:
        from mrcore.formats.discovery.report_folders import is_report_folder

        # A shell's * names report directories too. A named file is searched wherever it is, as by GNU grep.
        operands = [operand for operand in operands if not is_report_folder(operand)] or operands
    for index, operand in enumerate(operands):
        try:
            if operand == STDIN:
                yield _standard_input(listing, is_first=operands.index(STDIN) == index)
            else:
                yield from _expand_operand(operand, listing)
        except MrcoreError as error:
            yield Source(operand, error=error)
        except OSError as error:
            yield Source(operand, error=read_error(b"standard input" if operand == STDIN else operand, error))


def _expand_operand(operand: bytes, listing: Listing) -> Iterator[Source]:
    """Yields the sources for one operand: a file, a directory, a glob, a URL or ``HOST:PATH``."""
    is_pattern = any(wildcard in operand for wildcard in b"*?[") and not os.path.lexists(operand)
    if is_pattern or is_url(operand) or split_host_path(operand) or b"\0" in operand:
        yield from _discover_inputs(operand, listing)
    elif stat.S_ISDIR((status := os.stat(operand)).st_mode):
        from mrcore.formats.discovery.report_folders import is_report_folder, report_folder_error

        if is_report_folder(operand):
            raise report_folder_error(operand)
        if listing.wants_folder(_path_suffixes(operand)):
            yield from _in_folder(operand, listing)
    elif listing.wants_file(_path_suffixes(operand)):
        yield _with_status(Source(operand), status, listing)


def _standard_input(listing: Listing, *, is_first: bool) -> Source:
    """Returns the source for standard input. ``is_first`` is False if an earlier operand has already named it."""
    status = os.fstat(standard_input.descriptor())
    source = _with_status(Source(STDIN), status, listing)
    source.name = listing.label
    source.is_standard_input = True
    # A regular file at offset 0 is split like a named file, through a path that gives each part its own descriptor.
    can_reopen = is_first and source.size is not None and os.access(standard_input.proc_path(), os.R_OK)
    if can_reopen and not os.lseek(standard_input.descriptor(), 0, os.SEEK_CUR):
        source.path = standard_input.proc_path()
    else:
        source.size = None
    return source


def _with_status(source: Source, status: os.stat_result, listing: Listing) -> Source:
    """Sets a source's size and state from ``stat``, or its error if it is the output file. Returns the source."""
    if (status.st_dev, status.st_ino) == listing.output:
        remedy = "write to another file, outside the folders that are searched"
        source.error = InputError(f"input file is also the output: {shown(source.path)}: {remedy}")
    elif stat.S_ISREG(status.st_mode):
        source.size = status.st_size
        source.state = FileState(status.st_dev, status.st_ino, status.st_size, GROWS)
    else:
        source.size = None
    return source


def _discover_inputs(operand: bytes, listing: Listing) -> Iterator[Source]:
    """Yields the sources for a URL, a glob or ``HOST:PATH``, using the input discovery of jobs."""
    from mrcore.formats.discovery.inputs import find_inputs
    from mrcore.formats.discovery.paths import copied_paths

    paths = copied_paths([operand], all_files=True)
    paths.follows_links = listing.links != "none"
    operand_path = os.fsencode(paths[0])  # a URL without its query
    operand_depth = operand_path.rstrip(b"/").count(b"/")
    for entry in find_inputs(paths, raw=True):
        *folders, name = entry.path.split(b"/")
        if listing.wants_file([name]) and listing.wants_folder(folders[operand_depth:]):
            source = Source(entry.path, is_listed=entry.path != operand_path)
            if entry.copy or split_host_path(entry.path):
                source.size = entry.size
                yield source
            else:
                yield _stat_source(source, listing)


def _in_folder(folder: bytes, listing: Listing) -> Iterator[Source]:
    """Yields a source for each selected file below a directory, sorted by path."""
    from mrcore.formats.discovery.epoch_folders import without_replaced

    errors: dict[bytes, MrcoreError] = {}
    for path in sorted(without_replaced(lambda: _walk(folder, listing, errors))):
        source = Source(path, is_listed=True, error=errors.get(path))
        yield source if source.error else _stat_source(source, listing)


def _stat_source(source: Source, listing: Listing) -> Source:
    """Calls ``stat`` on a listed file, and returns the source with its size and state, or its error, set."""
    try:
        return _with_status(source, os.stat(source.path), listing)
    except FileNotFoundError:  # opening the file will report the error, or find the file if a stream has moved it
        return source
    except OSError as error:
        source.error = read_error(source.path, error)
        return source


def _walk(top: bytes, listing: Listing, errors: dict[bytes, MrcoreError]) -> Iterator[bytes]:
    """Yields the paths of the selected files below ``top``.

    A directory that cannot be listed is yielded too, and its error is added to ``errors``.
    """
    from mrcore.formats.discovery.inputs import OUTPUT_EXTRAS, OUTPUT_SIGNS
    from mrcore.formats.discovery.links import FolderQueue
    from mrcore.formats.discovery.report_folders import REPORT_MARKER, is_private_report

    folders = FolderQueue([top])
    ancestors_of: dict[bytes, tuple[tuple[int, int], ...]] = {top: ()}  # their inodes, to detect cycles
    for folder in folders:
        ancestors = ancestors_of.pop(folder, ())
        if is_private_report(folder):
            continue
        try:
            if listing.links == "all":
                status = os.stat(folder or b".")
                if (status.st_dev, status.st_ino) in ancestors:
                    continue
                ancestors = (*ancestors, (status.st_dev, status.st_ino))
            with os.scandir(folder or b".") as entries:
                children = list(entries)
        except OSError as error:
            errors[folder] = read_error(folder or b".", error)
            yield folder
            continue
        if folder != top and any(child.name == REPORT_MARKER for child in children):
            continue
        prefix = folder.rstrip(b"/") + b"/" if folder else b""
        is_output = any(child.name in OUTPUT_SIGNS for child in children)
        for child in children:
            if is_output and child.name in OUTPUT_EXTRAS:
                continue
            try:
                is_folder = child.is_dir(follow_symlinks=listing.links != "none")
                is_file = child.is_file(follow_symlinks=listing.links != "none")
            except OSError:  # such as a symlink loop, which the later stat of the file reports
                is_folder = False
                is_file = True
            if is_folder and listing.wants_folder([child.name]):
                ancestors_of[prefix + child.name] = ancestors
                if listing.links == "all" and child.is_symlink():
                    from mrcore.storage.inputs.confinement import check_target

                    check_target(prefix + child.name)
                folders.add(prefix + child.name, is_link=listing.links == "once" and child.is_symlink())
            elif is_file and (not listing.name_rules or listing.wants_file([child.name])):
                yield prefix + child.name


def _path_suffixes(operand: bytes) -> list[bytes]:
    """Returns a path, and each of its suffixes that begins after a slash."""
    parts = operand.rstrip(b"/").split(b"/")
    return [b"/".join(parts[start:]) for start in range(len(parts))]


def _matches(names: Sequence[bytes], pattern: bytes) -> bool:
    """Returns whether any name matches a glob, in which ``[^`` negates a set like ``[!``."""
    import fnmatch

    return any(fnmatch.fnmatchcase(name, pattern.replace(b"[^", b"[!")) for name in names)
