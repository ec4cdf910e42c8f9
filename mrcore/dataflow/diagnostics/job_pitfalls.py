"""Finds two mistakes in the methods of a job that give a wrong result without any error."""

from __future__ import annotations

import collections
import inspect
import itertools
import types

TYPE_CHECKING = False
if TYPE_CHECKING:
    import dis
    from collections.abc import Iterator

_CONTAINERS = (dict, list, set, collections.deque)
_EMPTYING = ("clear", "pop", "popitem", "popleft")


def pitfalls(job: object) -> Iterator[str]:
    """Yields a warning for each mistake that the bytecode of a job's methods shows."""
    title = type(job).__name__
    for name in ("map", "combine", "reduce", "teardown"):
        if (method := _function_of(job, name)) is not None and _returns_pair_from_generator(method):
            yield f"{title}.{name} yields, so the pair that it returns is lost: write yield in place of return"
    for name in _never_reset(job):
        yield (
            f"{title}.teardown yields, and uses {name}, which outlasts a task and is never reset, so a worker's later "
            f"tasks repeat its content: create it in setup(), as self.{name}"
        )


def _function_of(job: object, name: str) -> types.FunctionType | None:
    function = getattr(type(job), name, None)
    is_users = isinstance(function, types.FunctionType) and function.__module__.partition(".")[0] != "mrcore"
    return function if is_users else None


def _instructions(function: types.FunctionType | None) -> list[dis.Instruction]:
    import dis

    return [] if function is None else list(dis.get_instructions(function))


def _returns_pair_from_generator(method: types.FunctionType) -> bool:
    return inspect.isgeneratorfunction(method) and any(
        (before.opname, before.argval, after.opname) == ("BUILD_TUPLE", 2, "RETURN_VALUE")
        for before, after in itertools.pairwise(_instructions(method))
    )


def _never_reset(job: object) -> list[str]:
    """Returns the globals and class attributes in which a job may collect values for its ``teardown`` to yield."""
    teardown = _function_of(job, "teardown")
    if teardown is None or not inspect.isgeneratorfunction(teardown):
        return []
    around_tasks = [*_instructions(_function_of(job, "setup")), *_instructions(teardown)]
    if any(instruction.argval in _EMPTYING for instruction in around_tasks):
        return []
    reset = {step.argval for step in around_tasks if step.opname in ("STORE_ATTR", "STORE_GLOBAL")}
    counted = {step.argval for step in _instructions(_function_of(job, "map")) if step.opname == "STORE_GLOBAL"}
    names = []
    for instruction in _instructions(teardown):
        name = instruction.argval
        if instruction.opname == "LOAD_GLOBAL":
            value = teardown.__globals__.get(name)
        elif instruction.opname in ("LOAD_ATTR", "LOAD_METHOD") and name not in getattr(job, "__dict__", ()):
            value = getattr(type(job), name, None)
        else:
            continue
        # A container that has content already is a lookup table.
        is_empty = isinstance(value, _CONTAINERS) and not value
        is_counter = name in counted and type(value) in (int, float)
        if (is_empty or is_counter) and name not in reset and name not in names:
            names.append(name)
    return names
