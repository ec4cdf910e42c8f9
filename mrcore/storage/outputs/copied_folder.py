"""Atomically creates a directory from files that are streamed from elsewhere."""

from __future__ import annotations

import os

from mrcore.errors import OutputExistsError, ProtocolError, shown
from mrcore.storage.filesystem.files import writing
from mrcore.storage.filesystem.permissions import permissions_of, set_permissions
from mrcore.storage.filesystem.removal import remove_tree
from mrcore.storage.outputs.output_guard import check_output

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator


def copy_files(folder: bytes, files: Iterable[tuple[str, Iterator[bytes]]]) -> None:
    """Atomically creates a directory with the given files. An existing directory must be empty.

    Args:
        files: pairs of a relative path and the file's content in blocks.

    Raises:
        OutputExistsError, DiskFullError: the directory is not empty, or cannot be written.
        ProtocolError: a path is invalid or leads out of the directory.
    """
    folder = os.path.abspath(folder)
    check_output(folder)
    staging_dir = os.path.join(os.path.dirname(folder), b".%s.%d.new" % (os.path.basename(folder)[:200], os.getpid()))
    with writing(folder):
        if os.path.lexists(folder) and (not os.path.isdir(folder) or os.listdir(folder)):
            raise OutputExistsError(f"output exists: {shown(folder)}: choose a new directory")
        os.makedirs(staging_dir)
    try:
        with writing(folder):
            set_permissions(staging_dir, permissions_of(folder))  # it replaces an empty directory
        for name, pieces in files:
            if "\0" in name or any(part in ("", ".", "..") for part in name.split("/")):
                raise ProtocolError(
                    f"invalid part name: {shown(name)}: expected a relative path without NUL and without empty, '.' "
                    "or '..' components"
                )
            path = os.path.join(staging_dir, os.fsencode(name))
            with writing(folder):
                os.makedirs(os.path.dirname(path), exist_ok=True)
                with open(path, "xb") as file:
                    file.writelines(pieces)
        with writing(folder):
            os.rename(staging_dir, folder)
    except BaseException:
        remove_tree(staging_dir, ignore_errors=True)
        raise
