"""Builds the table for Avro messages, whose columns come from the reader schemas."""

from __future__ import annotations

import json
import os
from typing import Any

from msgspec.structs import replace

from mrcore.base.notes import note
from mrcore.connectors.kafka.avro_resolution import check_stated
from mrcore.connectors.kafka.avro_schema import AvroSchema, common_type
from mrcore.connectors.outages import FIRST_CONTACT_S, Outages
from mrcore.dataflow.readers.message_tables import MessageTable
from mrcore.errors import UsageError, did_you_mean
from mrcore.plan.tables import with_stored_kind
from mrcore.storage.inputs.source_file import read_source

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from mrcore.formats.message_rules import MessageRules
    from mrcore.plan.nodes import Table


def with_reader_schema(rules: MessageRules, reader_schema: Any) -> MessageRules:
    """Returns the rules with the ``reader_schema=`` of :func:`mrcore.read_kafka` applied. Raises if it is invalid."""
    if reader_schema in (None, "writer"):
        return replace(rules, resolution=reader_schema or "inferred")
    if isinstance(reader_schema, os.PathLike) or (
        isinstance(reader_schema, str) and not reader_schema.lstrip().startswith(tuple('{["'))
    ):
        reader_schema = read_source(os.fsencode(reader_schema))
    try:
        schema = AvroSchema(
            json.dumps(json.loads(reader_schema) if isinstance(reader_schema, str | bytes) else reader_schema)
        )
        check_stated(schema)
        schema.for_reading()
    except (ValueError, LookupError, TypeError, AttributeError, RecursionError) as error:
        remedy = "pass a valid Avro schema that defines all its types, as a dict, as JSON or as a path"
        raise UsageError(f"reader_schema= is invalid: {type(error).__name__}: {error}: {remedy}") from None
    return replace(rules, resolution="stated", schemas=(schema.texts,))


class AvroTable(MessageTable):
    """Builds the table for Avro messages.

    Unless the user gives a schema, its columns are the fields in each subject's newest schema and in the schemas of
    sampled messages.
    """

    def _inferred(self, types: Mapping[str, str]) -> Table:
        """Returns a table with the fields of all Avro schemas as columns. ``types`` overrides their types."""
        rules = self._format.rules
        texts = rules.schemas or self._paths.messages.known_schemas(Outages(FIRST_CONTACT_S))
        if rules.resolution == "inferred":
            self._paths.messages.format = self._format._replace(rules=replace(rules, schemas=texts))
        schemas = [AvroSchema(text, referenced) for text, *referenced in texts]
        field_types: dict[str, list[str]] = {}
        for schema in schemas:
            for name, kind in schema.columns():
                field_types.setdefault(name, []).append(kind)
        if unknown := next((name for name in types if name.partition(".")[0] not in field_types), None):
            remedy = did_you_mean(unknown, field_types, "remove it, or state all columns with schema=")
            raise UsageError(f"types= names {unknown!r}, which is not a field of the schemas of {self._name}{remedy}")
        columns = {name: types.get(name) or self._type_of(name, kinds) for name, kinds in field_types.items()}
        # Only a json column has nested fields, so drop the nested fields of all other columns.
        scalar_prefixes = tuple([f"{name}." for name, kind in columns.items() if kind != "json"])
        valid_columns = {name: kind for name, kind in columns.items() if not name.startswith(scalar_prefixes)}
        numbers = dict.fromkeys([number for schema in schemas for number in schema.number_types()])
        floats = [path for path, _ in numbers if (path, "double") not in numbers]
        return with_stored_kind(self._declared_table({**valid_columns, **types}, {}), "float32", floats)

    def _type_of(self, name: str, kinds: Sequence[str]) -> str:
        """Returns the common type of a field across schemas, or ``json``, with a note, if there is none."""
        if (kind := common_type(kinds)) is None:
            type_names = " and ".join(dict.fromkeys(kinds))
            note(f"field {name} is {type_names} in the schemas of {self._name}, so its type is json")
        return kind or "json"
