"""An Avro schema with its references: the columns of its messages, and the schema with which fastavro reads them."""

from __future__ import annotations

import itertools
import json
from typing import Any

from mrcore.connectors.kafka.avro_values import DECIMAL_DIGITS_MAX, PREFIX, REFUSED, logical_type_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

DEPTH_MAX = 64
"""The maximum nesting of records. fastavro recurses in C without a limit, so a long linked list would crash it."""
EMPTY_VALUES_MAX = 1000
"""The maximum number of values in a record that encodes to zero bytes, which the message size does not bound."""
INNER_COLUMNS_MAX = 2000
NUMBER_DEPTH_MAX = 8
VALUE = "value"
"""The column of messages that are not records."""
NULL = "null"

_TYPES = {
    NULL: NULL,
    "boolean": "bool",
    "int": "int",
    "long": "int",
    "float": "float",
    "double": "float",
    "bytes": "binary",
    "string": "string",
}
_OTHER_TYPES = {"enum": "string", "fixed": "binary", "record": "json", "array": "json", "map": "json"}
CHILD = {"array": "items", "map": "values"}


class AvroSchema:
    """A writer's or a reader's schema.

    Inside it, a type is a dict, a list for a union, or the full name of a definition.

    Args:
        referenced: the schemas that define the types that this schema refers to by name.

    Raises:
        ValueError, LookupError, TypeError, AttributeError, RecursionError: from any method, if the schema is invalid.
    """

    def __init__(self, text: str, referenced: Iterable[str] = ()) -> None:
        self.texts = (text, *referenced)
        self.definitions: dict[str, dict[str, Any]] = {}
        for other in self.texts[1:]:
            self._normalized(json.loads(other), "")
        self.root = self._normalized(json.loads(text), "")
        branches = [branch for branch in self.branches(self.root) if branch["type"] != NULL]
        self.is_record = bool(branches) and all(branch["type"] == "record" for branch in branches)
        self.is_bytes = self.root == {"type": "bytes"}

    def _normalized(self, node: Any, namespace: str) -> Any:
        """Returns a type in normal form. Named types are added to ``definitions`` and replaced by their full names."""
        if isinstance(node, list):
            return [self._normalized(branch, namespace) for branch in node]
        if isinstance(node, str):
            return {"type": node} if node in _TYPES else _full_name(node, namespace)
        kind = "record" if node["type"] == "error" else node["type"]
        if not isinstance(kind, str) or (kind not in _TYPES and kind not in _OTHER_TYPES):
            return self._normalized(kind, namespace)
        if kind in CHILD:
            return {"type": kind, CHILD[kind]: self._normalized(node[CHILD[kind]], namespace)}
        if kind in _TYPES:
            return {"type": kind} | logical_type_of(node)
        name = _full_name(node["name"], node.get("namespace", namespace))
        if kind == "record":
            inner_namespace = name.rpartition(".")[0]
            attributes = {
                "fields": [
                    field | {"type": self._normalized(field["type"], inner_namespace)} for field in node["fields"]
                ]
            }
        elif kind == "enum":
            attributes = {"symbols": node["symbols"], "other": node.get("default")}
        else:
            attributes = {"size": node["size"], **logical_type_of(node)}
        self.definitions[name] = {"type": kind, "name": name, "aliases": node.get("aliases") or [], **attributes}
        return name

    def _defined(self, name: str) -> dict[str, Any]:
        """Returns the definition of a named type, or raises ValueError."""
        # Like Java's parser, fall back to the type of that name without a namespace.
        definition = self.definitions.get(name) or self.definitions.get(name.rpartition(".")[2])
        if definition is None:
            raise ValueError(f"the type {name} is not defined")
        return definition

    def branches(self, node: Any) -> list[dict[str, Any]]:
        """Returns the definition of each branch of a union. Any other type counts as a single branch."""
        nodes = node if isinstance(node, list) else [node]
        return [self._defined(branch) if isinstance(branch, str) else branch for branch in nodes]

    # ---- columns

    def columns(self) -> Iterator[tuple[str, str]]:
        """Yields the name and type of each column, followed by the fields of nested records, such as ``after.id``.

        In a union of records a name may recur. A column that is always null has the type ``NULL``.
        """
        if not self.is_record:
            yield VALUE, self._type_of(self.root)
            return
        records = [("", branch, [branch.get("name")]) for branch in self.branches(self.root)]
        inner_count = 0
        for prefix, record, enclosing_names in records:  # breadth first: the loop appends to the list
            for field in record.get("fields", ()):
                inner_count += bool(prefix)
                if inner_count > INNER_COLUMNS_MAX:
                    return
                yield prefix + field["name"], self._type_of(field["type"])
                branches = [branch for branch in self.branches(field["type"]) if branch["type"] != NULL]
                if (
                    len(branches) == 1
                    and branches[0]["type"] == "record"
                    and branches[0]["name"] not in enclosing_names
                ):
                    records.append((f"{prefix}{field['name']}.", branches[0], [*enclosing_names, branches[0]["name"]]))

    def number_types(self) -> Iterator[tuple[tuple[str | None, ...], str]]:
        """Yields the path and the Avro type of each float or double. In a path, None stands for an array's items."""
        pending: list[tuple[tuple[str | None, ...], Any]] = [(() if self.is_record else (VALUE,), self.root)]
        for path, node in itertools.islice(pending, 2 * INNER_COLUMNS_MAX):  # the loop appends to the list
            for branch in self.branches(node):
                if branch["type"] in ("float", "double"):
                    yield path, branch["type"]
                elif branch["type"] == "array":
                    pending.append(((*path, None), branch["items"]))
                elif len(path) < NUMBER_DEPTH_MAX:
                    pending += [((*path, field["name"]), field["type"]) for field in branch.get("fields", ())]

    def _type_of(self, node: Any) -> str:
        """Returns the column type for an Avro type. A union of different column types becomes ``json``."""
        kinds = list(dict.fromkeys(_column_type(branch) for branch in self.branches(node) if branch["type"] != NULL))
        return "json" if len(kinds) > 1 else [*kinds, NULL][0]

    # ---- reading

    def for_reading(self) -> Any:
        """Returns the schema for fastavro: without references, recursion and defaults, and with our logical types."""
        return self._unrolled(self.root, 0, {})[0]

    def _unrolled(self, node: Any, depth: int, cache: dict[tuple[str, int], tuple[str, int]]) -> tuple[Any, int]:
        """Expands the references and recursion in a type, up to the depth limit.

        Args:
            cache: the results so far by definition and depth, with the type's generated name in place of the type.

        Returns:
            The expanded type, and its number of values if it encodes to zero bytes, or else 0.
        """
        if isinstance(node, list):
            return [self._unrolled(branch, depth, cache)[0] for branch in node], 0
        node = self._defined(node) if isinstance(node, str) else node
        kind = node["type"]
        if kind in CHILD:
            child, empty_values = self._unrolled(node[CHILD[kind]], depth, cache)
            if kind == "array" and empty_values:  # a few bytes could declare billions of such items
                return {"type": kind, "items": refused("an array of items that take no bytes", child)}, 0
            return {"type": kind, CHILD[kind]: child}, 0
        if kind in _TYPES:
            return (node if len(node) > 1 else kind), int(node == {"type": NULL})
        if (node["name"], depth) in cache:
            return cache[node["name"], depth]
        definition = dict(node)
        empty_values = int(node.get("size") == 0)
        if kind == "record":
            if depth == DEPTH_MAX:
                return refused(f"records that are nested more than {DEPTH_MAX} deep"), 0
            types = [self._unrolled(field["type"], depth + 1, cache) for field in node["fields"]]
            pairs = zip(node["fields"], types, strict=True)
            definition["fields"] = [{"name": field["name"], "type": unrolled} for field, (unrolled, _) in pairs]
            empty_values = 1 + sum(count for _, count in types) if all(count for _, count in types) else 0
            if empty_values > EMPTY_VALUES_MAX:
                raise ValueError(f"the record {node['name']} has {empty_values:,} values that take no bytes")
        definition["name"] = f"type{len(cache)}"
        cache[node["name"], depth] = definition["name"], empty_values
        return definition, empty_values


def refused(what: str, first: Any = NULL) -> dict[str, Any]:
    """Returns an Avro type that rejects a message as malformed as soon as a value of it is decoded.

    The type ``first`` is kept inside the result, because it may define names that are used elsewhere.
    """
    refusal = {"type": NULL, "logicalType": PREFIX + REFUSED, "what": what}
    if not isinstance(first, dict) or "name" not in first:
        return refusal
    fields = [{"name": "refusal", "type": refusal}, {"name": "first", "type": first}]
    return {"type": "record", "name": f"refused_{first['name']}", "fields": fields}


def _full_name(name: str, namespace: str | None) -> str:
    return f"{namespace}.{name}" if namespace and "." not in name else name.removeprefix(".")


def _column_type(node: dict[str, Any]) -> str:
    """Returns the column type for an Avro type that is not a union."""
    logical = node.get("logicalType", "").removeprefix(PREFIX)
    if logical == "decimal":  # a wider decimal would overflow, and a float would lose digits
        return f"decimal({node['scale']})" if node["precision"] <= DECIMAL_DIGITS_MAX else "string"
    if logical:
        return {"timestamp": "timestamp", "date": "date", "duration": "json"}.get(logical, "string")
    return _TYPES.get(node["type"]) or _OTHER_TYPES[node["type"]]


def common_type(kinds: Sequence[str]) -> str | None:
    """Returns the type of a column that has these types in several schemas; None if only ``json`` holds them all."""
    distinct = sorted({kind for kind in kinds if kind != NULL})
    if len(distinct) <= 1:
        return [*distinct, "json"][0]
    if distinct == ["float", "int"]:  # as Avro promotes them
        return "float"
    if distinct == ["binary", "string"]:
        return "binary"
    if all(kind.startswith("decimal(") for kind in distinct):
        return max(distinct, key=lambda kind: int(kind[len("decimal(") : -1]))
    return None
