"""Determines from the plan which strategies a join may use at run time.

Such a join is planned as a stage that shuffles both inputs. This module finds the alternatives (a broadcast or a
runtime filter), and expresses them as native steps on one input. :mod:`mrcore.stages.operators.join_strategy` chooses
among them. Inputs are numbered as in ``JOIN_INPUTS``: the right input comes first.
"""

from __future__ import annotations

from mrcore.base.tuples import NamedTuple
from mrcore.engine.expr.expressions import Col
from mrcore.engine.operators.row_shuffles import JOIN_INPUTS, LEFT, RIGHT
from mrcore.engine.operators.row_spec import Lookup, Select, columns_after, selection_of
from mrcore.formats.row_form import CARRIED_KEYS, Column, JsonLines
from mrcore.kernels.join.lookup import FILTER
from mrcore.plan.joins import FILTERABLE_SIDES
from mrcore.plan.physical.fusion import native_reduce, pairing_of, scanned
from mrcore.plan.physical.outputs import Lines, Runs
from mrcore.plan.physical.partitions import has_visible_parts
from mrcore.plan.physical.scans import MaterializedRows, Rows, Shuffled
from mrcore.plan.properties import can_materialize

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.operators.row_shuffles import SortMergeJoin
    from mrcore.engine.operators.row_spec import RowStep
    from mrcore.plan.physical.stages import Source, Stage, StageGraph

BUILD_SIDES = {"inner": (RIGHT, LEFT), "left": (RIGHT,), "semi": (RIGHT,), "anti": (RIGHT,), "right": (LEFT,)}
"""For each join type, the inputs that can be the build side, because their unmatched rows are not in the result."""
_BUILD_PREFIX = "\0"  # prefixes the columns of a left build side until the right columns have been renamed


class JoinInput(NamedTuple):
    """One input of a join: its native steps, and the columns that they produce."""

    steps: tuple[RowStep, ...]
    columns: tuple[Column, ...]
    is_native: bool  # no row needs a Python function, and column files can store all columns


class AdaptiveJoin(NamedTuple):
    """The strategies that a join stage may choose at run time.

    Attributes:
        after: the steps from the joined rows to the stage's output, or None if no input may be broadcast.
        filters: the input whose keys may filter the other input before a shuffle, if the planner chose one.
    """

    join: SortMergeJoin
    inputs: tuple[JoinInput, JoinInput]
    after: tuple[RowStep, ...] | None
    filters: int | None

    @property
    def build_sides(self) -> tuple[int, ...]:
        """The inputs that may be broadcast."""
        return () if self.after is None else BUILD_SIDES[self.join.how]

    @property
    def has_number_key(self) -> bool:
        """Whether the key is one column that is not text."""
        (name, _), *others = self.join.on
        key_type = next(column.type for column in self.inputs[LEFT].columns if column.name == name)
        return not others and key_type not in ("string", "binary", "json")

    def can_filter(self, number: int) -> bool:
        """Returns whether the keys of input ``number`` may serve as a runtime filter on the other input."""
        names = {name for _, name in self._key_pairs(number)}
        keys = [column for column in self.inputs[number].columns if column.name in names]
        return can_materialize(keys) and JOIN_INPUTS[1 - number] in FILTERABLE_SIDES[self.join.how]

    def runtime_filter(self, number: int) -> Lookup:
        """Returns the step that filters the other input by the keys of input ``number``, read as side input 0."""
        return Lookup(0, self.inputs[number].columns, self._key_pairs(number), FILTER)

    def broadcast(self, build: int) -> tuple[Lookup, tuple[RowStep, ...]]:
        """Returns the steps of a broadcast join whose build side is input ``build``.

        These are the hash table lookup, which reads side input 0, and the steps from there to the stage's output.
        """
        join = self.join
        build_columns = self.inputs[build].columns
        assert self.after is not None
        if build == RIGHT:
            return join.broadcast(0, build_columns), self.after
        types = {column.name: column.type for column in build_columns}
        # The right rows probe a table of the left rows, so a Select must restore the column names and order. Left keys
        # are copied from the probe side, except for floats: equal floats may differ in the sign of a zero.
        probe_keys = {left_name: right_name for left_name, right_name in join.on if types[left_name] != "float"}
        table_columns = tuple([(_BUILD_PREFIX + name, name) for name in types if name not in probe_keys])
        output_columns = [(name, Col(probe_keys.get(name, _BUILD_PREFIX + name))) for name in types]
        output_columns += [(new_name, Col(old_name)) for new_name, old_name in join.taken]
        join_type = "left" if join.how == "right" else "inner"
        return Lookup(0, build_columns, self._key_pairs(LEFT), join_type, table_columns), (
            Select(tuple(output_columns)),
            *self.after,
        )

    def _key_pairs(self, build: int) -> tuple[tuple[str, str], ...]:
        """Returns the key columns as (probe side name, build side name) pairs."""
        if build == RIGHT:
            return self.join.on
        return tuple([(right_name, left_name) for left_name, right_name in self.join.on])


def adaptive_join(graph: StageGraph, index: int) -> AdaptiveJoin | None:
    """Returns the run-time strategies of a join stage, or None if it is not a join or can only use a plain shuffle."""
    cache: dict[int, AdaptiveJoin | None] = graph.__dict__.setdefault("adaptive_joins", {})
    # Cached, because the job history and the runner both ask, for this stage and for its inputs.
    if index not in cache:
        cache[index] = _find_choices(graph, index)
    return cache[index]


def _find_choices(graph: StageGraph, index: int) -> AdaptiveJoin | None:
    """Determines whether a join stage may use a broadcast or a runtime filter. Returns None if it may use neither."""
    stage = graph.stages[index]
    join = stage.join
    if join is None or not (join.build or join.is_unordered) or len(stage.sources) != len(JOIN_INPUTS):
        return None
    right, left = [join_input(stage, source) for source in stage.sources]
    if right is None or left is None:
        return None
    left_types = {column.name: column.type for column in left.columns}
    right_types = {column.name: column.type for column in right.columns}
    if any(left_types[left_name] != right_types[right_name] for left_name, right_name in join.on):
        return None  # an int key is compared with a float key
    has_floats = join.how == "right" and any(left_types[left_name] == "float" for left_name, _ in join.on)
    is_native = left.is_native and right.is_native
    may_broadcast = join.is_unordered and join.how in BUILD_SIDES and is_native and not has_floats
    adaptive = AdaptiveJoin(join, (right, left), _steps_after(graph, index) if may_broadcast else None, None)
    is_shared = any(isinstance(source.read, Shuffled) for source in stage.sources)
    if join.build and not is_shared and adaptive.can_filter(JOIN_INPUTS.index(join.build)):
        adaptive = adaptive._replace(filters=JOIN_INPUTS.index(join.build))
    return None if adaptive.after is None and adaptive.filters is None else adaptive


def join_input(stage: Stage, source: Source) -> JoinInput | None:
    """Describes one input of a join stage, or of a shuffle that several joins share.

    Returns None if only Python functions can produce its rows.
    """
    if isinstance(source.read, Shuffled) and source.read.source is not None:
        source = source.read.source
    read = source.read
    if not isinstance(read, Rows | MaterializedRows) or source.row_batches is not None:
        return None
    if (pairing := pairing_of(stage, source)) is None or (isinstance(read, Rows) and read.sample is not None):
        return None
    shuffled_columns = columns_after(pairing.columns, pairing.steps)
    columns = tuple([Column(column.name, column.type, unseen=column.unseen) for column in shuffled_columns])
    is_native = can_materialize(shuffled_columns)
    if isinstance(read.form, JsonLines) and not read.form.is_closed and scanned(source).is_whole:
        is_native = False  # a row may have JSON keys that are not in the schema
    has_packed_keys = any(column.name == CARRIED_KEYS.name for column in read.columns)
    return JoinInput(pairing.steps, columns, is_native and not has_packed_keys)


def _steps_after(graph: StageGraph, index: int) -> tuple[RowStep, ...] | None:
    """Returns the native steps from a join to its stage's output, or None if that output rules out a broadcast."""
    stage = graph.stages[index]
    emit = stage.emit
    if not isinstance(emit, Lines) or emit.format != "rows" or stage.ordered or stage.kept or stage.limit is not None:
        return None
    if has_visible_parts(graph, index) or (merging := native_reduce(stage)) is None:
        return None
    if emit.grouped is None:
        return merging[1].steps
    return (*merging[1].steps, selection_of(emit.grouped.columns), *emit.grouped.steps)


def may_defer(graph: StageGraph, index: int) -> bool:
    """Returns whether a stage's work can be postponed until the stages that read its output run.

    The stage is a broadcast join, which its consumer then runs in its own map tasks, or a shuffle that several joins
    share, which is unnecessary if all of them become broadcast joins.
    """
    stage = graph.stages[index]
    readers = graph.readers[index]
    if isinstance(stage.emit, Runs):
        return all((join := adaptive_join(graph, reader)) is not None and join.after is not None for reader in readers)
    if len(readers) != 1 or index in graph.ends:
        return False
    reader = graph.stages[readers[0]]
    if reader.reads.count(index) != 1 or any(side.stage == index for source in reader.sources for side in source.sides):
        return False
    if reader.kind.folder == "aggregate":
        return True
    return (join := adaptive_join(graph, readers[0])) is not None and join.after is not None


def show_choices(graph: StageGraph, index: int) -> list[tuple[str, str]]:
    """Returns the lines of ``explain()`` about a join stage, each with its label."""
    join = adaptive_join(graph, index)
    lines = []
    if join is None:
        return []
    if join.filters is not None:
        side = JOIN_INPUTS[join.filters]
        lines.append(("filter", f"the keys of the {side} input filter the other before its shuffle"))
    if join.build_sides:
        side = "smaller" if len(join.build_sides) > 1 else JOIN_INPUTS[join.build_sides[0]]
        text = f"broadcast hash join if its build side, the {side} input, fits in memory at run time"
        if may_defer(graph, index):
            text += f"; stage {graph.readers[index][0]} probes"
        lines.append(("or", text))
    return lines
