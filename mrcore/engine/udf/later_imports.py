"""Finds modules of the user that no process has loaded yet, because functions import them only when they are called.

A worker on another machine needs their files, too. Which ones these are is read from the files that import them.
"""

from __future__ import annotations

import ast
import os
import sys
import warnings

from mrcore.engine.udf.installed import is_installed
from mrcore.errors import InputError
from mrcore.storage.inputs.source_file import read_source

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

FILES_MAX = 10_000


def imported_later(places: Sequence[str]) -> list[str]:
    """Returns the files of modules that the user's loaded modules import, or these in their turn, but that are not
    loaded.

    Args:
        places: the folders from which users' modules are imported.
    """
    loaded = [getattr(module, "__file__", None) for module in list(sys.modules.values())]
    files = dict.fromkeys([file for file in loaded if type(file) is str and file.endswith(".py")])
    return imported_by([file for file in files if not is_installed(file)], places)


def imported_by(start: Sequence[str], places: Sequence[str]) -> list[str]:
    """Returns the further files of the user's that some files import, or these in their turn."""
    own = list(start)
    files = dict.fromkeys(start)
    found = list[str]()
    seen = dict[tuple[str, str], None]()
    for at in range(FILES_MAX):
        if at == len(own):
            break
        for folders, name in _imports(own[at], places):
            if not folders or (folders[0], name) in seen:
                continue
            seen[folders[0], name] = None
            new = [file for file in _files_of(name, folders) if file not in files and not is_installed(file)]
            files.update(dict.fromkeys(new))
            own += new
            found += new
    return found


def imported_names(path: str) -> list[str]:
    """Returns the names that a file imports anywhere, except relative ones and those of Python's own modules."""
    return [name for folders, name in _imports(path, ()) if not folders]


def _imports(path: str, places: Sequence[str]) -> Iterator[tuple[Sequence[str], str]]:
    """Yields the modules that a file may import: the folders in which they may be, and their names there."""
    try:
        with warnings.catch_warnings():  # who imports the file hears of them
            warnings.simplefilter("ignore")
            tree = ast.parse(read_source(os.fsencode(path)))
    except (InputError, SyntaxError, ValueError, RecursionError):  # it is gone, or nobody can import it
        return
    for node in ast.walk(tree):
        if isinstance(node, ast.Import):
            names = [alias.name for alias in node.names]
            level = 0
        elif isinstance(node, ast.ImportFrom):
            start = f"{node.module}." if node.module else ""
            names = [f"{start}{alias.name}" for alias in node.names]
            level = node.level
        else:
            continue
        folders = [os.path.join(os.path.dirname(path), *[".."] * (level - 1))] if level else places
        for name in names:
            if level or name.partition(".")[0] not in sys.stdlib_module_names:
                yield folders, name


def _files_of(name: str, folders: Sequence[str]) -> list[str]:
    """Returns the files that an import of a module loads, from the first folder that has some."""
    for folder in folders:
        at = os.path.normpath(folder)
        files = list[str]()
        for part in name.split("."):
            at = os.path.join(at, part)
            files += [file for file in (f"{at}.py", os.path.join(at, "__init__.py")) if os.path.isfile(file)][-1:]
            if not os.path.isdir(at):
                break
        if files:
            return files
    return []
