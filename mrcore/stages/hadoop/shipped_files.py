"""Collects the files that a job's programs need in their working directory. They are shipped as data files."""

from __future__ import annotations

import contextlib
import os
import re
from collections.abc import Iterable

from mrcore.base.urls import is_url
from mrcore.engine.programs.program import find_program
from mrcore.errors import InputError, UsageError, shown
from mrcore.stages.hadoop.job import Words
from mrcore.stages.hadoop.syntax import path_of
from mrcore.storage.filesystem.files import reading
from mrcore.storage.inputs.attachments import FILES_BYTES_MAX, FILES_MAX
from mrcore.storage.inputs.remote_files import local_copy


class ShippedFiles:
    """The files that one job ships to the working directory of its programs.

    Args:
        copies: keeps the local copies of object store files until the job has ended.

    Attributes:
        archives: the names of the files that are unpacked.

    Raises:
        InputError: a method is given a file that cannot be read.
        UsageError: two files have the same name, or there are too many files.
    """

    def __init__(self, copies: contextlib.ExitStack) -> None:
        self.archives: set[bytes] = set()
        self._copies = copies
        self._sources: dict[bytes, bytes] = {}  # path in the working directory -> absolute local path

    def add(self, text: str, *, may_rename: bool) -> None:
        """Adds a file, a directory or an object store URL. With ``may_rename``, ``PATH#NAME`` renames it."""
        path, name = path_and_name(text, may_rename=may_rename)
        source = self._copies.enter_context(local_copy(os.fsencode(path_of(path)), must_exist=True))
        if not os.path.isdir(source):
            self._add_file(os.fsencode(name), source)
            return
        with reading(source):
            for directory, subdirectories, names in os.walk(source, onerror=_raise):
                subdirectories[:] = sorted(set(subdirectories) - {b"__pycache__"})
                for file in [os.path.join(directory, file_name) for file_name in sorted(names)]:
                    self._add_file(os.path.join(os.fsencode(name), os.path.relpath(file, source)), file)

    def add_archive(self, text: str) -> None:
        """Adds and validates the archive ``PATH[#NAME]``. Call this after all other files have been added.

        ``#NAME`` alone refers to a file that was already added, as when the archive was uploaded to the service.
        """
        from mrcore.stages.hadoop.archives import check_archive

        path, name = ("", text[1:]) if text.startswith("#") else path_and_name(text)
        link = os.fsencode(name)
        if path:
            if link in self._sources and link not in self.archives:
                raise UsageError(f"a file and an archive are both named {shown(name)}: rename one with PATH#NAME")
            if os.path.isdir(path_of(path)):
                raise InputError(f"invalid archive: {shown(path)}: it is a directory: ship it with -files")
            self.add(text, may_rename=True)
        if link not in self._sources:
            raise UsageError(f"-archives names no file: {shown(text)}: write PATH#NAME")
        check_archive(self._sources[link], path or name)
        self.archives.add(link)

    def for_command(self, words: Words) -> Words:
        """Ships the local files that a command names, and returns the command adapted to the working directory.

        Hadoop's local mode runs programs in the user's directory, so many commands name scripts that are not shipped.
        """
        if not words:
            return words
        program, *arguments = words
        name = os.path.basename(program)
        if b"/" in program and self._sources.get(name) == os.path.abspath(program):
            program = name
        elif b"/" in program or find_program(program) is None:
            program = self._ship_if_file(program)
        return (program, *map(self._ship_if_file, arguments))

    def data_files(self, *, is_local: bool) -> dict[bytes, tuple[str, str]]:
        """Returns a map from each path in the working directory to its data file's name and local path."""
        total_bytes = sum(map(os.path.getsize, self._sources.values()))
        if total_bytes > FILES_BYTES_MAX and not is_local:
            largest = max(self._sources.values(), key=os.path.getsize)
            problem = f"the shipped files total more than {FILES_BYTES_MAX >> 20} MiB: {shown(largest)} is the largest"
            raise UsageError(
                f"{problem}: put that file where all workers can read it, and name it by its absolute path"
            )
        sorted_sources = sorted(self._sources.items())
        return {
            path: (_data_name(path, number), os.fsdecode(source))
            for number, (path, source) in enumerate(sorted_sources)
        }

    def _ship_if_file(self, word: bytes) -> bytes:
        """Ships the file that a word of a command names, if any; returns the word as the program gets it."""
        path = os.path.normpath(word)
        if os.path.isabs(path) or not os.path.isfile(word):
            return word
        if b".." in word.split(b"/"):  # a path with ".." cannot be recreated inside the working directory
            return os.path.abspath(word)
        top = path.partition(b"/")[0]
        if path not in self._sources and top not in self._sources:
            self._add_file(path, word)
        return word

    def _add_file(self, path: bytes, source: bytes) -> None:
        """Registers the local file ``source`` at ``path`` in the working directory, rejecting conflicting paths."""
        with reading(source):
            os.stat(source)
        if not os.path.isfile(source):
            raise InputError(
                f"cannot ship: {shown(source)}: it is not a regular file: copy its contents to a regular file"
            )
        source = os.path.abspath(source)
        for other_path, other_source in self._sources.items():
            is_inside = (path + b"/").startswith(other_path + b"/") or other_path.startswith(path + b"/")
            if is_inside and (other_path, other_source) != (path, source):
                problem = (
                    f"two shipped files are both named {shown(min(path, other_path))}: {shown(other_source)} and "
                    f"{shown(source)}"
                )
                raise UsageError(f"{problem}: give one another name with -files PATH#NAME")
        self._sources[path] = source
        if len(self._sources) > FILES_MAX:
            raise UsageError(
                f"cannot ship more than {FILES_MAX} files: {shown(source)}: pack the files into an archive, and use "
                "-archives"
            )


def listed_paths(lists: Iterable[str]) -> list[str]:
    """Returns the paths in ``-files`` or ``-archives`` values.

    Each is split at commas unless it is an existing path.
    """
    paths: list[str] = []
    for text in lists:
        if os.path.lexists(text):
            paths.append(text)
        else:
            paths += [path for path in text.split(",") if path]
    return paths


def path_and_name(text: str, *, may_rename: bool = True) -> tuple[str, str]:
    """Splits ``PATH[#NAME]`` into the path and the file's name in the working directory.

    Raises:
        UsageError: the name is invalid.
    """
    path, mark, name = text.rpartition("#")
    if not mark or not may_rename or os.path.lexists(text):
        path = text
        name = os.path.basename(path if is_url(path) else os.path.abspath(path_of(path)))
    if name in ("", ".", "..") or "/" in name:
        raise UsageError(f"invalid name for a shipped file: {shown(text)}: write PATH#NAME, with no / in NAME")
    return path, name


def _data_name(path: bytes, number: int) -> str:
    """Returns the name of a data file. Messages show it, so it is the path itself if that is a valid name."""
    return path.decode() if re.fullmatch(rb"\w[\w.-]{0,99}", path) else f"shipped#{number}"


def _raise(error: OSError) -> None:
    raise error
