"""Keeps the values of the environment variables of submitted jobs apart from the database, the records and the API.

Each job has a file that only the service's user may read. It stays as long as the job may run or be resumed.
"""

from __future__ import annotations

import contextlib
import os
import time

import msgspec

from mrcore.storage.filesystem.files import reading
from mrcore.storage.filesystem.secret_files import write_secret

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

_YOUNG_S = 60  # the job of a younger file may not be in the database yet


def variables_path(state: str, identity: str) -> str:
    """Returns the path of a job's variables file in the service's state directory."""
    return os.path.join(state, "variables", identity)


def save_variables(path: str, variables: Mapping[str, str]) -> None:
    """Writes a job's environment variables durably to a private file."""
    write_secret(os.fsencode(path), msgspec.json.encode(variables))


def load_variables(path: str) -> dict[str, str]:
    """Returns the variables in a file; none if the path is empty.

    Raises:
        InputError: the file is gone.
    """
    if not path:
        return {}
    with reading(os.fsencode(path)), open(path, "rb") as file:
        return msgspec.json.decode(file.read(), type=dict[str, str])


def remove_variables(path: str) -> None:
    """Removes a job's variables file, if it exists."""
    with contextlib.suppress(FileNotFoundError):
        os.unlink(path)


def sweep_variables(state: str, is_needed: Callable[[str], bool]) -> None:
    """Removes the environment variable file of each job for which ``is_needed(job_id)`` is false.

    Very recent files are kept, because their job may not be in the database yet.
    """
    with contextlib.suppress(FileNotFoundError), os.scandir(variables_path(state, "")) as entries:
        for entry in entries:
            if time.time() - entry.stat().st_mtime > _YOUNG_S and not is_needed(entry.name):
                remove_variables(entry.path)
