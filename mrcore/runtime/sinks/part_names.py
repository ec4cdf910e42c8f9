"""Names part files. They are numbered in task order, starting from 0 in each directory."""

from __future__ import annotations

import itertools

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

    from mrcore.engine.spec import TaskResult


def with_names(parts: Iterable[TaskResult], ending: str) -> list[tuple[str, TaskResult]]:
    """Returns ``(file name, part)`` pairs, ordered by directory and task.

    Names are ``part-00000`` and so on in each directory, followed by the extension ``ending``. The parts of a corpus
    job keep their own names.
    """
    sorted_parts = sorted(parts, key=lambda part: (part.folder, part.task))
    named_parts: list[tuple[str, TaskResult]] = []
    for prefix, group in itertools.groupby(sorted_parts, lambda part: part.folder):
        is_directory = prefix[-1:] in ("", "/")  # otherwise it is the complete file name
        for number, part in enumerate(group):
            name = f"{prefix}part-{number:05d}{ending}" if is_directory else prefix
            named_parts.append((name, part))
    return named_parts
