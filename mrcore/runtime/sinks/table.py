"""Gathers a job's rows in a table of pyarrow, in the caller's memory; or in files, to be read batch by batch."""

from __future__ import annotations

import os
from typing import Any

from msgspec.structs import replace

from mrcore.base.notes import note
from mrcore.engine.expr.expressions import Col
from mrcore.formats.arrow.arrow_arrays import table_of
from mrcore.formats.arrow.arrow_cells import inferred_type
from mrcore.formats.arrow.arrow_library import import_pyarrow
from mrcore.formats.arrow.arrow_types import PLAIN, STORED, has_own_type, name_of, output_schema, output_type
from mrcore.formats.row_form import FOR_FRAME, PLAIN_TYPES, WIDE_TYPES
from mrcore.plan.nodes import Select, Write
from mrcore.plan.properties import schema_of
from mrcore.plan.rewrite.output_types import with_output_types
from mrcore.plan.schemas import NO_COLUMNS, TIMEDELTA
from mrcore.runtime.sinks.base import Unresumed
from mrcore.runtime.sinks.spelling import PYTHON
from mrcore.storage.intermediate.owned_folder import OwnedFolder
from mrcore.storage.intermediate.workdir import WorkDir, temporary
from mrcore.storage.outputs.partfile import copy_part

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping, Sequence

    from mrcore.engine.parts import MemoryParts
    from mrcore.engine.spec import TaskResult
    from mrcore.formats.row_form import Column
    from mrcore.plan.nodes import Node
    from mrcore.runtime.sinks.base import FileId
    from mrcore.runtime.skipped import Skipped

QUIET_OBJECT_ROWS_MAX = 1_000_000  # that may become a table of Python objects without a note; they take some seconds


def table_end(rows: Node, columns: Sequence[Column], *, plain_types: bool) -> Write | None:
    """Returns the end that writes rows for a :class:`TableSink`; None if pyarrow must find types for their objects.

    The rows are those of :func:`mrcore.plan.typed_outputs.with_numbers`. Timestamps are plain, because a zone would
    make other Python values of them.
    """
    objects = [column for column in columns if column.type not in PLAIN_TYPES or column.unseen or not column.name]
    schema = schema_of(rows) or NO_COLUMNS
    untyped = [one for one in objects if schema.logical_type(one.name).unit != TIMEDELTA and not has_own_type(one)]
    are_inferred = any(column.type not in WIDE_TYPES for column in untyped)
    if (plain_types and objects) or any(column.unseen or not column.name for column in untyped):
        return None
    named = Select(rows, tuple([(column.name, Col(column.name)) for column in columns]))
    columns = [replace(one, arrow=PLAIN) if plain_types or one.type == "timestamp" else one for one in columns]
    end = with_output_types(Write(named, "arrow", True, None, tuple(columns)))
    if are_inferred:
        end = replace(end, input=named, columns=tuple(map(_as_inferred, columns, end.columns)))
    if any(one.type == "json" and not has_own_type(one) for one in end.columns):
        return None
    end = with_output_types(end)  # as the planner will, so that the sink expects the types that the tasks write
    marked = [replace(column, arrow=column.arrow.replace(STORED, FOR_FRAME)) for column in end.columns]
    return replace(end, columns=tuple(marked))


def table_of_objects(rows: Sequence[Any], columns: Sequence[Column]) -> Any:
    """Returns the table of rows for which :func:`table_end` has no end. A note says so if they are many."""
    if len(rows) > QUIET_OBJECT_ROWS_MAX:
        names = [column.name for column in columns if column.type not in PLAIN_TYPES or column.unseen]
        note(
            f"the table was built of Python objects, which is many times slower, because only they tell the types of "
            f"{', '.join(map(repr, names)) or 'its columns'}: leave these out, or write_parquet() and read that"
        )
    return table_of(rows, columns)


def _as_inferred(column: Column, typed: Column) -> Column:
    """Returns a column with the type that pyarrow infers from its objects, given the column with its exact type.

    A table has these types if a step has made one of its nested columns, or if JSON files have it.
    """
    if column.type != "json":
        return replace(column, arrow="" if column.type in WIDE_TYPES else PLAIN)
    return replace(column, arrow=name_of(inferred_type(output_type(typed)), "") if has_own_type(typed) else "")


class TableSink(Unresumed):
    """Takes parts that are Arrow files or record batches in memory, in their order.

    Args:
        columns: of the rows.

    Attributes:
        memory_parts: what tasks of this process have made and :meth:`take` has yet to get; None: it needs files.
    """

    ordered = True
    durable = False
    path = None
    spelling = PYTHON

    def __init__(self, columns: Sequence[Column]) -> None:
        self._arrow = import_pyarrow()
        self._schema = output_schema(columns)
        self._parts: list[Any] = []
        self.memory_parts: MemoryParts | None = {}

    @property
    def table(self) -> Any:
        """All rows, as a ``pyarrow.Table``."""
        return self._arrow.concat_tables([self._arrow.Table.from_batches([], self._schema), *self._parts])

    def files(self) -> dict[FileId, bytes]:
        """Returns no files."""
        return {}

    def open(self, tmp: bytes) -> WorkDir:
        """Makes a work directory; see :class:`mrcore.runtime.sinks.base.Sink`."""
        return temporary(tmp)

    def take(self, part: TaskResult) -> None:
        """Reads a part into memory, unless it is there already."""
        if self.memory_parts and part.output in self.memory_parts:
            self._parts.append(self._arrow.Table.from_batches(self.memory_parts.pop(part.output), self._schema))
            return
        with self._arrow.OSFile(part.output.decode("utf-8", "surrogateescape")) as file:
            self._parts.append(self._arrow.ipc.open_file(file).read_all())

    def write(self, blocks: Iterable[bytes], records: int) -> int:
        """Refuses text, which has no place here."""
        raise AssertionError("a table takes rows from files, and no text")

    def commit(
        self, job: Mapping[str, object], identity: bytes | None = None, skipped: Skipped | None = None
    ) -> tuple[bytes, ...]:
        """Returns no paths."""
        return ()

    def abandon(self) -> None:
        """Forgets the rows."""
        self._parts.clear()
        if self.memory_parts:
            self.memory_parts.clear()


class BatchSink(TableSink):
    """Keeps the parts on disk beyond the end of the job, until :meth:`batches` has read them."""

    _folder: OwnedFolder

    def open(self, tmp: bytes) -> WorkDir:
        """Makes a work directory, and one for the parts."""
        self.memory_parts = None  # the rows may exceed the memory
        self._folder = OwnedFolder(tmp)
        return super().open(tmp)

    def take(self, part: TaskResult) -> None:
        """Keeps a part."""
        path = self._folder.file(f"part-{len(self._parts)}")
        try:
            os.link(part.output, path)
        except OSError:  # the file system has no links
            copy_part(part.output, path)
        self._parts.append(path)

    def batches(self) -> Iterator[Any]:
        """Yields the record batches of all parts, once."""
        try:
            for path in self._parts:
                with self._arrow.OSFile(os.fsdecode(path)) as file:
                    os.unlink(path)
                    reader = self._arrow.ipc.open_file(file)
                    yield from map(reader.get_batch, range(reader.num_record_batches))
        finally:
            self._folder.remove()

    def abandon(self) -> None:
        """Removes the parts."""
        if hasattr(self, "_folder"):
            self._folder.remove()
