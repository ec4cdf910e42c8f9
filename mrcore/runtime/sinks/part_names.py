"""The names of part files: their numbers in the order of the tasks that made them, in each folder from 0 on."""

from __future__ import annotations

import itertools

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

    from mrcore.engine.spec import TaskResult


def with_names(parts: Iterable[TaskResult], ending: str) -> list[tuple[str, TaskResult]]:
    """Returns the parts in the order of their names, each behind its own. Those of a corpus job have theirs."""
    found = sorted(parts, key=lambda part: (part.folder, part.task))
    folders = itertools.groupby(found, lambda part: part.folder)
    return [
        (f"{folder}part-{number:05d}{ending}" if folder[-1:] in ("", "/") else folder, part)
        for folder, some in folders
        for number, part in enumerate(some)
    ]
