"""Makes the table of Avro messages, whose columns come from their writers' schemas."""

from __future__ import annotations

import functools

from mrcore.base.notes import note
from mrcore.connectors.kafka.avro import AvroDecoder, schema_id_of
from mrcore.connectors.kafka.avro_schema import common_type
from mrcore.connectors.kafka.source import KafkaSource
from mrcore.connectors.messages.message_input import sample_of
from mrcore.connectors.outages import FIRST_CONTACT_S, Outages
from mrcore.dataflow.readers.message_tables import MessageTable
from mrcore.errors import AuthenticationError, BadRecordError, InputError, UsageError, did_you_mean

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from mrcore.connectors.kafka.avro_schema import AvroSchema
    from mrcore.connectors.kafka.registry import Registry
    from mrcore.connectors.sources import StreamSource
    from mrcore.plan.nodes import Table

SAMPLED_SCHEMAS = 100


class AvroTable(MessageTable):
    """Its columns are the fields of the newest schema of each topic's subject, and those of the sampled messages."""

    def __init__(self, source: StreamSource, registry: Registry, metadata: bool | str) -> None:
        self._decoder = AvroDecoder(registry)
        topics = source.topics if isinstance(source, KafkaSource) else [source.name]
        self._subjects = [f"{topic}-value" for topic in topics]
        super().__init__(source, "avro", self._decoder, metadata, ",")

    def _inferred(self, types: Mapping[str, str]) -> Table:
        schemas = Outages(FIRST_CONTACT_S).retry(self._name, functools.partial(self._schemas, sample_of(self._source)))
        found: dict[str, list[str]] = {}
        for schema in schemas:
            for name, kind in schema.columns():
                found.setdefault(name, []).append(kind)
        if unknown := next((name for name in types if name.partition(".")[0] not in found), None):
            remedy = did_you_mean(unknown, found, "remove it, or state all columns with schema=")
            raise UsageError(f"types= names {unknown!r}, which is no field of the schemas of {self._name}{remedy}")
        columns = {name: types.get(name) or self._type_of(name, kinds) for name, kinds in found.items()}
        self._note_missing_fields(schemas)
        # Only a column of type json has values inside it.
        plain = tuple([f"{name}." for name, kind in columns.items() if kind != "json"])
        kept = {name: kind for name, kind in columns.items() if not name.startswith(plain)}
        return self._stated({**kept, **types}, {})

    def _schemas(self, messages: Sequence[bytes]) -> list[AvroSchema]:
        """Returns those of the subjects, and then those of the messages, newest first."""
        faults = []
        sampled: dict[int, AvroSchema] = {}
        for message in list({message[:5]: message for message in messages}.values())[:SAMPLED_SCHEMAS]:
            try:
                schema_id = schema_id_of(message)
                sampled[schema_id] = self._decoder.parsed(schema_id, self._decoder.registered(schema_id))[0]
            except BadRecordError as error:
                faults.append(str(error))
        newest = []
        for subject in self._subjects:
            try:
                if registered := self._decoder.registry.latest(subject):
                    newest.append(self._decoder.parsed(registered.id, registered)[0])
            except BadRecordError as error:
                faults.append(str(error))
            except AuthenticationError:
                if not sampled:  # else the user may read schemas by ID, which is all that a consumer needs
                    raise
        if schemas := [*newest, *[sampled[schema_id] for schema_id in sorted(sampled, reverse=True)]]:
            return schemas
        if faults:
            raise InputError(f"no Avro schema for the columns: {self._name}: {faults[0]}: check format= and registry=")
        raise InputError(
            f"no messages, and no subject {self._subjects[0]} in {self._decoder.registry.name}: {self._name}: register "
            "the schema, or state the columns with schema="
        )

    def _type_of(self, name: str, kinds: Sequence[str]) -> str:
        if (kind := common_type(kinds)) is None:
            found = " and ".join(dict.fromkeys(kinds))
            note(f"field {name} is {found} in the schemas of {self._name}, so its type is json")
        return kind or "json"

    def _note_missing_fields(self, schemas: Sequence[AvroSchema]) -> None:
        """Tells where a reader's schema would give a value, and we give null."""
        names = [{field["name"] for field in schema.fields()} for schema in schemas]
        for field in schemas[0].fields():
            has_fallback = field.get("default") is not None or field.get("aliases")
            if has_fallback and any(field["name"] not in known for known in names):
                note(
                    f"field {field['name']} is null in older messages of {self._name}, because defaults and aliases "
                    "of Avro are not applied: use fill_null() or coalesce()"
                )
