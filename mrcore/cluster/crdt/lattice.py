"""The base of all CRDTs: states that can be joined (merged), replica IDs, and the supported value types.

An update is made at one replica and returns a *delta*: a small state of the same type. Another replica applies the
update by joining the delta. States and deltas may be joined in any order, in any grouping, and more than once.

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
"""The values that sets and registers can hold; encode anything else as bytes.

Other types are rejected because 1 == 1.0 == True, so which of them remained in a set would depend on the order of
joins.
"""

Natural = Annotated[int, msgspec.Meta(ge=0, le=NUMBER_MAX)]
Positive = Annotated[int, msgspec.Meta(ge=1, le=NUMBER_MAX)]


class Replica(NamedTuple):
    """The identity under which a node makes updates.

    A node that restarts without all of its updates must use a larger incarnation. Otherwise its new updates would reuse
    old IDs, and other replicas would ignore them as already seen. Only pruning requires incarnations to increase across
    the whole cluster, as they do when a coordinator assigns them.
    """

    incarnation: Natural
    node: Annotated[str, msgspec.Meta(min_length=1, max_length=255)]

    def __str__(self) -> str:
        return f"{self.node}#{self.incarnation}"


class Algebra(Protocol):
    """The merge properties that CRDTs and the aggregates of :mod:`mrcore.engine` declare."""

    @property
    def commutative(self) -> bool:
        """States can be merged in either order."""

    @property
    def idempotent(self) -> bool:
        """Merging the same state once more changes nothing."""


def check_resendable(algebra: Algebra | Lattice) -> None:
    """Checks that states of this kind may arrive twice and in any order.

    Raises:
        ValueError: each state must be merged exactly once, or in order.

    Example:
        >>> from mrcore.cluster import GCounter, check_resendable
        >>> check_resendable(GCounter())
    """
    for name in ("commutative", "idempotent"):
        if not getattr(algebra, name, False):
            raise ValueError(f"{algebra!r} is not {name}: its states cannot be retransmitted safely")


class Lattice(ABC):
    """The state of a CRDT at one replica, or a delta. Not thread-safe.

    The type guarantees that joins are commutative and idempotent. Code that retransmits states should require a
    ``Lattice``, which rules out aggregates such as sums.
    """

    __slots__ = ()
    commutative: ClassVar[Literal[True]] = True
    idempotent: ClassVar[Literal[True]] = True

    @abstractmethod
    def join(self, other: Self, /) -> bool:
        """Merges all updates of ``other`` into this state, without modifying ``other`` or sharing data with it.

        Returns:
            False, leaving this state unchanged, if ``other`` is stale: it has updates from replicas that were pruned
            here. Its sender must join this state first.
        """

    @abstractmethod
    def value(self) -> Any:
        """Returns the user-visible value of the state."""

    @abstractmethod
    def encode(self) -> bytes:
        """Returns the state as bytes. Replicas that have seen the same updates produce the same bytes."""

    def decode(self, data: bytes, /) -> Self:
        """Decodes the output of :meth:`encode` into a new state of this kind, without modifying this state.

        Raises:
            ProtocolError: the bytes are not the canonical encoding of a state of this kind.
        """
        try:
            state = self._parse_state(data)
            if state.encode() != data:  # rejects duplicates, a wrong order, zeros and any other alternative encoding
                raise ValueError("the encoding is not canonical")
        except (ValueError, RecursionError) as error:
            raise ProtocolError(
                f"invalid {type(self).__name__} encoding of {len(data)} bytes: {plain_text(str(error))}"
            ) from None
        return state

    @abstractmethod
    def _parse_state(self, data: bytes) -> Self:
        """Parses a state without checking that its encoding is canonical. Raises ValueError if it is invalid."""


def check_value(value: Any) -> Value:
    """Returns ``value`` after checking that sets and registers can hold it.

    Raises:
        ValueError: the value is not a string, bytes, a signed 64-bit integer, or a tuple of these.
    """
    for part in value if type(value) is tuple else (value,):
        if type(part) is int:
            is_valid = -NUMBER_MAX <= part <= NUMBER_MAX
        elif type(part) is str:
            is_valid = part.isascii() or plain_text(part) == part
        else:
            is_valid = type(part) is bytes
        if not is_valid:
            raise ValueError(f"{value!r:.100} is not a string, bytes, a 64-bit number or a tuple of them")
    valid_value: Value = value
    return valid_value


def read_value(found: Any) -> Value:
    """Returns a value decoded by msgspec, with a list turned into a tuple, after :func:`check_value`."""
    return check_value(tuple(found) if type(found) is list else found)


def encode_value(value: Value) -> bytes:
    """Returns a value as bytes, which serve as a sort key across all value types."""
    return msgspec.msgpack.encode(value)
