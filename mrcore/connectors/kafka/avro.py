"""Decodes Avro in Confluent's wire format: a zero byte, the schema's ID in four bytes, and one value."""

from __future__ import annotations

import functools
import importlib
import io
from typing import Any

from mrcore.base.extras import install_advice
from mrcore.base.findings import report
from mrcore.connectors.kafka.avro_resolution import Resolution
from mrcore.connectors.kafka.avro_schema import VALUE, AvroSchema
from mrcore.connectors.kafka.avro_values import READERS
from mrcore.engine.scan.missing_fields import INCOMPLETE_ROWS, listed_keys, note_of
from mrcore.errors import AuthenticationError, BadRecordError, InputError, MrcoreError, UsageError, shown
from mrcore.formats.message_rules import MessageRules

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Mapping, Sequence

    from mrcore.connectors.kafka.registry import Registered, Registry

    Read = Callable[[bytes], dict[str, Any]]

HEADER_BYTES = 5
CACHED_SCHEMAS = 1000
SAMPLED_SCHEMAS = 100


def _fastavro() -> Any:
    """Imports and returns fastavro, with mrcore's logical types registered. Raises UsageError if it is missing."""
    try:
        fastavro = importlib.import_module("fastavro")
    except ImportError:
        raise UsageError(f"format='avro' needs the package fastavro: {install_advice('kafka')}") from None
    importlib.import_module("fastavro.read").LOGICAL_READERS.update(READERS)
    return fastavro


def schema_id_of(message: bytes) -> int:
    """Returns the ID in a message's header, or raises BadRecordError."""
    if message[:1] not in (b"", b"\0"):
        raise BadRecordError(f"a message that begins with byte {message[0]}, and not 0 as Avro of a registry does")
    if len(message) < HEADER_BYTES:
        raise BadRecordError("a message that is too short for the ID of a schema")
    return int.from_bytes(message[1:HEADER_BYTES])


class AvroDecoder:
    """A picklable callable that decodes an Avro message into a row.

    Args:
        subjects: the schema registry subjects of the messages' topics.

    Raises:
        UsageError: fastavro is missing.
    """

    def __init__(self, registry: Registry, subjects: Sequence[str] = ()) -> None:
        _fastavro()
        self.registry = registry
        self._subjects = subjects
        self._types: Mapping[str, str] = {}
        self._rules = MessageRules()
        self._noted = set[str]()
        self._requires_fields = False
        self._readers: dict[bytes, Read] = {}  # by header

    def __repr__(self) -> str:
        return f"AvroDecoder({self.registry!r})"

    def __getstate__(self) -> dict[str, Any]:
        return vars(self) | {"_readers": {}}

    def for_columns(
        self,
        types: Mapping[str, str],
        rules: MessageRules,
        noted: set[str] | None = None,
        *,
        requires_fields: bool = False,
    ) -> AvroDecoder:
        """Returns a decoder that resolves messages against the reader's schemas, given the columns that are read.

        Args:
            noted: receives the columns that the decoder names in a note.
            requires_fields: whether the caller refuses rows that lack a column, so that no note is needed.
        """
        decoder = AvroDecoder(self.registry)
        decoder._types = {name: kind for name, kind in types.items() if name not in rules.added}
        decoder._rules = rules
        decoder._noted = set() if noted is None else noted
        decoder._requires_fields = requires_fields
        return decoder

    def key_of(self, key: bytes) -> Any:
        """Decodes a message key. Returns its fields, or its value if it is not a record."""
        fields = self(key)
        return fields[VALUE] if fields.keys() == {VALUE} else fields

    def __call__(self, message: bytes) -> dict[str, Any]:
        """Decodes a message into a row.

        Raises BadRecordError for a malformed message, and the errors of :meth:`Registry.by_id`.
        """
        return (self._readers.get(message[:HEADER_BYTES]) or self._new_reader(message))(message)

    def _new_reader(self, message: bytes) -> Read:
        """Builds, caches and returns the decoding function for the schema ID in a message's header."""
        schema_id = schema_id_of(message)
        registered = self.registered(schema_id)  # an unknown ID is not cached: the next schema may get it
        try:
            read = self.parsed(schema_id, registered)[1]
        except BadRecordError as error:
            read = _failing_reader(str(error))
        if len(self._readers) >= CACHED_SCHEMAS:
            del self._readers[next(iter(self._readers))]
        self._readers[message[:HEADER_BYTES]] = read
        return read

    def registered(self, schema_id: int) -> Registered:
        """Returns the schema with an ID, or raises BadRecordError."""
        if (schema := self.registry.by_id(schema_id)) is None:
            raise BadRecordError(f"a message with the schema ID {schema_id}, which {self.registry.name} does not have")
        return schema

    def parsed(self, schema_id: int, registered: Registered) -> tuple[AvroSchema, Read]:
        """Returns a parsed schema and the function that decodes its messages.

        Raises BadRecordError if the schema is not valid Avro.
        """
        if registered.schema_type not in (None, "AVRO"):
            kind = shown(str(registered.schema_type)[:20])
            raise BadRecordError(f"a message whose schema {schema_id} is {kind} and not AVRO, so it needs decode=")
        referenced = self.registry.referenced(registered)
        _fastavro()  # outside the try block: a missing package does not make the message malformed
        try:
            schema = AvroSchema(registered.schema, referenced)
            return schema, self._build_resolving_reader(schema_id, schema)
        except MemoryError:
            raise
        except Exception as error:
            reason = shown(f"{type(error).__name__}: {error}"[:200])
            raise BadRecordError(f"a message whose schema {schema_id} is invalid ({reason})") from None

    def _build_resolving_reader(self, schema_id: int, schema: AvroSchema) -> Read:
        """Returns a function that decodes messages with a writer's schema, and reports the columns that they lack."""
        types = self._types
        promoted = {name for name, kind in schema.columns() if {kind, types.get(name)} == {"string", "binary"}}
        resolution = None
        if self._rules.resolution != "writer":
            readers = [AvroSchema(text, referenced) for text, *referenced in self._rules.schemas]
            written = [name for name, _ in schema.columns()]  # before the resolution changes the schema
            is_stated = self._rules.resolution == "stated"
            resolution = Resolution(schema, readers, types, is_stated=is_stated, requires_fields=self._requires_fields)
            promoted |= {name for name in resolution.filled if types[name] in ("string", "binary")}
            if resolution.nulls and not self._requires_fields:
                self._note_nulls(resolution.nulls, schema_id, written)
        read = _reader_of(schema_id, schema, _fastavro().parse_schema(schema.for_reading()))
        if resolution is not None and resolution.kept_nulls:
            read = _counting(read, resolution.kept_nulls, resolution.nulls - resolution.kept_nulls)
        return _promoting(read, {name: types[name] for name in sorted(promoted)})

    def _note_nulls(self, fields: Collection[str], schema_id: int, written: Sequence[str]) -> None:
        """Writes the note for fields that a schema lacks, given the fields that it has."""
        prefixes = tuple([f"{name}." for name in fields])
        self._noted.update([column for column in self._types if f"{column}.".startswith(prefixes)])
        parents = {name.rpartition(".")[0] for name in fields}
        siblings = [name for name in written if name.rpartition(".")[0] in parents]
        contents = listed_keys(sorted(siblings, key=self._types.__contains__)) or "no fields there"
        advice = "reader_schema= can state other defaults, and require_fields=True refuses such messages"
        report(note_of(fields, advice, is_avro=True), 0, f"schema {schema_id} has {contents}")

    def known_schemas(self, name: str, messages: Sequence[bytes]) -> list[AvroSchema]:
        """Returns the latest schema of each subject, then the schemas of the sampled messages, newest first."""
        faults = []
        sampled: dict[int, AvroSchema] = {}
        for message in list({message[:5]: message for message in messages}.values())[:SAMPLED_SCHEMAS]:
            try:
                schema_id = schema_id_of(message)
                sampled[schema_id] = self.parsed(schema_id, self.registered(schema_id))[0]
            except BadRecordError as error:
                faults.append(str(error))
        newest = []
        for subject in self._subjects:
            try:
                if registered := self.registry.latest(subject):
                    newest.append(self.parsed(registered.id, registered)[0])
            except BadRecordError as error:
                faults.append(str(error))
            except AuthenticationError:
                if not sampled:  # otherwise the user can read schemas by ID, which is all that a consumer needs
                    raise
        if schemas := [*newest, *[sampled[schema_id] for schema_id in sorted(sampled, reverse=True)]]:
            return schemas
        if faults:
            raise InputError(f"no Avro schema for the columns: {name}: {faults[0]}: check format= and registry=")
        raise InputError(
            f"cannot infer the columns: there are no messages, and no subject {self._subjects[0]} in "
            f"{self.registry.name}: {name}: register the schema, or state the columns with schema="
        )


def _failing_reader(reason: str) -> Read:
    """Returns a decoding function that raises BadRecordError with ``reason`` for every message."""

    def refuse(message: bytes) -> dict[str, Any]:
        raise BadRecordError(reason)

    return refuse


def _counting(read: Read, kept_nulls: Collection[str], omitted: Collection[str]) -> Read:
    """Wraps a decoding function to count the incomplete rows that the row parser does not see as such.

    These have the record of a field in ``kept_nulls``, and not that of a field that rows lack (``omitted``).
    """
    kept_records = {tuple(name.split(".")[:-1]) for name in kept_nulls}
    omitted_records = {tuple(name.split(".")[:-1]) for name in omitted}

    def has_any(row: dict[str, Any], paths: Collection[tuple[str, ...]]) -> bool:
        for path in paths:
            value: object = row
            for key in path:
                value = value.get(key) if isinstance(value, dict) else None
            if value is not None:
                return True
        return False

    def count(message: bytes) -> dict[str, Any]:
        row = read(message)
        if has_any(row, kept_records) and not has_any(row, omitted_records):
            report(INCOMPLETE_ROWS)
        return row

    return count


def _promoting(read: Read, column_types: Mapping[str, str]) -> Read:
    """Wraps a decoding function to convert between strings and bytes as in Avro's type promotion.

    ``column_types`` gives the target type of each column to convert.
    """

    def promote(message: bytes) -> dict[str, Any]:
        row = read(message)
        for name, kind in column_types.items():
            *outer, key = name.split(".")
            record = functools.reduce(lambda record, field: record.get(field) or {}, outer, row)
            value = record.get(key)
            if kind == "binary" and isinstance(value, str):
                record[key] = value.encode()
            elif kind == "string" and isinstance(value, bytes):
                try:
                    record[key] = value.decode()
                except UnicodeDecodeError:
                    raise BadRecordError(f"bytes that are not UTF-8 for the string column {name}") from None
        return row

    return promote if column_types else read


def _reader_of(schema_id: int, schema: AvroSchema, parsed: Any) -> Read:
    """Returns a function that decodes a message with one schema into a row, or raises BadRecordError."""
    if schema.is_bytes:  # Confluent's serializers write these without a length
        return lambda message: {VALUE: message[HEADER_BYTES:]}
    read_value = _fastavro().schemaless_reader
    is_record = schema.is_record

    def read(message: bytes) -> dict[str, Any]:
        # BytesIO never allocates more than its content, whatever length a message declares.
        body = io.BytesIO(message[HEADER_BYTES:])
        try:
            value = read_value(body, parsed)
        except MrcoreError, MemoryError:
            raise
        except EOFError, StopIteration:
            raise BadRecordError(f"a message that is too short for its schema {schema_id}") from None
        except Exception as error:
            reason = "no such branch of a union or symbol of an enum" if isinstance(error, IndexError) else str(error)
            raise BadRecordError(
                f"a message that does not fit its schema {schema_id} ({shown(reason[:200])})"
            ) from None
        if rest := body.read():
            raise BadRecordError(f"a message that is longer than its schema {schema_id} says, by {len(rest):,} B")
        return (value or {}) if is_record else {VALUE: value}

    return read
