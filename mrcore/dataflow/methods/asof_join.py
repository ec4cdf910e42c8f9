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
from mrcore.errors import UsageError
from mrcore.formats.row_form import NUMBERS, WIDE_TYPES
from mrcore.kernels.analytic.asof_join import STRATEGIES
from mrcore.kernels.values.cell_types import scale_of
from mrcore.plan import nodes
from mrcore.plan.coercion import fit_join_keys
from mrcore.plan.schemas import DAYS, SECONDS, TIMEDELTA, unused_name
from mrcore.windowing.times import DAY, TIME_MAX, UNITS, parse_duration

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.dataflow.dataset import Dataset

    Rows = Dataset[Any]
    Sides = Sequence[OperandColumns]

METHOD = "join_asof"
DISTANCE_MAX = (1 << 64) - 1  # between two ints


def key_names(both: Any, left: Any, right: Any, argument: str) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Returns the names of the left and the right columns, which are given for both sides or for each.

    Args:
        argument: ``on`` or ``by``.
    """
    common, of_left, of_right = [plain_names(METHOD, [given]) for given in (both, left, right)]
    names = (common or of_left, common or of_right)
    if argument == "on" and ((common and of_left + of_right) or list(map(len, names)) != [1, 1]):
        raise UsageError("join_asof() needs one column to search by: pass on='column', or left_on and right_on")
    if (common and of_left + of_right) or len(names[0]) != len(names[1]):
        raise UsageError("join_asof() got different keys for its sides: pass by, or by_left and by_right of one length")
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
    """Returns the join. The first three arguments have an item for the left side, and one for the right side."""
    if strategy not in STRATEGIES:
        raise UsageError(f"join_asof(strategy={strategy!r}): use 'backward', 'forward' or 'nearest'")
    if strategy != "backward" and not all(rows.plan.is_bounded for rows in inputs):
        raise UsageError(
            f"join_asof(strategy={strategy!r}) would wait for later rows of a stream: use 'backward', or join() with "
            "before= and after="
        )
    if strategy != "backward" and delete is not None:
        raise UsageError(f"join_asof(strategy={strategy!r}) cannot take delete=, which ends a version: use 'backward'")
    grace_us = TIME_MAX if grace is None else parse_duration(grace, "grace")
    keys = [(*own_by, *own_on) for own_by, own_on in zip(by, on, strict=True)]
    names = [OperandColumns(METHOD, rows).names for rows in inputs]  # which refuses rows of unknown columns
    for rows, own_keys in zip(inputs, keys, strict=True):
        check_keys_of(rows.plan, own_keys)
    versions, flag = with_delete_flag(METHOD, inputs[1], delete, keys[1])
    if flag:
        names[1] = [old for old in names[1] if old != flag]
    dropped = {*by[1], *(on[1] if coalesce and on[0] == on[1] else ())}
    taken = [(old + suffix if old in names[0] else old, old) for old in names[1] if old not in dropped]
    _check_names([*names[0], *[new for new, _ in taken]])
    dataset = type(inputs[0])
    fitted = fit_join_keys([inputs[0].plan, versions.plan], keys)
    times = (on[0][0], on[1][0])
    if strategy == "backward" and is_by_event_time(fitted, times):
        sides = [dataset(side) for side in fitted]
        if flag:
            sides[1] = dataset(nodes.Select(fitted[1], (*[(old, Col(old)) for old in names[1]], (DELETED, Col(flag)))))
        return dataset(
            asof_join(
                sides, times, by, dict(taken), tolerance=tolerance, grace=grace_us, allows_equal=allows_equal, name=name
            )
        )
    left, right = [OperandColumns(METHOD, dataset(side)) for side in fitted]
    by_columns = [_equal_keys((left, right), pair) for pair in zip(*by, strict=True)]
    left_on, right_on = _times((left, right), times)
    if left.field(left_on).column.type in ("string", "binary") and (strategy == "nearest" or tolerance is not None):
        raise UsageError(f"join_asof(): {times[0]!r} is text, which has no distances: convert it with timestamp()")
    distance = None if tolerance is None else _distance(tolerance, left, left_on, times[0])
    right_by = tuple([name for _, name in by_columns])
    # The operator takes null for a key like any other, so these rows must not be there.
    matchable = right.projected().filter([column(name).is_not_null() for name in (*right_by, right_on)])
    step = SingleJoin(
        tuple(names[0]),
        tuple([name for name, _ in by_columns]),
        right_by,
        tuple(taken),
        Asof(left_on, right_on, strategy, bool(allows_equal), distance),
    )
    if flag:
        return _join_live_versions(left.projected(), matchable, step, flag)
    return dataset(nodes.Over((left.projected().plan, matchable.plan), step))


def _join_live_versions(left: Rows, right: Rows, step: SingleJoin, flag: str) -> Rows:
    """Returns a join in which a row whose match is a deletion gets nulls.

    No expression sets nested values to null. So a first join fetches the flag, and a second one has it in its key.
    """
    names = tuple(OperandColumns(METHOD, left).names)
    fetched = unused_name(flag, [*names, *dict(step.taken)])
    flagged = nodes.Over((left.plan, right.plan), replace(step, kept=names, taken=((fetched, flag),)))
    by_flag = replace(step, partition_by=(*step.partition_by, fetched), right_by=(*step.right_by, flag))
    return type(left)(nodes.Over((flagged, right.filter(~column(flag)).plan), by_flag))


def _check_names(names: Sequence[str]) -> None:
    if len(set(names)) < len(names):
        twice = next(name for name in names if names.count(name) > 1)
        raise UsageError(f"duplicate column name in a join: {twice!r}: rename one with select(), or write suffix=")


def _equal_keys(sides: Sides, names: Sequence[str]) -> list[str]:
    """Returns a column of each side, in which the values of these are compared for equality."""
    columns = [side.of(column(name)) for side, name in zip(sides, names, strict=True)]
    if any(side.field(name).column.type == "json" for side, name in zip(sides, columns, strict=True)):
        operation = "dt.to_microseconds" if sides[0].field(columns[0]).logical.unit == TIMEDELTA else "json_key"
        columns = [side.of(call(operation, column(name))) for side, name in zip(sides, columns, strict=True)]
    return _of_one_type(sides, columns, names)


def _times(sides: Sides, names: Sequence[str]) -> list[str]:
    """Returns a column of each side, in which the values of these are searched."""
    columns = [side.sort_key(parsed_times(side, name)) for side, name in zip(sides, names, strict=True)]
    types = {side.field(name).column.type for side, name in zip(sides, columns, strict=True)}
    if wide := types.intersection(WIDE_TYPES):
        raise UsageError(f"join_asof() cannot search by {names[0]!r}, of type {min(wide)}: convert it with cast(float)")
    if types == {"date", "timestamp"}:
        columns = [as_timestamps(side, name) for side, name in zip(sides, columns, strict=True)]
    return _of_one_type(sides, columns, names)


def _of_one_type(sides: Sides, columns: list[str], shown: Sequence[str]) -> list[str]:
    """Returns a column of each side; ints that meet floats are compared as floats, as in other joins."""
    kinds = [side.field(name).column.type for side, name in zip(sides, columns, strict=True)]
    if kinds[0] == kinds[1]:
        return columns
    if all(kind in NUMBERS for kind in kinds):
        return [side.of(column(name).cast(float)) for side, name in zip(sides, columns, strict=True)]
    raise UsageError(
        f"join keys differ in type: {shown[0]!r} is {kinds[0]}, and {shown[1]!r} is {kinds[1]}: convert one with cast()"
    )


def _distance(tolerance: Any, left: OperandColumns, name: str, shown: str) -> int | float:
    """Returns a tolerance in the units of the column that is searched."""
    kind = left.field(name).column.type
    unit = left.field(left.of(column(shown))).logical.unit
    lengths = {"timestamp": 1, "date": DAY, TIMEDELTA: 1, DAYS: DAY, SECONDS: UNITS["s"]}  # in microseconds
    length = lengths.get(unit or kind)
    if isinstance(tolerance, str | datetime.timedelta):
        if length is None:
            raise UsageError(f"join_asof(tolerance={tolerance!r}): {shown!r} is of type {kind}: write a number")
        distance = Decimal(parse_duration(tolerance, "tolerance")) / length
    elif length == 1:
        raise UsageError(f'join_asof(tolerance={tolerance!r}): {shown!r} has times: write a duration, such as "5s"')
    elif isinstance(tolerance, int | float | Decimal) and not math.isnan(tolerance) and tolerance >= 0:
        distance = Decimal(str(tolerance + 0))  # as it was written, and a bool as a number
    else:
        raise UsageError(f"join_asof(tolerance={tolerance!r}): write a number that is not negative, or a duration")
    return float(distance) if kind == "float" else int(min(distance.scaleb(scale_of(kind)), Decimal(DISTANCE_MAX)))
