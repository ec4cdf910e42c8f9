"""``mrcore demo``: writes the sample files that the examples of the manual read."""

from __future__ import annotations

import argparse
import os

from mrcore.cli.parser import Commands, add_command, add_verbose
from mrcore.cli.printing.output import check_open, write_out
from mrcore.errors import OutputExistsError, UsageError, shown

_NOTES = """\
The directory is created if it is missing. Missing files are added, and no file is ever replaced.
"""


def add_parser(verbs: Commands) -> None:
    """Registers ``mrcore demo``."""
    parser = add_command(verbs, "demo DIR", "write sample files for the manual's examples", "mrcore demo demo/", _NOTES)
    parser.set_defaults(run=run)
    parser.add_argument("directory", metavar="DIR", help="directory for the sample files")
    add_verbose(parser)


def run(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Writes the files, and prints their paths."""
    from mrcore.cli.tools.sample_files import sample_files
    from mrcore.storage.filesystem.files import write_atomically, writing

    check_open()
    directory: str = arguments.directory
    if not directory:
        raise UsageError("DIR is an empty string: name a directory for the sample files, such as demo/")
    if os.path.lexists(directory) and not os.path.isdir(directory):
        raise UsageError(f"{shown(directory)} is not a directory: name a new one for the sample files, such as demo/")

    files = {os.fsencode(os.path.join(directory, name)): content for name, content in sample_files().items()}
    # Check all files first, so that a conflict leaves the directory unchanged.
    missing = [path for path, content in files.items() if not _is_present(path, content)]
    for path in missing:
        with writing(path):
            os.makedirs(os.path.dirname(path), exist_ok=True)
            # `concurrent` picks a temporary name that cannot overwrite a user's PATH.new.
            write_atomically(path, files[path], concurrent=True)
    write_out(*[shown(path) for path in files])
    return 0


def _is_present(path: bytes, content: bytes) -> bool:
    """Returns whether the file already exists with exactly this content.

    Raises:
        OutputExistsError: the path exists with other content, or is not a file.
    """
    from mrcore.storage.filesystem.files import reading

    if not os.path.lexists(path):
        return False
    if os.path.isfile(path):
        with reading(path), open(path, "rb") as file:
            if file.read(len(content) + 1) == content:
                return True
    raise OutputExistsError(
        f"{shown(path)} exists and differs from the sample: name a new directory, or remove that file"
    )
