"""Sinks that collect a job's rows as an in-memory pyarrow table, or as files to be read batch by batch."""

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
from mrcore.runtime.sinks.base import NonResumableSink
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

QUIET_OBJECT_ROWS_MAX = 1_000_000  # building a table from more Python rows than this takes seconds, and shows a note


def table_end(rows: Node, columns: Sequence[Column], *, plain_types: bool) -> Write | None:
    """Returns the plan node that writes rows to a :class:`TableSink`.

    Returns None if pyarrow has to infer the column types from Python objects instead.

    ``rows`` is the result of :func:`mrcore.plan.typed_outputs.with_numbers`. Timestamps get no time zone, because a
    zone would change the Python values that they convert to.
    """
    object_columns = [
        column for column in columns if column.type not in PLAIN_TYPES or column.unseen or not column.name
    ]
    schema = schema_of(rows) or NO_COLUMNS
    untyped = [
        column
        for column in object_columns
        if schema.logical_type(column.name).unit != TIMEDELTA and not has_own_type(column)
    ]
    are_inferred = any(column.type not in WIDE_TYPES for column in untyped)
    if (plain_types and object_columns) or any(column.unseen or not column.name for column in untyped):
        return None
    projection = Select(rows, tuple([(column.name, Col(column.name)) for column in columns]))
    columns = [
        replace(column, arrow=PLAIN) if plain_types or column.type == "timestamp" else column for column in columns
    ]
    write = with_output_types(Write(projection, "arrow", True, None, tuple(columns)))
    if are_inferred:
        write = replace(write, input=projection, columns=tuple(map(_as_inferred, columns, write.columns)))
    if any(column.type == "json" and not has_own_type(column) for column in write.columns):
        return None
    # The planner does this too, and the sink must expect the types that the tasks write.
    write = with_output_types(write)
    frame_columns = [replace(column, arrow=column.arrow.replace(STORED, FOR_FRAME)) for column in write.columns]
    return replace(write, columns=tuple(frame_columns))


def table_of_objects(rows: Sequence[Any], columns: Sequence[Column]) -> Any:
    """Builds a pyarrow table from Python rows, for when :func:`table_end` returns None; warns if there are many."""
    if len(rows) > QUIET_OBJECT_ROWS_MAX:
        names = [column.name for column in columns if column.type not in PLAIN_TYPES or column.unseen]
        note(
            "the table was built of Python objects, which is many times slower, because the types of "
            f"{', '.join(map(repr, names)) or 'its columns'} are not known in advance: drop these columns, or call "
            "write_parquet() and read the file"
        )
    return table_of(rows, columns)


def _as_inferred(column: Column, typed: Column) -> Column:
    """Returns ``column`` with the Arrow type that pyarrow would infer from its Python values.

    ``typed`` is the same column with its exact type. A table uses inferred types if one of its nested columns was
    computed by a step or read from JSON files.
    """
    if column.type != "json":
        return replace(column, arrow="" if column.type in WIDE_TYPES else PLAIN)
    return replace(column, arrow=name_of(inferred_type(output_type(typed)), "") if has_own_type(typed) else "")


class TableSink(NonResumableSink):
    """A sink that concatenates ordered parts, Arrow files or in-memory record batches, into a pyarrow table.

    Args:
        columns: the columns of the rows.

    Attributes:
        memory_parts: the record batches of tasks that ran in this process, until :meth:`take` collects them; None if
            tasks must write files.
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
        """Returns a new work directory."""
        return temporary(tmp)

    def take(self, part: TaskResult) -> None:
        """Appends a part to the table, reading its Arrow file unless its batches are already in memory."""
        if self.memory_parts and part.output in self.memory_parts:
            self._parts.append(self._arrow.Table.from_batches(self.memory_parts.pop(part.output), self._schema))
            return
        with self._arrow.OSFile(part.output.decode("utf-8", "surrogateescape")) as file:
            self._parts.append(self._arrow.ipc.open_file(file).read_all())

    def write(self, blocks: Iterable[bytes], records: int) -> int:
        """Raises AssertionError, because a table sink does not accept text."""
        raise AssertionError("a table sink expects rows in Arrow parts, but got text")

    def commit(
        self, job: Mapping[str, object], identity: bytes | None = None, skipped: Skipped | None = None
    ) -> tuple[bytes, ...]:
        """Returns no paths."""
        return ()

    def abandon(self) -> None:
        """Discards the collected rows."""
        self._parts.clear()
        if self.memory_parts:
            self.memory_parts.clear()


class BatchSink(TableSink):
    """Keeps the parts on disk beyond the end of the job, until :meth:`batches` has read them."""

    _folder: OwnedFolder

    def open(self, tmp: bytes) -> WorkDir:
        """Creates a directory for the parts that outlives the job, and returns a new work directory."""
        self.memory_parts = None  # the rows may exceed the memory
        self._folder = OwnedFolder(tmp)
        return super().open(tmp)

    def take(self, part: TaskResult) -> None:
        """Saves a part for :meth:`batches`, by hard link or copy."""
        path = self._folder.file(f"part-{len(self._parts)}")
        try:
            os.link(part.output, path)
        except OSError:  # the file system has no links
            copy_part(part.output, path)
        self._parts.append(path)

    def batches(self) -> Iterator[Any]:
        """Yields the record batches of all parts and deletes their files, so it can be called only once."""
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
