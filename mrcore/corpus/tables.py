"""Reads and writes documents stored as Parquet or Arrow rows. Filtering record batches preserves the schema."""

from __future__ import annotations

import contextlib
import functools
import itertools
import json
from typing import Any, BinaryIO

import msgspec

from mrcore.base.tuples import NamedTuple
from mrcore.corpus.dictionaries import DictionaryUnifier, dictionary_paths, without_unused_entries
from mrcore.corpus.fields import parts_of
from mrcore.corpus.lines import NO_TEXT, missing_field_hint
from mrcore.corpus.steps import Block, Classify, Decontaminate, Dedup, Quality, Score
from mrcore.engine.scan.parquet_splits import owned_groups
from mrcore.errors import InputError, UsageError, shown
from mrcore.formats.arrow.arrow_ipc import MAGIC, ArrowFile
from mrcore.formats.arrow.arrow_library import import_pyarrow, size_of
from mrcore.formats.arrow.arrow_types import without_views
from mrcore.formats.parquet.parquet_intervals import parquet_writer
from mrcore.formats.parquet.pyarrow_reader import ParquetFile, array_at
from mrcore.formats.row_form import Arrow, Column, Parquet
from mrcore.kernels.corpus.documents import BATCH
from mrcore.storage.inputs.remote_files import object_of, read_at

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterable, Iterator, Sequence

    from mrcore.corpus.job import CorpusJob
    from mrcore.engine.spec import Span
    from mrcore.formats.row_form import RowForm
    from mrcore.kernels.corpus.documents import Documents

BATCH_BYTES = 1 << 20
GROUP_BYTES = 8 << 20
_encode = msgspec.json.Encoder(enc_hook=str, decimal_format="number").encode


class _Arrow:
    """A proxy for pyarrow that imports it on first use."""

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_"):
            raise AttributeError(name)
        import_pyarrow(with_compute=True)
        return vars(self).setdefault(name, getattr(import_pyarrow(), name))


arrow = _Arrow()


class Layout(msgspec.Struct, frozen=True):
    """The properties that an output table inherits from its input.

    Attributes:
        serialized: the serialized Arrow schema.
        kind: the Parquet codec, or ``file`` or ``stream`` for Arrow IPC.
    """

    serialized: bytes
    kind: str

    @property
    def schema(self) -> Any:
        """The deserialized pyarrow schema."""
        return arrow.ipc.read_schema(arrow.py_buffer(self.serialized))


class _ParquetFile(ParquetFile):
    def _open(self, **options: Any) -> Any:
        return super()._open(buffer_size=2 << 20, **options)  # a whole text chunk may not fit in memory

    @property
    def codec(self) -> str:
        """The codec of the first row group's largest column, or zstd if pyarrow cannot write that codec."""
        group = self._file.metadata.row_group(0) if self.row_groups else None
        chunks = [] if group is None else map(group.column, range(group.num_columns))
        name: str = max([(chunk.total_compressed_size, chunk.compression) for chunk in chunks], default=(0, ""))[
            1
        ].lower()
        if name == "uncompressed":
            return "none"
        return name if name in ("snappy", "gzip", "brotli", "lz4") else "zstd"


def open_table(fd: int, path: bytes, form: RowForm) -> tuple[ParquetFile | ArrowFile, Layout]:
    """Returns the reader and the layout of an open file."""
    assert isinstance(form, Parquet | Arrow)
    file = _ParquetFile(fd, path, form) if isinstance(form, Parquet) else ArrowFile(fd, path, form)
    kind = file.codec if isinstance(file, _ParquetFile) else "file" if read_at(fd, len(MAGIC), 0) == MAGIC else "stream"
    return file, Layout(file.schema.serialize().to_pybytes(), kind)


def _plain(schema: Any, *, is_coded: bool) -> Any:
    """Returns the schema without view types. Dictionary types are kept only if ``is_coded``."""
    return arrow.schema([field.with_type(without_views(field.type, is_coded=is_coded)) for field in schema])


def _cast(rows: Any, schema: Any) -> Any:
    """Casts a record batch to a schema, dictionary-encoding columns where the schema requires it."""
    arrays = []
    for array, kind in zip(rows.columns, schema.types, strict=True):
        needs_encoding = arrow.types.is_dictionary(kind) and not arrow.types.is_dictionary(array.type)
        arrays.append(
            array if array.type == kind else (array.dictionary_encode() if needs_encoding else array).cast(kind)
        )
    return arrow.RecordBatch.from_arrays(arrays, schema=schema)


class Fields(NamedTuple):
    """The columns of a table to load into a document batch.

    Attributes:
        texts: the indexes in ``names`` of the columns decoded as texts. The first determines the documents' sizes.
        values: the indexes in ``names`` of the columns loaded as JSON values.
        keys: the names of the text columns that may be integers.
        option: the option that selects the text column, for error messages.
    """

    names: Sequence[str]
    texts: Sequence[int]
    values: Sequence[int]
    keys: Collection[str]
    option: str


class TableReader:
    """Reads the row groups that begin in a span; see :class:`mrcore.corpus.lines.LineReader`.

    Args:
        copying_job: the job, if it writes the rows, so that all their columns are read.
    """

    unit = "row"
    lacks_newline = False

    def __init__(
        self, batch: Documents, fd: int, span: Span, form: RowForm, fields: Fields, copying_job: CorpusJob | None
    ) -> None:
        self._batch = batch
        self._span = span
        self._fd = fd
        self._form = form
        self._fields = fields
        self.frame = 0
        self._file, self.layout = open_table(fd, span.path, form)
        columns = [Column(name, "json") for name in fields.names]
        self._paths = list(map(self._file.path_of, columns))
        self._read = self._file.paths_of(columns) if copying_job is None else [(name,) for name in self._file.types]
        self._added = [] if copying_job is None else _added_fields(copying_job)
        self._rows: Any = None
        self._batches_of: Callable[[Any], Iterator[Any]] = functools.partial(self._file.batches, paths=self._read)
        strings = self.keys(0)
        self._composed = [field for field in fields.texts if fields.names[field] not in strings]
        for name in [fields.names[field] for field in self._composed]:
            self._check_composed(name)

    def _check_composed(self, name: str) -> None:
        """Raises ``InputError`` unless a non-string text field is a list, an integer key or a combination of columns.

        See :mod:`mrcore.corpus.fields`.
        """
        kinds = self._kinds()
        kind = kinds.get(name, "")
        if kind.startswith("list") or (name in self._fields.keys and kind.startswith(("int", "uint"))):
            return
        if not kind and any(self._paths[self._fields.names.index(part)] for part in parts_of(name)):
            return
        remedy = missing_field_hint(name, self.keys(0), self._fields.option)
        raise InputError(f"no column of text {name!r}: {shown(self._span.path)}{remedy}")

    def prefer_native_scan(self, folder: bytes) -> None:
        """Switches to the faster native Parquet scan if the file and its columns allow it.

        Batch boundaries then differ, so the caller's output must not depend on them.
        """
        if not isinstance(self._form, Parquet) or object_of(self._fd) is not None or self._span.size < BATCH_BYTES:
            return
        from mrcore.corpus.native_batches import TYPES, NativeBatches

        names = list(dict.fromkeys([path[0] for path in self._read]))
        if names and all(str(self._file.schema.field(name).type) in TYPES for name in names):
            self._batches_of = NativeBatches(self._file, self._fd, self._span.path, self._form, names, folder).batches

    def check(self, layout: bytes) -> None:
        """Raises ``InputError`` if the file's schema differs from the encoded ``layout`` of the shared output."""
        first = msgspec.msgpack.decode(layout, type=Layout).schema
        for actual, expected in itertools.zip_longest(self._file.schema, first):
            if actual is None or expected is None or not actual.equals(expected):
                problem = (
                    f"cannot combine files with different schemas: {shown(self._span.path)} has {actual}, but the "
                    f"first file has {expected}"
                )
                raise InputError(f"{problem}: give them one schema first, with mrcore convert")

    def batches(self, progress: Callable[[int], None]) -> Iterator[None]:
        """Refills the batch and yields, until all row groups of the span are read."""
        groups = owned_groups(self._file.row_groups, self._span)
        for group in groups:
            self.frame = group.number
            first = group.first_row
            for rows in self._batches_of(group):
                rows = _cast(rows, _plain(rows.schema, is_coded=True))
                count = max(1, min(BATCH, BATCH_BYTES * rows.num_rows // max(1, size_of(rows))))
                for start in range(0, rows.num_rows, count):
                    self._load(rows.slice(start, count), first + start)
                    yield
                    progress(0)
                first += rows.num_rows
            progress((self._span.stop - self._span.start) // len(groups))

    def _load(self, rows: Any, first: int) -> None:
        """Loads a record batch into the document batch. ``first`` is the index of its first row in the file."""
        self._rows = rows
        fields = self._fields
        columns = {}
        for field in [field for field in sorted({*fields.values, *self._composed}) if self._paths[field]]:
            array = array_at(rows, self._paths[field])
            if arrow.types.is_timestamp(array.type):  # UTC with all digits, so the strings sort chronologically
                array = array.cast(arrow.timestamp(array.type.unit)).cast(arrow.string())
            is_plain = arrow.types.is_string(array.type) or arrow.types.is_integer(array.type)
            columns[field] = list(map(_encode if is_plain else _json, array.to_pylist()))
        sizes = [0] * rows.num_rows
        if fields.texts and fields.texts[0] in self._composed:
            names = [fields.names[fields.texts[0]], *parts_of(fields.names[fields.texts[0]])]
            parts = [values for field, values in columns.items() if fields.names[field] in names]
            sizes = [sum(map(len, values)) for values in zip(*parts, strict=True)]
        elif fields.texts:
            sizes = arrow.compute.binary_length(self._text(fields.texts[0])).to_pylist()
        self._batch.load(first, sizes)
        self._batch.columns = columns

    def _text(self, field: int) -> Any:
        return array_at(self._rows, self._paths[field]).cast(arrow.large_binary())

    def decode(self, field: int) -> list[tuple[int, int]]:
        """Loads a column as the batch's texts. Returns the index and fault code of each malformed row."""
        if field < 0:
            return []
        if field in self._composed:
            self._batch.set_texts(field, b"", memoryview(bytes(8 * (self._batch.count + 1))).cast("q"))
            return [(index, NO_TEXT) for index, reason in enumerate(self._batch.reasons) if reason is None]
        array = self._text(field)
        reasons = self._batch.reasons
        _, ends, data = [memoryview(buffer or b"").cast("B") for buffer in array.buffers()]
        faults = self._batch.set_texts(
            field, data, ends[8 * array.offset : 8 * (array.offset + len(array) + 1)].cast("q")
        )
        nulls = enumerate(array.is_null().to_pylist()) if array.null_count else ()
        return faults + [(index, NO_TEXT) for index, is_null in nulls if is_null and reasons[index] is None]

    def place(self, index: int) -> str:
        """Returns the file and row of a record, for an error message."""
        return f"{shown(self._span.path)}, row {self._batch.record(index)[1] + 1}"

    def keys(self, index: int) -> list[str]:
        """Returns the names of the columns that can be texts."""
        return [name for name, kind in self._kinds().items() if kind in ("string", "binary", "null")]

    def _kinds(self) -> dict[str, str]:
        """Returns the type of each column, and of each field inside structs."""
        table = arrow.Table.from_batches([], self._file.schema)  # empty_table() fails at nested extension types
        while any(map(arrow.types.is_struct, table.schema.types)):
            table = table.flatten()
        kinds = [str(without_views(kind)).removeprefix("large_") for kind in table.schema.types]
        return dict(zip(table.column_names, kinds, strict=True))

    def rows(self, *, is_edited: bool = True) -> Any:
        """Returns the current record batch plus the columns added by models, and with edited texts if ``is_edited``."""
        batch = self._batch
        rows = self._rows
        if is_edited and batch.edits:
            buffers = map(arrow.py_buffer, (bytes(batch.offsets), bytes(batch.texts.view[: batch.offsets[-1]])))
            texts = arrow.Array.from_buffers(arrow.large_string(), batch.count, [None, *buffers])
            rows = arrow.RecordBatch.from_struct_array(
                _replace_nested_field(rows.to_struct_array(), self._paths[batch.field], texts)
            )
        for field in self._added:
            values = map(msgspec.json.decode, batch.columns[self._fields.names.index(field.name)])
            rows = rows.append_column(field, arrow.array([_as_type(value, field.type) for value in values], field.type))
        return rows

    def serializer(self) -> Callable[[int], bytes]:
        """Returns a function that serializes the row at an index as a length-prefixed shuffle record."""
        rows = self.rows()
        rows = _cast(rows, _plain(rows.schema, is_coded=False))

        def record_of(index: int) -> bytes:
            data: bytes = rows.take([index]).serialize().to_pybytes()
            return len(data).to_bytes(8) + data

        return record_of


def _json(value: Any) -> bytes:
    return json.dumps(value).encode() if type(value) is float else _encode(value)  # msgspec would lose infinities


def _replace_nested_field(array: Any, path: Sequence[str], values: Any) -> Any:
    """Returns a struct array in which the field at ``path`` is replaced with ``values``."""
    if not path:
        return values.cast(without_views(array.type)).cast(array.type)
    fields = list(array.type)
    children = [
        _replace_nested_field(array.field(index), path[1:], values) if field.name == path[0] else array.field(index)
        for index, field in enumerate(fields)
    ]
    return arrow.StructArray.from_arrays(children, fields=fields, mask=array.is_null() if array.null_count else None)


def _without_enum_values(field: Any, changed_field: str) -> Any:
    """Returns a schema's field without the list of an enum's values, which Polars stores, for the changed field."""
    if field.name == changed_field:
        metadata = {key: value for key, value in (field.metadata or {}).items() if not key.startswith(b"_PL_ENUM")}
        return field if metadata == (field.metadata or {}) else field.with_metadata(metadata)
    if not (arrow.types.is_struct(field.type) and changed_field.startswith(f"{field.name}.")):
        return field
    inner_field = changed_field[len(field.name) + 1 :]
    return field.with_type(arrow.struct([_without_enum_values(member, inner_field) for member in field.type]))


def _added_fields(job: CorpusJob) -> list[Any]:
    """Returns the columns that models add. Numbers are floats, also in lists. Other nested values are JSON text."""
    types = {"float": arrow.float64(), "bool": arrow.bool_(), "floats": arrow.list_(arrow.float64())}
    fields = []
    for step in job.filters:
        if isinstance(step, Classify):
            fields += [arrow.field(name, types.get(kind, arrow.string())) for name, kind in step.new_columns]
        elif isinstance(step, Score) and step.column:
            members = {name: types.get(kind, arrow.string()) for name, kind in step.members or ()}
            fields.append(arrow.field(step.column, arrow.struct(members) if members else arrow.float64()))
    return fields


def _as_type(value: Any, kind: Any) -> Any:
    """Converts a decoded JSON value to the Python value that pyarrow expects for the Arrow type ``kind``."""
    if value is None or arrow.types.is_boolean(kind):
        return value
    if arrow.types.is_struct(kind):
        return {field.name: _as_type(value.get(field.name), field.type) for field in kind}
    if arrow.types.is_list(kind):
        return [_as_type(element, kind.value_type) for element in value]
    if arrow.types.is_floating(kind):
        return None if isinstance(value, dict) else float(value)  # a model whose dicts were all empty
    return value if isinstance(value, str) else json.dumps(value)


def _mark_type(job: CorpusJob) -> Any:
    """Returns the Arrow struct type of the verdict column, with the fields that the job's filters can set."""
    text = arrow.string()
    number = arrow.float64()
    cause = arrow.struct({"file": text, "row": arrow.int64(), "id": text})
    fields = {"keep": arrow.bool_(), "rule": text, "value": number, "limit": number}
    if any(isinstance(step, Dedup) for step in job.filters):
        fields |= {"kept": cause, "copies": arrow.int64()}
    if any(isinstance(step, Dedup) and step.finds_passages for step in job.filters):
        copy = arrow.struct([*cause, ("offset", arrow.int64())])
        fields |= {
            "kept": copy,
            "copy": copy,
            "bytes": arrow.int64(),
            "ranges": arrow.list_(arrow.list_(arrow.int64())),
        }
    if any(isinstance(step, Decontaminate) for step in job.filters):
        fields |= {"example": cause, "match": text}
    if any(isinstance(step, Classify | Block) for step in job.filters):
        fields["label"] = text
    if rules := {name: number for step in job.filters if isinstance(step, Quality) for name, _ in step.rules.limits}:
        fields["statistics"] = arrow.struct(rules)
    return arrow.struct(fields)


def _mark_of(text: bytes) -> dict[str, Any]:
    """Parses a JSON verdict into a dict that fits the Arrow type of the verdict column."""
    mark: dict[str, Any] = json.loads(text)
    if isinstance(mark.get("value"), str):  # the entry of a blocklist
        mark["label"] = mark.pop("value")
    if not isinstance((cause := mark.get("kept") or mark.get("example") or {}).get("id"), str | None):
        cause["id"] = json.dumps(cause["id"])
    return mark


class _Output:
    """Adapts a write function to the file interface that pyarrow needs."""

    closed = False

    def __init__(self, write: Callable[[Any], object]) -> None:
        self.to = write

    def write(self, data: Any) -> None:
        self.to(memoryview(data).cast("B"))

    def close(self) -> None:
        self.closed = True


class TableWriter:
    """Writes a Parquet or Arrow file with the schema and codec of ``layout``.

    With ``is_piece``, it writes one task's share of the file as an Arrow stream, for a later :meth:`append`. An output
    row group never spans two input row groups, so the bytes do not depend on task boundaries.

    Args:
        folder: the directory for a temporary file, which an Arrow file with dictionaries needs.
    """

    def __init__(
        self,
        write: Callable[[Any], object],
        layout: Layout,
        job: CorpusJob,
        folder: bytes,
        *,
        is_piece: bool = False,
    ) -> None:
        self._schema = layout.schema
        if not job.mark and job.changed_field:
            fields = [_without_enum_values(field, job.changed_field) for field in self._schema]
            self._schema = arrow.schema(fields, self._schema.metadata)
        for field in _added_fields(job):
            self._schema = self._schema.append(field)
        if job.mark:
            self._schema = self._schema.append(arrow.field(job.mark, _mark_type(job)))
        self._output = _Output(write)
        kind = "stream" if is_piece else layout.kind
        file = arrow.PythonFile(self._output, mode="w")
        # Readers of Hive partitions reject a column that is both in the directory name and in the file.
        self._partition_column_index = self._schema.get_field_index(job.partition_by) if job.partition_by else -1
        schema = self._schema if self._partition_column_index < 0 else self._schema.remove(self._partition_column_index)
        if self._partition_column_index >= 0 and not schema.names:
            raise UsageError(
                f"cannot partition by {job.partition_by!r}: it is the only column, so the files would be empty: "
                "write the output without partitioning"
            )
        if kind in ("file", "stream"):
            self._file = (arrow.ipc.new_file if kind == "file" else arrow.ipc.new_stream)(file, schema)
        else:
            self._file = parquet_writer(file, schema, {"compression": kind, "write_page_checksum": True})
        self._dictionaries = [] if job.mark else dictionary_paths(self._schema, job.changed_field)
        self._unifier = None
        if kind == "file" and self._dictionaries:
            self._unifier = DictionaryUnifier(_plain(self._schema, is_coded=True), self._dictionaries, folder)
        self._pending_batches: list[Any] = []
        self._bytes = 0
        self._frame = 0

    def add(self, batch: Documents, reader: TableReader, key: str, marks: list[bytes | None] | None) -> int:
        """Writes the rows of a batch, and returns how many."""
        if reader.frame != self._frame:
            self._frame = reader.frame
            self._flush()
        keep_mask = [reason is None for reason in batch.reasons] if marks is None else list(map(bool, marks))
        rows = reader.rows(is_edited=marks is None).filter(arrow.array(keep_mask, arrow.bool_()))
        if marks is not None:
            rows = rows.append_column(
                key, arrow.array(list(map(_mark_of, filter(None, marks))), self._schema.types[-1])
            )
        self._buffer_rows(rows, size_of(rows))
        return int(rows.num_rows)

    def add_shuffled(self, records: Iterable[tuple[bytes, bytes]]) -> int:
        """Writes the rows of a shuffle, and returns how many."""
        schema = _plain(self._schema, is_coded=False)
        data = bytearray()
        count = 0
        for _, piece in records:
            data += piece
            if len(data) == 8 + int.from_bytes(data[:8]):
                rows = arrow.ipc.read_record_batch(arrow.py_buffer(bytes(data[8:])), schema)
                self._buffer_rows(rows, len(data) + 256 * len(schema))
                data = bytearray()
                count = count + 1
        return count

    def _buffer_rows(self, rows: Any, size: int) -> None:
        if rows.num_rows > 0:
            self._pending_batches.append(rows)
        self._bytes += size
        if self._bytes >= GROUP_BYTES:
            self._flush()

    def _flush(self) -> None:
        batches = self._pending_batches
        self._pending_batches = []
        self._bytes = 0
        if not batches:
            return
        rows = arrow.concat_batches(batches)
        if self._dictionaries:
            rows = without_unused_entries(_cast(rows, _plain(self._schema, is_coded=True)), self._dictionaries)
        self._write(_cast(rows, self._schema))

    def _write(self, rows: Any) -> None:
        if self._unifier is None:
            self._write_to_file(rows)
        else:
            self._unifier.add(_cast(rows, _plain(self._schema, is_coded=True)))

    def _write_to_file(self, rows: Any) -> None:
        try:
            self._file.write_batch(
                rows if self._partition_column_index < 0 else rows.remove_column(self._partition_column_index)
            )
        except arrow.ArrowInvalid as error:  # an Arrow file has only one dictionary for a column
            raise InputError(
                f"cannot write the rows in the format of their input: {error}: convert them to Parquet"
            ) from error

    def append(self, piece: BinaryIO) -> None:
        """Appends the rows that a task has written as an Arrow stream."""
        for rows in arrow.ipc.open_stream(piece):
            self._write(rows)

    def close(self) -> None:
        """Writes the buffered rows and the footer."""
        self._flush()
        if self._unifier is not None:
            with contextlib.closing(self._unifier):
                for rows in self._unifier.batches():
                    self._write_to_file(_cast(rows, self._schema))
        self._file.close()

    def abandon(self) -> None:
        """Closes the writer after an error, discarding its output so that pyarrow cannot write a footer later."""
        # len() serves as a write function that discards the data.
        self._output.to = len
        if self._unifier is not None:
            self._unifier.close()
        with contextlib.suppress(Exception):
            self._file.close()
