"""A task that copies text from files of the job's folder: it joins pieces, or compresses or places a range of them."""

from __future__ import annotations

import os

import msgspec

from mrcore.engine.part_output import RangeWriter, open_part
from mrcore.engine.spec import CopyText, PartWrite, TaskResult
from mrcore.errors import CorruptionError, shown
from mrcore.formats.compression import BLOCK_BYTES
from mrcore.formats.text_encoder import TextEncoder
from mrcore.storage.files import reading
from mrcore.storage.mapped import open_input

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from mrcore.engine.environment import TaskEnv
    from mrcore.engine.spec import Span, TaskSpec


def run_copy(spec: TaskSpec, env: TaskEnv) -> TaskResult:
    """Writes the target's head and the text of the spans; see :func:`mrcore.engine.task.run_task`."""
    env.drop()
    operator, target = spec.operator, spec.target
    assert isinstance(operator, CopyText) and isinstance(target, PartWrite)
    if target.columns is not None:
        from mrcore.engine.rows.column_part import join_columns

        return join_columns(spec, operator, target.columns, env)
    encoder = None if target.text is None else TextEncoder(target.text)
    types = operator.types[0] if operator.types else ()
    with open_part(env.output, msgspec.structs.replace(target, text=None), sync=spec.sync, disk=env.disk) as part:

        def write(text: bytes) -> None:
            for data in (text,) if encoder is None else encoder.feed(text):
                part.write(data)
            env.progress(0)

        write(target.head)
        for number, span in enumerate(spec.spans):
            path, start = _checked_path(span, env), span.start
            if operator.types and operator.types[number] != types:
                from mrcore.engine.python.column_types import Retyped, differ, merged_types

                if differ(operator.types[number], types):
                    for text in (retyped := Retyped(path, operator.types[number], types)):
                        write(text)
                    types = retyped.types
                    continue
                types = merged_types([types, operator.types[number]])
            if encoder is None and isinstance(part, RangeWriter):
                with open_input(path) as fd:
                    while start < span.stop and (count := part.copy(fd, start, span.stop - start)):
                        start += count
                        env.progress(0)
            for text in read_range(path, start, span.stop):
                write(text)
        for data in () if encoder is None else encoder.finish(is_last=operator.is_last):
            part.write(data)
    size = sum(span.stop - span.start for span in spec.spans)
    return TaskResult(spec.task, env.output, size, part.size, 0, operator.records, part.check, types=types)


def _checked_path(span: Span, env: TaskEnv) -> bytes:
    """Returns the path of a span's file. If the file was lost, a function may have made it again with other bytes."""
    path = env.file(span.path)
    with reading(path):
        size = os.path.getsize(path)
    if size != span.size:
        raise CorruptionError(f"corrupt part file: {shown(path)}: {size} bytes, not {span.size}: run the job again")
    return path


def read_range(path: bytes, start: int, stop: int) -> Iterator[bytes]:
    """Yields these bytes of a file, in pieces.

    Raises:
        CorruptionError: the file is shorter.
    """
    with open_input(path) as fd, reading(path):
        while start < stop:
            text = os.pread(fd, min(BLOCK_BYTES, stop - start), start)
            if not text:
                raise CorruptionError(f"corrupt part file: {shown(path)}: it ends at byte {start}: run the job again")
            start += len(text)
            yield text
