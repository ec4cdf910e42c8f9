"""An observed-remove set without tombstones, in which an add wins over a concurrent removal.

An add replaces the element's dots that its replica has seen, so an element has several dots only after concurrent adds.
A removal deletes the dots that its replica has seen, and creates no new dot.
"""

from __future__ import annotations

from typing import Self

from mrcore.cluster.crdt.causal import Causal, Path
from mrcore.cluster.crdt.contexts import Dot, DotContext
from mrcore.cluster.crdt.lattice import Replica, Value, check_value


class ORSet(Causal):
    """A replicated set in which an add wins over a concurrent removal.

    Args:
        context: the causal context of the enclosing map, if this set is a value in a map.

    Example:
        >>> from mrcore.cluster import ORSet, Replica
        >>> here = ORSet()
        >>> delta = here.add(Replica(1, "ann"), "red")
        >>> delta = here.remove("red")
        >>> here.join(ORSet().add(Replica(1, "bob"), "red"))  # concurrent with the removal
        True
        >>> here.value()
        frozenset({'red'})
    """

    __slots__ = ("_dots",)
    kind = "or-set"

    def __init__(self, context: DotContext | None = None) -> None:
        super().__init__(context)
        self._dots: dict[Value, dict[Dot, None]] = {}  # the ordered set of each element's dots

    def add(self, replica: Replica, element: Value) -> Self:
        """Adds an element to the set and returns the delta.

        Raises:
            ValueError: the element is not a supported value, or the replica needs a new incarnation.
        """
        return self._change(self._dots.get(check_value(element), {}), replica, (element,))

    def remove(self, element: Value) -> Self:
        """Removes an element and returns the delta. Adds that this replica has not seen survive the removal."""
        return self._change(self._dots.get(element, {}))

    def value(self) -> frozenset[Value]:
        """Returns the elements."""
        return frozenset(self._dots)

    def __contains__(self, element: Value) -> bool:
        return element in self._dots

    def __len__(self) -> int:
        return len(self._dots)

    def _add_entry(self, dot: Dot, path: Path) -> None:
        super()._add_entry(dot, path)
        self._dots.setdefault(path[0], {})[dot] = None

    def _remove_entry(self, dot: Dot) -> None:
        element = self._live[dot][0]
        super()._remove_entry(dot)
        del self._dots[element][dot]
        if not self._dots[element]:
            del self._dots[element]
