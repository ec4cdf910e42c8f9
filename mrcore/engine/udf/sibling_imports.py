"""Imports the modules next to JOB.py whose names shadow a standard or installed module.

If a file ``queue.py`` is next to an ordinary script, ``import queue`` loads that file, both in the script and in every
library that imports ``queue`` later, which breaks the library. In a job, only JOB.py and its sibling files get the
user's file, while libraries and mrcore get the standard module. To achieve this, the directory is last on ``sys.path``,
and a shadowing file becomes a module of the package :data:`PACKAGE`, to which the imports in the user's files are
redirected. Files with other names are ordinary modules.
"""

from __future__ import annotations

import builtins
import importlib
import os
import sys
import types
from importlib.machinery import BuiltinImporter, FrozenImporter, ModuleSpec, PathFinder
from typing import Any

from mrcore.storage.filesystem.files import absolute_import_path

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

PACKAGE = "mrcore_beside"
NAMES_MAX = 10_000  # the maximum number of directory entries that are examined
_UNSHADOWABLE = {"mrcore", "builtins", "sys", "os", "io", "abc", "codecs", "site", "stat", "encodings", "posixpath"}
"""Names that a sibling file cannot shadow: mrcore, and the modules that Python loads before it runs a script."""


def shadowing(folder: str, path: Sequence[str]) -> tuple[str, ...]:
    """Returns the names of the modules in ``folder`` that shadow a built-in module or another module on ``path``."""
    try:
        entries = sorted(os.listdir(folder))[:NAMES_MAX]
    except OSError:
        return ()
    modules = [name.removesuffix(".py") for name in entries if _is_module(folder, name)]
    other_directories = [directory for directory in path if absolute_import_path(directory) != folder]
    return tuple(
        [name for name in modules if name not in _UNSHADOWABLE and _is_elsewhere(name, other_directories, folder)]
    )


def _is_module(folder: str, name: str) -> bool:
    if name.endswith(".py"):
        return name[:-3].isidentifier()
    return name.isidentifier() and os.path.isfile(os.path.join(folder, name, "__init__.py"))


def _is_elsewhere(name: str, path: Sequence[str], folder: str) -> bool:
    """Returns whether a module of this name is built in, or can be imported from ``path`` outside ``folder``."""
    if BuiltinImporter.find_spec(name) is not None or FrozenImporter.find_spec(name) is not None:
        return True
    spec = PathFinder.find_spec(name, path)
    return spec is not None and spec.origin is not None and not spec.origin.startswith(os.path.join(folder, ""))


def set_up(folder: str, names: tuple[str, ...]) -> None:
    """Recreates :data:`PACKAGE` for the shadowing modules ``names`` in ``folder``, or removes it if there are none."""
    # Copy first, because other threads may import.
    for name in [name for name in [*sys.modules] if name.partition(".")[0] == PACKAGE]:
        del sys.modules[name]
    if names:
        package = types.ModuleType(PACKAGE)
        package.__spec__ = ModuleSpec(PACKAGE, None, is_package=True)
        package.__path__ = [folder]
        user_builtins = {**vars(builtins), "__import__": _Import(frozenset(names))}
        package.mrcore_builtins = user_builtins  # type: ignore[attr-defined]
        sys.modules[PACKAGE] = package


def with_own_imports(module: types.ModuleType) -> None:
    """Makes a user module's imports resolve to its shadowing sibling files. Call this before the module runs."""
    package = sys.modules.get(PACKAGE)
    if package is not None:
        vars(module)["__builtins__"] = package.mrcore_builtins


class _Import:
    """The ``__import__`` of the user's files, which redirects the shadowing ``names`` to :data:`PACKAGE`."""

    def __init__(self, names: frozenset[str]) -> None:
        self._names = names

    def __call__(
        self,
        name: str,
        globals: Mapping[str, Any] | None = None,  # noqa: A002 - callers may use the keywords of the built-in
        locals: Any = None,  # noqa: A002
        fromlist: Sequence[str] | None = (),
        level: int = 0,
    ) -> Any:
        top = name.partition(".")[0]
        if level or top not in self._names:
            return builtins.__import__(name, globals, locals, fromlist or (), level)
        module = importlib.import_module(f"{PACKAGE}.{name}")
        if not fromlist:
            return sys.modules[f"{PACKAGE}.{top}"]
        # `from package import module` must load the submodule, so call the built-in with the name inside PACKAGE.
        return builtins.__import__(module.__name__, globals, locals, fromlist, 0)
