"""Finds the type of a shuffle's keys from the types that its map tasks have seen."""

from __future__ import annotations

from mrcore.errors import UserCodeError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.engine.spec import TaskResult
    from mrcore.runtime.stages.stage_outputs import MaterializedPart


def key_type_of(runs: Sequence[MaterializedPart], maps: Sequence[TaskResult]) -> str:
    """Returns the common type of the keys in earlier run files and in map outputs; empty if there are no keys.

    Raises:
        UserCodeError: the key types are incompatible.
    """
    origins: dict[str, str] = {}  # key type -> where it first occurs, for the error message
    for run in runs:
        origins.setdefault(run.key_type, "an earlier stage")
    for result in maps:
        origins.setdefault(result.key_type, f"map task {result.task}")
    origins.pop("", None)
    if len(origins) < 2:
        return next(iter(origins), "")
    from mrcore.kernels.python.key_types import KeyTypeError, common_kinds, show_kinds

    common = ""
    for key_type, origin in origins.items():
        try:
            common = common_kinds(common, key_type)
        except KeyTypeError as remedy:
            earlier = origins.get(common, "the tasks before it")
            raise UserCodeError(
                f"the job produced keys of two types: {show_kinds(common)} in {earlier}, {show_kinds(key_type)} in "
                f"{origin}: {remedy}"
            ) from None
    return common


def guess_key_type(runs: Sequence[MaterializedPart], maps: Sequence[TaskResult]) -> str:
    """Guesses the type of all keys from the map tasks finished so far; empty if they allow no guess.

    A resumed job may get the results in a different order, so its guess must be right exactly if the first run's was.
    To ensure this, the guess is always the key type of a single task, and never a type with an unknown component
    (``n``) or an optional one (``|``).
    """
    key_types = [*[run.key_type for run in runs], *[result.key_type for result in maps]]
    return next((key_type for key_type in key_types if key_type and "n" not in key_type and "|" not in key_type), "")
