"""Finds user modules that are not loaded yet, because functions import them only when they are called.

Workers on other machines need these files too. They are found by parsing the import statements of the user's files.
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

# The maximum number of files whose imports are parsed.
FILES_MAX = 10_000


def imported_later(places: Sequence[str]) -> list[str]:
    """Returns the files of unloaded user modules that the loaded ones import, directly or transitively.

    Args:
        places: the directories from which user modules are imported.
    """
    loaded = [getattr(module, "__file__", None) for module in list(sys.modules.values())]
    files = dict.fromkeys([file for file in loaded if type(file) is str and file.endswith(".py")])
    return imported_by([file for file in files if not is_installed(file)], places)


def imported_by(start: Sequence[str], places: Sequence[str]) -> list[str]:
    """Returns the other user files that the files in ``start`` import, directly or transitively.

    ``places`` are the directories from which user modules are imported.
    """
    queue = list(start)
    seen_files = dict.fromkeys(start)
    imported_files = list[str]()
    seen_imports = dict[tuple[str, str], None]()
    for index in range(FILES_MAX):
        if index == len(queue):
            break
        for folders, name in _imports(queue[index], places):
            if not folders or (folders[0], name) in seen_imports:
                continue
            seen_imports[folders[0], name] = None
            new_files = [file for file in _files_of(name, folders) if file not in seen_files and not is_installed(file)]
            seen_files.update(dict.fromkeys(new_files))
            queue += new_files
            imported_files += new_files
    return imported_files


def imported_names(path: str) -> list[str]:
    """Returns the names that a file imports anywhere, except relative imports and the standard library."""
    return [name for folders, name in _imports(path, ()) if not folders]


def _imports(path: str, places: Sequence[str]) -> Iterator[tuple[Sequence[str], str]]:
    """Yields the search directories and the dotted name of each import in a file, except the standard library.

    An absolute import is searched in ``places``.
    """
    try:
        with warnings.catch_warnings():  # a real import of the file will show them
            warnings.simplefilter("ignore")
            tree = ast.parse(read_source(os.fsencode(path)))
    except (InputError, SyntaxError, ValueError, RecursionError):  # the file is missing, or cannot be imported anyway
        return
    for node in ast.walk(tree):
        if isinstance(node, ast.Import):
            names = [alias.name for alias in node.names]
            level = 0
        elif isinstance(node, ast.ImportFrom):
            prefix = f"{node.module}." if node.module else ""
            names = [f"{prefix}{alias.name}" for alias in node.names]
            level = node.level
        else:
            continue
        folders = [os.path.join(os.path.dirname(path), *[".."] * (level - 1))] if level else places
        for name in names:
            if level or name.partition(".")[0] not in sys.stdlib_module_names:
                yield folders, name


def _files_of(name: str, folders: Sequence[str]) -> list[str]:
    """Returns the files of a module and its parent packages, from the first directory that has any of them."""
    for folder in folders:
        path = os.path.normpath(folder)
        files = list[str]()
        for part in name.split("."):
            path = os.path.join(path, part)
            # A package takes precedence over a module of the same name.
            files += [file for file in (f"{path}.py", os.path.join(path, "__init__.py")) if os.path.isfile(file)][-1:]
            if not os.path.isdir(path):
                break
        if files:
            return files
    return []
