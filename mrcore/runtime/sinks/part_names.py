"""Names part files. They are numbered in task order, starting from 0 in each directory."""

from __future__ import annotations

import itertools

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

    from mrcore.engine.spec import TaskResult


def with_names(parts: Iterable[TaskResult], ending: str) -> list[tuple[str, TaskResult]]:
    """Returns ``(name, part)`` pairs, ordered by directory and task. The parts of a corpus job keep their own names."""
    found = sorted(parts, key=lambda part: (part.folder, part.task))
    folders = itertools.groupby(found, lambda part: part.folder)
    return [
        (f"{folder}part-{number:05d}{ending}" if folder[-1:] in ("", "/") else folder, part)
        for folder, some in folders
        for number, part in enumerate(some)
    ]
