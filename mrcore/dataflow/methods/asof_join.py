"""Plans :meth:`mrcore.Dataset.join_asof`."""

from __future__ import annotations

import datetime
import math
from decimal import Decimal
from typing import Any

from msgspec.structs import replace

from mrcore.dataflow.expr.deletions import with_delete_flag
from mrcore.dataflow.expr.operands import call
from mrcore.dataflow.expr.selection import plain_names
from mrcore.dataflow.methods.column_checks import check_keys_of
from mrcore.dataflow.methods.keyed_methods import asof_join, is_by_event_time
from mrcore.dataflow.methods.operand_columns import OperandColumns, as_timestamps, parsed_times
from mrcore.dataflow.methods.row_methods import column
from mrcore.engine.analytic.steps import Asof, SingleJoin
from mrcore.engine.expr.expressions import Col
from mrcore.engine.keyed.steps import DELETED
from mrcore.errors import UsageError, wrong_column_type
from mrcore.formats.row_form import NUMBERS, WIDE_TYPES
from mrcore.kernels.analytic.asof_join import STRATEGIES
from mrcore.kernels.values.cell_types import scale_of
from mrcore.plan import nodes
from mrcore.plan.coercion import fit_join_keys
from mrcore.plan.json_keys import needing_keys
from mrcore.plan.schemas import DAYS, SECONDS, TIMEDELTA, unused_name
from mrcore.windowing.times import DAY, TIME_MAX, UNITS, parse_duration

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.dataflow.dataset import Dataset

    Rows = Dataset[Any]
    Sides = Sequence[OperandColumns]

METHOD = "join_asof"
DISTANCE_MAX = (1 << 64) - 1  # the largest difference between two int64 values


def key_names(both: Any, left: Any, right: Any, argument: str) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Returns the left and the right key columns, given either names for ``both`` sides, or ``left`` and ``right``.

    Args:
        argument: the argument being resolved, ``on`` or ``by``, which selects the checks.
    """
    common, left_names, right_names = [plain_names(METHOD, [value]) for value in (both, left, right)]
    names = (common or left_names, common or right_names)
    if argument == "on" and ((common and left_names + right_names) or list(map(len, names)) != [1, 1]):
        raise UsageError("join_asof() needs one column to search by: pass on='column', or left_on and right_on")
    if (common and left_names + right_names) or len(names[0]) != len(names[1]):
        raise UsageError(
            "join_asof() got different keys for its sides: pass by, or by_left and by_right of equal length"
        )
    return names


def join_asof(
    inputs: Sequence[Rows],
    on: Sequence[Sequence[str]],
    by: Sequence[Sequence[str]],
    *,
    strategy: str,
    tolerance: Any,
    allows_equal: bool,
    suffix: str,
    coalesce: bool,
    name: str | None = None,
    grace: Any = None,
    delete: Any = None,
) -> Rows:
    """Plans an as-of join. ``inputs``, ``on`` and ``by`` are each a pair of the left and the right side."""
    if strategy not in STRATEGIES:
        raise UsageError(f"join_asof(strategy={strategy!r}): use 'backward', 'forward' or 'nearest'")
    if strategy != "backward" and not all(rows.plan.is_bounded for rows in inputs):
        raise UsageError(
            f"join_asof(strategy={strategy!r}) would wait for later rows of a stream: use 'backward', or join() with "
            "before= and after="
        )
    if strategy != "backward" and delete is not None:
        raise UsageError(
            f"join_asof(strategy={strategy!r}) cannot take delete=: use strategy='backward', or remove delete="
        )
    grace_us = TIME_MAX if grace is None else parse_duration(grace, "grace")
    keys = [(*side_by, *side_on) for side_by, side_on in zip(by, on, strict=True)]
    names = [OperandColumns(METHOD, rows).names for rows in inputs]  # raises if the columns are unknown
    for rows, side_keys in zip(inputs, keys, strict=True):
        check_keys_of(rows.plan, side_keys)
    versions, delete_flag = with_delete_flag(METHOD, inputs[1], delete, keys[1])
    if delete_flag:
        names[1] = [old for old in names[1] if old != delete_flag]
    dropped = {*by[1], *(on[1] if coalesce and on[0] == on[1] else ())}
    right_outputs = [(old + suffix if old in names[0] else old, old) for old in names[1] if old not in dropped]
    _check_names([*names[0], *[new for new, _ in right_outputs]])
    dataset_class = type(inputs[0])
    coerced = fit_join_keys([inputs[0].plan, needing_keys(versions.plan, only_whole=True)], keys)
    times = (on[0][0], on[1][0])
    # Streams, and batch jobs that search by event time, use the keyed streaming operator.
    if strategy == "backward" and is_by_event_time(coerced, times):
        sides = [dataset_class(needing_keys(coerced[0], only_whole=True)), dataset_class(coerced[1])]
        if delete_flag:
            sides[1] = dataset_class(
                nodes.Select(coerced[1], (*[(old, Col(old)) for old in names[1]], (DELETED, Col(delete_flag))))
            )
        return dataset_class(
            asof_join(
                sides,
                times,
                by,
                dict(right_outputs),
                tolerance=tolerance,
                grace=grace_us,
                allows_equal=allows_equal,
                name=name,
            )
        )
    # Otherwise use the batch operator, with keys converted to comparable temporary columns.
    left, right = [OperandColumns(METHOD, dataset_class(side)) for side in coerced]
    by_columns = [_equal_keys((left, right), pair) for pair in zip(*by, strict=True)]
    left_on, right_on = _search_columns((left, right), times)
    if left.field(left_on).column.type in ("string", "binary") and (strategy == "nearest" or tolerance is not None):
        raise wrong_column_type(
            f"join_asof(): {times[0]!r} is text, but strategy='nearest' and tolerance= need numbers or times: "
            "convert the column with timestamp()",
            times[0],
        )
    distance = None if tolerance is None else _distance(tolerance, left, left_on, times[0])
    right_by = tuple([name for _, name in by_columns])
    # The operator treats null as an ordinary key, so remove the right rows that have a null key or time.
    matchable = right.projected().filter([column(name).is_not_null() for name in (*right_by, right_on)])
    step = SingleJoin(
        tuple(names[0]),
        tuple([name for name, _ in by_columns]),
        right_by,
        tuple(right_outputs),
        Asof(left_on, right_on, strategy, bool(allows_equal), distance),
    )
    if delete_flag:
        return _join_live_versions(left.projected(), matchable, step, delete_flag)
    return dataset_class(nodes.Over((left.projected().plan, matchable.plan), step))


def _join_live_versions(left: Rows, right: Rows, step: SingleJoin, flag: str) -> Rows:
    """Returns an as-of join that gives nulls if the matching right row is a deletion, marked by the column ``flag``.

    No expression can set nested values to null, so this takes two joins. The first fetches the delete flag of each
    row's match. The second has that flag in its key and joins only non-deletions, so flagged rows match nothing.
    """
    names = tuple(OperandColumns(METHOD, left).names)
    fetched = unused_name(flag, [*names, *dict(step.taken)])
    flagged = nodes.Over((left.plan, right.plan), replace(step, kept=names, taken=((fetched, flag),)))
    by_flag = replace(step, partition_by=(*step.partition_by, fetched), right_by=(*step.right_by, flag))
    return type(left)(nodes.Over((flagged, right.filter(~column(flag)).plan), by_flag))


def _check_names(names: Sequence[str]) -> None:
    """Raises ``UsageError`` if the output of the join has a duplicate column name."""
    if len(set(names)) < len(names):
        duplicate = next(name for name in names if names.count(name) > 1)
        raise UsageError(f"duplicate column name in a join: {duplicate!r}: rename one with select(), or write suffix=")


def _equal_keys(sides: Sides, names: Sequence[str]) -> list[str]:
    """Converts a pair of ``by`` columns so that they can be compared for equality. Returns the new column names."""
    columns = [side.column_for(column(name)) for side, name in zip(sides, names, strict=True)]
    if any(side.field(name).column.type == "json" for side, name in zip(sides, columns, strict=True)):
        operation = "dt.to_microseconds" if sides[0].field(columns[0]).logical.unit == TIMEDELTA else "json_key"
        columns = [side.column_for(call(operation, column(name))) for side, name in zip(sides, columns, strict=True)]
    return _unify_key_types(sides, columns, names)


def _search_columns(sides: Sides, names: Sequence[str]) -> list[str]:
    """Converts the pair of ``on`` columns to one sortable type. Returns the new column names."""
    columns = [side.sort_key(parsed_times(side, name)) for side, name in zip(sides, names, strict=True)]
    types = {side.field(name).column.type for side, name in zip(sides, columns, strict=True)}
    if wide := types.intersection(WIDE_TYPES):
        raise UsageError(f"join_asof() cannot search by {names[0]!r}, of type {min(wide)}: convert it with cast(float)")
    if types == {"date", "timestamp"}:
        columns = [as_timestamps(side, name) for side, name in zip(sides, columns, strict=True)]
    return _unify_key_types(sides, columns, names)


def _unify_key_types(sides: Sides, columns: list[str], names: Sequence[str]) -> list[str]:
    """Returns a pair of key columns with the same type. Ints compared with floats become floats, as in other joins."""
    kinds = [side.field(name).column.type for side, name in zip(sides, columns, strict=True)]
    if kinds[0] == kinds[1]:
        return columns
    if all(kind in NUMBERS for kind in kinds):
        return [side.column_for(column(name).cast(float)) for side, name in zip(sides, columns, strict=True)]
    problem = f"join keys differ in type: {names[0]!r} is {kinds[0]}, and {names[1]!r} is {kinds[1]}"
    raise wrong_column_type(f"{problem}: convert one with cast()", *names)


def _distance(tolerance: Any, left: OperandColumns, name: str, display_name: str) -> int | float:
    """Converts the ``tolerance`` argument to the units of the search column ``name``."""
    kind = left.field(name).column.type
    unit = left.field(left.column_for(column(display_name))).logical.unit
    unit_lengths = {"timestamp": 1, "date": DAY, TIMEDELTA: 1, DAYS: DAY, SECONDS: UNITS["s"]}  # in microseconds
    unit_us = unit_lengths.get(unit or kind)
    if isinstance(tolerance, str | datetime.timedelta):
        if unit_us is None:
            raise wrong_column_type(
                f"join_asof(tolerance={tolerance!r}): {display_name!r} is of type {kind}: write a number", display_name
            )
        distance = Decimal(parse_duration(tolerance, "tolerance")) / unit_us
    elif unit_us == 1:
        raise UsageError(
            f'join_asof(tolerance={tolerance!r}): {display_name!r} has times: write a duration, such as "5s"'
        )
    elif isinstance(tolerance, int | float | Decimal) and not math.isnan(tolerance) and tolerance >= 0:
        distance = Decimal(str(tolerance + 0))  # str() keeps the digits as written, and + 0 converts a bool
    else:
        raise UsageError(f"join_asof(tolerance={tolerance!r}): write a number that is not negative, or a duration")
    return float(distance) if kind == "float" else int(min(distance.scaleb(scale_of(kind)), Decimal(DISTANCE_MAX)))
