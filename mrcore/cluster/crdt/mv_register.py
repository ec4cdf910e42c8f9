"""A register that keeps all concurrently written values, and leaves the conflict to the reader."""

from __future__ import annotations

from typing import Self

from mrcore.cluster.crdt.causal import Causal
from mrcore.cluster.crdt.lattice import Replica, Value, check_value, encode_value


class MVRegister(Causal):
    """A multi-value register: holds one value, or several that were written concurrently.

    Args:
        context: the causal context of the enclosing map, if this register is a value in a map.

    Example:
        >>> from mrcore.cluster import MVRegister, Replica
        >>> here = MVRegister()
        >>> delta = here.write(Replica(1, "ann"), "red")
        >>> here.join(MVRegister().write(Replica(1, "bob"), "blue"))
        True
        >>> sorted(here.value())
        ['blue', 'red']
    """

    __slots__ = ()
    kind = "mv-register"

    def write(self, replica: Replica, value: Value) -> Self:
        """Replaces all values that this replica has seen; returns the delta.

        Raises:
            ValueError: the register cannot hold the value, or the replica needs a new incarnation.
        """
        return self._change(self._live, replica, (check_value(value),))

    def value(self) -> tuple[Value, ...]:
        """Returns the distinct values, in the same order on all replicas; empty if nothing was written."""
        return tuple(sorted(dict.fromkeys(path[0] for path in self._live.values()), key=encode_value))
