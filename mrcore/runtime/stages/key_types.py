"""Finds the type of a shuffle's keys from the types that its map tasks have seen."""

from __future__ import annotations

from mrcore.errors import UserCodeError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.engine.spec import TaskResult
    from mrcore.runtime.stages.left_parts import LeftPart


def key_type_of(runs: Sequence[LeftPart], maps: Sequence[TaskResult]) -> str:
    """Returns the type of the keys that map tasks and an earlier stage made; empty if they made none.

    Raises:
        UserCodeError: the keys have types that do not mix.
    """
    places: dict[str, str] = {}  # where each type is first
    for run in runs:
        places.setdefault(run.key_type, "an earlier stage")
    for result in maps:
        places.setdefault(result.key_type, f"map task {result.task}")
    places.pop("", None)
    if len(places) < 2:
        return next(iter(places), "")
    from mrcore.kernels.python.key_types import KeyTypeError, common_kinds, show_kinds

    common = ""
    for key_type, place in places.items():
        try:
            common = common_kinds(common, key_type)
        except KeyTypeError as remedy:
            before = places.get(common, "the tasks before it")
            raise UserCodeError(
                f"keys of two types: {show_kinds(common)} in {before}, {show_kinds(key_type)} in {place}: {remedy}"
            ) from None
    return common


def guess_key_type(runs: Sequence[LeftPart], maps: Sequence[TaskResult]) -> str:
    """Returns the probable type of all keys, given some map tasks; empty if these do not tell.

    A resumed job may get the results in another order, and must not take a wrong guess of its first run for the right
    one. So each guess is the type of a single task, without unknown or optional parts: either all of them are right, or
    none is.
    """
    key_types = [*[run.key_type for run in runs], *[result.key_type for result in maps]]
    return next((key_type for key_type in key_types if key_type and "n" not in key_type and "|" not in key_type), "")
