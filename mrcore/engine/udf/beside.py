"""Imports modules beside JOB.py that have the name of a module of Python or of an installed library.

If a file ``queue.py`` lies beside an ordinary script, ``import queue`` means that file: for the script, and also for
every library that imports ``queue`` later, which breaks the library. In a job it means the file only for JOB.py and the
files beside it; libraries and mrcore get Python's module. To this end the folder is last on ``sys.path``, and such a
file becomes a module of the package :data:`PACKAGE`, where the imports of the user's own files find it. Files with
other names are ordinary modules.
"""

from __future__ import annotations

import builtins
import importlib
import os
import sys
import types
from importlib.machinery import BuiltinImporter, FrozenImporter, ModuleSpec, PathFinder
from typing import Any

from mrcore.storage.filesystem.files import absolute_place

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

PACKAGE = "mrcore_beside"
NAMES_MAX = 10_000  # files of a folder that are examined
_FIRST = {"mrcore", "builtins", "sys", "os", "io", "abc", "codecs", "site", "stat", "encodings", "posixpath"}
"""Modules that no file beside a script can replace, because Python loads them before the script; and mrcore."""


def shadowing(folder: str, path: Sequence[str]) -> tuple[str, ...]:
    """Returns the names of a folder's modules that mean other modules on ``path`` without the folder."""
    try:
        found = sorted(os.listdir(folder))[:NAMES_MAX]
    except OSError:
        return ()
    modules = [name.removesuffix(".py") for name in found if _is_module(folder, name)]
    elsewhere = [place for place in path if absolute_place(place) != folder]
    return tuple([name for name in modules if name not in _FIRST and _is_elsewhere(name, elsewhere, folder)])


def _is_module(folder: str, name: str) -> bool:
    if name.endswith(".py"):
        return name[:-3].isidentifier()
    return name.isidentifier() and os.path.isfile(os.path.join(folder, name, "__init__.py"))


def _is_elsewhere(name: str, path: Sequence[str], folder: str) -> bool:
    if BuiltinImporter.find_spec(name) is not None or FrozenImporter.find_spec(name) is not None:
        return True
    spec = PathFinder.find_spec(name, path)
    return spec is not None and spec.origin is not None and not spec.origin.startswith(os.path.join(folder, ""))


def set_up(folder: str, names: tuple[str, ...]) -> None:
    """Makes :data:`PACKAGE` from the modules of these names in a folder; without names, there is no such package."""
    for name in [name for name in [*sys.modules] if name.partition(".")[0] == PACKAGE]:  # other threads may import
        del sys.modules[name]
    if names:
        package = types.ModuleType(PACKAGE)
        package.__spec__ = ModuleSpec(PACKAGE, None, is_package=True)
        package.__path__ = [folder]
        own = {**vars(builtins), "__import__": _Import(frozenset(names))}
        package.mrcore_builtins = own  # type: ignore[attr-defined]
        sys.modules[PACKAGE] = package


def with_own_imports(module: types.ModuleType) -> None:
    """Makes the imports of a user's module find the files beside it. Call this before the module runs."""
    package = sys.modules.get(PACKAGE)
    if package is not None:
        vars(module)["__builtins__"] = package.mrcore_builtins


class _Import:
    """The ``__import__`` function of the user's files."""

    def __init__(self, names: frozenset[str]) -> None:
        self._names = names

    def __call__(
        self,
        name: str,
        known: Mapping[str, Any] | None = None,
        inner: Any = None,
        fromlist: Sequence[str] | None = (),
        level: int = 0,
    ) -> Any:
        top = name.partition(".")[0]
        if level or top not in self._names:
            return builtins.__import__(name, known, inner, fromlist or (), level)
        module = importlib.import_module(f"{PACKAGE}.{name}")
        if not fromlist:
            return sys.modules[f"{PACKAGE}.{top}"]
        # `from package import module` has to load the module, so Python's own function gets the name in PACKAGE.
        return builtins.__import__(module.__name__, known, inner, fromlist, 0)
