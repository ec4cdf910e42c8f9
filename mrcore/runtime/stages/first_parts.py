"""Finds the parts that hold the first elements of a stage, where no later stage reads more than these."""

from __future__ import annotations

from mrcore.runtime.stages.left_parts import LeftPart, left_part

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.engine.spec import TaskResult


def first_parts(
    parts: Sequence[TaskResult], limit: int, shorten: Callable[[TaskResult, int], LeftPart]
) -> tuple[list[LeftPart], list[bytes]]:
    """Returns the parts up to so many elements, at least one, and the files of those that are not needed.

    Args:
        parts: in order.
        shorten: copies the first elements of a part. It is called at most once.
    """
    read, others = list[LeftPart](), list[bytes]()
    for part in parts:
        if part.records_out <= limit and (limit or not read):
            read.append(left_part(part)._replace(payload=part.raw_bytes or part.payload or part.bytes_out))
            limit -= part.records_out
            continue
        if limit or not read:
            read.append(shorten(part, limit))
            limit = 0
        others.append(part.output)
    return read, others
