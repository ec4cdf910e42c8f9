"""Refuses the parts in a local directory whose job is committing, or was killed while it did.

A commit renames one part after another, so such a directory has some parts of the new or of the earlier output. Its
sign is the new manifest, which waits in ``_work`` from before the first rename until all parts are in place.
"""

from __future__ import annotations

import os

from mrcore.errors import InputError, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence


def check_committed(files: Sequence[bytes]) -> None:
    """Raises ``InputError`` if a file is a part of such a directory.

    Cost: a system call for each folder that has files, or is above them.
    """
    seen = set()
    for parent in dict.fromkeys([file.rpartition(b"/")[0] for file in files]):
        folder = os.path.abspath(parent)
        while folder not in seen:
            seen.add(folder)
            manifest = os.path.join(folder, b"_work/_manifest.json")
            if os.path.lexists(manifest) and not os.path.lexists(os.path.join(folder, b"_SUCCESS")):
                _check_no_parts(files, folder, manifest)
            folder = os.path.dirname(folder)


def _check_no_parts(files: Sequence[bytes], output: bytes, manifest: bytes) -> None:
    """Other files in an output directory are the user's, and may even be the input of its job."""
    from mrcore.storage.outputs.manifest import is_part_name, read_parts

    listed = {part.file for part in read_parts(manifest) or ()}
    for file in files:
        name = os.fsdecode(os.path.relpath(file, output))
        if name in listed or is_part_name(name):
            raise unfinished(output)


def unfinished(folder: str | bytes) -> InputError:
    """Returns the error for a directory or a prefix whose job has not committed."""
    how = "wait for the job, or continue it with --resume"
    return InputError(f"output of an unfinished job: {shown(folder)}: it has no _SUCCESS: {how}")
