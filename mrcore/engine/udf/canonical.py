"""Hashes Python values, so that equal values have equal digests in every process: atoms and containers.

:mod:`mrcore.engine.python.fingerprint` adds functions, classes and objects. The walk distinguishes three kinds of
values:

- Values that can be changed in place, or can lead back to themselves, are numbered when the walk meets them. If it
  meets one again, it writes the number. So cycles end, and shared values are walked once.
- Values that are constant all the way down count by their value alone, because the compiler and the cache of compiled
  modules decide whether two equal constants are one object or two. Their digests are kept for the next meeting.
- Members of a set have no order. Each is walked by itself, with numbers of its own, and the sorted digests stand for
  the set. If a member leads back to the set, the walk writes how many other sets are around that set.

If several members reach the same objects, each would walk these again. So classes and functions, which members often
share, are walked *apart*: their digest is computed as if they were the root, is kept, and stands for them in the walk
of each member. Inside such a definition nothing else is walked apart, because its digest would then depend on which
definition was walked first. If members still take too many steps, the whole walk begins anew, and members that are not
constant count only by their types.

The stack is a list, so depth costs only memory. Everything that is written tells its own length, so different values
give different bytes. Atoms have marshal's format; everything else begins with a byte with which these never begin.
"""

from __future__ import annotations

from itertools import chain
from marshal import dumps
from typing import Any

from xxhash import xxh3_128

from mrcore.base.tuples import NamedTuple

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Sequence

SET_STEPS_MAX = 100_000  # steps inside sets, which take some seconds
BULK_ITEMS = 1024  # items that are encoded at once
BYTES_LARGE = 4096  # longer str and bytes are hashed without marshal

_ATOMS = {int, float, complex, str, bytes, bool, type(None), type(...)}
_HEAD = b"\1"
_DIGEST = b"\2"
_BY_VALUE = 2  # the version of marshal's format that has no references: equal atoms, equal bytes


class SetTooLargeError(Exception):
    """The members of sets reach too many objects."""


class CanonicalHasher:
    """Walks over one value and hashes it. Subclasses add more types.

    Args:
        members_by_type: members of sets that are not constant count only by the names of their types.
    """

    def __init__(self, *, members_by_type: bool = False) -> None:
        self._members_by_type = members_by_type
        self._out = xxh3_128()
        self._stack: list[Any] = []
        self._mixed = False  # whether the value that was begun last is not constant
        # The keys are addresses. Each object is held too, so that no other can get its address.
        self._numbers: dict[Any, tuple[int, object]] = {}
        self._constants: dict[int, tuple[bytes, object]] = {}  # what was written for each
        self._open_sets: dict[int, int] = {}  # how many sets are around each set
        self._apart: dict[int, tuple[bytes, object]] = {}  # digests of definitions
        self._is_apart = False
        self._steps = 0

    def walk(self, value: object) -> str:
        """Returns the digest of a value, as 32 hexadecimal digits."""
        stack = self._stack
        handlers = self.handlers
        stack.append(value)
        while stack:
            value = stack.pop()
            kind = type(value)
            if kind in _ATOMS:
                self._atom(value)
            elif (handler := handlers.get(kind)) is not None:
                handler(self, value)
            else:
                self.other(value)
        return self._out.hexdigest()

    def other(self, value: Any) -> None:
        """Writes a value of a type that is not in ``handlers``."""
        raise TypeError(f"no canonical form: {type(value)}")

    # ---- for handlers ------------------------------------------------------------------------

    def head(self, *atoms: Any) -> None:
        """Writes the head of a value, from which the kind and number of all parts that follow must be known."""
        self._out.update(_HEAD + dumps(atoms, _BY_VALUE))

    def push(self, parts: Sequence[object]) -> None:
        """Makes the walk go on with these values, in their order."""
        self._stack.extend(reversed(parts))

    def raw(self, data: Any) -> None:
        """Writes bytes as they are. The head must say how many."""
        self._out.update(data)

    def is_met(self, value: object, key: object = None) -> bool:
        """Numbers a value that is not constant. Returns True if it was enough to write its number or type."""
        self._mixed = True
        key = address_of(value) if key is None else key
        if (known := self._numbers.get(key)) is not None:
            self.head("met", known[0])
            return True
        if self._open_sets:
            if self._members_by_type:
                self.head("member", type(value).__qualname__)
                return True
            self._step(1)
        self._numbers[key] = len(self._numbers), value
        return False

    def is_apart(self, value: object) -> bool:
        """Walks a definition apart if a member of a set leads to it. Returns whether that is so."""
        if not self._open_sets or self._is_apart:
            return False
        self._mixed = True  # the value that holds it is written differently outside sets
        if (known := self._apart.get(address_of(value))) is not None:
            self._out.update(known[0])
        else:
            self._stack += (_Apart(value, self._out, self._numbers, self._open_sets), value)
            self._out = xxh3_128()
            self._numbers = {}
            self._open_sets = {}
            self._is_apart = True
        return True

    def _end_apart(self, apart: _Apart) -> None:
        token = _DIGEST + self._out.digest()
        self._apart[address_of(apart.value)] = token, apart.value
        self._out = apart.out
        self._numbers = apart.numbers
        self._open_sets = apart.open_sets
        self._is_apart = False
        self._out.update(token)

    @property
    def met(self) -> int:
        """How many values have numbers."""
        return len(self._numbers)

    def is_written(self, value: object) -> bool:
        """Whether a value that may be constant was met before; if so, writes its digest or number."""
        key = address_of(value)
        if (token := self._constants.get(key)) is not None:
            self._out.update(token[0])
            return True
        if (known := self._numbers.get(key)) is not None:
            self._mixed = True
            self.head("met", known[0])
            return True
        return False

    def begin(self, value: object) -> None:
        """Begins a value that may be constant: all that is written and pushed next, until that is walked."""
        self._stack.append(_End(value, self._out, self._mixed))
        self._out = xxh3_128()
        self._mixed = False

    def keep(self, value: object, token: bytes) -> None:
        """Writes the token of a constant value, and keeps it for the next meeting."""
        self._out.update(token)
        self._constants[address_of(value)] = token, value

    def keep_head(self, value: object, *atoms: Any) -> None:
        """Writes and keeps a constant value that consists of a head alone."""
        self.keep(value, _HEAD + dumps(atoms, _BY_VALUE))

    def _end(self, end: _End) -> None:
        token = _DIGEST + self._out.digest()
        is_mixed = self._mixed
        self._out = end.out
        self._mixed = end.mixed
        self._settle(end.value, token, is_mixed)

    def _settle(self, value: object, token: bytes, is_mixed: bool) -> None:
        if not is_mixed:
            self.keep(value, token)
            return
        self._mixed = True
        self._out.update(token)
        self._numbers.setdefault(address_of(value), (len(self._numbers), value))

    def _step(self, count: int) -> None:
        if self._open_sets and not self._members_by_type:
            self._steps += count
            if self._steps > SET_STEPS_MAX:
                raise SetTooLargeError

    # ---- atoms, alone and many at once ---------------------------------------------------------

    def _atom(self, value: Any) -> None:
        if type(value) in (str, bytes) and len(value) > BYTES_LARGE:
            data = value.encode("utf-8", "surrogatepass") if type(value) is str else value
            self.head("large", type(value).__name__, len(data))
            self._out.update(data)
        else:
            self._out.update(dumps(value, _BY_VALUE))

    def _bulk(self, values: list[Any] | tuple[Any, ...]) -> None:
        """Writes values for which :func:`_is_flat` holds, many at once."""
        self._step(len(values) // 64)
        for first in range(0, len(values), BULK_ITEMS):
            chunk = values[first : first + BULK_ITEMS]
            try:
                self._out.update(dumps(chunk, _BY_VALUE))
            except ValueError:  # one of 2 GiB or more is among them
                self.head("apart")
                for value in chunk:
                    for atom in value if type(value) is tuple else (value,):
                        self._atom(atom)

    # ---- containers ------------------------------------------------------------------------------

    def _tuple(self, value: tuple[Any, ...]) -> None:
        if _is_flat(value):
            self.head("tuple", len(value), True)
            self._bulk(value)
        elif not self.is_written(value):
            self.begin(value)
            self.head("tuple", len(value), False)
            self.push(value)

    def _list(self, value: list[Any]) -> None:
        if not self.is_met(value):
            is_flat = _is_flat(value)
            self.head("list", len(value), is_flat)
            (self._bulk if is_flat else self.push)(value)

    def _dict(self, value: dict[Any, Any]) -> None:
        if self.is_met(value):
            return
        columns = list(value), list(value.values())
        are_flat = [_is_flat(column) for column in columns]
        self.head("dict", len(value), *are_flat)
        for column, is_flat in zip(columns, are_flat, strict=True):
            if is_flat:
                self._bulk(column)
        self.push([part for column, is_flat in zip(columns, are_flat, strict=True) if not is_flat for part in column])

    def _set(self, value: Collection[Any]) -> None:
        if (level := self._open_sets.get(address_of(value))) is not None:
            self._mixed = True
            self.head("around", level)
            return
        if self.is_met(value) if type(value) is set else self.is_written(value):
            return
        end = _SetEnd(value)
        if _is_flat(value):
            self._step(len(value) // 64)
            end.digests = [dumps(member, _BY_VALUE) for member in value]
            self._set_end(end)
        else:
            self._open_sets[address_of(value)] = len(self._open_sets)
            self._stack.append(end)
            self._stack.extend(_Member(member, end) for member in value)

    def _member(self, member: _Member) -> None:
        """Begins a member of a set; when it is popped a second time, it has been walked, and its digest is kept."""
        if member.kept is None:
            member.kept = self._out, self._numbers, self._mixed
            self._out = xxh3_128()
            self._numbers = {}
            self._mixed = False
            self._stack += (member, member.value)
        else:
            member.end.digests.append(self._out.digest())
            member.end.mixed |= self._mixed
            self._out, self._numbers, self._mixed = member.kept

    def _set_end(self, end: _SetEnd) -> None:
        self._open_sets.pop(address_of(end.value), None)
        out = xxh3_128(dumps((type(end.value).__name__, len(end.digests)), _BY_VALUE))
        for digest in sorted(end.digests):
            out.update(digest)
        token = _DIGEST + out.digest()
        if type(end.value) is set:
            self._out.update(token)
        else:
            self._settle(end.value, token, end.mixed)

    handlers: dict[type, Callable[[Any, Any], None]]


class _End(NamedTuple):
    """Stands on the stack below the parts of a value that may be constant."""

    value: object
    out: xxh3_128
    mixed: bool


class _Apart(NamedTuple):
    """Stands on the stack below a definition that is walked apart."""

    value: object
    out: xxh3_128
    numbers: dict[Any, tuple[int, object]]
    open_sets: dict[int, int]


class _SetEnd:
    """Stands on the stack below the members of a set."""

    __slots__ = ("digests", "mixed", "value")

    def __init__(self, value: Collection[Any]) -> None:
        self.value = value
        self.mixed = False
        self.digests: list[bytes] = []


class _Member:
    """A member of a set, on the stack."""

    __slots__ = ("end", "kept", "value")

    def __init__(self, value: object, end: _SetEnd) -> None:
        self.value = value
        self.end = end
        self.kept: Any = None


CanonicalHasher.handlers = {
    tuple: CanonicalHasher._tuple,
    list: CanonicalHasher._list,
    dict: CanonicalHasher._dict,
    set: CanonicalHasher._set,
    frozenset: CanonicalHasher._set,
    _Apart: CanonicalHasher._end_apart,
    _End: CanonicalHasher._end,
    _Member: CanonicalHasher._member,
    _SetEnd: CanonicalHasher._set_end,
}


def address_of(value: object) -> int:
    """Returns the key under which a value is remembered. Addresses are never written or sorted."""
    return id(value)


def _is_flat(values: Collection[Any]) -> bool:
    """Whether all are atoms or tuples of atoms, so that marshal can write them by value."""
    kinds = set(map(type, values))
    if kinds <= _ATOMS:
        return True
    if kinds - _ATOMS != {tuple}:
        return False
    inner = values if len(kinds) == 1 else [value for value in values if type(value) is tuple]
    return set(map(type, chain.from_iterable(inner))) <= _ATOMS
