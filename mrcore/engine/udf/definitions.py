"""Pickles a job's programs in two parts, so that a script's globals last longer than one task.

The *definitions* are what a worker would get by importing the script, if it could: the globals that the job's functions
use, its classes, its top-level functions and its cached functions. All stages have the same definitions, and a worker
loads them once for the job. The rest of a program, such as the job's object, lambdas and closures, is loaded for each
task, and refers to the definitions by their numbers.

A function that is loaded for each task must still use the globals of the definitions. So the definitions have a *stub*
of it, with the same code and globals but an empty closure, and the function is rebuilt from the stub.

Only :mod:`mrcore.engine.udf.pickling` calls this module; importing it loads cloudpickle.
"""

from __future__ import annotations

import functools
import io
import types
from typing import Any

from mrcore.engine.udf.by_value import ValuePickler, fill_function_state, function_state, is_importable
from mrcore.engine.udf.canonical import address_of
from mrcore.engine.udf.function_parts import closure_of
from mrcore.engine.udf.job_file import job_modules
from mrcore.engine.udf.loaded_definitions import definition_at
from mrcore.engine.udf.user_main import is_of_main

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable


class Definitions:
    """Collects and pickles the script-level definitions that a job's programs share. Pickling errors propagate.

    Args:
        programs: everything that will be passed to :meth:`dump_program`, except mrcore's own functions.
        named: additional classes and functions of ``__main__`` that the job's elements use.

    Attributes:
        pickled: two consecutive pickles of lists, which share a memo. A definition's number is its index in their
            concatenation.
        main_names: the qualified names of the classes and functions of ``__main__`` among them.
    """

    def __init__(self, programs: Iterable[object], named: Iterable[object] = ()) -> None:
        finder = _DefinitionFinder()
        for program in programs:
            finder.dump(program)
        roots = [*named, *finder.definitions.values()]
        out = io.BytesIO()
        of_main: dict[str, Any] = {}
        pickler = _RecordingPickler(out, of_main)
        pickler.dump(roots)
        # An object that both the definitions and a program use, such as a sentinel, becomes a definition too, so that
        # it keeps its identity.
        shared = _objects_outside_jobs(roots) if pickler.has_met_job else pickler.objects
        in_both = [value for address, value in finder.objects.items() if address in shared]
        pickler.dump(in_both)
        self.pickled = out.getvalue()
        self.main_names = tuple(of_main)
        self._values = [*roots, *in_both]  # keep them alive, so that their addresses are not reused
        self._numbers = {address_of(value): number for number, value in enumerate(self._values)}
        self._stubs = finder.stubs

    def dump_program(self, program: object) -> bytes:
        """Pickles the per-task part of a program, with references to the definitions. Pickling errors propagate."""
        out = io.BytesIO()
        _ProgramPickler(out, self._numbers, self._stubs).dump(program)
        return out.getvalue()


_StubKey = tuple[int, int]  # the addresses of a function's code and globals


class _RecordingPickler(ValuePickler):
    """Pickles by value, and records the objects whose identity matters, by address.

    Args:
        sent: as for :class:`mrcore.engine.udf.by_value.ValuePickler`.
        skips_jobs: whether to omit jobs and other mrcore objects. The pickle is then unusable, and only the recorded
            objects matter.
    """

    def __init__(self, out: Any, sent: dict[str, Any] | None = None, *, skips_jobs: bool = False) -> None:
        super().__init__(out, sent)
        self._skips_jobs = skips_jobs
        self.objects: dict[int, object] = {}
        self.has_met_job = False

    def reducer_override(self, value: Any) -> Any:
        """Records an object whose identity matters, and pickles it as usual. With ``skips_jobs``, omits jobs."""
        if _belongs_to_task(value):
            self.has_met_job = True
            if self._skips_jobs:
                return object, ()
        elif _has_identity(value):
            self.objects[address_of(value)] = value
        return super().reducer_override(value)


def _objects_outside_jobs(roots: list[object]) -> dict[int, object]:
    """Returns the identity-sensitive objects that are reachable from ``roots`` without passing through a job.

    A job's attributes are excluded even if a global refers to the job, because each task needs its own copy.
    """
    pickler = _RecordingPickler(_Discard(), skips_jobs=True)
    pickler.dump(roots)
    return pickler.objects


class _DefinitionFinder(_RecordingPickler):
    """A dry run of :class:`_ProgramPickler` that collects the definitions and function stubs that programs need."""

    def __init__(self) -> None:
        super().__init__(_Discard())
        self.definitions: dict[int, object] = {}
        self.stubs: dict[_StubKey, types.FunctionType] = {}

    def reducer_override(self, value: Any) -> Any:
        """Collects a class or function that all tasks share, or the code and globals of a per-task function."""
        if _is_definition(value):
            self.definitions[address_of(value)] = value
            return definition_at, (0,)
        if not _needs_stub(value):
            return super().reducer_override(value)
        self.objects[address_of(value)] = value
        key = _stub_key(value)
        if key not in self.stubs:
            stub = _stub_of(value)
            self.stubs[key] = stub
            self.definitions[address_of(stub)] = stub
        return _function_parts(value, None)


class _ProgramPickler(ValuePickler):
    """Pickles a program by value, but refers to shared definitions by number."""

    def __init__(self, out: io.BytesIO, numbers: dict[int, int], stubs: dict[_StubKey, types.FunctionType]) -> None:
        super().__init__(out)
        self._numbers = numbers
        self._stubs = stubs

    def reducer_override(self, value: Any) -> Any:
        """Returns how to pickle ``value`` without duplicating definitions that are pickled separately and shared.

        A shared definition, such as a class, becomes its index in the table of definitions. A function with a shared
        stub (a copy with the same code and globals, but no captured values) is rebuilt from that stub. A bound method
        that must not be copied becomes an attribute lookup. The base class handles all other values.
        """
        if (number := self._numbers.get(address_of(value))) is not None:
            return definition_at, (number,)
        if _needs_stub(value) and (stub := self._stubs.get(_stub_key(value))) is not None:
            return _function_parts(value, stub)
        if type(value) is types.MethodType and _must_pickle_as_attribute(value):
            return getattr, (value.__self__, value.__name__)
        return super().reducer_override(value)


class _Discard:
    """A file that discards everything written to it."""

    def write(self, data: object) -> None:
        """Drops the bytes."""


def _is_definition(value: Any) -> bool:
    """Returns whether a class or function is loaded once per job rather than once per task.

    These are non-importable classes, non-importable cached functions that are not bound to an object, and the named
    functions of ``__main__``.
    """
    if isinstance(value, type):
        return not is_importable(value)
    if isinstance(value, functools._lru_cache_wrapper):
        return not is_importable(value) and not _uses_self(value.__wrapped__)
    return type(value) is types.FunctionType and is_of_main(value)


def _uses_self(function: object) -> bool:
    """Returns whether a function is bound to an object, as a method, as a partial or through its closure.

    Such a function cannot be shared between tasks, because each task has its own copy of the object.
    """
    pending = [function]
    seen: set[int] = set()
    while pending:
        function = pending.pop()
        if isinstance(function, types.MethodType | functools.partial):
            return True
        if isinstance(function, types.FunctionType) and address_of(function) not in seen:
            seen.add(address_of(function))
            if "self" in function.__code__.co_freevars:
                return True
            pending += closure_of(function).values()
    return False


def _belongs_to_task(value: object) -> bool:
    """Returns whether a value is a job, or any other instance of an mrcore class or subclass."""
    return any(str(base.__module__).startswith("mrcore.") for base in type(value).__mro__)


def _must_pickle_as_attribute(method: types.MethodType) -> bool:
    """Returns whether a bound method must be pickled as an attribute lookup rather than as a copy.

    This applies to a job that defines ``teardown`` and also helper methods. Under ``Inline``, tasks use the driver's
    own class. A copy of ``map`` would then have different globals from the helpers that it calls, and ``teardown``
    would not see their updates.
    """
    job = method.__self__
    if isinstance(job, type) or not _belongs_to_task(job) or getattr(job, method.__name__, None) != method:
        return False
    user_methods: set[str] = set()
    hook_names = {"__dict__", "__init__", "__weakref__"}
    for base in type(job).__mro__[:-1]:
        if str(base.__module__).startswith("mrcore."):
            hook_names.update(vars(base))
        else:
            user_methods.update([name for name, value in vars(base).items() if hasattr(value, "__get__")])
    return "teardown" in user_methods and not user_methods <= hook_names


def _has_identity(value: object) -> bool:
    """Returns whether an object's identity matters, so that an unpickled copy could not replace it."""
    kind: Any = type(value)
    if kind is types.FunctionType:
        return not is_importable(value)
    return kind is types.CellType or (kind.__eq__ is object.__eq__ and not isinstance(value, type))


# ---- functions that each task loads ----------------------------------------------------------------


def _needs_stub(value: object) -> bool:
    """Returns whether a value is a function that is pickled by value, and whose globals are not a job file's module."""
    if type(value) is not types.FunctionType or is_importable(value):
        return False
    if value.__globals__ is vars(functools):  # created by singledispatch, which has its own reducer
        return False
    return all(vars(module) is not value.__globals__ for module in job_modules())


def _stub_key(function: types.FunctionType) -> _StubKey:
    return address_of(function.__code__), address_of(function.__globals__)


def _stub_of(function: types.FunctionType) -> types.FunctionType:
    """Returns a function with the same code and globals, whose closure variables are None.

    Modules stay in the closure, because cloudpickle uses them to import the submodules that the code refers to.
    """
    contents = closure_of(function).values()
    cells = [types.CellType(content if isinstance(content, types.ModuleType) else None) for content in contents]
    return types.FunctionType(function.__code__, function.__globals__, function.__name__, None, tuple(cells))


def _function_parts(function: types.FunctionType, stub: types.FunctionType | None) -> Any:
    """Returns the reduce tuple that rebuilds a function from its own closure and the code and globals of ``stub``.

    The stub is a copy of the function without its closure values, which a worker loads once per job.
    """
    arguments = stub, function.__name__, function.__closure__
    return _function_from_stub, arguments, function_state(function), None, None, fill_function_state


def _function_from_stub(stub: types.FunctionType, name: str, cells: Any) -> types.FunctionType:
    return types.FunctionType(stub.__code__, stub.__globals__, name, None, cells)
