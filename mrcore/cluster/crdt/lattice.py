"""What all CRDTs have in common: states that can be joined, names of replicas, and the values that they hold.

A change is made at one replica and returns a *delta*: a small state of the same type. Whoever joins it has the change.
States and deltas may be joined in any order, in any groups, and more than once.

The types are those of Shapiro, Preguiça, Baquero and Zawirski, "A comprehensive study of Convergent and Commutative
Replicated Data Types", INRIA RR-7506, 2011, section 3; the deltas those of Almeida, Shoker and Baquero, "Delta State
Replicated Data Types", JPDC 111, 2018, definitions 1 to 3.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from typing import Annotated, Any, ClassVar, Literal, NamedTuple, Protocol, Self

import msgspec

from mrcore.errors import ProtocolError, plain_text

NUMBER_MAX = (1 << 63) - 1
"""The largest count, stamp or incarnation."""

Atom = str | bytes | int
Value = Atom | tuple[Atom, ...]
"""What sets and registers hold. Whatever else you have, make bytes of it. Other types are refused, because 1 == 1.0 ==
True: which of them stays in a set would depend on the order of joins."""

Natural = Annotated[int, msgspec.Meta(ge=0, le=NUMBER_MAX)]
Positive = Annotated[int, msgspec.Meta(ge=1, le=NUMBER_MAX)]


class Replica(NamedTuple):
    """The name under which a node changes states.

    A node that starts again without all of its changes must take a larger incarnation, or it would name new ones like
    old ones, and others would take them for seen. Incarnations that rise in the whole cluster, as those that
    a coordinator gives out, are needed only for pruning.
    """

    incarnation: Natural
    node: Annotated[str, msgspec.Meta(min_length=1, max_length=255)]

    def __str__(self) -> str:
        return f"{self.node}#{self.incarnation}"


class Algebra(Protocol):
    """What CRDTs and the aggregates of :mod:`mrcore.engine` promise of merging their states."""

    @property
    def commutative(self) -> bool:
        """States can be merged in either order."""

    @property
    def idempotent(self) -> bool:
        """Merging the same state once more changes nothing."""


def check_resendable(algebra: Algebra) -> None:
    """Checks that states of this kind may arrive twice and in any order.

    Raises:
        ValueError: they may not: each must be merged exactly once, or in order.
    """
    for name in ("commutative", "idempotent"):
        if not getattr(algebra, name, False):
            raise ValueError(f"{algebra!r} is not {name}: its states cannot be retransmitted safely")


class Lattice(ABC):
    """The state of a CRDT at one replica, or a delta. It belongs to one thread.

    The two promises are in the type: whoever sends states until they arrive takes a ``Lattice``, and no sum is one.
    """

    __slots__ = ()
    commutative: ClassVar[Literal[True]] = True
    idempotent: ClassVar[Literal[True]] = True

    @abstractmethod
    def join(self, other: Self, /) -> bool:
        """Takes over all changes that ``other`` knows. ``other`` stays as it is, and shares nothing with this state.

        Returns:
            False if it was refused: it is late, because replicas that it knows were pruned here. Nothing has changed
            then. Its sender needs this state before.
        """

    @abstractmethod
    def value(self) -> Any:
        """Returns what the state means to a user."""

    @abstractmethod
    def encode(self) -> bytes:
        """Returns the state as bytes. Replicas that know the same changes have the same bytes."""

    def decode(self, data: bytes, /) -> Self:
        """Returns another state of this kind, which :meth:`encode` made of it. This one stays as it is.

        Raises:
            ProtocolError: no state of this kind has these bytes.
        """
        try:
            state = self._read(data)
            if state.encode() != data:  # doubles, a wrong order, zeros: all that has a shorter or another spelling
                raise ValueError("its encoding is not canonical")
        except (ValueError, RecursionError) as error:
            raise ProtocolError(f"{len(data)} bytes: invalid {type(self).__name__}: {plain_text(str(error))}") from None
        return state

    @abstractmethod
    def _read(self, data: bytes) -> Self:
        """Returns the state without looking at how it is spelt. Raises ValueError if there can be none like it."""


def check_value(value: Any) -> Value:
    """Returns a value that sets and registers can hold.

    Raises:
        ValueError: it is neither text, bytes, an integer of 64 bits with a sign, nor a tuple of these.
    """
    for part in value if type(value) is tuple else (value,):
        if type(part) is int:
            is_fine = -NUMBER_MAX <= part <= NUMBER_MAX
        elif type(part) is str:
            is_fine = part.isascii() or plain_text(part) == part
        else:
            is_fine = type(part) is bytes
        if not is_fine:
            raise ValueError(f"{value!r:.100} is not a string, bytes, a 64-bit number or a tuple of them")
    found: Value = value
    return found


def read_value(found: Any) -> Value:
    """Returns the value that msgspec has read. Raises ValueError like :func:`check_value`."""
    return check_value(tuple(found) if type(found) is list else found)


def encode_value(value: Value) -> bytes:
    """Returns the bytes by which values of all types can be ordered."""
    return msgspec.msgpack.encode(value)
