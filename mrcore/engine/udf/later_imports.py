"""Finds the files of user modules that code imports, without importing them.

A function may import a module only when it is called. Workers on other machines need that file too, and a fingerprint
must cover it. :mod:`mrcore.engine.udf.lookups` finds the imports in the code.
"""

from __future__ import annotations

import os
import sys
from importlib.machinery import EXTENSION_SUFFIXES

from mrcore.engine.udf.function_parts import with_nested_code
from mrcore.engine.udf.installed import is_installed
from mrcore.engine.udf.lookups import Import, Lookups, compiled, source_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Sequence

# The maximum number of files whose imports are parsed, and of directories that are searched for modules.
FILES_MAX = 10_000
MODULE_SUFFIXES = (*EXTENSION_SUFFIXES, ".py", ".pyc")  # in the order in which Python tries them


def imported_later(places: Sequence[str]) -> list[str]:
    """Returns the files of unloaded user modules that the loaded ones import, directly or transitively.

    Args:
        places: the directories from which user modules are imported.
    """
    loaded = [getattr(module, "__file__", None) for module in list(sys.modules.values())]
    files = dict.fromkeys([file for file in loaded if type(file) is str and file.endswith(".py")])
    return imported_by([file for file in files if not is_installed(file)], places)


def imported_by(start: Sequence[str], places: Sequence[str]) -> list[str]:
    """Returns the other user source files that the files in ``start`` import by name, directly or transitively.

    ``places`` are the directories from which user modules are imported.
    """
    seen_imports = set[tuple[str, str]]()

    def new_imports(path: str) -> Iterator[str]:
        for imported in _named_imports(path):
            folders = [package_folder(path, imported.level)] if imported.level else places
            if folders and (folders[0], imported.name) not in seen_imports:
                seen_imports.add((folders[0], imported.name))
                yield from files_of(imported.name, folders, (".py",))

    return transitive_imports(start, new_imports)[len(start) :]


def imported_names(path: str) -> list[str]:
    """Returns the names that a file imports anywhere, except relative imports and the standard library."""
    return [imported.name for imported in _named_imports(path) if not imported.level]


def _named_imports(path: str) -> list[Import]:
    """Returns the imports in a file that name at least a package, except those of the standard library."""
    code = compiled(source_of(path))
    imports = []
    for name, level, is_prefix in Lookups(with_nested_code(code) if code else []).imports:
        known_name = name.rpartition(".")[0] if is_prefix else name
        if level or (known_name and known_name.partition(".")[0] not in sys.stdlib_module_names):
            imports.append(Import(known_name, level))
    return imports


def transitive_imports(start: Iterable[str], imports_of: Callable[[str], Iterable[str]]) -> list[str]:
    """Returns the files in ``start``, followed by the user files that ``imports_of`` leads to from them."""
    files = list(start)
    seen_files = set(files)
    for index in range(FILES_MAX):
        if index == len(files):
            break
        for file in imports_of(files[index]):
            if file not in seen_files and not is_installed(file):
                seen_files.add(file)
                files.append(file)
    return files


def package_folder(path: str, level: int) -> str:
    """Returns the directory in which a relative import with ``level`` dots in a file is searched."""
    return os.path.normpath(os.path.join(os.path.dirname(path), *[".."] * (level - 1)))


def files_of(name: str, folders: Sequence[str], suffixes: Sequence[str] = MODULE_SUFFIXES) -> list[str]:
    """Returns the files of a module and its parent packages, from the first directory that has any of them."""
    for folder in folders:
        path = os.path.normpath(folder)
        files = list[str]()
        for part in name.split("."):
            path = os.path.join(path, part)
            is_package = os.path.isdir(path)
            # A package takes precedence over a module of the same name.
            stems = [os.path.join(path, "__init__"), path] if is_package else [path]
            candidates = [stem + suffix for stem in stems for suffix in suffixes]
            if file := next(filter(os.path.isfile, candidates), None):
                files.append(file)
            if not is_package:
                break
        if files:
            return files
    return []


def files_with_prefix(prefix: str, folders: Sequence[str]) -> list[str]:
    """Returns the files of all user modules in some directories whose dotted names begin with ``prefix``.

    Any directory can be a namespace package. To keep out of trees of data files, the search descends only from
    directories that hold a module.
    """
    *packages, start = prefix.split(".")
    roots = [os.path.join(folder, *packages, "") for folder in folders]
    directories = [root for root in roots if not is_installed(root)]
    root_count = len(directories)
    files = list[str]()
    for index, directory in enumerate(directories):
        try:
            with os.scandir(directory) as listing:
                entries = [entry for entry in listing if entry.name.endswith(MODULE_SUFFIXES) or entry.is_dir()]
        except OSError:
            continue
        is_root = index < root_count
        entries = [entry for entry in entries if not is_root or entry.name.startswith(start)]
        modules = sorted([entry.path for entry in entries if entry.is_file()])
        files += modules
        if (is_root or modules) and len(directories) < FILES_MAX:
            directories += sorted([entry.path for entry in entries if _may_be_package(entry)])
    return files


def _may_be_package(entry: os.DirEntry[str]) -> bool:
    if entry.is_symlink():  # it may lead to data, or back to a parent
        return os.path.isfile(os.path.join(entry.path, "__init__.py"))
    return entry.is_dir() and entry.name.isidentifier() and entry.name != "__pycache__"
