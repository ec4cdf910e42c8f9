"""Pickles users' code and values, and finds the part to blame when something cannot be pickled.

Functions travel by name if another process can import them, and by value if it cannot (lambdas, closures,
``__main__``). Python's own pickler pickles values. :mod:`mrcore.engine.udf.by_value` does it only if that fails,
because it is slower and loads cloudpickle.
"""

from __future__ import annotations

import contextlib
import functools
import pickle
import sys
import types
from typing import Any

from xxhash import xxh3_128_digest

from mrcore.engine.flag_pickles import repair_flag_pickles
from mrcore.engine.udf.interpreter_settings import interpreter_settings
from mrcore.engine.udf.loaded_definitions import LoadedDefinitions
from mrcore.errors import SerializationError, UsageError, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Sequence

PARTS_MAX = 1000  # parts that are tried in search of the one to blame
DEPTH_MAX = 12

repair_flag_pickles()  # a program may hold flags too


class ProgramPickler:
    """Pickles the programs of one job, each with all that a worker needs to load it.

    Args:
        programs: the functions of all stages, which share their definitions (:mod:`mrcore.engine.udf.definitions`).
        named: classes and functions of ``__main__`` that the job's items use.

    Attributes:
        files: the paths of the user's modules and jobs' files that this process has loaded.

    Raises:
        SerializationError: an attribute or a global cannot be pickled; the error names it.
    """

    def __init__(self, programs: Sequence[object], named: Collection[object] = ()) -> None:
        from mrcore.engine.udf.definitions import Definitions
        from mrcore.engine.udf.job_file import job_file_of, job_modules
        from mrcore.engine.udf.module_files import checks_of_modules

        job_files = [(job_file_of(module), _changes(module)) for module in job_modules()]
        checks = checks_of_modules()
        self.files = [*checks, *[file.path for file, _ in job_files]]
        try:
            self._definitions = Definitions(programs, named)
        except Exception as error:
            faulty = next((program for program in programs if not _can(program)), list(named))
            raise _unpicklable(faulty, "the job", error) from error
        self._shared = pickle.dumps((interpreter_settings(), job_files, checks, self._definitions.pickled), 5)
        self._digest = xxh3_128_digest(self._shared)

    def dump(self, program: object) -> bytes:
        """Returns the pickle of a program, for :func:`load_program`.

        Raises:
            SerializationError: an attribute cannot be pickled; the error names it.
        """
        try:
            pickled = self._definitions.dump_program(program)
        except Exception as error:
            raise _unpicklable(program, "the job", error) from error
        return pickle.dumps((self._digest, self._shared, pickled), 5)


def dump_program(program: object) -> bytes:
    """Returns the pickle of a job's only program; see :class:`ProgramPickler`."""
    return ProgramPickler([program]).dump(program)


def _changes(module: types.ModuleType) -> bytes:
    from mrcore.engine.udf.job_file import changes

    found = changes(module)
    for holder, name, value in found:
        if not _can(value):
            dump_with_code(value, f"the global {holder + '.' if holder else ''}{name} of {module.__file__}")
    return dump_with_code(found, "the job") if found else b""


def load_program(data: bytes, definitions: LoadedDefinitions | None = None) -> Any:
    """Returns a fresh copy of a program, and gives this thread the program's decimal context and recursion limit.

    Args:
        definitions: what this process has loaded for earlier tasks of the job; None: globals are fresh copies too.

    Raises:
        SerializationError: a module of the user's is missing here, has changed, or fails when it is imported.
    """
    definitions = definitions or LoadedDefinitions()
    try:
        digest, shared, program = pickle.loads(data)
        if digest != definitions.digest:
            _load_shared(shared, definitions)
            definitions.digest = digest
        return definitions.load_program(program)
    except (SerializationError, UsageError):  # UsageError: a module starts a job when it is imported
        raise
    except ModuleNotFoundError as error:
        raise SerializationError(
            f"a module of the job is missing in the worker: {error.name}: put it next to the job's file, or install it"
        ) from error
    except Exception as error:
        raise SerializationError(
            f"the worker cannot load the job: {type(error).__name__}: {shown(str(error))}: move the failing code from "
            "the import or __setstate__ into the function"
        ) from error


def _load_shared(shared: bytes, definitions: LoadedDefinitions) -> None:
    """Loads what all programs of a job have in common."""
    from mrcore.engine.udf.job_file import apply, load_job_file
    from mrcore.engine.udf.module_files import expect

    definitions.forget()
    settings, job_files, checks, pickled = pickle.loads(shared)
    settings.adopt()
    expect(checks)
    for file, changed in job_files:
        module = load_job_file(file)
        if changed:
            apply(module, pickle.loads(changed))
    definitions.load(pickled)
    settings.adopt()  # again, because a module may set what the program changed after importing it


def dump_item(value: object, sent: dict[str, Any]) -> bytes:
    """Returns the pickle of a value from the program, which workers load after a stage's functions.

    Args:
        value: anything.
        sent: the classes and functions of ``__main__`` that the value uses are added, because the pickle has only their
            names.

    Raises:
        SerializationError: a part cannot be pickled; the error names it.
    """
    try:
        data = pickle.dumps(value, 5)
        # Mere text may match too, which only costs time.
        if not any(module in data for module in _unimportable_modules()):
            return data
        from mrcore.engine.udf.by_value import dump_with_names

        return dump_with_names(value, sent)
    except Exception:
        return dump_with_code(value, f"a value of type {type(value).__name__}", sent)


def _unimportable_modules() -> list[bytes]:
    """Returns the names of modules that other processes cannot import."""
    known = sys.modules.get("cloudpickle")  # a program may register modules there
    registered = known.list_registry_pickle_by_value() if known is not None else ()
    return [b"__main__", *(name.encode() for name in registered)]


def dump_with_code(value: object, name: str, sent: dict[str, Any] | None = None) -> bytes:
    """Returns a pickle that has the code of the value's functions and classes. An error calls the value ``name``."""
    from mrcore.engine.udf.by_value import dump_by_value

    try:
        return dump_by_value(value, sent)
    except Exception as error:
        raise _unpicklable(value, name, error) from error


def _unpicklable(value: object, name: str, error: Exception) -> SerializationError:
    from mrcore.kernels.python.groups import ValuesReadError

    where, kind = _culprit(value)
    if isinstance(error, ValuesReadError):  # it has a remedy of its own
        return SerializationError(f"cannot be pickled: {name}{where}: {error}")
    return SerializationError(
        f"cannot be pickled: {name}{where}, of type {kind}: {type(error).__name__}: {shown(str(error))}: create it "
        "inside setup() or the function that uses it"
    )


def _culprit(value: object) -> tuple[str, str]:
    """Returns path and type of the innermost part that cannot be pickled."""
    left = [PARTS_MAX]
    path = ""
    current = value
    for _ in range(DEPTH_MAX):
        for name, part in _found_parts(current):
            left[0] -= 1
            if left[0] < 0:
                break
            if not _can(part):
                path = path + name
                current = part
                break
        else:
            break
    return path, f"{type(current).__module__}.{type(current).__qualname__}".removeprefix("builtins.")


def _can(value: object) -> bool:
    from mrcore.engine.udf.by_value import dump_by_value

    try:
        dump_by_value(value)
    except Exception:
        return False
    return True


def _found_parts(value: object) -> list[tuple[str, object]]:
    """Returns the parts that can be read, and ignores errors that a user's class raises when it is asked for them."""
    found = []
    with contextlib.suppress(Exception):
        for part in _parts(value):
            found.append(part)  # keeps the parts before one that fails
            if len(found) == PARTS_MAX:
                break
    return found


def _parts(value: object) -> Iterator[tuple[str, object]]:
    """Yields the parts of a value, each with the text that leads to it in an error."""
    if isinstance(value, dict):
        yield from ((f"[{key!r}]", part) for key, part in value.items())
    elif isinstance(value, tuple) and hasattr(value, "_fields"):
        yield from ((f".{name}", getattr(value, name)) for name in value._fields)
    elif isinstance(value, list | tuple | set | frozenset):
        yield from ((f"[{index}]", part) for index, part in enumerate(value))
    elif isinstance(value, functools.partial):
        yield from ((f"'s {name}", getattr(value, name)) for name in ("func", "args", "keywords"))
    elif isinstance(value, types.MethodType):
        yield "", value.__self__
        yield "", value.__func__
    elif isinstance(value, types.FunctionType):
        yield from _held_by_function(value)
    elif not isinstance(value, type):
        yield from ((f".{name}", part) for name, part in getattr(value, "__dict__", {}).items())
        for kind in type(value).__mro__:
            slots = kind.__dict__.get("__slots__", ())
            names = (slots,) if isinstance(slots, str) else tuple(slots)
            yield from ((f".{name}", getattr(value, name)) for name in names if hasattr(value, name))


def _held_by_function(function: types.FunctionType) -> Iterator[tuple[str, object]]:
    code = function.__code__
    for name, cell in zip(code.co_freevars, function.__closure__ or (), strict=True):
        with contextlib.suppress(ValueError):  # an empty cell
            yield f" -> {function.__qualname__}'s {name}", cell.cell_contents
    known = function.__globals__
    yield from ((f" -> global {name}", known[name]) for name in code.co_names if name in known)
    yield from ((f" -> default {part!r}", part) for part in function.__defaults__ or ())
    yield from ((f" -> default of {name}", part) for name, part in (function.__kwdefaults__ or {}).items())
