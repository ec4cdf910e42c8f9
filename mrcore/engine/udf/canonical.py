"""Hashes Python atoms and containers canonically, so that equal values have equal digests in every process.

:mod:`mrcore.engine.python.fingerprint` adds functions, classes and objects. A depth-first traversal feeds the value to
the hash, and distinguishes three kinds of values:

- Mutable values, and values that can be part of a cycle, are numbered on their first visit. A later visit hashes only
  the number. This terminates cycles, and traverses shared values once.
- Deeply immutable (*constant*) values are hashed by value alone, because whether two equal constants are the same
  object depends on the compiler and the bytecode cache. Their digests are cached for later visits.
- Set members have no order. Each member is hashed separately, with its own numbering, and the set is hashed as the
  sorted digests. If a member refers back to an enclosing set, the nesting depth of that set is hashed.

Members that reach the same objects would each traverse them again. Classes and functions, which members often share,
are therefore hashed *in isolation*: the digest is computed as if the definition were the root, cached, and used by
every member. Isolation is never nested, because a digest would then depend on which definition was visited first. If
the members still take too many steps, the whole traversal restarts, and hashes non-constant members only by their type.

The traversal uses an explicit stack, so depth costs only memory. The encoding is self-delimiting, so different values
produce different bytes. Atoms use marshal's format, and everything else starts with a byte that marshal never starts
with.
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

SET_STEPS_MAX = 100_000  # the limit on traversal steps inside sets; this many take a few seconds
BULK_ITEMS = 1024  # items that are encoded at once
BYTES_LARGE = 4096  # longer str and bytes are hashed without marshal

_ATOMS = {int, float, complex, str, bytes, bool, type(None), type(...)}
_HEAD = b"\1"
_DIGEST = b"\2"
_BY_VALUE = 2  # the marshal version without back-references, in which equal atoms always give equal bytes


class SetTooLargeError(Exception):
    """The members of sets reach too many objects."""


class CanonicalHasher:
    """Traverses one value and computes its canonical hash. Subclasses add more types.

    Args:
        members_by_type: whether to hash non-constant set members only by their type names.
    """

    def __init__(self, *, members_by_type: bool = False) -> None:
        self._members_by_type = members_by_type
        self._out = xxh3_128()
        self._stack: list[Any] = []
        self._mixed = False  # whether the innermost open value contains anything that is not constant
        # These dicts are keyed by address. They also reference each object, so that its address cannot be reused.
        self._numbers: dict[Any, tuple[int, object]] = {}
        self._constants: dict[int, tuple[bytes, object]] = {}  # the bytes that were hashed for each constant
        self._open_sets: dict[int, int] = {}  # the nesting depth of each set that is being traversed
        # The digests of the classes and functions hashed in isolation.
        self._apart: dict[int, tuple[bytes, object]] = {}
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
        """Hashes a value whose type is not in ``handlers``. Subclasses override this."""
        raise TypeError(f"cannot hash a value of type {type(value)}: it has no canonical form")

    # ---- for handlers ------------------------------------------------------------------------

    def head(self, *atoms: Any) -> None:
        """Hashes a value's header, which must determine the kind and number of the parts that follow."""
        self._out.update(_HEAD + dumps(atoms, _BY_VALUE))

    def push(self, parts: Sequence[object]) -> None:
        """Schedules values to be hashed next, in order."""
        self._stack.extend(reversed(parts))

    def raw(self, data: Any) -> None:
        """Hashes raw bytes. The preceding header must include their length."""
        self._out.update(data)

    def hash_if_visited(self, value: object, key: object = None) -> bool:
        """Registers a visit to a value that may be mutable or part of a cycle.

        Returns False if the caller must now hash its contents. Returns True if it has been hashed here instead. A value
        that was visited before is hashed as a back-reference. With ``members_by_type``, a value inside a set is hashed
        as its type name.
        """
        self._mixed = True
        key = address_of(value) if key is None else key
        if (entry := self._numbers.get(key)) is not None:
            self.head("met", entry[0])
            return True
        if self._open_sets:
            if self._members_by_type:
                self.head("member", type(value).__qualname__)
                return True
            self._step(1)
        self._numbers[key] = len(self._numbers), value
        return False

    def hash_in_isolation(self, value: object) -> bool:
        """Hashes a class or function in isolation if it is reached from a set member. Returns whether it did.

        An isolated digest does not depend on the enclosing traversal, so it is cached for other members.
        """
        if not self._open_sets or self._is_apart:
            return False
        # The enclosing value hashes differently outside a set, so it must not be cached as a constant.
        self._mixed = True
        if (cached := self._apart.get(address_of(value))) is not None:
            self._out.update(cached[0])
        else:
            self._stack += (_IsolationEnd(value, self._out, self._numbers, self._open_sets), value)
            self._out = xxh3_128()
            self._numbers = {}
            self._open_sets = {}
            self._is_apart = True
        return True

    def _end_apart(self, frame: _IsolationEnd) -> None:
        """Caches the digest of a definition hashed in isolation, and adds it to the resumed outer traversal."""
        token = _DIGEST + self._out.digest()
        self._apart[address_of(frame.value)] = token, frame.value
        self._out = frame.out
        self._numbers = frame.numbers
        self._open_sets = frame.open_sets
        self._is_apart = False
        self._out.update(token)

    @property
    def met(self) -> int:
        """The number of non-constant values visited so far."""
        return len(self._numbers)

    def is_written(self, value: object) -> bool:
        """Returns whether a value was visited before, and if so hashes its cached digest or a back-reference."""
        key = address_of(value)
        if (token := self._constants.get(key)) is not None:
            self._out.update(token[0])
            return True
        if (entry := self._numbers.get(key)) is not None:
            self._mixed = True
            self.head("met", entry[0])
            return True
        return False

    def begin(self, value: object) -> None:
        """Starts a separate digest for a value, so that it can be cached if the value is deeply immutable.

        The digest is finished once the parts that are pushed next have been hashed.
        """
        self._stack.append(_End(value, self._out, self._mixed))
        self._out = xxh3_128()
        self._mixed = False

    def keep(self, value: object, token: bytes) -> None:
        """Hashes the encoding ``token`` of a constant value, and caches it for later visits."""
        self._out.update(token)
        self._constants[address_of(value)] = token, value

    def keep_head(self, value: object, *atoms: Any) -> None:
        """Hashes and caches a constant value that consists only of a header."""
        self.keep(value, _HEAD + dumps(atoms, _BY_VALUE))

    def _end(self, end: _End) -> None:
        """Finishes the digest that :meth:`begin` started, and adds it to the enclosing hash."""
        token = _DIGEST + self._out.digest()
        is_mixed = self._mixed
        self._out = end.out
        self._mixed = end.mixed
        self._settle(end.value, token, is_mixed)

    def _settle(self, value: object, token: bytes, is_mixed: bool) -> None:
        """Adds a finished value's digest ``token`` to the hash, and remembers the value for later visits.

        If the value contains anything mutable (``is_mixed``), it gets a number for back-references. Otherwise its
        digest is cached.
        """
        if not is_mixed:
            self.keep(value, token)
            return
        self._mixed = True
        self._out.update(token)
        self._numbers.setdefault(address_of(value), (len(self._numbers), value))

    def _step(self, count: int) -> None:
        """Counts traversal steps inside sets, and raises SetTooLargeError above ``SET_STEPS_MAX``."""
        if self._open_sets and not self._members_by_type:
            self._steps += count
            if self._steps > SET_STEPS_MAX:
                raise SetTooLargeError

    # ---- atoms, singly and in bulk -------------------------------------------------------------

    def _atom(self, value: Any) -> None:
        if type(value) in (str, bytes) and len(value) > BYTES_LARGE:
            data = value.encode("utf-8", "surrogatepass") if type(value) is str else value
            self.head("large", type(value).__name__, len(data))
            self._out.update(data)
        else:
            self._out.update(dumps(value, _BY_VALUE))

    def _bulk(self, values: list[Any] | tuple[Any, ...]) -> None:
        """Hashes a sequence of atoms or tuples of atoms, with one marshal call per chunk."""
        self._step(len(values) // 64)
        for first in range(0, len(values), BULK_ITEMS):
            chunk = values[first : first + BULK_ITEMS]
            try:
                self._out.update(dumps(chunk, _BY_VALUE))
            except ValueError:  # marshal rejects a value of 2 GiB or more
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
        if not self.hash_if_visited(value):
            is_flat = _is_flat(value)
            self.head("list", len(value), is_flat)
            (self._bulk if is_flat else self.push)(value)

    def _dict(self, value: dict[Any, Any]) -> None:
        """Hashes a dict as a list of keys and a list of values, each in bulk if it has only atoms or flat tuples."""
        if self.hash_if_visited(value):
            return
        columns = list(value), list(value.values())
        are_flat = [_is_flat(column) for column in columns]
        self.head("dict", len(value), *are_flat)
        for column, is_flat in zip(columns, are_flat, strict=True):
            if is_flat:
                self._bulk(column)
        nested_items: list[Any] = []
        for column, is_flat in zip(columns, are_flat, strict=True):
            if not is_flat:
                nested_items += column
        self.push(nested_items)

    def _set(self, value: Collection[Any]) -> None:
        """Starts hashing a set or frozenset, with a separate digest per member so that their order is irrelevant."""
        if (level := self._open_sets.get(address_of(value))) is not None:
            # A cycle leads back to a set that is still being traversed.
            self._mixed = True
            self.head("around", level)
            return
        if self.hash_if_visited(value) if type(value) is set else self.is_written(value):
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
        """Hashes a set member in two visits: the first starts a separate digest, and the second collects it."""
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
        """Finishes a set by hashing the sorted digests of its members."""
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
    """A stack marker that ends a possibly constant value. It holds the state of the enclosing hash."""

    value: object
    out: xxh3_128
    mixed: bool


class _IsolationEnd(NamedTuple):
    """A stack marker that ends a definition hashed in isolation. It holds the state of the outer traversal."""

    value: object
    out: xxh3_128
    numbers: dict[Any, tuple[int, object]]
    open_sets: dict[int, int]


class _SetEnd:
    """A stack marker that ends a set. It collects the digests of the members."""

    __slots__ = ("digests", "mixed", "value")

    def __init__(self, value: Collection[Any]) -> None:
        self.value = value
        self.mixed = False
        self.digests: list[bytes] = []


class _Member:
    """A stack entry for a set member. ``kept`` saves the outer traversal's state while the member is hashed."""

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
    _IsolationEnd: CanonicalHasher._end_apart,
    _End: CanonicalHasher._end,
    _Member: CanonicalHasher._member,
    _SetEnd: CanonicalHasher._set_end,
}


def address_of(value: object) -> int:
    """Returns an object's identity, for use as a dict key only. Addresses must never be hashed or sorted."""
    return id(value)


def _is_flat(values: Collection[Any]) -> bool:
    """Returns whether all values are atoms or tuples of atoms, which marshal can encode by value."""
    kinds = set(map(type, values))
    if kinds <= _ATOMS:
        return True
    if kinds - _ATOMS != {tuple}:
        return False
    tuples = values if len(kinds) == 1 else [value for value in values if type(value) is tuple]
    return set(map(type, chain.from_iterable(tuples))) <= _ATOMS
