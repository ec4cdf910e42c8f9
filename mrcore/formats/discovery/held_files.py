"""Copies in-memory input to a temporary file that lives as long as the plans that read it."""

from __future__ import annotations

import contextlib
import os
from typing import Any

from mrcore.errors import unreadable
from mrcore.formats.discovery.paths import HELD, AllFiles, with_options_of
from mrcore.formats.discovery.spool import name_of
from mrcore.storage.filesystem.files import reading, writing
from mrcore.storage.inputs import streams
from mrcore.storage.inputs.mapped import STDIN
from mrcore.storage.intermediate.owned_folder import OwnedFolder
from mrcore.storage.intermediate.workdir import choose_tmp

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator
    from typing import BinaryIO

    from mrcore.formats.discovery.paths import Paths, Reader

NAME_BYTES = 200
PIECE = 1 << 20


class HeldPaths(AllFiles):
    """The path of a temporary copy of in-memory input. The file is removed together with this object."""

    hive_partitioning = False

    def __reduce__(self) -> tuple[Any, ...]:
        """Pickles the contents, because the process that loads them may be on another machine, or run later."""
        path = os.fsencode(self[0])
        with open(path, "rb") as file:
            return _restored, (path.rpartition(HELD)[2], self.reader, self.origin, self.decoding, file.read())


@contextlib.contextmanager
def held_file(name: bytes, reader: Reader) -> Iterator[tuple[HeldPaths, BinaryIO]]:
    """Creates a temporary input file, and yields its path and the open file. Removes it if the body raises.

    Raises:
        OutputExistsError, DiskFullError: the file cannot be written.
    """
    folder = OwnedFolder(choose_tmp(None, small=False, option="TMPDIR")[0])
    path = folder.file("")[:-1] + HELD + name
    paths = HeldPaths([path])
    paths.folder = folder
    paths.reader = reader
    try:
        with writing(path), open(path, "xb") as file:
            yield paths, file
    except BaseException:
        folder.remove()
        raise


def copy_of(source: Any, reader: Reader) -> HeldPaths:
    """Copies the rest of a file object to a temporary file, encoding text as UTF-8.

    The copy keeps the original's name, which may indicate its format.
    """
    name = getattr(source, "name", None)
    name = os.path.basename(os.fsencode(name))[-NAME_BYTES:] if isinstance(name, str | bytes) else b"buffer"
    with held_file(name, reader) as (paths, file):
        while piece := _read(source):
            file.write(piece)
    return paths


def with_copied_pipes(paths: Paths, pipes: Iterable[bytes]) -> Paths:
    """Returns the paths with each pipe replaced by a temporary copy, for a reader that needs two passes.

    Raises:
        InputError: a pipe cannot be read.
    """
    copies: dict[bytes, HeldPaths] = {}
    block = memoryview(bytearray(PIECE))
    for pipe in pipes:
        name = b"standard-input" if pipe == STDIN else os.path.basename(pipe)[-NAME_BYTES:]
        with held_file(name, paths.reader) as (copies[pipe], file), contextlib.closing(streams.take(pipe)) as stream:
            while True:
                with reading(pipe):
                    count = stream.readinto(block)
                if not count:
                    break
                file.write(block[:count])
    replaced = with_options_of(paths, [copies.get(name_of(path), [path])[0] for path in paths])
    replaced.copies = tuple(copies.values())
    return replaced


def _read(source: Any) -> bytes:
    """Reads the next piece of a text or binary file object as bytes. Raises ``InputError`` on failure."""
    try:
        piece: str | bytes = source.read(PIECE)
        return piece.encode(errors="surrogateescape") if isinstance(piece, str) else piece
    except (OSError, TypeError, ValueError) as error:  # closed, not readable, or undecodable text
        raise unreadable(f"cannot read: {source!r}: {error}: pass the path of the file") from error


def _restored(name: bytes, reader: Reader, origin: str, decoding: str, contents: bytes) -> HeldPaths:
    """Recreates a temporary input file from its contents when :class:`HeldPaths` is unpickled."""
    with held_file(name, reader) as (paths, file):
        file.write(contents)
    paths.origin = origin
    paths.decoding = decoding
    return paths
