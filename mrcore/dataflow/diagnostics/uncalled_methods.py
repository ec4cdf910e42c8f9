"""Finds methods of a job that mrjob or Hadoop would call and mrcore does not, such as ``reducer``."""

from __future__ import annotations

import inspect
import itertools
import sys
import types
from typing import Any

from mrcore.dataflow.arguments import warn

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

_MAP = "rename it to map(self, record, ctx)"
_SETUP = "rename it to setup(self, ctx), which runs before each map and reduce task; ctx.phase gives the kind of task"
_TEARDOWN = (
    "rename it to teardown(self, ctx), which runs after each map and reduce task; ctx.phase gives the kind of task"
)
_PARTITION = "rename it to partition(self, key, reducers)"
REMEDIES = {
    "mapper": _MAP,
    "mapper_raw": _MAP,
    "reducer": "rename it to reduce(self, key, values, ctx)",
    "combiner": "rename it to combine, which is a method combine(self, key, values, ctx) or an aggregate",
    "mapper_init": _SETUP,
    "combiner_init": _SETUP,
    "reducer_init": _SETUP,
    "configure": _SETUP,
    "setUp": _SETUP,
    "set_up": _SETUP,
    "cleanup": _TEARDOWN,
    "close": _TEARDOWN,
    "mapper_final": _TEARDOWN,
    "combiner_final": _TEARDOWN,
    "reducer_final": _TEARDOWN,
    "tearDown": _TEARDOWN,
    "tear_down": _TEARDOWN,
    "partitioner": _PARTITION,
    "getPartition": _PARTITION,
    "get_partition": _PARTITION,
    "steps": "a job has one map() and one reduce(); for more steps, chain the transformations of a dataset",
}
"""The advice for each method name of mrjob or Hadoop."""


def uncalled_methods(job: object) -> list[str]:
    """Returns the method names in :data:`REMEDIES` that a job defines but no user code refers to.

    It searches the job's classes, the functions and classes of their modules, and the frames on the call stack. A
    method that has an alias, as after ``reduce = reducer``, counts as called.
    """
    classes = [
        job_class for job_class in type(job).__mro__ if not _is_mrcore(job_class.__module__) and job_class is not object
    ]
    members: dict[str, Any] = {}
    for job_class in reversed(classes):
        members.update(vars(job_class))
    uncalled = []
    for name in REMEDIES:
        member = members.get(name)
        if not (callable(member) or isinstance(member, classmethod) or hasattr(member, "fold")):
            continue
        aliases = [
            value
            for other_name, value in (members | vars(job)).items()
            if other_name != name and other_name not in REMEDIES
        ]
        if any(_unwrapped(alias) is _unwrapped(member) for alias in aliases):
            continue
        method_codes = [
            _unwrapped(value).__code__ for value in members.values() if inspect.isfunction(_unwrapped(value))
        ]
        codes = _users_code(classes, without=name)
        if not any(_mentions(code, name, is_method=code in method_codes) for code in codes):
            uncalled.append(name)
    return uncalled


def warn_of_uncalled(job: object, name: str) -> None:
    """Issues a ``UserWarning`` for one of a job's :func:`uncalled_methods`, at the line of its definition."""
    import warnings

    text = f"{type(job).__name__}.{name} is never called: {REMEDIES[name]}"
    function = _unwrapped(getattr(job, name))
    if isinstance(function, types.FunctionType):
        code = function.__code__
        warnings.warn_explicit(text, UserWarning, code.co_filename, code.co_firstlineno, function.__module__)
    else:
        warn(text)


def _is_mrcore(module: object) -> bool:
    return str(module).partition(".")[0] == "mrcore"


def _is_job(kind: type) -> bool:
    """Whether a class derives from a class of mrcore, such as ``MapReduce``."""
    return any(_is_mrcore(base.__module__) for base in kind.__mro__)


def _unwrapped(member: Any) -> Any:
    """Returns the function inside a descriptor, a bound method or a decorator. Other values are returned unchanged."""
    if isinstance(member, property):
        member = member.fget
    elif isinstance(member, staticmethod | classmethod | types.MethodType):
        member = member.__func__
    return inspect.unwrap(member) if isinstance(member, types.FunctionType) else member


def _users_code(classes: list[type], without: str) -> Iterator[types.CodeType]:
    """Yields the user's code objects that may call the method named ``without``, excluding the method itself."""
    namespaces: list[Mapping[str, Any]] = [vars(job_class) for job_class in classes]
    for job_class in classes:
        module = getattr(sys.modules.get(job_class.__module__), "__dict__", {})
        namespaces.append(module)
        # Another job in the same file calls only its own methods.
        namespaces += [vars(value) for value in module.values() if isinstance(value, type) and not _is_job(value)]
    modules = {job_class.__module__ for job_class in classes}
    for namespace in namespaces:
        for name, value in namespace.items():
            function = _unwrapped(value)
            if name != without and isinstance(function, types.FunctionType) and function.__module__ in modules:
                yield from _with_nested(function.__code__)
    frame: types.FrameType | None = sys._getframe()
    while frame is not None:  # the program may call job.cleanup() itself, after the job
        if frame.f_globals.get("__name__") in modules:
            yield frame.f_code
        frame = frame.f_back


def _with_nested(code: types.CodeType) -> Iterator[types.CodeType]:
    """Yields a code object and the code of its nested functions. Nested classes are skipped: they may be other jobs."""
    yield code
    for constant in code.co_consts:
        if isinstance(constant, types.CodeType) and constant.co_flags & inspect.CO_OPTIMIZED:
            yield from _with_nested(constant)


def _mentions(code: types.CodeType, name: str, *, is_method: bool) -> bool:
    """Whether code reads an attribute of this name, directly or by ``getattr``.

    In a method of the job, ``close`` and ``cleanup`` count only on ``self``, because files and temporary directories
    have methods with these names too.
    """
    import dis

    if "getattr" in code.co_names and name in code.co_consts:
        return True
    if name not in code.co_names:
        return False
    needs_self = is_method and name in ("close", "cleanup") and code.co_argcount > 0 and "super" not in code.co_names
    for before, instruction in itertools.pairwise(dis.get_instructions(code)):
        if instruction.argval == name and instruction.opname in ("LOAD_ATTR", "LOAD_METHOD", "LOAD_SUPER_ATTR"):
            owner = before.argval[-1] if isinstance(before.argval, tuple) and before.argval else before.argval
            if not needs_self or owner == code.co_varnames[0]:
                return True
    return False
