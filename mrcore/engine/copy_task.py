"""A task that compresses a range of the text of a result, which lies in files of the job's folder."""

from __future__ import annotations

import os

from mrcore.engine.spec import PartWrite, TaskResult
from mrcore.errors import CorruptionError, shown
from mrcore.formats.compression import BLOCK_BYTES, Compressor
from mrcore.storage.files import reading
from mrcore.storage.mapped import open_input
from mrcore.storage.partfile import PartWriter

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from mrcore.engine.environment import TaskEnv
    from mrcore.engine.spec import TaskSpec


def run_copy(spec: TaskSpec, env: TaskEnv) -> TaskResult:
    """Writes the blocks of the spans, without the end of a file; see :func:`mrcore.engine.task.run_task`."""
    env.drop()
    assert isinstance(spec.target, PartWrite) and spec.target.text is not None
    compressor, size = Compressor(spec.target.text.compression), 0
    with PartWriter(env.output, sync=spec.sync, disk=env.disk) as part:
        for span in spec.spans:
            for text in read_range(env.file(span.path), span.start, span.stop):
                size += len(text)
                for block in compressor.feed(text):
                    part.write(block)
                env.progress(0)
        for block in compressor.flush():
            part.write(block)
    return TaskResult(spec.task, env.output, size, part.size, 0, 0, part.check)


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
