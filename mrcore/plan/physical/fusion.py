"""Operator fusion: finds the operators of a stage that the row kernels run in one pass over each batch.

The kernels run a map task's operators in one of three ways, or not at all:

- *writing*: they run all operators and write the task's output;
- *pairing*: they run all operators and produce the key-value shuffle records of a sort, top-N or join;
- *feeding*: they run the leading operators, and pass the rows to the remaining operators as Python objects.

They run a reduce task's operators if they can merge the shuffled rows and write the result. In each case the task
keeps the Python steps as a fallback for batches that the kernels reject; see :mod:`mrcore.engine.python.row_output`.
"""

from __future__ import annotations

import functools
from typing import cast

from mrcore.base.tuples import NamedTuple
from mrcore.engine.expr.expressions import Call, Col, Lit
from mrcore.engine.operators.program import RowFeeding, RowPairing, RowWriting
from mrcore.engine.operators.row_conversions import (
    ON_OTHER_KEYS,
    ColumnValues,
    DropOtherKeys,
    EncodeRows,
    RestoreOtherKeys,
)
from mrcore.engine.operators.row_spec import (
    Explode,
    Lookup,
    Select,
    Where,
    apply_to_schema,
    columns_after,
    with_last_named,
)
from mrcore.formats.arrow.arrow_types import LIST_OF, TEXT, is_text_in_output
from mrcore.formats.row_form import Column, Columnar, JsonLines, is_native_type, logical_column
from mrcore.kernels.values.cell_types import is_cell
from mrcore.plan.physical.outputs import Lines
from mrcore.plan.physical.scans import MaterializedRows, Rows, Shuffled

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Sequence
    from typing import TypeVar

    from mrcore.engine.expr.expressions import Expression
    from mrcore.engine.operators import Operator
    from mrcore.engine.operators.program import RowMerging
    from mrcore.engine.operators.row_spec import RowStep
    from mrcore.plan.physical.outputs import Emit
    from mrcore.plan.physical.stages import Source, Stage

    Part = TypeVar("Part", Source, Stage)
    T = TypeVar("T")

Columns = tuple[Column, ...]


class Scanned(NamedTuple):
    """The columns that a source must read to serve its operators."""

    columns: Columns
    is_whole: bool  # whole rows are needed, including JSON keys that are not in the schema


class NativeSteps(NamedTuple):
    """A sequence of native row steps and its output columns."""

    steps: tuple[RowStep, ...]
    columns: Columns


def _cached(derive: Callable[[Part], T]) -> Callable[[Part], T]:
    """Memoizes a function of a source or stage in that object's ``__dict__``.

    Lowering, sizing, the job history and the runtime all ask for the same results.
    """

    @functools.wraps(derive)
    def cached(part: Part) -> T:
        if derive.__name__ not in part.__dict__:
            part.__dict__[derive.__name__] = derive(part)
        return cast("T", part.__dict__[derive.__name__])

    return cached


# ---- map tasks


@_cached
def scanned(source: Source) -> Scanned:
    """Returns the columns that a source of rows has to read."""
    read = source.read
    assert isinstance(read, Rows | MaterializedRows)
    if source.row_batches is not None:
        # pyarrow reads whole Parquet rows, and whole JSON lines are needed to detect extra keys.
        has_partition_columns = any(column.in_path for column in read.columns)
        is_whole = isinstance(read.form, JsonLines) or (isinstance(read.form, Columnar) and not has_partition_columns)
        return Scanned(read.columns, is_whole and not source.leading_steps)
    used_names: set[str] = set()
    for operator in source.operators:
        names = operator.columns_read
        if names is None or (isinstance(operator, ColumnValues) and not isinstance(read.form, JsonLines)):
            break
        used_names.update(names)
        if not operator.keeps_columns:
            # Counting rows needs at least one column.
            return Scanned(_columns_with(read, used_names) or read.columns[:1], False)
    return Scanned(read.columns, True)


def _columns_with(read: Rows | MaterializedRows, names: Collection[str]) -> Columns:
    """Returns the columns that a scan must read to provide ``names``, which may include nested fields."""
    if isinstance(read, Rows) and isinstance(read.form, Columnar):  # such files store each field as a column
        return tuple([column for column in (*read.columns, *read.inner) if column.name in names])
    prefixes = {name[:end] for name in names for end, character in enumerate(f"{name}.") if character == "."}
    return tuple([column for column in read.columns if column.name in prefixes])


def native_prefix(operators: Sequence[Operator], columns: Columns) -> NativeSteps:
    """Returns the native steps for the longest prefix of the operators that the kernels can run on these columns."""
    schema = {column.name: column for column in columns}
    steps = []
    for operator in operators:
        step = operator.native_step(schema)
        if step is None or not all(name in schema for name in step.columns_read or ()):
            break  # an unknown name is a nested field, which only Python can look up
        steps.append(step)
        apply_to_schema(schema, step)
    return NativeSteps(tuple(steps), tuple(schema.values()))


def native_steps(operators: Sequence[Operator], columns: Columns, *, are_written: bool = False) -> NativeSteps | None:
    """Returns the operators as native steps, or None if the kernels cannot run one of them or hold the result.

    Args:
        are_written: the rows go to an output. Computed lists are then allowed too, except lists of floats, which may
            contain NaN.
    """
    steps, results = native_prefix(operators, columns)
    if len(steps) < len(operators):
        return None
    for column in results:
        is_written_list = are_written and column.arrow.startswith(LIST_OF) and column.arrow != f"{LIST_OF}float"
        if not column.name or not (is_native_type(column.type) or is_written_list):
            return None
    return NativeSteps(with_last_named(columns, steps), results)


@_cached
def steps_without_fallback(source: Source) -> tuple[RowStep, ...] | None:
    """Returns the native steps of a source, on its :func:`scanned` columns; None if some row may need Python."""
    if not isinstance(source.read, Rows | MaterializedRows):
        return None
    if any(isinstance(operator, ON_OTHER_KEYS) for operator in source.operators):
        return None
    if not source.operators:
        return ()
    native = native_steps(source.operators, scanned(source).columns)
    return None if native is None else native.steps


def native_map(stage: Stage, source: Source) -> RowWriting | RowPairing | None:
    """Returns the kernels' arguments for the map tasks of a source; None if some operator needs Python.

    If the source has a user function on batches, the kernels run only the operators after it.
    """
    # The cache key: the result depends only on this and the source.
    emit = stage.emit if stage.exchange is None else None
    cache_entry = source.__dict__.get("native_map")
    if cache_entry is None or cache_entry[0] is not emit:
        cache_entry = (emit, _native_map(source, emit))
        source.__dict__["native_map"] = cache_entry
    return cast("RowWriting | RowPairing | None", cache_entry[1])


def _native_map(source: Source, emit: Emit | None) -> RowWriting | RowPairing | None:
    """Computes :func:`native_map` without caching. ``emit`` is None if the rows go to a shuffle."""
    operators = source.operators
    if (batches := source.row_batches) is not None:
        columns = batches.columns
        operators = operators[len(source.leading_steps) + 1 :]
    elif isinstance(source.read, Rows | MaterializedRows):
        columns = scanned(source).columns
    else:
        return None
    if emit is not None:
        return _writing(operators, columns, emit)
    # Before a shuffle, the last operator is the shuffle key, which encodes the rows that the others produce.
    if (key := source.key) is None or (native := native_steps(operators[:-1], columns)) is None:
        return None
    return key.pairing(columns, native.steps, native.columns)


def feeding(source: Source) -> RowFeeding | None:
    """Returns the leading steps that the kernels run before a source's rows become Python objects, or None."""
    if not isinstance(source.read, Rows | MaterializedRows) or source.row_batches is not None:
        return None
    columns = scanned(source).columns
    if isinstance(source.read.form, Columnar) and not all(is_native_type(column.type) for column in columns):
        return None  # the kernels hold these values as text, which loses their types
    fields = _fields_read(source, columns)
    steps = []
    for operator, step in zip(source.operators, native_prefix(source.operators, (*columns, *fields)).steps):  # noqa: B905
        # Each fed row is reported at its input position, so no step may add rows. Feeding does not unpack extra JSON
        # keys either.
        if isinstance(operator, Lookup | Explode | RestoreOtherKeys) or _replaces(operator, fields):
            break
        steps.append(step)
    return RowFeeding(tuple(steps), fields) if steps and all(column.name for column in columns) else None


def _fields_read(source: Source, columns: Columns) -> Columns:
    """Returns the nested fields, other than ``columns``, that a source's leading filters and projections read."""
    if not isinstance(source.read, Rows) or not source.read.inner:
        return ()
    used_names: set[str] = set()
    for operator in source.operators:
        if not isinstance(operator, Where | Select):
            break
        used_names.update(operator.columns_read)
    used_names.difference_update(column.name for column in columns)
    return tuple([field for field in source.read.inner if field.name in used_names])


def _replaces(operator: Operator, fields: Columns) -> bool:
    """Whether an operator overwrites one of these nested fields, or the column that contains it."""
    assigned_columns = dict(operator.columns) if isinstance(operator, Select) else {}
    return any(field.path[0] in assigned_columns or field.name in assigned_columns for field in fields)


def _writing(operators: Sequence[Operator], columns: Columns, emit: Emit) -> RowWriting | None:
    """Returns the kernel arguments that run the operators and write ``emit``, or None if they need Python."""
    if not isinstance(emit, Lines) or not operators or not isinstance(operators[-1], EncodeRows):
        return None
    if emit.format == "jsonl" and not emit.columns:  # arbitrary elements, in which bytes are written as text
        return None
    native = native_steps(operators[:-1], columns, are_written=True)
    if native is None:
        return None
    output_columns = native.columns if emit.format == "rows" else tuple(map(logical_column, native.columns))
    if emit.columns and _typed_names(output_columns) != _typed_names(emit.columns):
        return None
    steps = native.steps if output_columns == native.columns else (*native.steps, *_cells_as_text(native.columns, emit))
    drops_keys = any(isinstance(operator, DropOtherKeys) for operator in operators)
    return RowWriting(columns, steps, emit.format if emit.format in ("jsonl", "tabs", "text") else "csv", drops_keys)


def _cells_as_text(columns: Columns, emit: Lines) -> tuple[Select, ...]:
    """Returns the step that converts cell columns (encoded nested or wide values) to text where ``emit`` needs it.

    Returns ``()`` if no column needs converting.
    """
    values: dict[str, Expression] = {column.name: Col(column.name) for column in columns}
    for column, output_column in zip(columns, emit.columns or columns, strict=True):
        if is_cell(column.type) and (emit.table is None or is_text_in_output(output_column)):
            if emit.format == "jsonl":
                style = "json"
            elif emit.table and output_column.arrow == TEXT:
                style = "exact"
            else:
                style = "field"
            kind = "json" if style == "json" else "string"
            values[column.name] = Call("cells.text", (Col(column.name), Lit(style), Lit(kind)))
    return (Select(tuple(values.items())),) if Call in map(type, values.values()) else ()


def _typed_names(columns: Columns) -> list[tuple[str, str]]:
    return [(column.name, column.type) for column in columns]


# ---- reduce tasks


@_cached
def native_reduce(stage: Stage) -> tuple[RowMerging, RowWriting] | None:
    """Returns the kernel arguments that merge and write a stage's shuffled rows, or None if that needs Python."""
    if (merged := _native_merge(stage)) is None:
        return None
    merging, columns = merged
    writing = _writing(stage.after[1:], columns, stage.emit)  # after[0] is the merge itself
    return None if writing is None else (merging, writing)


def reduced_columns(stage: Stage) -> Columns:
    """Returns the output columns of a stage's reduce tasks; empty if the kernels cannot run their operators."""
    merged = _native_merge(stage)
    native = None if merged is None else native_steps(stage.after[1:], merged[1])
    return () if native is None else native.columns


def _native_merge(stage: Stage) -> tuple[RowMerging, Columns] | None:
    """Returns the native form of a stage's join, sort or top-N, and its output columns; None if there is none."""
    # Only a map task checks its batches for packed JSON keys.
    if stage.merge is None or any(isinstance(operator, RestoreOtherKeys) for operator in stage.after):
        return None
    inputs = []
    for source in stage.sources:
        if (pairing := pairing_of(stage, source)) is None:
            return None
        inputs.append(columns_after(pairing.columns, pairing.steps))
    return stage.merge.merging(inputs)


def pairing_of(stage: Stage, source: Source) -> RowPairing | None:
    """Returns the kernel arguments that produce a source's shuffle records, or None if Python produces them.

    For a shared shuffle, these come from the source of the stage that performs it.
    """
    if isinstance(source.read, Shuffled) and source.read.source is not None:
        source = source.read.source
    native = native_map(stage, source) if source.key is not None else None
    return native if isinstance(native, RowPairing) else None
