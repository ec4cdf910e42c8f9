"""The copy task, which concatenates pieces into a part, or compresses or writes one range of an output."""

from __future__ import annotations

import os

from mrcore.engine.parts import open_part
from mrcore.engine.spec import CopyText, PartWrite, TaskResult
from mrcore.errors import CorruptionError, shown
from mrcore.storage.filesystem.files import reading

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.environment import TaskEnv
    from mrcore.engine.spec import TaskSpec


def run_copy(spec: TaskSpec, env: TaskEnv) -> TaskResult:
    """Runs a copy task: writes the target's header and then each span, converting column types where they differ."""
    env.drop()
    operator = spec.operator
    target = spec.target
    assert isinstance(operator, CopyText) and isinstance(target, PartWrite)
    types = operator.types[0] if operator.types else ()
    with open_part(env.output, target, sync=spec.sync, disk=env.disk) as part:
        part.ends_file = operator.is_last
        for number, span in enumerate(spec.spans):
            path = checked_path(span.path, span.size, env)
            if operator.types and operator.types[number] != types:
                from mrcore.engine.python.column_types import Retyped, differ, merged_types

                if differ(operator.types[number], types):
                    for text in (retyped := Retyped(path, operator.types[number], types)):
                        part.write(text)
                        env.progress(0)
                    types = retyped.types
                    continue
                types = merged_types([types, operator.types[number]])
            part.append_file(path, env.progress, span.start, span.stop)
    size = sum(span.stop - span.start for span in spec.spans)
    return TaskResult(
        spec.task,
        env.output,
        size,
        part.size,
        0,
        operator.records,
        part.check,
        types=types,
        payload=operator.payload,
        raw_bytes=part.raw_bytes,
    )


def checked_path(name: bytes, expected_size: int, env: TaskEnv) -> bytes:
    """Returns the path of a file in the work directory, or raises CorruptionError if its size is unexpected.

    The size can change if the file was lost and a user function recomputed it with different content.
    """
    path = env.file(name)
    with reading(path):
        size = os.path.getsize(path)
    if size != expected_size:
        raise CorruptionError(
            f"corrupt part file: {shown(path)}: it has {size} bytes, not {expected_size}: run the job again"
        )
    return path
