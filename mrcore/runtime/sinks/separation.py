"""Keeps a job from reading its own output, and from replacing its input by its output.

Files are compared by device and inode, so that links, hard links and other spellings of a path make no difference.
Folders are compared by their real paths, and URLs by their text, so that a job is refused before it makes files
that its next run would read.
"""

from __future__ import annotations

import os
import stat

from mrcore.base.urls import canonical_url, is_under_url, is_url
from mrcore.errors import OutputExistsError, shown
from mrcore.storage.inputs import standard_input
from mrcore.storage.inputs.mapped import STDIN, shown_name
from mrcore.storage.inputs.remote_files import is_remote

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from mrcore.formats.discovery.inputs import Input
    from mrcore.runtime.sinks.base import FileId, Sink


def check_apart(given: Iterable[bytes | str], inputs: Sequence[Input], sinks: Sequence[Sink | None]) -> None:
    """Refuses a job whose outputs overlap with each other or with its input.

    Cost: one system call for each file in the outputs' places.

    Args:
        given: input paths as the user wrote them.
        inputs: the files that these paths stand for.

    Raises:
        OutputExistsError: two places overlap; the error names both.
    """
    places: dict[bytes, bytes] = {}
    for sink in sinks:
        if sink is None:
            continue
        _check_input(given, inputs, sink)
        if sink.path is not None and not _is_device(sink.path):
            path = sink.path if is_url(sink.path) else os.path.realpath(sink.path)
            for other, name in places.items():
                if _is_in(path, other) or _is_in(other, path):
                    what = f"two outputs overlap: {shown(name)} and {shown(sink.path)}"
                    raise OutputExistsError(f"{what}: choose another location for one of them")
            places[path] = sink.path


def _check_input(given: Iterable[bytes | str], inputs: Sequence[Input], sink: Sink) -> None:
    elsewhere = f"choose another location with {sink.spelling.output}"
    if sink.path is not None and is_url(sink.path):
        _check_urls(given, inputs, sink.path.decode(), elsewhere)
    elif sink.path is not None:
        _check_folders(given, inputs, sink, sink.path, elsewhere)
    files = sink.files()
    for source in inputs if files else ():
        found = files.get(_file_id(source))
        if found is not None:
            name = shown_name(source.path)
            both = shown(name) if name == found else f"{shown(name)} is {shown(found)}"
            raise OutputExistsError(f"input file is output file: {both}: {elsewhere}")


def _check_urls(given: Iterable[bytes | str], inputs: Sequence[Input], output: str, elsewhere: str) -> None:
    for source in inputs:
        if source.copy and is_under_url(canonical_url(url := source.path.decode()), canonical_url(output)):
            what = f"input is inside the output: {shown(url)} is in" if url != output else "input file is output file:"
            raise OutputExistsError(f"{what} {shown(output)}: {elsewhere}")
    for folder in map(os.fsdecode, given):
        if is_url(folder) and is_under_url(canonical_url(output), canonical_url(folder)):
            what = f"output is inside the input: {shown(output)} is in {shown(folder)}"
            raise OutputExistsError(f"{what}: choose a location outside it")


def _check_folders(
    given: Iterable[bytes | str], inputs: Sequence[Input], sink: Sink, place: bytes, elsewhere: str
) -> None:
    path = os.path.realpath(place)
    for folder in map(os.fsencode, given):
        if folder != STDIN and os.path.isdir(folder) and _is_in(path, os.path.realpath(folder)):
            what = f"output is inside the input: {shown(place)} is in {shown(folder)}"
            raise OutputExistsError(f"{what}: choose a location outside it")
    if not sink.ordered:
        _check_below(inputs, place, path, elsewhere)


def _file_id(source: Input) -> FileId:
    if source.state is not None:
        return source.state.device, source.state.inode
    if source.path == STDIN:  # perhaps a file that the program has read from
        status = os.fstat(standard_input.descriptor())
        return status.st_dev, status.st_ino
    return -1, -1


def _check_below(inputs: Sequence[Input], output: bytes, path: bytes, elsewhere: str) -> None:
    """Refuses input files below an output directory: an earlier job made them, or this one would replace them."""
    known: dict[bytes, bool] = {}
    for source in inputs:
        if is_remote(source.path):
            continue
        folder = os.path.dirname(source.path) or b"."
        if folder not in known:
            known[folder] = _is_in(os.path.realpath(folder), path)
        if known[folder] and source.state is not None:
            what = f"input is inside the output: {shown(source.path)} is in {shown(output)}"
            raise OutputExistsError(f"{what}: {elsewhere}")


def _is_device(path: bytes) -> bool:
    return os.path.exists(path) and not os.path.isdir(path) and not os.path.isfile(path)


def _is_in(path: bytes, folder: bytes) -> bool:
    return path == folder or path.startswith(folder.rstrip(b"/") + b"/")


def regular_files(path: bytes) -> dict[FileId, bytes]:
    """Returns the regular files of a folder, without those of its subfolders; none if there is no folder."""
    found: dict[FileId, bytes] = {}
    for name in os.listdir(path) if os.path.isdir(path) else ():
        found |= regular_file(os.path.join(path, name))
    return found


def regular_file(path: bytes | int, name: bytes = b"") -> dict[FileId, bytes]:
    """Returns a file by device and inode, if it is regular. ``path`` may be a descriptor, which needs a ``name``."""
    try:
        status = os.stat(path)
    except OSError:
        return {}
    if not stat.S_ISREG(status.st_mode):
        return {}
    return {(status.st_dev, status.st_ino): name or bytes(path)}
