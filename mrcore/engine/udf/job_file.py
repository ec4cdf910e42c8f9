"""Runs JOB.py as a module, from the bytes that the driver read, under the same name in the driver and in each worker.

So pickles refer to its functions and classes by name, as to those of any module, and what works in a script works here:
tracebacks, enums, slots, cached functions. Nothing reads the file again, so an edit during the job changes nothing.

The driver may change the module after it has run: for example, a function of the job may set a global from its
arguments. A worker that only runs the file would miss such a change. So the driver notes what the module contains once
it has run (:func:`load_job_file`), and everything that differs when the job starts travels too (:func:`changes`).
"""

from __future__ import annotations

import importlib.util
import linecache
import os
import pickle
import sys
import types
from typing import Any

from xxhash import xxh3_128

from mrcore.base.tuples import NamedTuple
from mrcore.engine.flag_pickles import repair_flag_pickles
from mrcore.engine.udf.beside import set_up, with_own_imports

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator
    from importlib.machinery import ModuleSpec

HOLDERS_MAX = 10_000  # classes and functions whose attributes are examined

Change = tuple[str, str, Any]  # qualified name of the class or function that has it, "" for the module; name; value


class JobFile(NamedTuple):
    """What a process needs to load the module."""

    module: str  # the module's name
    path: str  # as tracebacks show it
    source: bytes
    arguments: tuple[str, ...]  # sys.argv while the file runs
    folder: str = ""  # the folder whose modules it may import
    shadowing: tuple[str, ...] = ()  # those of them that have the name of another module: see mrcore.engine.udf.beside


class JobLoader:
    """The loader of such a module, which also keeps the module's file.

    Attributes:
        file: the bytes and their name.
        noted: in a driver, what the module contained when it had run, by holder and name, as in a :data:`Change`.
    """

    def __init__(self, file: JobFile) -> None:
        self.file = file
        self.noted: dict[tuple[str, str], _Token] = {}

    def create_module(self, spec: ModuleSpec) -> None:
        """Returns None, so that Python makes an ordinary module."""

    def exec_module(self, module: types.ModuleType) -> None:
        """Runs the file."""
        code = compile(self.file.source, self.file.path, "exec", dont_inherit=True)
        with_own_imports(module)
        exec(code, vars(module))

    def get_source(self, name: str) -> str:
        """Returns the source text, for tracebacks and ``inspect``."""
        return importlib.util.decode_source(self.file.source)


_ran: list[types.ModuleType] = []  # the modules of jobs' files, in the order in which they ran


def load_job_file(file: JobFile, *, note: bool = False) -> types.ModuleType:
    """Returns the module of a job's file, and runs the file if this process does not have the module yet.

    Args:
        file: the file; its ``arguments`` become ``sys.argv``.
        note: note what the module contains, for :func:`changes`; only a driver needs this.

    Raises whatever the file raises.
    """
    known = sys.modules.get(file.module)
    if known is not None and _loader(known) is not None and _loader(known).file == file:  # type: ignore[union-attr]
        return known
    repair_flag_pickles()
    loader = JobLoader(file)
    spec = importlib.util.spec_from_loader(file.module, loader, origin=file.path)  # type: ignore[arg-type]
    assert spec is not None
    spec.has_location = True
    module = importlib.util.module_from_spec(spec)
    module.__file__ = file.path
    sys.modules[file.module] = module
    _ran.append(module)
    sys.argv = list(file.arguments)
    set_up(file.folder, file.shadowing)
    _show_lines(file)
    try:
        loader.exec_module(module)
    except BaseException:
        sys.modules.pop(file.module, None)
        raise
    if note:
        loader.noted = {(holder, name): _Token(value) for holder, name, value in _parts(module)}
    return module


def job_modules() -> list[types.ModuleType]:
    """Returns the modules of jobs' files that this process has run."""
    return [module for module in _ran if sys.modules.get(module.__name__) is module]


def job_file_of(module: types.ModuleType) -> JobFile:
    """Returns the file from which a module of :func:`job_modules` was run."""
    loader = _loader(module)
    assert loader is not None
    return loader.file


def changes(module: types.ModuleType) -> list[Change]:
    """Returns what is new or different in a module, its classes and its functions since the module ran."""
    loader = _loader(module)
    noted = {} if loader is None else loader.noted
    return [
        (holder, name, value)
        for holder, name, value in _parts(module)
        if (old := noted.get((holder, name))) is None or old.is_other(value)
    ]


def apply(module: types.ModuleType, changed: list[Change]) -> None:
    """Applies the driver's changes to a module that this process has run."""
    for holder, name, value in changed:
        held: Any = module
        for part in holder.split(".") if holder else ():
            held = getattr(held, part)
        setattr(held, name, value)


def _loader(module: object) -> JobLoader | None:
    loader = getattr(getattr(module, "__spec__", None), "loader", None)
    return loader if type(loader) is JobLoader else None


def module_name(path: str) -> str:
    """Returns a name for the module of a job's file: that of the file, unless another module has this name."""
    stem = os.path.splitext(os.path.basename(path))[0]
    is_free = stem.isidentifier() and stem not in sys.stdlib_module_names and stem != "mrcore"
    if is_free and ((known := sys.modules.get(stem)) is None or _loader(known) is not None):
        return stem
    return "job_file_" + "".join(letter if letter.isidentifier() or letter.isdecimal() else "_" for letter in stem)


def _show_lines(file: JobFile) -> None:
    """Makes tracebacks show the lines that run, not those of a later edit."""
    try:
        lines = importlib.util.decode_source(file.source).splitlines(keepends=True)
    except (SyntaxError, UnicodeDecodeError):  # compile() will report it
        return
    linecache.cache[file.path] = (len(file.source), None, lines, file.path)


# ---- what stands in a module ---------------------------------------------------------------------


class _Token:
    """A value as it was noted: the object itself and, if it can be changed in place and pickled, a digest."""

    __slots__ = ("digest", "value")

    def __init__(self, value: object) -> None:
        self.value = value
        self.digest = _digest(value)

    def is_other(self, value: object) -> bool:
        return value is not self.value or (self.digest is not None and _digest(value) != self.digest)


_CONSTANT = (int, float, complex, str, bytes, bool, type(None), type, types.FunctionType, types.ModuleType)


def _digest(value: object) -> bytes | None:
    """Returns a digest of the value's pickle; None if the value cannot be changed in place, or cannot be pickled."""
    if isinstance(value, _CONSTANT):
        return None
    out = _Hash()
    try:
        pickle.Pickler(out, 5).dump(value)
    except Exception:  # an error in the user's own methods, or the value cannot be pickled
        return None
    return out.hash.digest()


class _Hash:
    """A file for a pickler, which keeps only the hash of what is written."""

    def __init__(self) -> None:
        self.hash = xxh3_128()

    def write(self, data: Any) -> int:
        """Adds bytes to the hash."""
        self.hash.update(data)
        return len(data)


def _parts(module: types.ModuleType) -> Iterator[Change]:
    """Yields what a module and its own classes and functions contain, except Python's special names."""
    holders: list[tuple[str, Any]] = [("", module)]
    for at in range(HOLDERS_MAX):
        if at == len(holders):
            break
        path, holder = holders[at]
        for name, value in list(vars(holder).items()):
            if name.startswith("__") or (name.startswith("_") and name.endswith("_")):
                continue
            yield path, name, value
            inner = f"{path}.{name}" if path else name
            is_own = isinstance(value, type | types.FunctionType) and value.__module__ == module.__name__
            if is_own and value.__qualname__ == inner:
                holders.append((inner, value))
