"""Makes the table of Avro messages, whose columns come from the reader's schemas."""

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


def with_reader_schema(rules: MessageRules, given: Any) -> MessageRules:
    """Returns rules with ``reader_schema=`` of :func:`mrcore.read_kafka`, or raises UsageError."""
    if given in (None, "writer"):
        return replace(rules, resolution=given or "inferred")
    if isinstance(given, os.PathLike) or (isinstance(given, str) and not given.lstrip().startswith(tuple('{["'))):
        given = read_source(os.fsencode(given))
    try:
        schema = AvroSchema(json.dumps(json.loads(given) if isinstance(given, str | bytes) else given))
        check_stated(schema)
        schema.for_reading()
    except (ValueError, LookupError, TypeError, AttributeError, RecursionError) as error:
        remedy = "pass a valid Avro schema that defines all its types, as a dict, as JSON or as a path"
        raise UsageError(f"reader_schema= is invalid: {type(error).__name__}: {error}: {remedy}") from None
    return replace(rules, resolution="stated", schemas=(schema.texts,))


class AvroTable(MessageTable):
    """Unless a schema is stated, its columns are the fields of each subject's newest schema and of sampled messages."""

    def _inferred(self, types: Mapping[str, str]) -> Table:
        rules = self._format.rules
        texts = rules.schemas or self._paths.messages.known_schemas(Outages(FIRST_CONTACT_S))
        if rules.resolution == "inferred":
            self._paths.messages.format = self._format._replace(rules=replace(rules, schemas=texts))
        schemas = [AvroSchema(text, referenced) for text, *referenced in texts]
        found: dict[str, list[str]] = {}
        for schema in schemas:
            for name, kind in schema.columns():
                found.setdefault(name, []).append(kind)
        if unknown := next((name for name in types if name.partition(".")[0] not in found), None):
            remedy = did_you_mean(unknown, found, "remove it, or state all columns with schema=")
            raise UsageError(f"types= names {unknown!r}, which is no field of the schemas of {self._name}{remedy}")
        columns = {name: types.get(name) or self._type_of(name, kinds) for name, kinds in found.items()}
        # Only a column of type json has values inside it.
        plain = tuple([f"{name}." for name, kind in columns.items() if kind != "json"])
        kept = {name: kind for name, kind in columns.items() if not name.startswith(plain)}
        numbers = dict.fromkeys([number for schema in schemas for number in schema.number_types()])
        floats = [path for path, _ in numbers if (path, "double") not in numbers]
        return with_stored_kind(self._stated({**kept, **types}, {}), "float32", floats)

    def _type_of(self, name: str, kinds: Sequence[str]) -> str:
        if (kind := common_type(kinds)) is None:
            found = " and ".join(dict.fromkeys(kinds))
            note(f"field {name} is {found} in the schemas of {self._name}, so its type is json")
        return kind or "json"
