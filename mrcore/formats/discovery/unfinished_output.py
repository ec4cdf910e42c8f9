"""Rejects the part files of a local output whose job is committing, or was killed during its commit.

A commit renames the parts one by one, so such a directory holds only some parts of the new or the old output. It is
recognized by the new manifest, which stays in ``_work`` from before the first rename until all parts are in place.
"""

from __future__ import annotations

import os

from mrcore.errors import InputError, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence


def check_committed(files: Sequence[bytes]) -> None:
    """Raises ``InputError`` if any file is a part of an output whose commit has not finished.

    Costs one system call for each directory that contains the files, directly or indirectly.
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
    """Raises ``InputError`` if any file is a part file of this unfinished output.

    Other files in an output directory belong to the user, and may even be the input of its job.
    """
    from mrcore.storage.outputs.manifest import is_part_name, read_parts

    part_names = {part.file for part in read_parts(manifest) or ()}
    for file in files:
        name = os.fsdecode(os.path.relpath(file, output))
        if name in part_names or is_part_name(name):
            raise unfinished_output_error(output)


def unfinished_output_error(folder: str | bytes) -> InputError:
    """Returns the error for a directory or a prefix whose job has not committed."""
    remedy = "wait for the job, or continue it with --resume"
    return InputError(f"the input is the output of an unfinished job: {shown(folder)}: it has no _SUCCESS: {remedy}")
