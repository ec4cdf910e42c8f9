"""The types of columns whose values are *cells*: strings of bytes that the kernels carry, and Python sees as objects.

::

    type := "json:text"              canonical JSON (csrc/values/mr_cell_json.h)
          | "json:" layout           a value of Arrow (csrc/values/mr_cell.h); the layout is a Layout in JSON
          | wide ":cell"             a wide number or a UUID (csrc/values/mr_wide.h)

Before the colon is the *logical* type, which schemas show and expressions are typed with. Only
:mod:`mrcore.plan.rewrite.cells` gives columns these types, so no stream and no pickled plan has them.
"""

from __future__ import annotations

import functools
from typing import Any

from mrcore.base.tuples import NamedTuple

JSON_TEXT = "json:text"
KINDS = (  # by their number in mr_cell.h
    "null", "bool", "int", "uint", "float", "string", "binary", "date", "timestamp", "decimal", "uuid", "opaque",
    "list", "struct", "pair",
)  # fmt: skip
TICKS_A_SECOND = {"s": 1, "ms": 10**3, "us": 10**6, "ns": 10**9}
_WIDE = ":cell"


class Layout(NamedTuple):
    """What is needed to read a cell. It omits what only Arrow's arrays differ in, such as the width of offsets.

    Attributes:
        kind: one of :data:`KINDS`, but ``time`` or ``duration`` instead of ``opaque``.
        width: bytes of a leaf; 0 if its values differ in size.
        children: the element of a list, or the fields of a struct or of the pair in a map.
        names: of the fields of a struct.
        scale: places of a decimal.
        unit: of a timestamp, a time of day or a duration.
        zone: of a timestamp.
    """

    kind: str
    width: int = 0
    children: tuple[Layout, ...] = ()
    names: tuple[str, ...] = ()
    scale: int = 0
    unit: str = ""
    zone: str = ""

    def nodes(self) -> list[Layout]:
        """Returns itself and all layouts inside it, each before its children."""
        return [self, *[node for child in self.children for node in child.nodes()]]

    @property
    def plain_type(self) -> str:
        """The type of a column with such values, as far as they fit 64 bits; ``json`` if there is no other."""
        if self.kind == "decimal" and 0 <= self.scale <= 18:
            return f"decimal({self.scale})"
        is_named_alike = self.kind in ("bool", "int", "float", "string", "binary", "date", "timestamp")
        return self.kind if is_named_alike else "int" if self.kind == "uint" else "json"


def is_cell(kind: str) -> bool:
    """Whether the values of a type are cells."""
    return ":" in kind


def is_nested(kind: str) -> bool:
    """Whether the cells of a type have a layout."""
    return kind.startswith("json:[")


def is_wide_cell(kind: str) -> bool:
    """Whether the cells of a type are wide numbers or UUIDs."""
    return kind.endswith(_WIDE)


def logical_type(kind: str) -> str:
    """Returns the type that users see."""
    return kind.partition(":")[0]


def wide_cell_type(kind: str) -> str:
    """Returns the type of the cells of a wide type."""
    return kind + _WIDE


def nested_type(layout: Layout) -> str:
    """Returns the type of the cells that have a layout."""
    import json  # jobs on text load this module, too

    return f"json:{json.dumps(layout, separators=(',', ':'))}"


@functools.lru_cache(1024)
def layout_in(kind: str) -> Layout:
    """Undoes :func:`nested_type`."""
    import json

    return _layout_of(json.loads(kind.partition(":")[2]))


def _layout_of(fields: list[Any]) -> Layout:
    kind, width, children, names, *others = fields
    return Layout(kind, width, tuple(map(_layout_of, children)), tuple(names), *others)


def scale_of(kind: str) -> int:
    """Returns the places of a narrow or a wide type of decimals; 0 for any other type."""
    logical = logical_type(kind)
    return int(logical[len("decimal(") : -1].rpartition(",")[2]) if logical.startswith("decimal(") else 0


def list_layout(element_type: str) -> Layout:
    """Returns the layout of the lists that the kernels make of the values of a plain type."""
    if element_type.startswith("decimal"):
        element = Layout("decimal", 16, scale=scale_of(element_type))
    elif element_type == "timestamp":
        element = Layout("timestamp", 8, unit="us")
    else:
        element = Layout(element_type, {"int": 8, "float": 8, "bool": 1, "date": 4}.get(element_type, 0))
    return Layout("list", children=(element,))
