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
    """Adds the command."""
    parser = add_command(verbs, "demo DIR", "write sample files for the manual's examples", "mrcore demo demo/", _NOTES)
    parser.set_defaults(run=run)
    parser.add_argument("directory", metavar="DIR", help="where the files go")
    add_verbose(parser)


def run(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Writes the files, and prints their paths."""
    from mrcore.cli.tools.sample_files import sample_files
    from mrcore.storage.filesystem.files import write_atomically, writing

    check_open()
    directory: str = arguments.directory
    if not directory:
        raise UsageError("DIR is empty: name a directory for the sample files, such as demo/")
    if os.path.lexists(directory) and not os.path.isdir(directory):
        raise UsageError(f"{shown(directory)} is not a directory: name a new one for the sample files, such as demo/")

    files = {os.fsencode(os.path.join(directory, name)): content for name, content in sample_files().items()}
    # All files are checked first, so that a refusal leaves the directory as it was.
    missing = [path for path, content in files.items() if not _is_present(path, content)]
    for path in missing:
        with writing(path):
            os.makedirs(os.path.dirname(path), exist_ok=True)
            write_atomically(path, files[path], concurrent=True)  # whose temporary name is not a user's PATH.new
    write_out(*[shown(path) for path in files])
    return 0


def _is_present(path: bytes, content: bytes) -> bool:
    """Returns whether an earlier run wrote the file.

    Raises:
        OutputExistsError: something else has its name.
    """
    from mrcore.storage.filesystem.files import reading

    if not os.path.lexists(path):
        return False
    if os.path.isfile(path):
        with reading(path), open(path, "rb") as file:
            if file.read(len(content) + 1) == content:
                return True
    raise OutputExistsError(f"{shown(path)} exists and differs from the sample: name a new directory, or remove it")
