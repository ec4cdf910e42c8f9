"""Joins in map tasks, for joins whose first side turns out to have few rows.

A join shuffles the side first that is guessed to be small (:mod:`mrcore.plan.rewrite.first_sides`). When that is done,
the driver knows how large it is. If its rows fit into a table that each process can hold, the other side needs no
shuffle: its map tasks look the rows up there, and go on with all that the reduce tasks would do. So a wrong guess costs
nothing, and no task depends on it.

The rows come in another order then, so this is only done where nobody can tell.
"""

from __future__ import annotations

from typing import NamedTuple

from mrcore.engine.expr.expressions import Col
from mrcore.engine.row_spec import Lookup, Select, columns_after
from mrcore.engine.udf.program import Program, RowWriting
from mrcore.formats.row_form import JsonLines, Pairs
from mrcore.plan.joins import LEFT, RIGHT, SOURCES, JoinedRows
from mrcore.plan.physical.native_rows import doing_of, merging_of
from mrcore.plan.physical.stages import LeftRows, Lines, Rows, Shuffled

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.row_spec import RowStep
    from mrcore.formats.row_form import Column
    from mrcore.plan.physical.stages import Source, Stage

NUMBER_BYTES = 2 * 9  # of a value, and whether it is null, in memory that doubles as it grows
ADDRESS_BYTES = 2 * 8  # where a text is, besides its size
SLOT_BYTES = 2 * (10 + 9) + 40  # of a key, its slot and its link
HOWS = {RIGHT: ("inner", "semi"), LEFT: ("inner",)}  # joins that keep nothing of the held side but what was looked up
_HELD = "\0"  # before the names of held left columns, until the right ones have their new names


class MapJoin(NamedTuple):
    """What the map tasks of a join do if they hold the rows of its first side.

    Attributes:
        source: number of the source that they read.
        read: the columns of its rows.
        steps: what they do with these, up to the rows that the stage leaves.
        held: the columns of the rows that they hold.
        form: how these are stored.
        most: bytes that a table of them may take.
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
    """Returns what the map tasks of a stage do if the side that was shuffled first has few rows; None: it is no join,
    or it needs both shuffles.
    """
    join = stage.after.calls[0].code if stage.after.calls else None
    if not isinstance(join, JoinedRows) or not join.first or not join.table_bytes or not isinstance(stage.emit, Lines):
        return None
    first = SOURCES.index(join.first)
    shuffled, source = stage.sources[first].read, stage.sources[1 - first]
    if not isinstance(shuffled, Shuffled) or shuffled.source is None or not _is_plain(source):
        return None
    merging = merging_of(stage)
    if merging is None or join.how not in HOWS[first] or join.floats or not _is_plain(shuffled.source):
        return None
    held, read = doing_of(stage, shuffled.source), doing_of(stage, source)
    assert held is not None and read is not None
    sides = columns_after(held.columns, held.steps), columns_after(read.columns, read.steps)
    left, right = [{column.name: column.type for column in side} for side in (sides if first == LEFT else sides[::-1])]
    if any(left[a] != right[b] for a, b in join.on):
        return None  # ints meet floats
    steps = (*read.steps, *_looked_up(join, first, *sides, len(source.sides)), *merging[1].steps)
    if grouped := stage.emit.grouped:
        taken = Select(tuple([(column.name, Col(column.name)) for column in grouped.columns]))
        steps = (*steps, taken, *grouped.steps)
    return MapJoin(1 - first, read.columns, steps, sides[0], Pairs(join.first), join.table_bytes)


def _is_plain(source: Source) -> bool:
    """Whether native code takes all rows of a source. Rows of JSON may have keys that no column has."""
    read = source.read
    return isinstance(read, LeftRows) or (
        isinstance(read, Rows) and not read.steps and read.sample is None and not isinstance(read.form, JsonLines)
    )


def _looked_up(
    join: JoinedRows, first: int, held: tuple[Column, ...], read: tuple[Column, ...], side: int
) -> tuple[RowStep, ...]:  # fmt: skip
    """Returns the steps that make the joined rows, with left columns first."""
    if first == RIGHT:
        return (Lookup(side, held, join.on, join.how, () if join.how == "semi" else join.right),)
    on = tuple([(right, left) for left, right in join.on])
    names = [column.name for column in held]
    order = [(name, Col(_HELD + name)) for name in names] + [(new, Col(old)) for new, old in join.right]
    return Lookup(side, held, on, "inner", tuple([(_HELD + name, name) for name in names])), Select(tuple(order))


def table_bytes(rows: int, raw_bytes: int, columns: tuple[Column, ...]) -> int:
    """Returns the most bytes that a table of rows takes, as :class:`mrcore.kernels.lookup.LookupTable` counts them.

    Args:
        raw_bytes: of these rows in a shuffle.
    """
    texts = sum(column.type in ("string", "binary") for column in columns)
    return rows * (NUMBER_BYTES * len(columns) + ADDRESS_BYTES * texts + SLOT_BYTES) + 4 * raw_bytes * (texts > 0)
