"""Resolves a writer's schema against the reader's, as in "Schema Resolution" of the Avro specification.

A reader's schema that the user *stated* follows the specification. Otherwise the reader's schemas are *inferred*: they
are all the schemas from which the table got its columns. They supply defaults and aliases, and never discard written
data: new fields, symbols and types are kept.

The result is the writer's schema with custom logical types wherever the schemas differ, so equal schemas cost nothing.
fastavro's own resolution cannot keep data that the reader's schema lacks, and it matches types by name, whereas our
depth limit renames them.
"""

from __future__ import annotations

import contextlib
from typing import Any

from mrcore.connectors.kafka.avro_schema import CHILD, VALUE, AvroSchema, refused
from mrcore.connectors.kafka.avro_values import PREFIX, READERS

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    Node = dict[str, Any]
    Readers = list[tuple[AvroSchema, Any]]
    """Types or fields of the reader, each with the schema that defines its names, newest first."""

_PROMOTIONS = {
    "int": ("long", "float", "double"),
    "long": ("float", "double"),
    "float": ("double",),
    "string": ("bytes",),
    "bytes": ("string",),
}
_KINDS_OF_DEFAULTS = {
    type(None): ("null",),
    bool: ("boolean",),
    int: ("int", "long", "float", "double"),
    float: ("float", "double"),
    str: ("string", "bytes", "fixed", "enum", "float", "double"),  # Java writes NaN as a string
    list: ("array",),
    dict: ("map", "record"),
}
_NON_FINITE = ("NaN", "Infinity", "-Infinity")
_INSIDE_READ_COLUMN = "*"
"""The path of any value nested inside a column that is read. A value that is not read has the path None."""


class Resolution:
    """Resolves a writer's schema in place.

    Args:
        columns: the columns that the program reads, such as ``after.price``.
        requires_fields: whether messages for which a column is in ``nulls`` will be refused.

    Attributes:
        filled: the columns whose values may come from a default or an alias.
        nulls: the columns that are null because the writer's schema lacks them.
        kept_nulls: those of them that decoded rows have as null, because their record is also read as a whole. Rows
            lack the others, so that the row parser counts or refuses them.
    """

    def __init__(
        self,
        writer: AvroSchema,
        readers: Sequence[AvroSchema],
        columns: Collection[str],
        *,
        is_stated: bool,
        requires_fields: bool,
    ) -> None:
        self._writer = writer
        self._columns = columns
        self._is_stated = is_stated
        self._requires_fields = requires_fields
        self._names: dict[tuple[object, ...], str] = {}  # the names of the resolved definitions, which may be recursive
        self.filled = set[str]()
        self.kept_nulls = set[str]()
        self.nulls = set[str]() if writer.is_record else {name.partition(".")[0] for name in columns} - {VALUE}
        roots = [(reader, reader.root) for reader in readers]
        writer.root = self._resolve_type(writer.root, roots, "" if writer.is_record else _INSIDE_READ_COLUMN)

    def _resolve_type(self, writer_type: Any, readers: Readers, path: str | None) -> Any:
        """Returns a type of the writer's schema, resolved against the corresponding types of the reader's schemas.

        ``path`` is the prefix of the column names inside the value, or None if the value is not read.
        """
        if isinstance(writer_type, list):
            return [self._resolve_type(branch, readers, path) for branch in writer_type]
        (node,) = self._writer.branches(writer_type)
        kind = node["type"]
        matches = [
            (schema, match) for schema, reader_type in readers if (match := _match(node, schema.branches(reader_type)))
        ]
        if self._is_stated and not matches:
            return refused(f"a value of type {node.get('name', kind)} where reader_schema= has another type")
        if kind in CHILD:
            children = [(schema, match[CHILD[kind]]) for schema, match in matches]
            return {
                "type": kind,
                CHILD[kind]: self._resolve_type(node[CHILD[kind]], children, path and _INSIDE_READ_COLUMN),
            }
        if kind != "record" and not self._is_stated:
            return writer_type
        if "name" not in node:
            return _promoted(node, matches[0][1])
        key = (node["name"], path, *[id(match) for _, match in matches])
        if key not in self._names:
            self._names[key] = f"resolved {len(self._names)}"
            resolved = self._resolve_record(node, matches, path) if kind == "record" else _promoted(node, matches[0][1])
            self._writer.definitions[self._names[key]] = resolved | {"name": self._names[key]}
        return self._names[key]

    def _resolve_record(self, node: Node, matches: Readers, path: str | None) -> Node:
        """Returns a writer's record type, resolved against the matching records of the reader's schemas.

        If a required field has neither a value nor a default, the returned type rejects every message.
        """
        writer_fields = {field["name"]: field for field in node["fields"]}
        reader_fields: dict[str, Readers] = {}
        for schema, record in matches:
            for field in record["fields"]:
                # A row has the columns of all schemas, but a nested record has the fields of the newest schema.
                if path == "" or record is matches[0][1] or field["name"] in (*reader_fields, *writer_fields):
                    reader_fields.setdefault(field["name"], []).append((schema, field))
        sources: dict[str, str | None] = {}  # the writer's field for each result field, or None to use the default
        defaults = {}
        for name, versions in reader_fields.items():
            if source := self._source(name, versions, writer_fields):
                sources[name] = source
            elif values := [value for schema, field in versions for value in _defaults(schema, field)]:
                sources[name] = None
                defaults[name] = values[0]
            elif self._is_stated or (len(versions) == len(matches) and self._path_of(path, name)):
                remedy = "state one in reader_schema=, or read null with reader_schema='writer'"
                problem = "no default of its type" if any("default" in field for _, field in versions) else "no default"
                reason = f"no field {name} in {node['name']}, and {problem} ({remedy}; in a stream with upgrade=True)"
                return node | {"fields": [{"name": name, "type": refused(reason)}]}
        if not self._is_stated:
            sources |= {name: name for name in writer_fields if name not in sources.values() or path == ""}
        # Record which of the columns that are read become null, or come from a default or an alias.
        for column in [column for column in self._columns if path is not None and column.startswith(path)]:
            name = column.removeprefix(path or "").partition(".")[0]
            if sources.get(name) is None and defaults.get(name) is None:
                self.nulls.add(f"{path}{name}")
                is_read_whole = any(f"{path}".startswith(f"{other}.") for other in self._columns)
                if name in sources and is_read_whole and not self._requires_fields:
                    self.kept_nulls.add(f"{path}{name}")
                else:
                    sources.pop(name, None)
            elif sources[name] != name:
                self.filled.add(column)
        # Resolve the type of each writer's field that is used.
        for source, field in writer_fields.items():
            if names := [name for name in sources if sources[name] == source]:
                types = [(schema, version["type"]) for name in names for schema, version in reader_fields.get(name, ())]
                writer_fields[source] = field | {
                    "type": self._resolve_type(field["type"], types, self._path_of(path, names[0]))
                }
        resolved = node | {"fields": list(writer_fields.values())}
        if sources == {name: name for name in writer_fields}:
            return resolved
        return resolved | {"logicalType": PREFIX + "resolved", "sources": sources, "defaults": defaults}

    def _source(self, name: str, versions: Readers, writer_fields: dict[str, Node]) -> str | None:
        """Returns the name of the writer's field that matches a reader's field by name or alias, or None."""
        names = [name, *[alias for _, field in versions for alias in field.get("aliases") or ()]]
        if not self._is_stated:  # a producer may rename a field while the stream runs
            names += [candidate for candidate, field in writer_fields.items() if name in (field.get("aliases") or ())]
        return next((candidate for candidate in names if candidate in writer_fields), None)

    def _path_of(self, path: str | None, name: str) -> str | None:
        """Returns the prefix of the column names inside a field, given the prefix of its record.

        Returns ``_INSIDE_READ_COLUMN`` if the field is read as a whole, and None if it is not read.
        """
        if path in (None, _INSIDE_READ_COLUMN):
            return path
        inner = f"{path}{name}."
        if any(column.startswith(inner) for column in self._columns):
            return inner
        return _INSIDE_READ_COLUMN if any(inner.startswith(f"{column}.") for column in self._columns) else None


def check_stated(reader: AvroSchema) -> None:
    """Raises ValueError if the names or aliases of a reader's schema would resolve to wrong values."""
    for definition in reader.definitions.values():
        types: dict[str, Any] = {}  # by the name of the written field
        _names_of(definition)
        for field in definition.get("fields", ()):
            for name in _names_of(field):
                if types.setdefault(name, field["type"]) != field["type"]:
                    raise ValueError(f"two fields of {definition['name']} read {name} with different types")


def _names_of(node: Node) -> list[str]:
    """Returns the name and the aliases of a field or named type. Raises ValueError unless they are strings."""
    name = node["name"]
    aliases = node.get("aliases") or []
    if not isinstance(aliases, list) or not all(isinstance(text, str) for text in (name, *aliases)):
        raise ValueError(f"the name {name!r} must be a string, and its aliases {aliases!r} a list of strings")
    return [name, *aliases]


def _match(writer_type: Node, branches: Sequence[Node]) -> Node | None:
    """Returns the reader's branch for a type: by its full name, its unqualified name or an alias, or by promotion."""
    name = writer_type.get("name", "")
    same_kind = [
        node for node in branches if (node["type"], node.get("size")) == (writer_type["type"], writer_type.get("size"))
    ]
    for node in sorted(same_kind, key=lambda node: node.get("name") != name):
        names = [node.get("name", ""), *node.get("aliases", ())]
        if name.rpartition(".")[2] in [reader_name.rpartition(".")[2] for reader_name in names]:
            return node
    return next((node for node in branches if node["type"] in _PROMOTIONS.get(writer_type["type"], ())), None)


def _promoted(writer_type: Node, reader_type: Node) -> Node:
    """Returns the type that reads a primitive, an enum or a fixed as the reader's type."""
    if writer_type["type"] == "enum":
        return writer_type | {
            "logicalType": PREFIX + "resolved",
            "known": reader_type["symbols"],
            "other": reader_type["other"],
        }
    if reader_type["type"] in ("float", "double") and reader_type != writer_type:
        return {"type": writer_type["type"], "logicalType": PREFIX + "float"}
    # The other promotions keep the encoding. Only the writer knows the unit of a time and the scale of a decimal.
    return writer_type if "logicalType" in writer_type and "logicalType" in reader_type else reader_type


def _defaults(schema: AvroSchema, field: Node) -> list[Any]:
    """Returns ``[default]`` for a field, or ``[]`` if it has no valid default. Registries accept invalid defaults."""
    with contextlib.suppress(LookupError, ValueError, OverflowError, RecursionError):
        return [_value_of(schema, field["type"], field["default"])]
    return []


def _value_of(schema: AvroSchema, avro_type: Any, value: Any) -> Any:
    """Converts a default value from JSON to the value that decoding it from a message would return.

    In a union, it belongs to the first branch that it matches. Registries also accept defaults that match none, such as
    ``"1.5"`` for a double. These are converted for the first branch of their kind.
    """
    nodes = [node for node in schema.branches(avro_type) if node["type"] in _KINDS_OF_DEFAULTS[type(value)]]
    node = next((node for node in nodes if len(nodes) > 1 and _is_default_of(schema, node, value)), nodes[0])
    match node["type"]:
        case "record":
            field_values = _with_field_defaults(node, value)
            return {
                field["name"]: _value_of(schema, field["type"], field_values[field["name"]]) for field in node["fields"]
            }
        case "map":
            return {key: _value_of(schema, node["values"], item) for key, item in value.items()}
        case "array":
            return [_value_of(schema, node["items"], item) for item in value]
        case "float" | "double":
            return float(value)
        case "bytes" | "fixed":
            value = value.encode("latin-1")
    return READERS[f"{node['type']}-{node['logicalType']}"](value, node, None) if "logicalType" in node else value


def _is_default_of(schema: AvroSchema, avro_type: Any, value: Any) -> bool:
    """Returns whether a JSON value is a valid default for a type."""
    if not isinstance(avro_type, dict):
        return any(_is_default_of(schema, branch, value) for branch in schema.branches(avro_type))
    if avro_type["type"] not in _KINDS_OF_DEFAULTS[type(value)]:
        return False
    match avro_type["type"]:
        case "record":
            values = _with_field_defaults(avro_type, value)  # extra keys are ignored, as they are outside a union
            return all(
                field["name"] in values and _is_default_of(schema, field["type"], values[field["name"]])
                for field in avro_type["fields"]
            )
        case "map":
            return all(_is_default_of(schema, avro_type["values"], item) for item in value.values())
        case "array":
            return all(_is_default_of(schema, avro_type["items"], item) for item in value)
        case "int":
            return bool(-(1 << 31) <= value < 1 << 31)
        case "long":
            return bool(-(1 << 63) <= value < 1 << 63)
        case "float" | "double":
            return not isinstance(value, str) or value in _NON_FINITE
        case "enum":
            return value in avro_type["symbols"]
        case "bytes" | "fixed":
            return all(letter <= "\xff" for letter in value) and len(value) == avro_type.get("size", len(value))
    return True


def _with_field_defaults(record: Node, value: dict[str, Any]) -> dict[str, Any]:
    """Returns the default of a record, completed by the defaults of its fields."""
    return {field["name"]: field["default"] for field in record["fields"] if "default" in field} | value
