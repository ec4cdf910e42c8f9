"""Writes a folder whose files come from elsewhere. It appears as a whole, or not at all."""

from __future__ import annotations

import os

from mrcore.errors import OutputExistsError, ProtocolError, shown
from mrcore.storage.filesystem.files import writing
from mrcore.storage.filesystem.removal import remove_tree
from mrcore.storage.outputs.output_guard import check_output

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator


def copy_files(folder: bytes, files: Iterable[tuple[str, Iterator[bytes]]]) -> None:
    """Makes a folder, or fills one that is empty.

    Args:
        files: names, which may have folders in them, and their bytes.

    Raises:
        OutputExistsError, DiskFullError: the folder has files, or cannot be written.
        ProtocolError: a name leads out of it.
    """
    folder = os.path.abspath(folder)
    check_output(folder)
    new = os.path.join(os.path.dirname(folder), b".%s.%d.new" % (os.path.basename(folder)[:200], os.getpid()))
    with writing(folder):
        if os.path.lexists(folder) and (not os.path.isdir(folder) or os.listdir(folder)):
            raise OutputExistsError(f"output exists: {shown(folder)}: choose a new directory")
        os.makedirs(new)
    try:
        for name, pieces in files:
            if "\0" in name or any(part in ("", ".", "..") for part in name.split("/")):
                raise ProtocolError(f"invalid part name: {shown(name)}: check where it comes from")
            path = os.path.join(new, os.fsencode(name))
            with writing(folder):
                os.makedirs(os.path.dirname(path), exist_ok=True)
                with open(path, "xb") as file:
                    file.writelines(pieces)
        with writing(folder):
            os.rename(new, folder)
    except BaseException:
        remove_tree(new, ignore_errors=True)
        raise
