"""Adaptive map-side joins: a hash join becomes a broadcast hash join at run time if its build side is small.

The build side (:mod:`mrcore.plan.rewrite.build_sides`) is shuffled first, after which the driver knows its size. If its
hash table fits in each process, the other side needs no shuffle: its map tasks probe the table and run the rest of the
stage. A wrong estimate therefore costs nothing.

This changes the order of the rows, so it is used only where the order does not affect the result.
"""

from __future__ import annotations

from mrcore.engine.expr.expressions import Col
from mrcore.engine.row_spec import Lookup, Select, columns_after
from mrcore.engine.udf.program import Program, RowWriting
from mrcore.formats.row_form import JsonLines, Pairs
from mrcore.plan.joins import LEFT, RIGHT, SOURCES
from mrcore.plan.physical.native_rows import doing_of, merging_of
from mrcore.plan.physical.stages import LeftRows, Lines, Rows, Shuffled
from mrcore.tuples import NamedTuple

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.row_spec import RowStep
    from mrcore.formats.row_form import Column
    from mrcore.plan.physical.operators import HashJoin
    from mrcore.plan.physical.stages import Source, Stage

NUMBER_BYTES = 2 * 9  # of a value, and whether it is null, in memory that doubles as it grows
ADDRESS_BYTES = 2 * 8  # where a text is, besides its size
SLOT_BYTES = 2 * (10 + 9) + 40  # of a key, its slot and its link
HOWS = {RIGHT: ("inner", "semi"), LEFT: ("inner",)}  # by build side: joins that drop its unmatched rows
_HELD = "\0"  # before the names of held left columns, until the right ones have their new names


class MapJoin(NamedTuple):
    """The plan of a join's map tasks if its build side is broadcast.

    Attributes:
        source: the index of the probe side among the stage's sources.
        read: the columns that are read from it.
        steps: all steps from there to the stage's output.
        held: the columns of the build side.
        form: how the build side is stored.
        most: the size limit of the hash table, in bytes.
    """

    source: int
    read: tuple[Column, ...]
    steps: tuple[RowStep, ...]
    held: tuple[Column, ...]
    form: Pairs
    most: int

    @property
    def program(self) -> Program:
        """What writes the rows that the stage leaves."""
        return Program(rows=RowWriting(self.read, self.steps, "csv"), columns=-1)


def map_join_of(stage: Stage) -> MapJoin | None:
    """Returns the map-side alternative of a stage; None if it is no join, or if both inputs must be shuffled."""
    join = stage.join
    if join is None or not join.build or not join.table_bytes or not isinstance(stage.emit, Lines):
        return None
    first = SOURCES.index(join.build)
    shuffled, source = stage.sources[first].read, stage.sources[1 - first]
    if not isinstance(shuffled, Shuffled) or shuffled.source is None or not _is_plain(source):
        return None
    merging = merging_of(stage)
    if merging is None or join.how not in HOWS[first] or not _is_plain(shuffled.source):
        return None
    held, read = doing_of(stage, shuffled.source), doing_of(stage, source)
    assert held is not None and read is not None
    sides = columns_after(held.columns, held.steps), columns_after(read.columns, read.steps)
    left, right = [{column.name: column.type for column in side} for side in (sides if first == LEFT else sides[::-1])]
    if any(left[a] != right[b] for a, b in join.on):
        return None  # ints are compared with floats
    steps = (*read.steps, *_looked_up(join, first, *sides, len(source.sides)), *merging[1].steps)
    if grouped := stage.emit.grouped:
        taken = Select(tuple([(column.name, Col(column.name)) for column in grouped.columns]))
        steps = (*steps, taken, *grouped.steps)
    return MapJoin(1 - first, read.columns, steps, sides[0], Pairs(join.build), join.table_bytes)


def _is_plain(source: Source) -> bool:
    """Whether native code takes all rows of a source. Rows of JSON may have keys that no column has."""
    read = source.read
    return isinstance(read, LeftRows) or (
        isinstance(read, Rows) and not read.steps and read.sample is None and not isinstance(read.form, JsonLines)
    )


def _looked_up(
    join: HashJoin, first: int, held: tuple[Column, ...], read: tuple[Column, ...], side: int
) -> tuple[RowStep, ...]:  # fmt: skip
    """Returns the steps that make the joined rows, with left columns first."""
    if first == RIGHT:
        return (join.broadcast(side, held),)
    on = tuple([(right, left) for left, right in join.on])
    names = [column.name for column in held]
    order = [(name, Col(_HELD + name)) for name in names] + [(new, Col(old)) for new, old in join.taken]
    return Lookup(side, held, on, "inner", tuple([(_HELD + name, name) for name in names])), Select(tuple(order))


def table_bytes(rows: int, raw_bytes: int, columns: tuple[Column, ...]) -> int:
    """Returns the most bytes that a table of rows takes, as :class:`mrcore.kernels.lookup.LookupTable` counts them.

    Args:
        raw_bytes: of these rows in a shuffle.
    """
    texts = sum(column.type in ("string", "binary") for column in columns)
    return rows * (NUMBER_BYTES * len(columns) + ADDRESS_BYTES * texts + SLOT_BYTES) + 4 * raw_bytes * (texts > 0)
