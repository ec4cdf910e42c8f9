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
    """The arguments are those of :func:`mrcore.read_source`, after their checks."""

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
        """Returns the dataset, or for a stream with inferred columns what stands in for it."""
        stated = {**self._key_types, **({} if types is None else types_translated(types))}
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
        rules = self._format.rules
        options = filter(None, [rules.key_format, rules.tombstones, rules.schemas])
        arguments = repr([*sorted(stated.items()), *rules.metadata, *options])
        if given is None and self._format.name != "text":
            return InferredTable(self._paths, make, "jsonl", stated, arguments).deferred()
        table = make()
        return followed(table, {column.name: column.type for column in table.columns}, arguments)

    def _table(self, schema: Any, types: Mapping[str, str]) -> Table:
        rules = self._format.rules
        usual = {name: self._source.metadata_columns.get(own, "string") for name, own in rules.metadata}
        added = {name: types.get(name) or usual.get(name, "bool") for name in rules.added}
        own_types = {name: kind for name, kind in types.items() if name not in added}
        if self._format.name == "text":
            schema = {"value": own_types.pop("value", "string")}
        table = self._inferred(own_types) if schema is None else self._stated(schema, own_types)
        names = [column.name for column in table.columns]
        if taken := next((name for name in names if name in added and name not in rules.key_columns), None):
            what = f"the messages have a column {taken!r}, which"
            if dict(rules.metadata).get(taken, HEADER).startswith(HEADER):
                option = "tombstones=" if taken == rules.tombstones else "headers="
                raise UsageError(f"{what} {option} adds too: {self._name}: give the added column another name")
            remedy = "give the added columns a prefix, as with metadata='kafka_'"
            raise UsageError(f"{what} metadata=True adds too: {self._name}: {remedy}")
        if added:
            table = self._with_added(table, added)
        if isinstance(table.form, Csv):
            names = [f"{name} of the value" if name in added else name for name in names]
            table = replace(table, form=replace(table.form, names=(*names, *added)))
        return replace(table, paths=self._paths, size=None)

    def _with_added(self, table: Table, added: Mapping[str, str]) -> Table:
        """A column of the key takes the place of the value's column. A dot, as in a header's name, is no path."""
        columns = {column.name: column for column in table.columns}
        form: Any = table.form
        formats = {name: text for name, text in form.formats if name not in added}
        for name, kind in added.items():
            (column,) = self._stated({"added": kind}, {}).columns
            columns[name] = replace(column, name=name, path=(name,) if column.path else ())
            if text := split_type(kind)[1]:
                formats[name] = text
        return replace(table, columns=tuple(columns.values()), form=replace(form, formats=tuple(formats.items())))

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
