"""Tells the modules of installed libraries, whose name is enough to identify them, from the user's own.

Library modules are those of Python, those of mrcore, and those in a ``site-packages`` or ``dist-packages`` folder. A
name and the library's version stand for all that is in them. Everything else is the user's own: the job's file, the
files beside it, a project installed in place. It may change between two runs and keep its name.
"""

from __future__ import annotations

import os
import sys
import types
from typing import Any

from mrcore.moved import original_module

_LIBRARY_FOLDERS = {"site-packages", "dist-packages"}
_PYTHON_FOLDER = os.path.dirname(os.__file__) + os.sep
_OUR_FOLDER = os.path.abspath(os.path.join(__file__, "../../..")) + os.sep
_OUR_VERSION = "0.9.0"
"""Stands for every release of mrcore, so that stored fingerprints stay valid after an upgrade. Whether a release
computes other results is told by the revisions in :mod:`mrcore.runtime.identity`."""
_HEAP_TYPE = 1 << 9  # Py_TPFLAGS_HEAPTYPE: made at run time, as by a class statement


class LibraryModules:
    """Finds out which modules belong to libraries, and remembers the answers. ``own`` never do."""

    def __init__(self, own: tuple[str, ...] = ()) -> None:
        self._versions: dict[str, str | None] = dict.fromkeys(own)

    def version(self, module: object) -> str | None:
        """Returns the version, perhaps empty, of the library that a module belongs to; None if it is the user's."""
        if not isinstance(module, str):
            return None
        if module not in self._versions:
            self._versions[module] = _version(module)
        return self._versions[module]

    def place(self, value: Any) -> tuple[str, str, str] | None:
        """Returns module, name and version of a function or class that a library has under its own name.

        Returns None if it is the user's, or if a library made it at run time, such as a decorator's inner function.
        """
        module = getattr(value, "__module__", None)
        name = getattr(value, "__qualname__", None)
        if isinstance(value, type) and not value.__flags__ & _HEAP_TYPE:  # written in C; its module may not have it
            return str(module), str(name), self.version(module) or ""
        version = self.version(module)
        if version is None or not isinstance(module, str) or not isinstance(name, str):
            return None
        if isinstance(value, types.FunctionType) and self.version(value.__globals__.get("__name__")) is None:
            return None  # a user's function, with the name of the one that it wraps or replaces
        return (original_module(module, name), name, version) if _found(module, name) is value else None


def is_installed(path: str | None) -> bool:
    """Whether a file belongs to Python, to mrcore or to an installed library, so that nobody edits it between two jobs.

    ``path`` is None for a module without a file, which counts as installed.
    """
    if path is None or path.startswith((_PYTHON_FOLDER, _OUR_FOLDER)):
        return True
    return not _LIBRARY_FOLDERS.isdisjoint(path.split(os.sep))


def _version(module: str) -> str | None:
    top = module.partition(".")[0]
    if top == "mrcore":
        return _OUR_VERSION
    file = getattr(sys.modules.get(module), "__file__", None)
    is_library = is_installed(file) if isinstance(file, str) else top in sys.stdlib_module_names
    if not is_library:
        return None
    if top in sys.stdlib_module_names:  # Python 3.15 warns of those that its modules still give when asked
        version = getattr(sys.modules.get(top), "__dict__", {}).get("__version__")
    else:
        version = getattr(sys.modules.get(top), "__version__", "")
    return version if isinstance(version, str) else ""


def _found(module: str, name: str) -> object:
    """Returns what a module has under a qualified name, or None."""
    found: Any = sys.modules.get(module)
    for part in name.split("."):
        try:
            found = getattr(found, part, None)
        except Exception:  # a property of a metaclass may raise anything
            return None
    return found.__func__ if type(found) is types.MethodType else found
