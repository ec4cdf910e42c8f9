"""Prevents a job from reading its own output or overwriting its input.

Files are compared by device and inode, so symbolic links, hard links and different spellings of a path are detected.
Directories are compared by real path and URLs by text, so a job is rejected before it creates files that its next run
would read.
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


def check_no_path_overlap(
    input_paths: Iterable[bytes | str], inputs: Sequence[Input], sinks: Sequence[Sink | None]
) -> None:
    """Refuses a job whose outputs overlap with each other or with its input.

    Costs one system call for each existing file in the destinations.

    Args:
        input_paths: the input paths as the user wrote them.
        inputs: the files that these paths expand to.

    Raises:
        OutputExistsError: two locations overlap; the error names both.
    """
    outputs: dict[bytes, bytes] = {}
    for sink in sinks:
        if sink is None:
            continue
        _check_input(input_paths, inputs, sink)
        if sink.path is not None and not _is_device(sink.path):
            path = sink.path if is_url(sink.path) else os.path.realpath(sink.path)
            for other_path, name in outputs.items():
                if _is_in(path, other_path) or _is_in(other_path, path):
                    problem = f"two outputs overlap: {shown(name)} and {shown(sink.path)}"
                    raise OutputExistsError(f"{problem}: choose another location for one of them")
            outputs[path] = sink.path


def _check_input(input_paths: Iterable[bytes | str], inputs: Sequence[Input], sink: Sink) -> None:
    """Raises OutputExistsError if one sink's destination overlaps with the job's input."""
    remedy = f"choose another location with {sink.spelling.output}"
    if sink.path is not None and is_url(sink.path):
        _check_urls(input_paths, inputs, sink.path.decode(), remedy)
    elif sink.path is not None:
        _check_folders(input_paths, inputs, sink, sink.path, remedy)
    output_files = sink.files()
    for source in inputs if output_files else ():
        output_name = output_files.get(_file_id(source))
        if output_name is not None:
            name = shown_name(source.path)
            names = shown(name) if name == output_name else f"{shown(name)} is {shown(output_name)}"
            raise OutputExistsError(f"input file is output file: {names}: {remedy}")


def _check_urls(input_paths: Iterable[bytes | str], inputs: Sequence[Input], output: str, remedy: str) -> None:
    """Raises OutputExistsError if an input is under the output URL, or the output is under an input prefix."""
    for source in inputs:
        if source.copy and is_under_url(canonical_url(url := source.path.decode()), canonical_url(output)):
            problem = (
                f"input is inside the output: {shown(url)} is in" if url != output else "input file is output file:"
            )
            raise OutputExistsError(f"{problem} {shown(output)}: {remedy}")
    for prefix in map(os.fsdecode, input_paths):
        if is_url(prefix) and is_under_url(canonical_url(output), canonical_url(prefix)):
            problem = f"output is inside the input: {shown(output)} is in {shown(prefix)}"
            raise OutputExistsError(f"{problem}: choose a location outside it")


def _check_folders(
    input_paths: Iterable[bytes | str], inputs: Sequence[Input], sink: Sink, output: bytes, remedy: str
) -> None:
    """Raises OutputExistsError if the output is in an input directory, or an input is in the output directory."""
    real_output = os.path.realpath(output)
    for directory in map(os.fsencode, input_paths):
        if directory != STDIN and os.path.isdir(directory) and _is_in(real_output, os.path.realpath(directory)):
            problem = f"output is inside the input: {shown(output)} is in {shown(directory)}"
            raise OutputExistsError(f"{problem}: choose a location outside it")
    if not sink.ordered:
        _check_below(inputs, output, real_output, remedy)


def _file_id(source: Input) -> FileId:
    """Returns the device and inode of an input, or ``(-1, -1)`` if they are unknown."""
    if source.state is not None:
        return source.state.device, source.state.inode
    if source.path == STDIN:  # it may be redirected from a file that the program has partly read
        status = os.fstat(standard_input.descriptor())
        return status.st_dev, status.st_ino
    return -1, -1


def _check_below(inputs: Sequence[Input], output: bytes, real_output: bytes, remedy: str) -> None:
    """Rejects input files under an output directory: an earlier job wrote them, or this job would replace them."""
    is_inside: dict[bytes, bool] = {}
    for source in inputs:
        if is_remote(source.path):
            continue
        directory = os.path.dirname(source.path) or b"."
        if directory not in is_inside:
            is_inside[directory] = _is_in(os.path.realpath(directory), real_output)
        if is_inside[directory] and source.state is not None:
            problem = f"input is inside the output: {shown(source.path)} is in {shown(output)}"
            raise OutputExistsError(f"{problem}: {remedy}")


def _is_device(path: bytes) -> bool:
    return os.path.exists(path) and not os.path.isdir(path) and not os.path.isfile(path)


def _is_in(path: bytes, directory: bytes) -> bool:
    return path == directory or path.startswith(directory.rstrip(b"/") + b"/")


def regular_files(path: bytes) -> dict[FileId, bytes]:
    """Returns ``{(device, inode): path}`` for the regular files directly in a directory; empty if it is absent."""
    files: dict[FileId, bytes] = {}
    for name in os.listdir(path) if os.path.isdir(path) else ():
        files |= regular_file(os.path.join(path, name))
    return files


def regular_file(path: bytes | int, name: bytes = b"") -> dict[FileId, bytes]:
    """Returns ``{(device, inode): name}`` for a regular file, and otherwise an empty dict.

    ``name`` defaults to ``path``, and is required if ``path`` is a file descriptor.
    """
    try:
        status = os.stat(path)
    except OSError:
        return {}
    if not stat.S_ISREG(status.st_mode):
        return {}
    return {(status.st_dev, status.st_ino): name or bytes(path)}
