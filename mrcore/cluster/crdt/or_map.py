"""A map whose values are CRDTs. An update of a key wins against its removal, if that has not seen the update.

All values share the context of the map, so a key leaves nothing behind when it is removed. That is why values must be
of the types that have dots: sets, multi-value registers and maps. A counter that is removed and counted anew needs
more than that (Baquero, Almeida and Lerche, "The problem with embedded CRDT counters and a solution", PaPoC 2016).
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
    """Keys with values that are all of one kind. A key is there while its value has something in it.

    >>> from mrcore.cluster import ORMap, ORSet, Replica
    >>> holders, me = ORMap(ORSet()), Replica(1, "driver")
    >>> delta = holders.update("part-7", ORSet.add, me, "worker-3")
    >>> holders.value()
    {'part-7': frozenset({'worker-3'})}

    Args:
        values: an empty value; it stays as it is.
        context: that of the map in which this is a value.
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
            key: if it is not there, its value is empty before the change.
            change: a method of the value's class that returns a delta, such as ``ORSet.add``.
            args: what that takes.
            kwargs: the same.

        Raises:
            ValueError: the map cannot hold the key or the value, or the replica needs a new incarnation.
        """
        value = self._values[key] if check_value(key) in self._values else self._kind._empty(self.context)
        change_there = change(value, *args, **kwargs)  # it is in the value and in the context now, but not in _live
        delta = self._empty()
        delta.context.join(change_there.context)
        for dot, path in change_there._live.items():
            delta._put(dot, (key, *path))
        for dot in delta.context.among(self._live):
            del self._live[dot]
        self._live.update(delta._live)
        if value._live:
            self._values[key] = value
        else:
            self._values.pop(key, None)
        return delta

    def remove(self, key: Value) -> Self:
        """Takes a key out of the map, as far as this replica has seen its value; returns the delta."""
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

    def _put(self, dot: Dot, path: Path) -> None:
        super()._put(dot, path)
        if path[0] not in self._values:
            self._values[path[0]] = self._kind._empty(self.context)
        self._values[path[0]]._put(dot, path[1:])

    def _take(self, dot: Dot) -> None:
        key = self._live[dot][0]
        super()._take(dot)
        self._values[key]._take(dot)
        if not self._values[key]._live:
            del self._values[key]
