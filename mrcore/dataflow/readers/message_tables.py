"""Makes the table of a source of messages: its columns are stated, or inferred from a sample."""

from __future__ import annotations

import functools
import os
import tempfile
from typing import Any

from msgspec.structs import replace

from mrcore.base.notes import rewritten_notes
from mrcore.connectors.messages.message_input import MessageInput, sample_of
from mrcore.connectors.outages import FIRST_CONTACT_S, Outages
from mrcore.dataflow.dataset import Dataset
from mrcore.dataflow.readers.reader_arguments import types_translated
from mrcore.engine.scan.message_rows import MessageFormat, lines_of_sample
from mrcore.errors import BadRecordError, InputError, UsageError
from mrcore.formats.csv.csv_dialect import CsvOptions
from mrcore.formats.discovery.paths import MessagePaths, Paths, table_paths
from mrcore.formats.row_form import Csv
from mrcore.plan.tables import csv_table, json_table

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from mrcore.connectors.sources import StreamSource
    from mrcore.plan.nodes import Table

_EXAMPLE = "schema={'ts': int, 'user': str}"


class MessageTable:
    """The arguments are those of :func:`mrcore.read_source`, after their checks."""

    def __init__(
        self,
        source: StreamSource,
        format_name: str,
        decode: Callable[[bytes], Any] | None,
        metadata: bool | str,
        delimiter: str,
    ) -> None:
        prefix = metadata if isinstance(metadata, str) else ""
        added = tuple([(prefix + name, name) for name in source.metadata_columns] if metadata else [])
        self._source = source
        self._name = ", ".join(source.inputs)
        self._format = MessageFormat(format_name, decode, added)
        self._delimiter = delimiter
        self._paths = MessagePaths(source.inputs)
        self._paths.messages = MessageInput(source, self._format)
        self._paths.reader = "table"

    def dataset(self, schema: Any, types: Any, *, follow: bool) -> Dataset[dict[str, Any]]:
        """Returns the dataset, or for a stream with inferred columns what stands in for it."""
        stated = {} if types is None else types_translated(types)
        given = schema if isinstance(schema, str | bytes | os.PathLike | None) else types_translated(schema)
        if self._format.name == "text" and given is not None:
            raise UsageError("format='text' has the one column value: remove schema=, or use another format")
        if self._format.name == "csv" and given is None:
            raise UsageError(f"messages of CSV have no header: {self._name}: name their columns, as in {_EXAMPLE}")
        make = functools.partial(self._table, given, stated)
        if not follow:
            return Dataset(make())
        from mrcore.dataflow.readers.followed_tables import InferredTable, followed

        self._paths.is_followed = True
        arguments = repr([*sorted(stated.items()), *self._format.metadata])
        if given is None and self._format.name != "text":
            return InferredTable(self._paths, make, "jsonl", stated, arguments).deferred()
        table = make()
        return followed(table, {column.name: column.type for column in table.columns}, arguments)

    def _table(self, schema: Any, types: Mapping[str, str]) -> Table:
        added = {name: types.get(name, self._source.metadata_columns[own]) for name, own in self._format.metadata}
        own_types = {name: kind for name, kind in types.items() if name not in added}
        if self._format.name == "text":
            schema = {"value": own_types.pop("value", "string")}
        table = self._inferred(own_types) if schema is None else self._stated(schema, own_types)
        if taken := next((column.name for column in table.columns if column.name in added), None):
            raise UsageError(
                f"the messages have a column {taken!r}, which metadata=True adds too: {self._name}: give the added "
                "columns a prefix, as with metadata='kafka_'"
            )
        if added:
            table = replace(table, columns=(*table.columns, *self._stated(added, {}).columns))
        if isinstance(table.form, Csv):
            table = replace(table, form=replace(table.form, names=tuple([column.name for column in table.columns])))
        return replace(table, paths=self._paths, size=None)

    def _stated(self, schema: Any, types: Mapping[str, str]) -> Table:
        if self._format.name not in ("csv", "text"):
            return json_table(Paths(), types, True, schema, may_grow=True)
        delimiter = self._delimiter if self._format.name == "csv" else ","
        options = CsvOptions(delimiter=delimiter, header=False, detect=False)
        return csv_table(Paths(), options, types, True, schema, may_grow=True)

    def _inferred(self, types: Mapping[str, str]) -> Table:
        values = sample_of(self._source)
        try:
            lines = Outages(FIRST_CONTACT_S).retry(self._name, lambda: lines_of_sample(values, self._format))
        except BadRecordError as error:
            remedy = "set format= to 'csv', 'text' or 'avro', or pass a function as decode="
            raise InputError(f"no sampled message is a row: {self._name}: {error}: {remedy}") from None
        if not lines:
            raise InputError(f"no messages to infer the columns from: {self._name}: state them, as in {_EXAMPLE}")
        with tempfile.NamedTemporaryFile(suffix=".jsonl") as file:
            file.write(b"\n".join([*lines, b""]))
            file.flush()
            try:
                with rewritten_notes(lambda text: text.replace(file.name, self._name)):
                    return json_table(table_paths([file.name], all_files=True), types, True, may_grow=True)
            except (InputError, UsageError) as error:
                raise type(error)(str(error).replace(file.name, self._name)) from None
