"""Builds the table for a message source, with columns that are declared or inferred from a sample."""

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
from mrcore.engine.scan.message_rows import lines_of_sample
from mrcore.errors import BadRecordError, InputError, UsageError
from mrcore.formats.csv.csv_dialect import CsvOptions
from mrcore.formats.discovery.paths import MessagePaths, Paths, table_paths
from mrcore.formats.message_rules import HEADER
from mrcore.formats.row_form import Csv
from mrcore.formats.schemas.time_formats import split_type
from mrcore.plan.tables import csv_table, json_table

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping

    from mrcore.connectors.sources import StreamSource
    from mrcore.engine.scan.message_rows import MessageFormat
    from mrcore.plan.nodes import Table

_EXAMPLE = "schema={'ts': int, 'user': str}"


class MessageTable:
    """Builds the dataset for a message source from the validated arguments of :func:`mrcore.read_source`."""

    def __init__(
        self, source: StreamSource, message_format: MessageFormat, key_types: Mapping[str, str], delimiter: str
    ) -> None:
        self._source = source
        self._name = ", ".join(source.inputs)
        self._format = message_format
        self._key_types = key_types
        self._delimiter = delimiter
        self._paths = MessagePaths(source.inputs)
        self._paths.messages = MessageInput(source, self._format)
        self._paths.reader = "table"

    def dataset(self, schema: Any, types: Any, *, follow: bool) -> Dataset[dict[str, Any]]:
        """Returns the dataset of the messages.

        For a stream with inferred columns, it may be a ``Deferred`` proxy, which is planned once the state is known.
        """
        declared_types = {**self._key_types, **({} if types is None else types_translated(types))}
        declared_schema = schema if isinstance(schema, str | bytes | os.PathLike | None) else types_translated(schema)
        if self._format.name == "text" and declared_schema is not None:
            raise UsageError(
                "format='text' always gives a single column, named 'value': remove schema=, or use another format"
            )
        if self._format.name == "csv" and declared_schema is None:
            raise UsageError(f"CSV messages have no header: {self._name}: name their columns, as in {_EXAMPLE}")
        build_table = functools.partial(self._table, declared_schema, declared_types)
        if not follow:
            return Dataset(build_table())
        from mrcore.dataflow.readers.followed_tables import InferredTable, followed

        self._paths.is_followed = True
        rules = self._format.rules
        options = filter(None, [rules.key_format, rules.tombstones, rules.schemas])
        arguments = repr([*sorted(declared_types.items()), *rules.metadata, *options])
        if declared_schema is None and self._format.name != "text":
            return InferredTable(self._paths, build_table, "jsonl", declared_types, arguments).deferred()
        table = build_table()
        return followed(table, {column.name: column.type for column in table.columns}, arguments)

    def _table(self, schema: Any, types: Mapping[str, str]) -> Table:
        """Builds the table: the columns of the message value, plus key, metadata, header and tombstone columns."""
        rules = self._format.rules
        default_types = {
            name: self._source.metadata_columns.get(source_name, "string") for name, source_name in rules.metadata
        }
        added = {name: types.get(name) or default_types.get(name, "bool") for name in rules.added}
        value_types = {name: kind for name, kind in types.items() if name not in added}
        if self._format.name == "text":
            schema = {"value": value_types.pop("value", "string")}
        table = self._inferred(value_types) if schema is None else self._declared_table(schema, value_types)
        names = [column.name for column in table.columns]
        if conflict := next((name for name in names if name in added and name not in rules.key_columns), None):
            problem = f"the messages have a column {conflict!r}, which"
            if dict(rules.metadata).get(conflict, HEADER).startswith(HEADER):
                option = "tombstones=" if conflict == rules.tombstones else "headers="
                raise UsageError(f"{problem} {option} adds too: {self._name}: give the added column another name")
            remedy = "give the added columns a prefix, as with metadata='kafka_'"
            raise UsageError(f"{problem} metadata=True adds too: {self._name}: {remedy}")
        if added:
            table = self._with_added(table, added)
        if isinstance(table.form, Csv):
            names = [f"{name} of the value" if name in added else name for name in names]
            table = replace(table, form=replace(table.form, names=(*names, *added)))
        return replace(table, paths=self._paths, size=None)

    def _with_added(self, table: Table, added: Mapping[str, str]) -> Table:
        """Returns the table with the ``added`` columns.

        A key column replaces the value's column of the same name. A dot in a name, as in a header's, does not denote a
        nested field.
        """
        columns = {column.name: column for column in table.columns}
        form: Any = table.form
        formats = {name: time_format for name, time_format in form.formats if name not in added}
        for name, kind in added.items():
            (column,) = self._declared_table({"added": kind}, {}).columns
            columns[name] = replace(column, name=name, path=(name,) if column.path else ())
            if time_format := split_type(kind)[1]:
                formats[name] = time_format
        return replace(table, columns=tuple(columns.values()), form=replace(form, formats=tuple(formats.items())))

    def _declared_table(self, schema: Any, types: Mapping[str, str]) -> Table:
        """Returns a table with the columns of a declared schema, without reading any messages."""
        if self._format.name not in ("csv", "text"):
            return json_table(Paths(), types, True, schema, may_grow=True)
        delimiter = self._delimiter if self._format.name == "csv" else ","
        options = CsvOptions(delimiter=delimiter, header=False, detect=False)
        return csv_table(Paths(), options, types, True, schema, may_grow=True)

    def _inferred(self, types: Mapping[str, str]) -> Table:
        """Returns a table whose columns are inferred from sampled messages, through a temporary JSON lines file."""
        values = sample_of(self._source)
        try:
            lines = Outages(FIRST_CONTACT_S).retry(self._name, lambda: lines_of_sample(values, self._format))
        except BadRecordError as error:
            remedy = "set format= to 'csv', 'text' or 'avro', or pass a function as decode="
            raise InputError(
                f"none of the sampled messages can be parsed as a row: {self._name}: {error}: {remedy}"
            ) from None
        if not lines:
            raise InputError(
                f"no messages to infer the columns from: {self._name}: declare the columns, as in {_EXAMPLE}"
            )
        with tempfile.NamedTemporaryFile(suffix=".jsonl") as file:
            file.write(b"\n".join([*lines, b""]))
            file.flush()
            try:
                with rewritten_notes(lambda text: text.replace(file.name, self._name)):
                    return json_table(table_paths([file.name], all_files=True), types, True, may_grow=True)
            except (InputError, UsageError) as error:
                raise type(error)(str(error).replace(file.name, self._name)) from None
