"""Checks the files of users' modules: if a worker's file differs from the program's, the job fails and names the file.

:func:`checks_of_modules` returns the checksum of each file that the program has loaded. The checksums travel with the
functions of each stage. A worker loads users' modules through :class:`ModuleFinder`, which compares the files.
"""

from __future__ import annotations

import os
import sys
import traceback  # noqa: F401  # for errors of users' functions, which may leave no descriptor to import it with
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader

from xxhash import xxh3_128_hexdigest

from mrcore.engine.udf.beside import with_own_imports
from mrcore.engine.udf.installed import is_installed
from mrcore.errors import InputError, SerializationError, shown
from mrcore.storage.filesystem.files import absolute_place
from mrcore.storage.inputs.source_file import read_source

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence
    from types import CodeType, ModuleType


class ModuleFinder:
    """Finds users' modules as Python does, and checks the bytes of each one that is loaded.

    Attributes:
        expected: the XXH3-128 that each file must have, by path; a file that is not listed may have any.
    """

    def __init__(self) -> None:
        self.expected: Mapping[str, str] = {}

    def find_spec(
        self, name: str, path: Sequence[str] | None = None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        """Finds a module, as any finder on ``sys.meta_path`` does."""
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

    def get_code(self, fullname: str) -> CodeType | None:
        path = os.fspath(self.path)
        self.check = xxh3_128_hexdigest(self.get_data(path))
        if self._finder.expected.get(path, self.check) != self.check:
            raise SerializationError(f"a module was edited after the job started: {shown(path)}: rerun the whole job")
        return super().get_code(fullname)


def module_finder() -> ModuleFinder:
    """Returns the finder of this process; the first call makes it, and puts it before Python's own."""
    for finder in sys.meta_path:
        if isinstance(finder, ModuleFinder):
            return finder
    made = ModuleFinder()
    places = [index for index, finder in enumerate(sys.meta_path) if finder is PathFinder]
    sys.meta_path.insert(places[0] if places else len(sys.meta_path), made)
    return made


def expect(checks: Mapping[str, str]) -> None:
    """Makes this process refuse files with other checksums, if it has a :class:`ModuleFinder`, as workers do."""
    for finder in sys.meta_path:
        if isinstance(finder, ModuleFinder):
            finder.expected = checks


_installed: dict[str, None] = {}
"""Files of modules that :func:`checks_of_modules` has found to be no user's, because a program may have a thousand."""


def checks_of_modules() -> dict[str, str]:
    """Returns the XXH3-128 of each file with a user's module in this process, as it was loaded if that is known."""
    found: dict[str, str] = {}
    for module in list(sys.modules.values()):
        path = getattr(module, "__file__", None)
        if type(path) is not str or path in _installed or path in found or module.__name__ == "__main__":
            continue
        loader = getattr(getattr(module, "__spec__", None), "loader", None)
        if not path.endswith(".py") or is_installed(path):
            _installed[path] = None
        elif isinstance(loader, _Loader):
            found[path] = loader.check
        elif isinstance(loader, SourceFileLoader):
            try:
                found[path] = xxh3_128_hexdigest(read_source(os.fsencode(path)))
            except InputError:  # the file is gone, so no worker will find it
                continue
    return found


def places_of_modules() -> tuple[bytes, ...]:
    """Returns this process's ``sys.path``, for :func:`find_modules` in another one."""
    return tuple([os.fsencode(absolute_place(place)) for place in sys.path])  # "": where we are


def find_modules(places: tuple[bytes, ...]) -> None:
    """Has this process import the modules that the caller's process would; no places: as it is."""
    found = [os.fsdecode(place) for place in places]
    if found and found not in (sys.path, [absolute_place(place) for place in sys.path]):
        sys.path[:] = found
