"""Distinguishes the modules of installed libraries from the user's own modules.

Library modules are the standard library, mrcore, and modules in a ``site-packages`` or ``dist-packages`` directory. A
name and the library's version identify their contents. Everything else belongs to the user: the job file, its sibling
files, and editable installs. These may change between two runs without changing their names.
"""

from __future__ import annotations

import os
import sys
import types
from typing import Any

from mrcore.moved import original_module

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping

_LIBRARY_FOLDERS = {"site-packages", "dist-packages"}
_PYTHON_FOLDER = os.path.dirname(os.__file__) + os.sep
_OUR_FOLDER = os.path.abspath(os.path.join(__file__, "../../..")) + os.sep
_OUR_VERSION = "0.9.0"
"""The fixed version that fingerprints use for every mrcore release, so that they stay valid after an upgrade.

The revisions in :mod:`mrcore.runtime.identity` record when a release changes results.
"""
_HEAP_TYPE = 1 << 9  # Py_TPFLAGS_HEAPTYPE: the type was created at run time, for example by a class statement


class LibraryModules:
    """Determines and caches which modules belong to libraries. The ``user_modules`` always count as user code."""

    def __init__(self, user_modules: tuple[str, ...] = ()) -> None:
        self._versions: dict[str, str | None] = dict.fromkeys(user_modules)

    def version(self, module: object) -> str | None:
        """Returns the version of a module's library (empty if it has none), or None for a user module."""
        if not isinstance(module, str):
            return None
        if module not in self._versions:
            self._versions[module] = _version(module)
        return self._versions[module]

    def place(self, value: Any) -> tuple[str, str, str] | None:
        """Returns the module, qualified name and version that identify a library's function or class.

        Returns None if it is user code, or cannot be looked up by its name, like the inner function of a decorator.
        """
        module = getattr(value, "__module__", None)
        name = getattr(value, "__qualname__", None)
        if isinstance(value, type) and not value.__flags__ & _HEAP_TYPE:  # a C type, which its module may not export
            return str(module), str(name), self.version(module) or ""
        version = self.version(module)
        if version is None or not isinstance(module, str) or not isinstance(name, str):
            return None
        if isinstance(value, types.FunctionType) and self.version(value.__globals__.get("__name__")) is None:
            return None  # a user function that has taken the name of a library function that it wraps or replaces
        return (
            (original_module(module, name), name, version) if _resolve_qualified_name(module, name) is value else None
        )


def is_installed(path: str | None) -> bool:
    """Returns whether a file belongs to Python, mrcore or an installed library, and so is assumed not to change.

    ``path`` is None for a module without a file, which counts as installed.
    """
    if path is None or path.startswith((_PYTHON_FOLDER, _OUR_FOLDER)):
        return True
    return not _LIBRARY_FOLDERS.isdisjoint(path.split(os.sep))


def user_file(namespace: Mapping[str, object]) -> str:
    """Returns the absolute path of a module's file, given its globals; empty for a library or if there is no file."""
    path = namespace.get("__file__")
    if not isinstance(path, str) or path.startswith("<") or is_installed(path):
        return ""
    return os.path.abspath(getattr(namespace.get("__loader__"), "archive", path))


def _version(module: str) -> str | None:
    """Returns the version of a module's library (empty if it has none), or None for a user module."""
    top = module.partition(".")[0]
    if top == "mrcore":
        return _OUR_VERSION
    file = getattr(sys.modules.get(module), "__file__", None)
    is_library = is_installed(file) if isinstance(file, str) else top in sys.stdlib_module_names
    if not is_library:
        return None
    # Bypass getattr(), because Python 3.15 warns when a standard module's __version__ is accessed.
    if top in sys.stdlib_module_names:
        version = getattr(sys.modules.get(top), "__dict__", {}).get("__version__")
    else:
        version = getattr(sys.modules.get(top), "__version__", "")
    return version if isinstance(version, str) else ""


def _resolve_qualified_name(module: str, name: str) -> object:
    """Returns the object with a qualified name in a loaded module, or None if there is none."""
    value: Any = sys.modules.get(module)
    for part in name.split("."):
        try:
            value = getattr(value, part, None)
        except Exception:  # a property of a metaclass may raise anything
            return None
    return value.__func__ if type(value) is types.MethodType else value
