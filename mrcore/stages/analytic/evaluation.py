"""Evaluates window functions and single joins on the rows that one task gets.

The columns that a step uses are loaded into arrays. Window functions sort the arrays by partition and sort key, scan
them, and restore the input order of the results. A join sorts only its right rows, and probes them with each left
batch.
"""

from __future__ import annotations

from mrcore.base.tuples import NamedTuple
from mrcore.errors import UserCodeError
from mrcore.kernels.analytic.arrays import Array, ArrayReader
from mrcore.kernels.analytic.asof_join import AsofJoin
from mrcore.kernels.analytic.over_functions import evaluate
from mrcore.kernels.analytic.partition_order import PartitionKeys, Partitions, RowOrder

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

    from mrcore.engine.analytic.steps import Over, SingleJoin, SortKey, WindowFunction
    from mrcore.formats.row_form import Column
    from mrcore.kernels.analytic.arrays import Workspace
    from mrcore.kernels.values.columns import Columns

LOCAL_BYTES_MIN = 256 << 20  # the page cache is expected to hold an array of this size, whatever the task's memory is
WORD_BYTES = 8


class Batches(NamedTuple):
    """An iterable of batches with a known schema and row count. It can be read only once."""

    columns: tuple[Column, ...]
    rows: int
    batches: Iterable[Columns]


def compute_window(over: Over, source: Batches, workspace: Workspace, copied: Sequence[str] = ()) -> list[Array]:
    """Computes the window functions, and returns arrays of the ``copied`` columns and the results, in input order.

    Raises:
        UserCodeError: a sum does not fit its type.
    """
    # Functions with the same sort keys share one sort.
    by_order: dict[tuple[SortKey, ...], list[WindowFunction]] = {}
    names = list(copied)
    for function in over.functions:
        by_order.setdefault(function.order, []).append(function)
        names += [*function.inputs, *[key.column for key in function.order]]
    partitions, arrays = _load(source, over.partition_by, names, workspace)
    partitions.forget_keys()
    results: dict[str, Array] = {}
    for keys, functions in by_order.items():
        sort_keys = [(arrays[key.column], key.descends, key.nulls_last) for key in keys]
        order = RowOrder(partitions, sort_keys, _local_rows(workspace))
        for function in functions:
            results[function.name] = _compute(function, partitions, order, arrays)
        order.free()
    return [*[arrays[name] for name in copied], *[results[function.name] for function in over.functions]]


def _compute(function: WindowFunction, partitions: Partitions, order: RowOrder, arrays: Mapping[str, Array]) -> Array:
    """Evaluates one window function on the rows sorted by ``order``, and returns its results in input order."""
    inputs = {name: order.arranged(arrays[name]) if order.moves_rows else arrays[name] for name in function.inputs}
    try:
        results = evaluate(
            partitions,
            function.function,
            inputs.get(function.argument),
            size=function.size,
            min_count=function.min_count,
            is_reversed=function.is_reversed,
            is_wide=function.is_wide,
            times=inputs.get(function.times),
            frame_starts=inputs.get(function.frame_starts),
            closed=function.closed,
        )
    except OverflowError:
        limit = "the 38-digit range" if function.is_wide else "int64 range"
        raise UserCodeError(f"{function.name} is out of {limit}: convert its values with cast(float) first") from None
    if not order.moves_rows:
        return results
    for array in inputs.values():
        array.free()
    results_in_input_order = order.restored(results)
    results.free()
    return results_in_input_order


def build_join(
    join: SingleJoin, right: Batches, left_columns: Sequence[Column], carried: Sequence[str], workspace: Workspace
) -> AsofJoin:
    """Loads and sorts the right rows, and returns a join that is ready to be probed with batches of left rows.

    The join outputs the ``carried`` columns of each left row, followed by the columns of its matching right row.
    """
    asof = join.asof
    right_names = [right_name for _, right_name in join.taken]
    array_names = right_names if asof is None else [*right_names, asof.right_on]
    partitions, arrays = _load(right, join.right_by, array_names, workspace)
    names = [column.name for column in left_columns]
    types = [column.type for column in left_columns]
    keys = PartitionKeys(workspace, types, [names.index(name) for name in join.partition_by])
    reader = ArrayReader([arrays[name] for name in right_names], types, [names.index(name) for name in carried])
    if asof is None:
        return AsofJoin(RowOrder(partitions, (), _local_rows(workspace)), keys, reader)
    times = arrays[asof.right_on]
    return AsofJoin(
        RowOrder(partitions, [(times, False, False)], _local_rows(workspace)),
        keys,
        reader,
        times,
        time_column=names.index(asof.left_on),
        strategy=asof.strategy,
        allows_equal=asof.allows_equal,
        tolerance=asof.tolerance,
    )


def _load(
    source: Batches, partition_by: Sequence[str], array_names: Iterable[str], workspace: Workspace
) -> tuple[Partitions, dict[str, Array]]:
    """Reads all of ``source``, and returns its rows' partitions and an array for each column in ``array_names``."""
    names = [column.name for column in source.columns]
    types = [column.type for column in source.columns]
    partitions = Partitions(PartitionKeys(workspace, types, [names.index(name) for name in partition_by]), source.rows)
    arrays = {name: Array(workspace, types[names.index(name)], source.rows) for name in dict.fromkeys(array_names)}
    targets = [(array, names.index(name)) for name, array in arrays.items()]
    for batch in source.batches:
        partitions.add(batch)
        for array, column in targets:
            array.append(batch, column)
    return partitions, arrays


def _local_rows(workspace: Workspace) -> int:
    """Returns the length up to which an array is permuted by random access. Longer arrays take two passes."""
    return max(LOCAL_BYTES_MIN, workspace.memory) // WORD_BYTES
