"""Decodes Avro in Confluent's wire format: a zero byte, the schema's ID in four bytes, and one value."""

from __future__ import annotations

import functools
import importlib
import io
from typing import Any

from mrcore.base.extras import install_advice
from mrcore.base.findings import Kind, report
from mrcore.connectors.kafka.avro_resolution import Resolution
from mrcore.connectors.kafka.avro_schema import VALUE, AvroSchema
from mrcore.connectors.kafka.avro_values import READERS
from mrcore.errors import AuthenticationError, BadRecordError, InputError, MrcoreError, UsageError, shown
from mrcore.formats.message_rules import MessageRules

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from mrcore.connectors.kafka.registry import Registered, Registry

    Read = Callable[[bytes], dict[str, Any]]

HEADER_BYTES = 5
CACHED_SCHEMAS = 1000
SAMPLED_SCHEMAS = 100


def _fastavro() -> Any:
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
    """Returns the row of a message when it is called. It is picklable.

    Args:
        subjects: those of the messages' topics.

    Raises:
        UsageError: fastavro is missing.
    """

    def __init__(self, registry: Registry, subjects: Sequence[str] = ()) -> None:
        _fastavro()
        self.registry = registry
        self._subjects = subjects
        self._types: Mapping[str, str] = {}
        self._rules = MessageRules()
        self._readers: dict[bytes, Read] = {}  # by header

    def __repr__(self) -> str:
        return f"AvroDecoder({self.registry!r})"

    def __getstate__(self) -> dict[str, Any]:
        return vars(self) | {"_readers": {}}

    def for_columns(self, types: Mapping[str, str], rules: MessageRules) -> AvroDecoder:
        """Returns a decoder that resolves messages against the reader's schemas, given the columns that are read."""
        decoder = AvroDecoder(self.registry)
        decoder._types = {name: kind for name, kind in types.items() if name not in rules.added}
        decoder._rules = rules
        return decoder

    def key_of(self, key: bytes) -> Any:
        """Returns the fields of a key, or its value if it is no record."""
        fields = self(key)
        return fields[VALUE] if fields.keys() == {VALUE} else fields

    def __call__(self, message: bytes) -> dict[str, Any]:
        """Raises BadRecordError for a malformed message, and the errors of :meth:`Registry.by_id`."""
        return (self._readers.get(message[:HEADER_BYTES]) or self._new_reader(message))(message)

    def _new_reader(self, message: bytes) -> Read:
        schema_id = schema_id_of(message)
        registered = self.registered(schema_id)  # an unknown ID is not cached: the next schema may get it
        try:
            read = self.parsed(schema_id, registered)[1]
        except BadRecordError as error:
            read = _refusing(str(error))
        if len(self._readers) >= CACHED_SCHEMAS:
            del self._readers[next(iter(self._readers))]
        self._readers[message[:HEADER_BYTES]] = read
        return read

    def registered(self, schema_id: int) -> Registered:
        """Returns the schema with an ID, or raises BadRecordError."""
        if (found := self.registry.by_id(schema_id)) is None:
            raise BadRecordError(f"a message with the schema ID {schema_id}, which {self.registry.name} does not have")
        return found

    def parsed(self, schema_id: int, registered: Registered) -> tuple[AvroSchema, Read]:
        """Returns a schema, and what reads its messages. Raises BadRecordError if it is no Avro."""
        if registered.schema_type not in (None, "AVRO"):
            kind = shown(str(registered.schema_type)[:20])
            raise BadRecordError(f"a message whose schema {schema_id} is {kind} and not AVRO, so it needs decode=")
        referenced = self.registry.referenced(registered)
        _fastavro()  # whose absence is no fault of a message
        try:
            schema = AvroSchema(registered.schema, referenced)
            return schema, self._resolving(schema_id, schema)
        except MemoryError:
            raise
        except Exception as error:
            what = shown(f"{type(error).__name__}: {error}"[:200])
            raise BadRecordError(f"a message whose schema {schema_id} is invalid ({what})") from None

    def _resolving(self, schema_id: int, schema: AvroSchema) -> Read:
        """Returns what reads the messages of a writer's schema, and reports the columns that they lack."""
        types = self._types
        promoted = {name for name, kind in schema.columns() if {kind, types.get(name)} == {"string", "binary"}}
        if self._rules.resolution != "writer":
            readers = [AvroSchema(text, referenced) for text, *referenced in self._rules.schemas]
            resolution = Resolution(schema, readers, types, is_stated=self._rules.resolution == "stated")
            promoted |= {name for name in resolution.filled if types[name] in ("string", "binary")}
            if names := ", ".join(sorted(resolution.nulls)):
                what = f"Avro messages without {names} have null there"
                report(Kind("", what, "reader_schema= can state other defaults"), 0, f"schema {schema_id}")
        read = _reader_of(schema_id, schema, _fastavro().parse_schema(schema.for_reading()))
        return _promoting(read, {name: types[name] for name in sorted(promoted)})

    def known_schemas(self, name: str, messages: Sequence[bytes]) -> list[AvroSchema]:
        """Returns those of the subjects, and then those of an input's messages, newest first."""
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
                if not sampled:  # else the user may read schemas by ID, which is all that a consumer needs
                    raise
        if schemas := [*newest, *[sampled[schema_id] for schema_id in sorted(sampled, reverse=True)]]:
            return schemas
        if faults:
            raise InputError(f"no Avro schema for the columns: {name}: {faults[0]}: check format= and registry=")
        raise InputError(
            f"no messages, and no subject {self._subjects[0]} in {self.registry.name}: {name}: register "
            "the schema, or state the columns with schema="
        )


def _refusing(reason: str) -> Read:
    def refuse(message: bytes) -> dict[str, Any]:
        raise BadRecordError(reason)

    return refuse


def _promoting(read: Read, wanted: Mapping[str, str]) -> Read:
    """Converts between strings and bytes where a column has the other type, as Avro does."""

    def promote(message: bytes) -> dict[str, Any]:
        row = read(message)
        for name, kind in wanted.items():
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

    return promote if wanted else read


def _reader_of(schema_id: int, schema: AvroSchema, parsed: Any) -> Read:
    if schema.is_bytes:  # Confluent's serializers write these without a length
        return lambda message: {VALUE: message[HEADER_BYTES:]}
    read_value = _fastavro().schemaless_reader
    is_record = schema.is_record

    def read(message: bytes) -> dict[str, Any]:
        # BytesIO allocates no more than it has, whatever length a message states.
        body = io.BytesIO(message[HEADER_BYTES:])
        try:
            value = read_value(body, parsed)
        except (MrcoreError, MemoryError):
            raise
        except (EOFError, StopIteration):
            raise BadRecordError(f"a message that is too short for its schema {schema_id}") from None
        except Exception as error:
            what = "no such branch of a union or symbol of an enum" if isinstance(error, IndexError) else str(error)
            raise BadRecordError(f"a message that does not fit its schema {schema_id} ({shown(what[:200])})") from None
        if rest := body.read():
            raise BadRecordError(f"a message that is longer than its schema {schema_id} says, by {len(rest):,} B")
        return (value or {}) if is_record else {VALUE: value}

    return read
