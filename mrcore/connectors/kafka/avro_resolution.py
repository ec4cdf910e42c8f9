"""Resolves a writer's schema against the reader's, as in "Schema Resolution" of the Avro specification.

A *stated* reader's schema follows the specification. *Inferred* ones are all the schemas that gave a table its columns.
They supply defaults and aliases, and never discard what was written: new fields, symbols and types are kept.

The result is a writer's schema with custom logical types at the differences, so equal schemas cost nothing.
fastavro's own resolution cannot keep what the reader lacks, and matches types by names that our depth limit replaces.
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
_READ = "*"
"""The path of whatever lies inside a column that is read. That of a value which nobody reads is None."""


class Resolution:
    """Resolves a writer's schema in place.

    Args:
        columns: those that the program reads, such as ``after.price``.

    Attributes:
        filled: those of them that may come from a default or an alias.
        nulls: those that are null because the writer lacks them.
    """

    def __init__(
        self, writer: AvroSchema, readers: Sequence[AvroSchema], columns: Collection[str], *, is_stated: bool
    ) -> None:
        self._writer = writer
        self._columns = columns
        self._is_stated = is_stated
        self._names: dict[tuple[object, ...], str] = {}  # of the resolved definitions, which may be recursive
        self.filled = set[str]()
        self.nulls = set[str]() if writer.is_record else {name.partition(".")[0] for name in columns} - {VALUE}
        roots = [(reader, reader.root) for reader in readers]
        writer.root = self._type(writer.root, roots, "" if writer.is_record else _READ)

    def _type(self, written: Any, readers: Readers, path: str | None) -> Any:
        if isinstance(written, list):
            return [self._type(branch, readers, path) for branch in written]
        (node,) = self._writer.branches(written)
        kind = node["type"]
        matches = [(schema, match) for schema, wanted in readers if (match := _match(node, schema.branches(wanted)))]
        if self._is_stated and not matches:
            return refused(f"a value of type {node.get('name', kind)} where reader_schema= has another type")
        if kind in CHILD:
            children = [(schema, match[CHILD[kind]]) for schema, match in matches]
            return {"type": kind, CHILD[kind]: self._type(node[CHILD[kind]], children, path and _READ)}
        if kind != "record" and not self._is_stated:
            return written
        if "name" not in node:
            return _promoted(node, matches[0][1])
        key = (node["name"], path, *[id(match) for _, match in matches])
        if key not in self._names:
            self._names[key] = f"resolved {len(self._names)}"
            resolved = self._record(node, matches, path) if kind == "record" else _promoted(node, matches[0][1])
            self._writer.definitions[self._names[key]] = resolved | {"name": self._names[key]}
        return self._names[key]

    def _record(self, node: Node, matches: Readers, path: str | None) -> Node:
        written = {field["name"]: field for field in node["fields"]}
        wanted: dict[str, Readers] = {}
        for schema, record in matches:
            for field in record["fields"]:
                # A row has the columns of all schemas, and a nested record the fields of the newest one.
                if path == "" or record is matches[0][1] or field["name"] in (*wanted, *written):
                    wanted.setdefault(field["name"], []).append((schema, field))
        sources: dict[str, str | None] = {}  # the written field for each field of the result; None: its default
        defaults = {}
        for name, versions in wanted.items():
            if source := self._source(name, versions, written):
                sources[name] = source
            elif values := [value for schema, field in versions for value in _defaults(schema, field)]:
                sources[name] = None
                defaults[name] = values[0]
            elif self._is_stated or (len(versions) == len(matches) and self._path_of(path, name)):
                remedy = "state one in reader_schema=, or read null with reader_schema='writer'"
                lack = "no default of its type" if any("default" in field for _, field in versions) else "no default"
                what = f"no field {name} in {node['name']}, and {lack} ({remedy}; in a stream with upgrade=True)"
                return node | {"fields": [{"name": name, "type": refused(what)}]}
        if not self._is_stated:
            sources |= {name: name for name in written if name not in sources.values() or path == ""}
        for column in [column for column in self._columns if path is not None and column.startswith(path)]:
            name = column.removeprefix(path or "").partition(".")[0]
            if sources.get(name) is None and defaults.get(name) is None:
                self.nulls.add(f"{path}{name}")
            elif sources[name] != name:
                self.filled.add(column)
        for source, field in written.items():
            if names := [name for name in sources if sources[name] == source]:
                types = [(schema, version["type"]) for name in names for schema, version in wanted.get(name, ())]
                written[source] = field | {"type": self._type(field["type"], types, self._path_of(path, names[0]))}
        resolved = node | {"fields": list(written.values())}
        if sources == {name: name for name in written}:
            return resolved
        return resolved | {"logicalType": PREFIX + "resolved", "sources": sources, "defaults": defaults}

    def _source(self, name: str, versions: Readers, written: dict[str, Node]) -> str | None:
        """Returns the written field that has the value of a reader's field."""
        names = [name, *[alias for _, field in versions for alias in field.get("aliases") or ()]]
        if not self._is_stated:  # a producer may rename a field while the stream runs
            names += [other for other, field in written.items() if name in (field.get("aliases") or ())]
        return next((other for other in names if other in written), None)

    def _path_of(self, path: str | None, name: str) -> str | None:
        """Returns the path of a field's value, given that of its record: the prefix of the columns inside it."""
        if path in (None, _READ):
            return path
        inner = f"{path}{name}."
        if any(column.startswith(inner) for column in self._columns):
            return inner
        return _READ if any(inner.startswith(f"{column}.") for column in self._columns) else None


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
    name = node["name"]
    aliases = node.get("aliases") or []
    if not isinstance(aliases, list) or not all(isinstance(text, str) for text in (name, *aliases)):
        raise ValueError(f"the name {name!r} must be a string, and its aliases {aliases!r} a list of strings")
    return [name, *aliases]


def _match(written: Node, branches: Sequence[Node]) -> Node | None:
    """Returns the reader's branch for a type: by its full name, its unqualified name or an alias, or by promotion."""
    name = written.get("name", "")
    alike = [node for node in branches if (node["type"], node.get("size")) == (written["type"], written.get("size"))]
    for node in sorted(alike, key=lambda node: node.get("name") != name):
        names = [node.get("name", ""), *node.get("aliases", ())]
        if name.rpartition(".")[2] in [other.rpartition(".")[2] for other in names]:
            return node
    return next((node for node in branches if node["type"] in _PROMOTIONS.get(written["type"], ())), None)


def _promoted(written: Node, wanted: Node) -> Node:
    """Returns the type that reads a primitive, an enum or a fixed as the reader's type."""
    if written["type"] == "enum":
        return written | {"logicalType": PREFIX + "resolved", "known": wanted["symbols"], "other": wanted["other"]}
    if wanted["type"] in ("float", "double") and wanted != written:
        return {"type": written["type"], "logicalType": PREFIX + "float"}
    # The other promotions keep the encoding. Only the writer knows the unit of a time and the scale of a decimal.
    return written if "logicalType" in written and "logicalType" in wanted else wanted


def _defaults(schema: AvroSchema, field: Node) -> list[Any]:
    """Returns a list of a field's default, which is empty if it has no valid one. Registries accept invalid ones."""
    with contextlib.suppress(LookupError, ValueError, OverflowError, RecursionError):
        return [_value_of(schema, field["type"], field["default"])]
    return []


def _value_of(schema: AvroSchema, wanted: Any, value: Any) -> Any:
    """Converts a default from JSON to what a message with that value gives."""
    nodes = [node for node in schema.branches(wanted) if node["type"] in _KINDS_OF_DEFAULTS[type(value)]]
    node = nodes[0]
    match node["type"]:
        case "record":
            given = {field["name"]: field["default"] for field in node["fields"] if "default" in field} | value
            return {field["name"]: _value_of(schema, field["type"], given[field["name"]]) for field in node["fields"]}
        case "map":
            return {key: _value_of(schema, node["values"], item) for key, item in value.items()}
        case "array":
            return [_value_of(schema, node["items"], item) for item in value]
        case "float" | "double":
            return float(value)
        case "bytes" | "fixed":
            value = value.encode("latin-1")
    return READERS[f"{node['type']}-{node['logicalType']}"](value, node, None) if "logicalType" in node else value
