"""Column types whose values the kernels carry as encoded bytes (*cells*), and that Python sees as objects.

::

    type := "json:text"              canonical JSON (csrc/values/mr_cell_json.h)
          | "json:" layout           a nested Arrow value (csrc/values/mr_cell.h); the layout is a Layout in JSON
          | wide ":cell"             a number wider than int64, or a UUID (csrc/values/mr_wide.h)

The part before the colon is the *logical* type, which schemas show and expressions use. Only
:mod:`mrcore.plan.rewrite.cells` assigns these types to columns, so they never occur in a stream or a pickled plan.
"""

from __future__ import annotations

import functools
from typing import Any

from mrcore.base.tuples import NamedTuple

JSON_TEXT = "json:text"
KINDS = (  # indexed by their number in mr_cell.h
    "null", "bool", "int", "uint", "float", "string", "binary", "date", "timestamp", "decimal", "uuid", "opaque",
    "list", "struct", "pair",
)  # fmt: skip
TICKS_PER_SECOND = {"s": 1, "ms": 10**3, "us": 10**6, "ns": 10**9}
_WIDE = ":cell"


class Layout(NamedTuple):
    """The type tree of an encoded nested value, without details of Arrow's storage such as the width of offsets.

    Attributes:
        kind: one of :data:`KINDS`, but ``time`` or ``duration`` instead of ``opaque``.
        width: the size of a scalar in bytes, or 0 if it varies.
        children: the layout of a list's elements, or of the fields of a struct or a map entry.
        names: the field names of a struct.
        scale: the number of decimal places of a decimal.
        unit: the unit of a timestamp, a time of day or a duration.
        zone: the time zone of a timestamp.
    """

    kind: str
    width: int = 0
    children: tuple[Layout, ...] = ()
    names: tuple[str, ...] = ()
    scale: int = 0
    unit: str = ""
    zone: str = ""

    def nodes(self) -> list[Layout]:
        """Returns this layout and all its descendants, in pre-order."""
        return [self, *[node for child in self.children for node in child.nodes()]]

    @property
    def plain_type(self) -> str:
        """The scalar column type for values of this layout that fit in 64 bits, or ``json`` if there is none."""
        if self.kind == "decimal" and 0 <= self.scale <= 18:
            return f"decimal({self.scale})"
        if self.kind in ("bool", "int", "float", "string", "binary", "date", "timestamp"):
            return self.kind
        return "int" if self.kind == "uint" else "json"


def is_cell(kind: str) -> bool:
    """Returns whether a column type holds encoded values: canonical JSON, nested values, wide numbers or UUIDs."""
    return ":" in kind


def is_nested(kind: str) -> bool:
    """Returns whether a column type holds encoded values that a :class:`Layout` describes."""
    return kind.startswith("json:[")


def is_wide_cell(kind: str) -> bool:
    """Returns whether a column type holds encoded UUIDs or numbers wider than int64."""
    return kind.endswith(_WIDE)


def logical_type(kind: str) -> str:
    """Returns the type that users see, which is the column type without its encoding suffix."""
    return kind.partition(":")[0]


def wide_cell_type(kind: str) -> str:
    """Returns the column type for the encoded form of a UUID type, or of a number type wider than int64."""
    return kind + _WIDE


def nested_type(layout: Layout) -> str:
    """Returns the column type for encoded values with the given layout."""
    import json  # imported lazily, because text jobs also load this module

    return f"json:{json.dumps(layout, separators=(',', ':'))}"


@functools.lru_cache(1024)
def layout_in(kind: str) -> Layout:
    """Returns the layout in a column type that :func:`nested_type` has built."""
    import json

    return _layout_of(json.loads(kind.partition(":")[2]))


def _layout_of(fields: list[Any]) -> Layout:
    """Rebuilds a layout from its JSON form, a list of its fields."""
    kind, width, children, names, *remaining_fields = fields
    return Layout(kind, width, tuple(map(_layout_of, children)), tuple(names), *remaining_fields)


def scale_of(kind: str) -> int:
    """Returns the scale of a type ``decimal(scale)`` or ``decimal(precision,scale)``, or 0 for any other type."""
    logical = logical_type(kind)
    return int(logical[len("decimal(") : -1].rpartition(",")[2]) if logical.startswith("decimal(") else 0


def list_layout(element_type: str) -> Layout:
    """Returns the layout of the lists that the kernels build from values of a scalar column type."""
    if element_type.startswith("decimal"):
        element = Layout("decimal", 16, scale=scale_of(element_type))
    elif element_type == "timestamp":
        element = Layout("timestamp", 8, unit="us")
    else:
        element = Layout(element_type, {"int": 8, "float": 8, "bool": 1, "date": 4}.get(element_type, 0))
    return Layout("list", children=(element,))
