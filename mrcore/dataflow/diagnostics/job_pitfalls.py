"""Detects mistakes in a job's methods that silently produce a wrong result."""

from __future__ import annotations

import inspect
import itertools
import types

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator


def pitfalls(job: object) -> Iterator[str]:
    """Yields a warning for each mistake that can be detected in the bytecode of a job's methods."""
    class_name = type(job).__name__
    for name in ("map", "combine", "reduce", "teardown"):
        if (method := _function_of(job, name)) is not None and _returns_pair_from_generator(method):
            yield f"{class_name}.{name} yields, so the pair that it returns is lost: write yield in place of return"


def _function_of(job: object, name: str) -> types.FunctionType | None:
    """Returns the method ``name`` of the job's class if it is a user-defined Python function, and None otherwise."""
    function = getattr(type(job), name, None)
    is_user_defined = isinstance(function, types.FunctionType) and function.__module__.partition(".")[0] != "mrcore"
    return function if is_user_defined else None


def _returns_pair_from_generator(method: types.FunctionType) -> bool:
    """Whether a generator function contains ``return a, b``, whose value iteration discards."""
    import dis

    return inspect.isgeneratorfunction(method) and any(
        (before.opname, before.argval, after.opname) == ("BUILD_TUPLE", 2, "RETURN_VALUE")
        for before, after in itertools.pairwise(dis.get_instructions(method))
    )
