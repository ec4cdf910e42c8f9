"""Finds mrcore's own modules: the kernels, which share one file, and Python modules, by a shorter way than Python's.

A small job imports two hundred modules, and spends most of its time on that. Python's own finder lists each folder and
tries each suffix, and its loader opens a buffered file; we know where our files are. The bytecode is that of
``__pycache__``, checked against the source as Python checks it (PEP 552). Whatever is unusual, such as stale bytecode
or a zipped package, is left to Python.

One archive of bytecode would save hardly more than this finder does. It would also need a check against the sources,
and a second compilation at installation.
"""

from __future__ import annotations

import gc
import marshal
import os
import sys
from importlib.machinery import ExtensionFileLoader, ModuleSpec, PathFinder, SourceFileLoader
from importlib.util import MAGIC_NUMBER

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence
    from types import CodeType, ModuleType


class PackageFinder:
    """The finder on ``sys.meta_path`` for the modules below ``mrcore``.

    Attributes:
        kernels: the path of the shared object, by the full name of each kernel; :mod:`mrcore.kernels` fills it.
    """

    def __init__(self) -> None:
        self.kernels: dict[str, str] = {}

    def find_spec(self, name: str, path: Sequence[str] | None = None, target: object = None) -> ModuleSpec | None:
        """Returns None to leave a module to the other finders."""
        if not name.startswith("mrcore.") or not path:
            return None
        if library := self.kernels.get(name):
            return _file_spec(ExtensionFileLoader(name, library))
        if sys.flags.optimize or sys.pycache_prefix:  # the bytecode has another name then
            return None
        last_name = name.rpartition(".")[2]
        if spec := _source_spec(name, path[0], last_name):
            return spec
        package_folder = f"{path[0]}/{last_name}"
        if spec := _source_spec(name, package_folder, "__init__"):
            spec.submodule_search_locations = [package_folder]
        return spec


def install_finder() -> PackageFinder:
    """Returns the finder of this process. The first call puts it before Python's own, and behind the program's."""
    for finder in sys.meta_path:
        if isinstance(finder, PackageFinder):
            return finder
    finder = PackageFinder()
    sys.meta_path.insert(sys.meta_path.index(PathFinder) if PathFinder in sys.meta_path else 0, finder)
    return finder


class PausedGC:
    """A context without automatic garbage collection. Its body must not wait for anything.

    The objects of modules and plans stay, so collections only cost time while mrcore loads or plans. The context leaves
    the collector as it found it, also if contexts are nested or overlap in several threads.
    """

    # Remembered, because gc.get_freeze_count() visits each frozen object, which takes longer than loading a module.
    _has_seen_frozen = False

    def __enter__(self) -> None:
        self._was_enabled = gc.isenabled()
        self._modules = len(sys.modules)
        gc.disable()

    def __exit__(self, *error: object) -> None:
        if not self._was_enabled:
            return
        if len(sys.modules) > self._modules and not PausedGC._has_seen_frozen:
            if gc.get_freeze_count():  # what the program has frozen stays so
                PausedGC._has_seen_frozen = True
            else:
                gc.freeze()
                gc.unfreeze()  # all objects are in the oldest generation now; else the next collection would visit them
        gc.enable()


def _file_spec(loader: ExtensionFileLoader | SourceFileLoader) -> ModuleSpec:
    spec = ModuleSpec(loader.name, loader, origin=loader.path)
    spec.has_location = True  # so that the module has a __file__
    return spec


def _source_spec(name: str, folder: str, stem: str) -> ModuleSpec | None:
    source_path = f"{folder}/{stem}.py"
    try:
        source_status = os.stat(source_path)
    except OSError:
        return None
    bytecode_path = f"{folder}/__pycache__/{stem}.{sys.implementation.cache_tag}.pyc"
    spec = _file_spec(_BytecodeLoader(name, source_path, source_status, bytecode_path))
    spec.cached = bytecode_path
    return spec


class _BytecodeLoader(SourceFileLoader):
    """Python's loader, with a shortcut for bytecode that is up to date, and without garbage collection."""

    def __init__(self, name: str, path: str, source_status: os.stat_result, bytecode_path: str) -> None:
        super().__init__(name, path)
        self._bytecode_path = bytecode_path
        fields = (0, int(source_status.st_mtime), source_status.st_size)  # flags of 0: the time counts, not a hash
        self._header = MAGIC_NUMBER + b"".join([(field & 0xFFFFFFFF).to_bytes(4, "little") for field in fields])

    def exec_module(self, module: ModuleType) -> None:
        with PausedGC():
            super().exec_module(module)

    def get_code(self, fullname: str) -> CodeType | None:
        try:
            with open(self._bytecode_path, "rb", buffering=0) as file:
                content = file.readall()
        except OSError:
            return super().get_code(fullname)
        # Bytecode that was compiled in another folder has file names that Python must correct. Searching for the path
        # tells most of it before the work of loading is done.
        if content.startswith(self._header) and os.fsencode(self.path) in content:
            code: CodeType = marshal.loads(memoryview(content)[len(self._header) :])
            if code.co_filename == self.path:
                return code
        return super().get_code(fullname)
