"""Verifies user modules: if a worker's file differs from the driver's, the job fails with the file's name.

:func:`checks_of_modules` returns the checksum of each file that the driver has loaded. The checksums are sent with the
functions of each stage. A worker loads user modules through :class:`ModuleFinder`, which compares them.
"""

from __future__ import annotations

import os
import sys
import traceback  # noqa: F401  # preloaded, because a failing user function may have used up all file descriptors
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader

from xxhash import xxh3_128, xxh3_128_hexdigest

from mrcore.engine.udf.installed import is_installed
from mrcore.engine.udf.sibling_imports import with_own_imports
from mrcore.errors import InputError, SerializationError, shown
from mrcore.storage.filesystem.files import absolute_import_path
from mrcore.storage.inputs.source_file import read_source

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence
    from types import CodeType, ModuleType

_BLOCK_BYTES = 1 << 16


class ModuleFinder:
    """An import finder that locates user modules as usual, and verifies the checksum of each file on loading.

    Attributes:
        expected: the required XXH3-128 of each file, by path. Files that are not listed are accepted.
        after_import: called with the name of each user module, as soon as its code has run.
    """

    def __init__(self) -> None:
        self.expected: Mapping[str, str] = {}
        self.after_import: Callable[[str], None] = lambda name: None

    def find_spec(
        self, name: str, path: Sequence[str] | None = None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        """Returns a module's spec, with a verifying loader if it is a user source file, or None if it is not found."""
        spec = PathFinder.find_spec(name, path, target)
        if spec is None or type(spec.loader) is not SourceFileLoader or is_installed(spec.origin):
            return spec
        spec.loader = _Loader(spec.loader.name, spec.loader.path, self)
        return spec


class _Loader(SourceFileLoader):
    """Loads a module from a file, and keeps the checksum of the file's bytes."""

    def __init__(self, name: str, path: str, finder: ModuleFinder) -> None:
        super().__init__(name, path)
        self._finder = finder
        self.check = ""

    def exec_module(self, module: ModuleType) -> None:
        with_own_imports(module)
        super().exec_module(module)
        self._finder.after_import(self.name)

    def get_code(self, fullname: str) -> CodeType | None:
        """Returns the module's code, after checking that its file has the same checksum as in the driver."""
        path = os.fspath(self.path)
        self.check = xxh3_128_hexdigest(self.get_data(path))
        if self._finder.expected.get(path, self.check) != self.check:
            raise SerializationError(f"a module was edited after the job started: {shown(path)}: rerun the whole job")
        return super().get_code(fullname)

    def get_data(self, path: str) -> bytes:
        """Returns the bytes of a file. A ``.pyc`` file that may be stale counts as missing, so Python rewrites it."""
        if path.endswith(".pyc") and may_be_stale(path, self.path):
            raise FileNotFoundError(path)
        return super().get_data(path)


def may_be_stale(bytecode_path: str, source_path: str) -> bool:
    """Whether a source file has changed since its ``.pyc`` file was written.

    Python compares only the size and whole seconds, and so can run old code after an edit.
    """
    try:
        return os.stat(bytecode_path).st_mtime_ns <= os.stat(source_path).st_ctime_ns
    except OSError:
        return False


def module_finder() -> ModuleFinder:
    """Returns this process's :class:`ModuleFinder`. The first call installs it ahead of Python's ``PathFinder``."""
    for finder in sys.meta_path:
        if isinstance(finder, ModuleFinder):
            return finder
    new_finder = ModuleFinder()
    path_finder_indices = [index for index, finder in enumerate(sys.meta_path) if finder is PathFinder]
    sys.meta_path.insert(path_finder_indices[0] if path_finder_indices else len(sys.meta_path), new_finder)
    return new_finder


def expect(checks: Mapping[str, str]) -> None:
    """Sets the checksums that user modules must have, if this process has a :class:`ModuleFinder`, as workers do."""
    for finder in sys.meta_path:
        if isinstance(finder, ModuleFinder):
            finder.expected = checks


_installed: dict[str, None] = {}
"""Caches the module files known not to be user source, because a program may have loaded a thousand of them."""


def checks_of_modules() -> dict[str, str]:
    """Returns the XXH3-128 of each loaded user module's file, by path: at load time if known, otherwise now."""
    checksums: dict[str, str] = {}
    for module in list(sys.modules.values()):
        path = getattr(module, "__file__", None)
        if type(path) is not str or path in _installed or path in checksums or module.__name__ == "__main__":
            continue
        loader = getattr(getattr(module, "__spec__", None), "loader", None)
        if not path.endswith(".py") or is_installed(path):
            _installed[path] = None
        elif isinstance(loader, _Loader):
            checksums[path] = loader.check
        elif isinstance(loader, SourceFileLoader):
            try:
                checksums[path] = xxh3_128_hexdigest(read_source(os.fsencode(path)))
            except InputError:  # the file is gone, so no worker will find it
                continue
    return checksums


def checksum_of(path: str) -> str:
    """Returns the XXH3-128 of a file of any size, or "" if it cannot be read."""
    checksum = xxh3_128()
    try:
        with open(path, "rb", buffering=0) as file:
            while block := file.read(_BLOCK_BYTES):
                checksum.update(block)
    except OSError:
        return ""
    return checksum.hexdigest()


def places_of_modules() -> tuple[bytes, ...]:
    """Returns this process's ``sys.path`` as absolute paths, for :func:`set_module_path` in another process."""
    return tuple([os.fsencode(absolute_import_path(entry)) for entry in sys.path])  # "" means the working directory


def set_module_path(places: tuple[bytes, ...]) -> None:
    """Replaces ``sys.path`` with the driver's, given as ``places``. Does nothing if that is empty or equivalent."""
    new_path = [os.fsdecode(entry) for entry in places]
    if new_path and new_path not in (sys.path, [absolute_import_path(entry) for entry in sys.path]):
        sys.path[:] = new_path
