"""A set that only grows."""

from __future__ import annotations

from typing import Any, Self

import msgspec

from mrcore.cluster.crdt.lattice import Lattice, Value, check_value, encode_value, read_value


class _Form(msgspec.Struct, array_like=True, frozen=True, tag="g-set"):
    elements: list[Any]


class GSet(Lattice):
    """A set that only grows.

    Example:
        >>> from mrcore.cluster import GSet
        >>> here = GSet()
        >>> delta = here.add("red")
        >>> here.join(GSet().add("blue"))
        True
        >>> sorted(here.value())
        ['blue', 'red']
    """

    __slots__ = ("_elements",)

    def __init__(self) -> None:
        self._elements: dict[Value, None] = {}  # used as an ordered set

    def add(self, element: Value) -> Self:
        """Adds an element to the set and returns the delta.

        Raises:
            ValueError: the element is not a supported value.
        """
        delta = type(self)()
        delta._elements[check_value(element)] = None
        self._elements[element] = None
        return delta

    def join(self, other: Self, /) -> bool:
        """Adds all elements of ``other``."""
        self._elements.update(other._elements)
        return True

    def value(self) -> frozenset[Value]:
        """Returns the elements."""
        return frozenset(self._elements)

    def __contains__(self, element: Value) -> bool:
        return element in self._elements

    def __len__(self) -> int:
        return len(self._elements)

    def encode(self) -> bytes:
        """Returns the state as bytes."""
        return msgspec.msgpack.encode(_Form(sorted(self._elements, key=encode_value)))

    def _parse_state(self, data: bytes) -> Self:
        state = type(self)()
        for element in msgspec.msgpack.decode(data, type=_Form).elements:
            state._elements[read_value(element)] = None
        return state
