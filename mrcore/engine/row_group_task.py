"""The tasks that measure and encode the row groups of a single Parquet file, from a result's Arrow parts.

:mod:`mrcore.runtime.stages.table_file` plans them. An encoding task writes a file of this form::

    file := pages msgpack    the pages of its row groups, and their mrcore.formats.parquet.parquet_splice.CutFooter
"""

from __future__ import annotations

import contextlib

import msgspec

from mrcore.engine.copy_task import checked_path
from mrcore.engine.spec import EncodeRows, TaskResult
from mrcore.formats.arrow.table_writer import FixedBatches, ParquetWriter
from mrcore.formats.parquet.parquet_splice import MAGIC, cut_footer
from mrcore.storage.inputs.mapped import open_input
from mrcore.storage.outputs.partfile import PartWriter

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from mrcore.engine.environment import TaskEnv
    from mrcore.engine.spec import TaskSpec
    from mrcore.formats.arrow.arrow_arrays import Batch


def run_encode_rows(spec: TaskSpec, env: TaskEnv) -> TaskResult:
    """Runs a task of :class:`mrcore.engine.spec.EncodeRows`."""
    env.drop()
    operator = spec.operator
    assert isinstance(operator, EncodeRows)
    if operator.only_measures:
        with contextlib.closing(_Pages(None)) as pages:
            writer = pages.open(operator)
            sizes = tuple([writer.size_of_step(batch) for batch in _batches(spec, env)])
        return TaskResult(spec.task, env.output, 0, 0, 0, 0, sizes=sizes)
    with PartWriter(env.output, sync=False, disk=env.disk) as file, contextlib.closing(_Pages(file)) as pages:
        writer = pages.open(operator)
        for batch in _batches(spec, env):
            writer.add_batch(batch)
        rows_left = writer.flush()
        footer = cut_footer(pages.finish())
        page_bytes = file.size
        file.write(msgspec.msgpack.encode(footer))
    return TaskResult(spec.task, env.output, 0, file.size, 0, 0, file.check, payload=page_bytes, sizes=(rows_left,))


def _batches(spec: TaskSpec, env: TaskEnv) -> Iterator[Batch]:
    """Yields the task's rows in the batches that one writer of the whole file would get."""
    batches = FixedBatches()
    for span in spec.spans:
        assert span.row_range is not None
        with open_input(checked_path(span.path, span.size, env)) as fd:
            for batch in batches.add_arrow_file(fd, range(*span.row_range)):
                yield batch
                env.progress(0)
    yield from batches.flush()


class _Pages:
    """Passes the pages of a Parquet writer to a file, without the magic before them and the footer after them."""

    def __init__(self, file: PartWriter | None) -> None:
        self._file = file
        self._magic_left = len(MAGIC)
        self._ending: bytearray | None = None
        self._writer: ParquetWriter | None = None

    def open(self, operator: EncodeRows) -> ParquetWriter:
        self._writer = ParquetWriter(self._write, operator.columns)
        return self._writer

    def _write(self, data: memoryview) -> None:
        magic_bytes = min(self._magic_left, len(data))
        self._magic_left -= magic_bytes
        if self._ending is not None:
            self._ending += data[magic_bytes:]
        elif self._file is not None:
            self._file.write(data[magic_bytes:])

    def finish(self) -> bytes:
        """Closes the writer, and returns its footer."""
        assert self._writer is not None and self._file is not None
        self._ending = bytearray()
        self._writer.close()
        ending = memoryview(self._ending)
        start = len(ending) - 8 - int.from_bytes(ending[-8:-4], "little")
        self._file.write(ending[:start])
        return bytes(ending[start:-8])

    def close(self) -> None:
        """Releases the writer, because a reference cycle through pyarrow is never collected."""
        if self._writer is not None:
            self._writer.abandon()
            self._writer = None
