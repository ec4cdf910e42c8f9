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
"""Of records in records. fastavro recurses in C without a limit, so a long linked list would end the process."""
EMPTY_VALUES_MAX = 1000
"""Of a record that takes no bytes, so that the size of a message does not bound them."""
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
        referenced: the schemas that define the types which it only names.

    Raises:
        ValueError, LookupError, TypeError, AttributeError, RecursionError: it is invalid; also from the methods.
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
            inner = name.rpartition(".")[0]
            own = {"fields": [field | {"type": self._normalized(field["type"], inner)} for field in node["fields"]]}
        elif kind == "enum":
            own = {"symbols": node["symbols"], "other": node.get("default")}
        else:
            own = {"size": node["size"], **logical_type_of(node)}
        self.definitions[name] = {"type": kind, "name": name, "aliases": node.get("aliases") or [], **own}
        return name

    def _defined(self, name: str) -> dict[str, Any]:
        # Java's parser also finds a type without a namespace from inside one.
        definition = self.definitions.get(name) or self.definitions.get(name.rpartition(".")[2])
        if definition is None:
            raise ValueError(f"the type {name} is not defined")
        return definition

    def branches(self, node: Any) -> list[dict[str, Any]]:
        """Returns the definitions of a union's types, or that of any other type."""
        nodes = node if isinstance(node, list) else [node]
        return [self._defined(one) if isinstance(one, str) else one for one in nodes]

    # ---- columns

    def columns(self) -> Iterator[tuple[str, str]]:
        """Yields names and types, then those of the fields of nested records, such as ``after.id``.

        In a union of records a name may recur. A column that is always null has the type ``NULL``.
        """
        if not self.is_record:
            yield VALUE, self._type_of(self.root)
            return
        records = [("", branch, [branch.get("name")]) for branch in self.branches(self.root)]
        inner_count = 0
        for prefix, record, around in records:  # which grows
            for field in record.get("fields", ()):
                inner_count += bool(prefix)
                if inner_count > INNER_COLUMNS_MAX:
                    return
                yield prefix + field["name"], self._type_of(field["type"])
                branches = [one for one in self.branches(field["type"]) if one["type"] != NULL]
                if len(branches) == 1 and branches[0]["type"] == "record" and branches[0]["name"] not in around:
                    records.append((f"{prefix}{field['name']}.", branches[0], [*around, branches[0]["name"]]))

    def number_types(self) -> Iterator[tuple[tuple[str | None, ...], str]]:
        """Yields the paths to floats and doubles, with None for the items of an array, and which of them each has."""
        pending: list[tuple[tuple[str | None, ...], Any]] = [(() if self.is_record else (VALUE,), self.root)]
        for path, node in itertools.islice(pending, 2 * INNER_COLUMNS_MAX):  # which grows
            for branch in self.branches(node):
                if branch["type"] in ("float", "double"):
                    yield path, branch["type"]
                elif branch["type"] == "array":
                    pending.append(((*path, None), branch["items"]))
                elif len(path) < NUMBER_DEPTH_MAX:
                    pending += [((*path, field["name"]), field["type"]) for field in branch.get("fields", ())]

    def _type_of(self, node: Any) -> str:
        kinds = list(dict.fromkeys(_column_type(one) for one in self.branches(node) if one["type"] != NULL))
        return "json" if len(kinds) > 1 else [*kinds, NULL][0]

    # ---- reading

    def for_reading(self) -> Any:
        """Returns the schema for fastavro: without references, recursion and defaults, and with our logical types."""
        return self._unrolled(self.root, 0, {})[0]

    def _unrolled(self, node: Any, depth: int, made: dict[tuple[str, int], tuple[str, int]]) -> tuple[Any, int]:
        """Returns a type, and the number of its values if it takes no bytes, or else 0.

        Args:
            made: that pair for each definition and depth so far, with a name in place of the type.
        """
        if isinstance(node, list):
            return [self._unrolled(branch, depth, made)[0] for branch in node], 0
        node = self._defined(node) if isinstance(node, str) else node
        kind = node["type"]
        if kind in CHILD:
            child, empty_values = self._unrolled(node[CHILD[kind]], depth, made)
            if kind == "array" and empty_values:  # a few bytes could ask for billions of these
                return {"type": kind, "items": refused("an array of items that take no bytes", child)}, 0
            return {"type": kind, CHILD[kind]: child}, 0
        if kind in _TYPES:
            return (node if len(node) > 1 else kind), int(node == {"type": NULL})
        if (node["name"], depth) in made:
            return made[node["name"], depth]
        own = dict(node)
        empty_values = int(node.get("size") == 0)
        if kind == "record":
            if depth == DEPTH_MAX:
                return refused(f"records that are nested more than {DEPTH_MAX} deep"), 0
            types = [self._unrolled(field["type"], depth + 1, made) for field in node["fields"]]
            pairs = zip(node["fields"], types, strict=True)
            own["fields"] = [{"name": field["name"], "type": unrolled} for field, (unrolled, _) in pairs]
            empty_values = 1 + sum(count for _, count in types) if all(count for _, count in types) else 0
            if empty_values > EMPTY_VALUES_MAX:
                raise ValueError(f"the record {node['name']} has {empty_values:,} values that take no bytes")
        own["name"] = f"type{len(made)}"
        made[node["name"], depth] = own["name"], empty_values
        return own, empty_values


def refused(what: str, first: Any = NULL) -> dict[str, Any]:
    """Returns a type whose first value makes a message malformed. It keeps ``first``, which may define names."""
    refusal = {"type": NULL, "logicalType": PREFIX + REFUSED, "what": what}
    if not isinstance(first, dict) or "name" not in first:
        return refusal
    fields = [{"name": "refusal", "type": refusal}, {"name": "first", "type": first}]
    return {"type": "record", "name": f"refused_{first['name']}", "fields": fields}


def _full_name(name: str, namespace: str | None) -> str:
    return f"{namespace}.{name}" if namespace and "." not in name else name.removeprefix(".")


def _column_type(node: dict[str, Any]) -> str:
    logical = node.get("logicalType", "").removeprefix(PREFIX)
    if logical == "decimal":  # a wider one would overflow, and a float would lose digits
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
