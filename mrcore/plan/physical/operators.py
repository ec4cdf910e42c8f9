"""Physical operators on rows: sort, top-N per group, hash join and broadcast hash join.

An operator is plain data. Both implementations are derived from it: Python functions, which define the semantics and
are the fallback, and the arguments of the native kernels (``kernels.flat_rows``). They produce the same shuffle
records, so a task can switch between them from one batch to the next.

A shuffling operator has two halves::

    input ▸ ShuffleKey ─┐
    input ▸ ShuffleKey ─┴▶ shuffle ▸ RowOperator ▸ rows

:func:`plan_operator` puts them into a plan, and lowering stores them in the ``key`` and ``operator`` of a
:class:`mrcore.plan.physical.stages.Chain`. A key does not refer to its operator, so that joins can share the shuffle of
a common input. A broadcast hash join has no shuffle; see :meth:`HashJoin.broadcast`.
"""

from __future__ import annotations

from functools import partial
from typing import Any

import msgspec

from mrcore.engine.row_spec import Lookup
from mrcore.engine.shuffle.least_keys import LeastKeys
from mrcore.engine.udf.program import RowMerging, RowPairing
from mrcore.formats.row_form import Column
from mrcore.plan.functions import operator_functions as functions
from mrcore.plan.functions.row_functions import Packed
from mrcore.plan.joins import SOURCES, renamed
from mrcore.plan.nodes import Best, FirstOfOrder, Group, Join, KeyRows, MergeRows, Order, Union, walk
from mrcore.plan.properties import schema_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Sequence

    from mrcore.engine.row_spec import RowStep
    from mrcore.engine.udf.program import Step
    from mrcore.plan.nodes import Node

Columns = tuple[Column, ...]


class KeyColumn(msgspec.Struct, frozen=True):
    """A column of a sort, group or join key."""

    name: str
    descends: bool = False
    as_float: bool = False  # its ints are compared with floats: its own, or those of the other join input


class ShuffleKey(msgspec.Struct, frozen=True):
    """The map side of an operator: how the rows of one input become shuffle records.

    Attributes:
        role: ``sorted``, ``grouped``, or the join input: ``left`` or ``right``.
        by: the columns by which records are partitioned and sorted.
        names: the known columns of the rows.
        columns: the same with types; empty if rows may have further columns, as JSON may.
        order: the sort order within a group.
        limit: only so many first rows are needed, of the sort or of each group; None: all.
    """

    role: str
    by: tuple[KeyColumn, ...]
    names: tuple[str, ...]
    columns: Columns = ()
    order: tuple[KeyColumn, ...] = ()
    limit: int | None = None

    @property
    def is_of_join(self) -> bool:
        """Whether the rows are an input of a join."""
        return self.role in SOURCES

    def python(self) -> Step:
        """Returns the Python step that makes a record of a row."""
        names, packed = [one.name for one in self.by], Packed(self.names)
        if self.is_of_join:
            floats = [index for index, one in enumerate(self.by) if one.as_float]
            return "map", partial(functions.join_record, SOURCES.index(self.role), names, floats, packed)
        order = tuple([(one.name, one.descends) for one in (self.order if self.role == "grouped" else self.by)])
        mixed = tuple([one.name for one in (*self.by, *self.order) if one.as_float])
        more: dict[str, Any] = {"floats": mixed} if mixed else {}
        if self.role == "grouped":
            return "map", partial(functions.group_record, names, order, packed, **more)
        if self.limit is None:
            return "map", partial(functions.sort_record, order, packed, **more)
        return "flat_map", partial(functions.limited_record, order, packed, LeastKeys(self.limit), **more)

    def native(self, read: Columns, steps: tuple[RowStep, ...], made: Columns) -> RowPairing | None:
        """Returns the native equivalent, after ``steps`` that turn ``read`` into ``made``; None if there is none."""
        index = _indices(made)
        if self.names != tuple(index) or any(one.name not in index for one in (*self.by, *self.order)):
            return None
        by, order = [
            tuple([(index[one.name], one.as_float, one.descends) for one in key]) for key in (self.by, self.order)
        ]
        return RowPairing(read, steps, self.role, by, order, self.limit or 0)


class RowOperator(msgspec.Struct, frozen=True):
    """The reduce side of an operator: it makes rows of the records of each key. ``str()`` is its text in explain()."""

    def python(self) -> Step:
        """Returns the Python step, which gets a key with its values."""
        raise NotImplementedError

    def native(self, inputs: Sequence[Columns]) -> tuple[RowMerging, Columns] | None:
        """Returns the native equivalent and its output columns, given each source's columns; None if there is none."""
        raise NotImplementedError


class RowSort(RowOperator, frozen=True):
    """A stable sort by ``key.by``. With ``key.limit``, map tasks drop rows that cannot be among the first ones."""

    key: ShuffleKey

    def python(self) -> Step:
        return "flat_map", partial(functions.sorted_rows, Packed(self.key.names))

    def native(self, inputs: Sequence[Columns]) -> tuple[RowMerging, Columns] | None:
        return (RowMerging(_types(inputs[0])), inputs[0]) if len(inputs) == 1 else None

    def __str__(self) -> str:
        return f"sort by {_listed(self.key.by)}" + ("" if self.key.limit is None else f", limit {self.key.limit}")


class GroupTopN(RowOperator, frozen=True):
    """The first ``key.limit`` rows of each group in ``key.order``. Map tasks already drop the others."""

    key: ShuffleKey

    def python(self) -> Step:
        return "flat_map", partial(functions.top_rows, Packed(self.key.names))

    def native(self, inputs: Sequence[Columns]) -> tuple[RowMerging, Columns] | None:
        return (RowMerging(_types(inputs[-1])), inputs[-1]) if len(set(map(_types, inputs))) == 1 else None

    def __str__(self) -> str:
        return f"top {self.key.limit} by {_listed(self.key.order)} per {_listed(self.key.by)}"


class HashJoin(RowOperator, frozen=True):
    """A hash-partitioned equi-join. Reduce tasks merge both inputs by key, and hold the right rows of one key.

    Attributes:
        how: one of :data:`mrcore.plan.joins.HOWS`.
        taken: new and old names of the right columns that follow the left columns in the output.
        suffix: renames further keys of right JSON rows whose names are in use.
        build: the input whose keys filter the other one, if any; see :mod:`mrcore.plan.rewrite.build_sides`.
        is_unordered: no result shows the order of its rows, so it may become a broadcast hash join at run time.
    """

    how: str
    left: ShuffleKey
    right: ShuffleKey
    taken: tuple[tuple[str, str], ...]
    suffix: str = "_right"
    build: str = ""
    is_unordered: bool = False

    @property
    def on(self) -> tuple[tuple[str, str], ...]:
        """The left and the right name of each key column."""
        return tuple([(a.name, b.name) for a, b in zip(self.left.by, self.right.by, strict=True)])

    def python(self) -> Step:
        return "flat_map", functions.JoinedRows(self)

    def native(self, inputs: Sequence[Columns]) -> tuple[RowMerging, Columns] | None:
        if len(inputs) != len(SOURCES):
            return None
        right, left = inputs
        in_left, in_right = _indices(left), _indices(right)
        keys = tuple([(in_left[a], in_right[b]) for a, b in self.on])
        if self.how in ("right", "outer") and any(left[a].type != right[b].type for a, b in keys):
            return None  # an unmatched right key would land in a left column of another type
        if len(dict(keys)) < len(keys) or len({b: a for a, b in keys}) < len(keys):
            return None
        taken = tuple([in_right[old] for _, old in self.taken])
        columns = (*left, *[Column(new, right[in_right[old]].type) for new, old in self.taken])
        return RowMerging(_types(left), _types(right), self.how, taken, keys), columns

    def broadcast(self, side: int, right: Columns) -> Lookup:
        """Returns this join as a broadcast hash join, whose table is built from ``sides[side]`` of a source.

        Only native code runs it, so the planner chooses it only for inputs that never fall back to Python.
        """
        return Lookup(side, right, self.on, self.how, self.taken)

    def __str__(self) -> str:
        return f"sort-merge {show_join(self)}"


def show_join(join: HashJoin | Lookup) -> str:
    """Returns a join as text: ``join (inner on id=user)``."""
    return f"join ({join.how} on {', '.join([a if a == b else f'{a}={b}' for a, b in join.on])})"


def mixed_keys(plan: Node) -> set[str]:
    """Returns the names of the keys that are floats inside of JSON objects. Python finds ints among these."""
    found = set[str]()
    for node in walk(plan):
        keys: list[Iterable[str]] = [node.left_on, node.right_on] if isinstance(node, Join) else []
        if isinstance(node, Order | Best):
            keys = [dict(node.by) if isinstance(node, Order) else (*node.by, *dict(node.order))]
        for rows, names in zip(node.inputs, keys, strict=False):
            inner = schema.inner if (schema := schema_of(rows)) else ()  # those of Parquet and Arrow are optional
            found |= {one.name for one in inner if one.name in names and one.type == "float" and not one.optional}
    return found


def plan_operator(node: Join | Order | Best, mixed: Collection[str] = ()) -> Node:
    """Returns the physical nodes of a logical join, sort or top-N: its keyed inputs, a shuffle, and the operator.

    Args:
        mixed: see :func:`mixed_keys`.
    """

    def key_of(name: str, descends: bool = False) -> KeyColumn:
        return KeyColumn(name, descends, name in mixed)

    if isinstance(node, Join):
        pairs = zip(node.floats, node.left_on, node.right_on, strict=True)
        floats = tuple([wanted or a in mixed or b in mixed for wanted, a, b in pairs])
        join = hash_join_of(msgspec.structs.replace(node, floats=floats))
        return MergeRows(Group(Union((KeyRows(node.right, join.right), KeyRows(node.left, join.left)))), join)
    if isinstance(node, Best):
        by, order = tuple(map(key_of, node.by)), tuple([key_of(*one) for one in node.order])
        key = ShuffleKey("grouped", by, node.names, node.columns, order, node.limit)
        return MergeRows(Group(KeyRows(node.input, key), functions.TopN(node.limit), early=True), GroupTopN(key))
    limit = node.limit if isinstance(node, FirstOfOrder) else None
    key = ShuffleKey("sorted", tuple([key_of(*one) for one in node.by]), node.names, node.columns, limit=limit)
    return MergeRows(Group(KeyRows(node.input, key)), RowSort(key))


def hash_join_of(node: Join) -> HashJoin:
    """Returns the operator of a logical join whose columns are resolved."""
    assert node.columns is not None
    keys = []
    for role, on, columns, is_whole in zip(
        ("left", "right"), (node.left_on, node.right_on), node.columns, node.whole, strict=True
    ):
        by = tuple([KeyColumn(name, as_float=wanted) for name, wanted in zip(on, node.floats, strict=True)])
        keys.append(ShuffleKey(role, by, tuple([one.name for one in columns]), columns if is_whole else ()))
    left, right = keys
    taken = () if node.how in ("semi", "anti") else renamed(node, left.names, right.names)
    return HashJoin(node.how, left, right, taken, node.suffix, node.first, node.is_unordered)


def _listed(key: Iterable[KeyColumn]) -> str:
    return ", ".join([one.name + " desc" * one.descends for one in key])


def _indices(columns: Columns) -> dict[str, int]:
    return {column.name: index for index, column in enumerate(columns)}


def _types(columns: Columns) -> tuple[str, ...]:
    return tuple([column.type for column in columns])
