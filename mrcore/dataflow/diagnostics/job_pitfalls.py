"""Finds a mistake in the methods of a job that gives a wrong result without any error."""

from __future__ import annotations

import inspect
import itertools
import types

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator


def pitfalls(job: object) -> Iterator[str]:
    """Yields a warning for each mistake that the bytecode of a job's methods shows."""
    title = type(job).__name__
    for name in ("map", "combine", "reduce", "teardown"):
        if (method := _function_of(job, name)) is not None and _returns_pair_from_generator(method):
            yield f"{title}.{name} yields, so the pair that it returns is lost: write yield in place of return"


def _function_of(job: object, name: str) -> types.FunctionType | None:
    function = getattr(type(job), name, None)
    is_users = isinstance(function, types.FunctionType) and function.__module__.partition(".")[0] != "mrcore"
    return function if is_users else None


def _returns_pair_from_generator(method: types.FunctionType) -> bool:
    import dis

    return inspect.isgeneratorfunction(method) and any(
        (before.opname, before.argval, after.opname) == ("BUILD_TUPLE", 2, "RETURN_VALUE")
        for before, after in itertools.pairwise(dis.get_instructions(method))
    )
