"""Aggregates reduce the values of a key to one result. The same object serves as combiner and as reducer.

An aggregate summarizes values in a *state*. The engine merges partial states, then finishes the merged state into the
result. It may merge in any grouping and any number of times, so merging must be associative. A state is stored as one
or more values (:mod:`mrcore.kernels.python.codec`). Consecutive stored states, such as those in one group of a run
file, are equivalent to their merged state.

Code that gets one value at a time calls ``add``, ``merge`` and ``finish``. Map and reduce tasks have whole groups, and
call ``fold`` and ``result``, or the native fold (:mod:`mrcore.kernels.python.fold`) that ``native`` names, if there is
one. Both ways give the same states and results.

Start with this module, which has the protocol and the simple aggregates such as :class:`Sum`.

- More aggregates: ``moments`` (variance, correlation), ``value_aggregates`` (quantiles, distinct counts),
  ``list_aggregates`` (list results) and ``function_aggregates`` (user functions).
- Aggregates of columns: ``registry`` (the table that the planner reads), ``column_aggregates`` (the lower-case names),
  ``column_fallbacks`` (kernel semantics in Python) and ``delegation`` (expression methods).

Native grouping of rows is in :mod:`mrcore.kernels.groupby`.

Because stored states are combined by concatenating their bytes, the shuffle does not need to understand them. When
Python code handles a native aggregate, it keeps the state in its native encoding. There is thus no second
implementation that could disagree with the native one.
"""

from __future__ import annotations

import functools
from typing import Any, Protocol

from mrcore.engine.aggregates.delegation import ColumnAggregate
from mrcore.errors import UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

    from mrcore.kernels.python.codec import ValueCodec
    from mrcore.kernels.python.fold import Folder


class Aggregation(Protocol):
    """The interface that the engine expects of an aggregate."""

    native: str | None  # the name of the equivalent native fold in mrcore.kernels.python.fold, if any
    ones: bool  # every value counts as the int 1

    def zero(self) -> Any:
        """Returns the empty state."""
        ...

    def add(self, state: Any, value: Any, /) -> Any:
        """Returns the state with one more value, which comes after the others. May change ``state`` and return it."""
        ...

    def merge(self, state: Any, later: Any, /) -> Any:
        """Returns the two states merged. The values of ``later`` follow those of ``state`` in the input."""
        ...

    def finish(self, state: Any, /) -> Any:
        """Returns the result. For no values, a sum or count is 0, a list is empty, and any other result is None."""
        ...

    def encode(self, state: Any, /) -> bytes:
        """Returns the state in its stored form."""
        ...

    def decode(self, data: bytes, /) -> Any:
        """Decodes one or more concatenated states and returns their merged state."""
        ...

    def fold(self, values: Iterable[Any], /) -> Iterable[Any]:
        """Aggregates one or more values, given in input order, and returns the values that store their state."""
        ...

    def result(self, stored: Iterable[Any], /) -> Any:
        """Returns the result of one key from all its stored values, in their order."""
        ...


class Folded:
    """Base class of aggregates whose state is a single value, stored without conversion.

    If a user's subclass overrides a documented method, the engine calls the documented methods and bypasses the fast
    paths (native code and the inherited whole-group methods).
    """

    native: str | None = None
    ones = False
    # Merging is assumed to have neither property unless a subclass or the user declares it.
    commutative = False
    idempotent = False

    def __init_subclass__(cls, **options: Any) -> None:
        """Disables the fast paths for a user's subclass that overrides a documented method."""
        super().__init_subclass__(**options)
        class_attributes = vars(cls)
        if cls.__module__.partition(".")[0] != "mrcore" and not _DOCUMENTED.isdisjoint(class_attributes):
            cls.native = None
            cls.ones = False
            for name, method in (("fold", _fold_each), ("result", _result_of)):
                if name not in class_attributes:
                    setattr(cls, name, method)

    def zero(self) -> Any:
        raise NotImplementedError

    def add(self, state: Any, value: Any, /) -> Any:
        raise NotImplementedError

    def merge(self, state: Any, later: Any, /) -> Any:
        raise NotImplementedError

    def finish(self, state: Any, /) -> Any:
        return state

    def encode(self, state: Any, /) -> bytes:
        return _encode([state])

    def decode(self, data: bytes, /) -> Any:
        return functools.reduce(self.merge, _decode(data))

    def fold(self, values: Iterable[Any], /) -> Iterable[Any]:
        state = self.zero()
        add = self.add
        for value in values:  # quicker than functools.reduce, which calls Python functions from C
            state = add(state, value)
        return [state]

    def result(self, stored: Iterable[Any], /) -> Any:
        states = iter(stored)
        merge = self.merge
        state = next(states)
        for later in states:
            state = merge(state, later)
        return self.finish(state)


_DOCUMENTED = {"zero", "add", "merge", "finish", "encode", "decode"}


def _fold_each(aggregate: Aggregation, values: Iterable[Any], /) -> Iterable[Any]:
    """Adds the values one by one to a new aggregate state, and returns the values in which that state is stored."""
    state = aggregate.zero()
    add = aggregate.add
    for value in values:
        state = add(state, value)
    return _decode(aggregate.encode(state))


def _result_of(aggregate: Aggregation, stored: Iterable[Any], /) -> Any:
    """Merges the stored aggregate states of one key, and returns the final result."""
    return aggregate.finish(aggregate.decode(_encode(stored)))


def _encode(values: Iterable[Any]) -> bytes:
    from mrcore.engine.value_pickles import dumps
    from mrcore.kernels.python.state_values import encode_states

    return encode_states(values, dumps)


def _decode(data: bytes) -> list[Any]:
    from mrcore.engine.value_pickles import loads
    from mrcore.kernels.python.codec import decode_values

    return decode_values(data, loads)


class _Native(Folded, ColumnAggregate):
    """An aggregate in native code. Its states are bytes in their stored form.

    With ``column`` it aggregates a column of rows (:meth:`mrcore.Dataset.group_by`), otherwise the values of pairs.
    ``_kind`` and ``_counts`` duplicate ``native`` and ``ones``, because those two are reset in a user's subclass.
    """

    _kind = "sum"
    _counts = False
    column: str | None = None

    def __init__(self, column: str | None = None, *more: object) -> None:
        if more:
            method = f"mr.col{(column, *more)!r}.{type(self).__name__.lower()}()"
            raise UsageError(f"mr.{type(self).__name__}() takes one column: for several, write {method}")
        if column is not None:
            self.column = column

    def _folder(self) -> Folder:
        """Returns the native fold for this kind of aggregate."""
        from mrcore.engine.value_pickles import dumps, loads
        from mrcore.kernels.python.codec import ValueCodec
        from mrcore.kernels.python.fold import Folder

        return Folder(self._kind, ValueCodec(dumps, loads))

    def zero(self) -> bytes:
        return b""

    def add(self, state: bytes, value: Any, /) -> bytes:
        return self._folder().fold(state + _encode([1 if self._counts else value]))

    def merge(self, state: bytes, later: bytes, /) -> bytes:
        return self.decode(state + later)

    def finish(self, state: bytes, /) -> Any:
        if not state:
            return 0 if self._kind == "sum" else None
        return self._folder().finish(state)

    def encode(self, state: bytes, /) -> bytes:
        return state

    def decode(self, data: bytes, /) -> bytes:
        return self._folder().fold(data) if data else data

    def fold(self, values: Iterable[Any], /) -> Iterable[Any]:
        return _decode(self.decode(_encode([1 for _ in values] if self._counts else values)))

    def result(self, stored: Iterable[Any], /) -> Any:
        return self.finish(_encode(stored))

    def __repr__(self) -> str:
        return f"mr.{type(self).__name__}({'' if self.column is None else repr(self.column)})"


class Sum(_Native):
    """The sum of ints and floats.

    A sum of ints is exact, however large. If a float is among the values, the result is the float nearest to the exact
    sum, as ``math.fsum`` rounds it, so it does not depend on order or grouping. Beyond the largest float it is an
    infinity.

    Example:
        >>> sales = mr.read_csv("sales.csv")
        >>> sales.group_by("country").agg(total=mr.sum("amount")).collect()
        [{'country': 'DE', 'total': 60.5}, {'country': 'FR', 'total': 7.25}]
        >>> mr.from_items([("a", 0.1), ("a", 0.2), ("a", 0.3), ("b", 5)]).reduce_by_key(mr.Sum()).collect()
        [('a', 0.6), ('b', 5)]
    """

    native = "sum"
    _kind = "sum"
    commutative = True


class Count(_Native):
    """The number of values of a key, or of rows of a group. With a column, the number of its non-null values.

    Example:
        >>> mr.read_jsonl("events.jsonl").agg(rows=mr.count(), amounts=mr.count("amount")).collect()
        [{'rows': 4, 'amounts': 3}]
    """

    native = "sum"
    _kind = "sum"
    ones = True
    _counts = True
    commutative = True


class Mean(_Native):
    """The mean of ints and floats, computed exactly and then rounded to the nearest float.

    Example:
        >>> sales = mr.read_csv("sales.csv")
        >>> sales.group_by("year").agg(mean=mr.mean("amount")).collect()
        [{'year': 2025, 'mean': 23.625}, {'year': 2026, 'mean': 10.25}]
    """

    native = "mean"
    _kind = "mean"
    commutative = True


class Min(_Native):
    """The smallest value. If several values are equal, the result is the first of them.

    In the values of ``(key, value)`` pairs, NaN is an error, even inside a tuple or a list. In a column, NaN is the
    largest value.

    Example:
        >>> sales = mr.read_csv("sales.csv")
        >>> sales.group_by("year").agg(lowest=mr.min("amount")).collect()
        [{'year': 2025, 'lowest': 7.25}, {'year': 2026, 'lowest': 8.0}]
    """

    native = "min"
    _kind = "min"


class Max(_Native):
    """The largest value. If several values are equal, the result is the first of them.

    In the values of ``(key, value)`` pairs, NaN is an error, even inside a tuple or a list. In a column, NaN is the
    largest value.

    Example:
        >>> sales = mr.read_csv("sales.csv")
        >>> sales.group_by("year").agg(highest=mr.max("amount")).collect()
        [{'year': 2025, 'highest': 40.0}, {'year': 2026, 'highest': 12.5}]
        >>> mr.from_items([("ann", (45, "/about")), ("ann", (120, "/home"))]).reduce_by_key(mr.Max()).collect()
        [('ann', (120, '/home'))]
    """

    native = "max"
    _kind = "max"


class First(_Native):
    """The first value in input order.

    Example:
        >>> sales = mr.read_csv("sales.csv")
        >>> sales.group_by("country").agg(first=mr.first("amount")).collect()
        [{'country': 'DE', 'first': 40.0}, {'country': 'FR', 'first': 7.25}]
    """

    native = "first"
    _kind = "first"


class Last(_Native):
    """The last value in input order.

    Example:
        >>> sales = mr.read_csv("sales.csv")
        >>> sales.group_by("country").agg(last=mr.last("amount")).collect()
        [{'country': 'DE', 'last': 8.0}, {'country': 'FR', 'last': 7.25}]
    """

    native = None
    _kind = "last"

    def add(self, state: bytes, value: Any, /) -> bytes:
        """Returns the state of this value alone."""
        return _encode([value])

    def merge(self, state: bytes, later: bytes, /) -> bytes:
        """Returns the later state."""
        return later or state

    def finish(self, state: bytes, /) -> Any:
        """Returns the value; None if there was none."""
        return _decode(state)[-1] if state else None

    def decode(self, data: bytes, /) -> bytes:
        """Returns the last of the stored states."""
        return _encode(_decode(data)[-1:])


class Several(Folded):
    """An aggregate whose state is a list. Each value in the list is stored separately."""

    def zero(self) -> list[Any]:
        """Returns an empty list."""
        return []

    def add(self, state: list[Any], value: Any, /) -> list[Any]:
        """Returns the state merged with the state of one more value."""
        return self.merge(state, list(self.fold([value])))

    def merge(self, state: list[Any], later: list[Any], /) -> list[Any]:
        """Returns the two lists concatenated."""
        return [*state, *later]

    def finish(self, state: list[Any], /) -> Any:
        """Returns the result of the values in the list."""
        return self.result(state)

    def encode(self, state: list[Any], /) -> bytes:
        """Returns the concatenated encodings of the values."""
        return _encode(state)

    def decode(self, data: bytes, /) -> Any:
        """Decodes one or more concatenated states and returns their merged state."""
        return self.merge(_decode(data), [])


def folder_of(aggregate: Any, codec: ValueCodec) -> Folder | None:
    """Returns the native implementation of an aggregate's whole-group fold, or None if it has none."""
    if (create_folder := getattr(aggregate, "folder", None)) is not None:
        folder: Folder = create_folder(codec)
        return folder
    from mrcore.kernels.python.fold import Folder

    return Folder(aggregate.native, codec) if aggregate.native else None


def check_aggregate(aggregate: object) -> None:
    """Checks that an object is an aggregate that can be applied to pairs.

    Raises:
        UsageError: it is not; the message names the object and the likely remedy.
    """
    if isinstance(aggregate, type) and hasattr(aggregate, "fold"):
        raise UsageError(f"expected an aggregate, got its class: {aggregate.__name__}: write mr.{aggregate.__name__}()")
    if getattr(aggregate, "column", None) is not None:
        raise UsageError(f"an aggregate of pairs takes no column: {aggregate!r}: remove the column")
    if not all(hasattr(aggregate, name) for name in ("native", "ones", "fold", "result")):
        raise UsageError(
            f"not an aggregate: {aggregate!r}: use a built-in one such as mr.Sum(), or mr.Aggregate(zero, add, merge)"
        )
