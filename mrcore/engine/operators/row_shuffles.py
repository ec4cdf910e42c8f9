"""The operators that shuffle rows: sort, top-N of each group, and join.

Each has two halves, with a shuffle between them::

    input ▸ ShuffleKey ─┐
    input ▸ ShuffleKey ─┴▶ shuffle ▸ RowSort, GroupTopN or SortMergeJoin ▸ rows

The Python functions and the kernels (:mod:`mrcore.kernels.shuffle.flat_rows`) produce the same shuffle records, so a
task can switch between them from one batch to the next. A key does not refer to the operator after the shuffle, so that
joins can share the shuffle of a common input. A broadcast hash join has no shuffle; see
:meth:`SortMergeJoin.broadcast`.
"""

from __future__ import annotations

import msgspec

from mrcore.engine.operators import Operator
from mrcore.engine.operators.program import RowMerging, RowPairing
from mrcore.engine.operators.row_spec import Lookup, show_join
from mrcore.formats.row_form import Column
from mrcore.kernels.values.cell_types import is_cell

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from mrcore.engine.operators.row_spec import RowStep

Columns = tuple[Column, ...]

JOIN_INPUTS = ("right", "left")
"""The order in which a reduce task gets a key's rows: it buffers the right rows, then streams the left rows."""
RIGHT, LEFT = range(2)


class KeyColumn(msgspec.Struct, frozen=True, array_like=True):
    """A column of a sort, group or join key."""

    name: str
    descends: bool = False
    as_float: bool = False  # convert ints to floats, because this column or the other join input has floats


class ShuffleKey(Operator, msgspec.Struct, frozen=True, array_like=True, tag="shuffle key"):
    """Turns the rows of one input into shuffle records. It is the last operator before the shuffle.

    Attributes:
        role: ``sorted``, ``grouped``, or one of :data:`JOIN_INPUTS`.
        by: the columns by which records are partitioned and sorted.
        names: the names of the known columns.
        columns: those columns with their types; empty if rows may have extra keys, as JSON rows may.
        order: the sort order within a group.
        limit: the number of leading rows needed from the sort or from each group; None for all.
        cells: the names and types of the binary-encoded (cell) columns.
    """

    role: str
    by: tuple[KeyColumn, ...]
    names: tuple[str, ...]
    columns: Columns = ()
    order: tuple[KeyColumn, ...] = ()
    limit: int | None = None
    cells: tuple[tuple[str, str], ...] = ()

    is_shuffle_key = True

    @property
    def is_of_join(self) -> bool:
        """Whether the rows are an input of a join."""
        return self.role in JOIN_INPUTS

    @property
    def side(self) -> int:
        """For a join input, :data:`RIGHT` or :data:`LEFT`. Its shuffle records are tagged with this number."""
        return JOIN_INPUTS.index(self.role)

    @property
    def method(self) -> str:
        return {"sorted": "sort", "grouped": "top"}.get(self.role, "join")

    def pairing(self, scanned: Columns, steps: tuple[RowStep, ...], keyed: Columns) -> RowPairing | None:
        """Returns the arguments with which the kernels build the shuffle records, or None if they cannot.

        Args:
            scanned: the columns that the task reads.
            steps: the native steps before this operator.
            keyed: the output columns of those steps.
        """
        positions = _positions(keyed)
        if self.names != tuple(positions) or any(column.name not in positions for column in (*self.by, *self.order)):
            return None
        if cells_among(keyed) != self.cells:  # a Python reduce task could not decode them
            return None

        def by_position(key: tuple[KeyColumn, ...]) -> tuple[tuple[int, bool, bool], ...]:
            return tuple([(positions[column.name], column.as_float, column.descends) for column in key])

        return RowPairing(scanned, steps, self.role, by_position(self.by), by_position(self.order), self.limit or 0)


class RowMerge(Operator):
    """Converts the shuffled records of each key back to rows. It is the first operator after the shuffle."""

    __slots__ = ()

    def merging(self, inputs: Sequence[Columns]) -> tuple[RowMerging, Columns] | None:
        """Returns the arguments of the native merge and its output columns, or None if it must run in Python.

        Args:
            inputs: the columns that each source of the stage shuffles.
        """
        raise NotImplementedError


class RowSort(RowMerge, msgspec.Struct, frozen=True, array_like=True, tag="sort"):
    """A stable sort by ``key.by``. With ``key.limit``, map tasks drop rows that cannot be among the first ones.

    Attributes:
        is_by_position: the keys are the positions that the rows had in the inputs of an earlier step.
    """

    key: ShuffleKey
    is_by_position: bool = False

    @property
    def method(self) -> str:
        return "sort"

    def describe(self) -> str:
        limit = "" if self.key.limit is None else f", limit {self.key.limit}"
        return f"sort by {_show_key(self.key.by)}{limit}"

    def merging(self, inputs: Sequence[Columns]) -> tuple[RowMerging, Columns] | None:
        if len(inputs) != 1:
            return None
        return RowMerging(_types(inputs[0])), inputs[0]


class GroupTopN(RowMerge, msgspec.Struct, frozen=True, array_like=True, tag="top"):
    """The first ``key.limit`` rows of each group in ``key.order``. Map tasks already drop the others."""

    key: ShuffleKey

    @property
    def method(self) -> str:
        return "top"

    def describe(self) -> str:
        return f"top {self.key.limit} by {_show_key(self.key.order)} per {_show_key(self.key.by)}"

    def merging(self, inputs: Sequence[Columns]) -> tuple[RowMerging, Columns] | None:
        if len(set(map(_types, inputs))) != 1:
            return None
        return RowMerging(_types(inputs[-1])), inputs[-1]


class SortMergeJoin(RowMerge, msgspec.Struct, frozen=True, array_like=True, tag="join"):
    """A hash-partitioned equi-join. Reduce tasks merge both inputs by key, and hold the right rows of one key.

    Attributes:
        how: one of :data:`mrcore.plan.joins.HOWS`.
        taken: new and old names of the right columns that follow the left columns in the output.
        suffix: appended to the extra JSON keys of a right row whose names are already in use.
        build: the input whose keys filter the other one, if any; see :mod:`mrcore.plan.rewrite.build_sides`.
        is_unordered: whether no result depends on its row order, so that it may become a broadcast hash join at run
            time.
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
        return tuple([(left.name, right.name) for left, right in zip(self.left.by, self.right.by, strict=True)])

    @property
    def method(self) -> str:
        return "join"

    def describe(self) -> str:
        return f"sort-merge {show_join(self.how, self.on)}"

    def merging(self, inputs: Sequence[Columns]) -> tuple[RowMerging, Columns] | None:
        if len(inputs) != len(JOIN_INPUTS):
            return None
        right, left = inputs
        in_left = _positions(left)
        in_right = _positions(right)
        keys = tuple([(in_left[left_name], in_right[right_name]) for left_name, right_name in self.on])
        if self.how in ("right", "outer") and any(left[a].type != right[b].type for a, b in keys):
            return None  # an unmatched right key would land in a left column of another type
        if any(len(set(side)) < len(keys) for side in zip(*keys, strict=True)):
            return None  # the kernels store each key column once
        taken = tuple([in_right[old] for _, old in self.taken])
        columns = (*left, *[Column(new, right[in_right[old]].type) for new, old in self.taken])
        return RowMerging(_types(left), _types(right), self.how, taken, keys), columns

    def broadcast(self, side: int, right: Columns) -> Lookup:
        """Returns this join as a broadcast hash join, whose table is built from ``sides[side]`` of a source.

        Only the kernels run it, so the planner chooses it only for inputs that never fall back to Python.
        """
        return Lookup(side, right, self.on, self.how, self.taken)


def cells_among(columns: Iterable[Column]) -> tuple[tuple[str, str], ...]:
    """Returns the names and types of the columns whose nested, JSON, 128-bit or UUID values are stored as bytes."""
    return tuple([(column.name, column.type) for column in columns if is_cell(column.type)])


def _show_key(key: Iterable[KeyColumn]) -> str:
    return ", ".join([f"{column.name} desc" if column.descends else column.name for column in key])


def _positions(columns: Columns) -> dict[str, int]:
    return {column.name: index for index, column in enumerate(columns)}


def _types(columns: Columns) -> tuple[str, ...]:
    return tuple([column.type for column in columns])
