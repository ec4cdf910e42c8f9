"""An observed-remove map whose values are CRDTs. An update of a key wins over a concurrent removal.

All values share the map's causal context, so a removed key leaves no tombstone. The values must therefore be of a type
that uses dots: sets, multi-value registers or maps. A counter that is removed and then incremented again needs more
than this (Baquero, Almeida and Lerche, "The problem with embedded CRDT counters and a solution", PaPoC 2016).
"""

from __future__ import annotations

from typing import Any, Concatenate, Generic, ParamSpec, Self, TypeVar

from mrcore.cluster.crdt.causal import Causal, Path
from mrcore.cluster.crdt.contexts import Dot, DotContext
from mrcore.cluster.crdt.lattice import Value, check_value, encode_value

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

C = TypeVar("C", bound=Causal)
P = ParamSpec("P")


class ORMap(Causal, Generic[C]):
    """A map whose values are CRDTs of one kind. A key is present while its value is not empty.

    Args:
        values: an empty value that serves as the prototype; it is not modified.
        context: the causal context of the enclosing map, if this map is a value in another.

    Example:
        >>> from mrcore.cluster import ORMap, ORSet, Replica
        >>> holders = ORMap(ORSet())
        >>> delta = holders.update("part-7", ORSet.add, Replica(1, "driver"), "worker-3")
        >>> holders.value()
        {'part-7': frozenset({'worker-3'})}
        >>> delta = holders.remove("part-7")
        >>> holders.value()
        {}
    """

    __slots__ = ("_kind", "_values", "depth", "kind")

    def __init__(self, values: C, context: DotContext | None = None) -> None:
        super().__init__(context)
        self._kind = values
        self._values = dict[Value, C]()
        self.kind = f"or-map {values.kind}"
        self.depth = values.depth + 1

    def update(self, key: Value, change: Callable[Concatenate[C, P], C], *args: P.args, **kwargs: P.kwargs) -> Self:
        """Changes the value of a key; returns the delta.

        Args:
            key: the key to update. A missing key starts with an empty value.
            change: a method of the value's class that returns a delta, such as ``ORSet.add``.
            args: the positional arguments of ``change``.
            kwargs: the keyword arguments of ``change``.

        Raises:
            ValueError: the map cannot hold the key or the value, or the replica needs a new incarnation.
        """
        value = self._values[key] if check_value(key) in self._values else self._kind._empty(self.context)
        value_delta = change(value, *args, **kwargs)  # updates the value and the shared context, but not self._live
        delta = self._empty()
        delta.context.join(value_delta.context)
        for dot, path in value_delta._live.items():
            delta._add_entry(dot, (key, *path))
        for dot in delta.context.among(self._live):
            del self._live[dot]
        self._live.update(delta._live)
        if value._live:
            self._values[key] = value
        else:
            self._values.pop(key, None)
        return delta

    def remove(self, key: Value) -> Self:
        """Removes a key and returns the delta. Updates that this replica has not seen survive the removal."""
        return self._change(self._values[key]._live if key in self._values else ())

    def value(self) -> dict[Value, Any]:
        """Returns the value of each key, in an order that is the same on all replicas."""
        return {key: self._values[key].value() for key in sorted(self._values, key=encode_value)}

    def __contains__(self, key: Value) -> bool:
        return key in self._values

    def __len__(self) -> int:
        return len(self._values)

    def _empty(self, context: DotContext | None = None) -> Self:
        return type(self)(self._kind, context)

    def _add_entry(self, dot: Dot, path: Path) -> None:
        super()._add_entry(dot, path)
        if path[0] not in self._values:
            self._values[path[0]] = self._kind._empty(self.context)
        self._values[path[0]]._add_entry(dot, path[1:])

    def _remove_entry(self, dot: Dot) -> None:
        key = self._live[dot][0]
        super()._remove_entry(dot)
        self._values[key]._remove_entry(dot)
        if not self._values[key]._live:
            del self._values[key]
