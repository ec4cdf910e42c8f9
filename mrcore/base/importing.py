"""A fast import path for mrcore's Python modules, and the finder for the kernels in their shared library.

A small job imports two hundred modules, and spends most of its time doing so. Python's finder lists each directory and
tries each suffix, and its loader opens a buffered file. This finder goes straight to the known paths. It uses the
bytecode in ``__pycache__``, validated against the source as Python does (PEP 552). Unusual cases, such as stale
bytecode or a zipped package, fall back to Python.

A single bytecode archive would save little more than this finder does. It would also need validation against the
sources, and a second compilation at installation.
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
        """Returns the spec of an mrcore module, or None to leave the import to the other finders."""
        if not name.startswith("mrcore.") or not path:
            return None
        if library := self.kernels.get(name):
            return _file_spec(ExtensionFileLoader(name, library))
        if sys.flags.optimize or sys.pycache_prefix:  # these settings change the bytecode's path
            return None
        last_name = name.rpartition(".")[2]
        if spec := _source_spec(name, path[0], last_name):
            return spec
        package_directory = f"{path[0]}/{last_name}"
        if spec := _source_spec(name, package_directory, "__init__"):
            spec.submodule_search_locations = [package_directory]
        return spec


def install_finder() -> PackageFinder:
    """Returns mrcore's module finder. The first call installs it, before Python's path finder but after others."""
    for finder in sys.meta_path:
        if isinstance(finder, PackageFinder):
            return finder
    finder = PackageFinder()
    sys.meta_path.insert(sys.meta_path.index(PathFinder) if PathFinder in sys.meta_path else 0, finder)
    return finder


class PausedGC:
    """A context manager that pauses automatic garbage collection. Its body must not block.

    Modules and plans are long-lived, so collections during imports and planning only waste time. The collector's state
    is restored on exit, even if contexts are nested or overlap in several threads.
    """

    # Cached, because gc.get_freeze_count() visits each frozen object, which takes longer than loading a module.
    _has_seen_frozen = False

    def __enter__(self) -> None:
        self._was_enabled = gc.isenabled()
        self._modules = len(sys.modules)
        gc.disable()

    def __exit__(self, *error: object) -> None:
        if not self._was_enabled:
            return
        if len(sys.modules) > self._modules and not PausedGC._has_seen_frozen:
            if gc.get_freeze_count():  # do not unfreeze objects that the application has frozen
                PausedGC._has_seen_frozen = True
            else:
                gc.freeze()
                gc.unfreeze()  # moves all objects to the oldest generation, so the next collection skips them
        gc.enable()


def _file_spec(loader: ExtensionFileLoader | SourceFileLoader) -> ModuleSpec:
    spec = ModuleSpec(loader.name, loader, origin=loader.path)
    spec.has_location = True  # so that the module has a __file__
    return spec


def _source_spec(name: str, folder: str, stem: str) -> ModuleSpec | None:
    """Returns a spec that loads the source file ``stem`` from cached bytecode, or None if the file does not exist."""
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
        fields = (0, int(source_status.st_mtime), source_status.st_size)  # flags 0: validated by mtime, not by hash
        self._header = MAGIC_NUMBER + b"".join([(field & 0xFFFFFFFF).to_bytes(4, "little") for field in fields])

    def exec_module(self, module: ModuleType) -> None:
        with PausedGC():
            super().exec_module(module)

    def get_code(self, fullname: str) -> CodeType | None:
        """Returns the module's code from its cached bytecode if that is current, or else from Python's loader."""
        try:
            with open(self._bytecode_path, "rb", buffering=0) as file:
                content = file.readall()
        except OSError:
            return super().get_code(fullname)
        # Bytecode compiled in another directory contains file names that Python must correct. Searching the raw bytes
        # for the path detects most such cases before the cost of unmarshalling.
        if content.startswith(self._header) and os.fsencode(self.path) in content:
            code: CodeType = marshal.loads(memoryview(content)[len(self._header) :])
            if code.co_filename == self.path:
                return code
        return super().get_code(fullname)
