"""Marks the methods that users override, and that mrcore calls with positional arguments."""

from __future__ import annotations

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import TypeVar, TypeVarTuple

    Arguments = TypeVarTuple("Arguments")
    R = TypeVar("R")


def callback(method: Callable[[*Arguments], R]) -> Callable[[*Arguments], R]:
    """Hides the names of a method's parameters from type checkers, so that an override may choose its own.

    A ``/`` in the signature would do that too, but would break calls such as ``super().setup(ctx=ctx)``.
    """
    return method
