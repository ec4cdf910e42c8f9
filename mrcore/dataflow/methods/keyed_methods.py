"""Plans the methods that process each key's rows in event-time order: ``process()`` and the joins by time."""

from __future__ import annotations

import datetime
import functools
from typing import Any

from mrcore.base.notes import note
from mrcore.dataflow.arguments import operator_name
from mrcore.dataflow.methods.row_methods import concatenated
from mrcore.engine.expr.expressions import Call, Col
from mrcore.engine.keyed.keyed_process import KeyedProcess
from mrcore.engine.keyed.steps import AsofJoin, IntervalJoin, Process, right_name
from mrcore.errors import UsageError
from mrcore.formats.row_form import NUMBERS, Column
from mrcore.plan import nodes
from mrcore.plan.clocks import clocked, is_event_time, is_operator, timed_origins
from mrcore.plan.joins import joined_columns, right_output_names
from mrcore.plan.json_keys import needing_keys
from mrcore.plan.keyed import key_name, keyed_node, late_for, late_sides, results_of
from mrcore.plan.properties import columns_of, schema_of
from mrcore.plan.schemas import NO_COLUMNS, TIMEDELTA
from mrcore.windowing.times import parse_duration

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from mrcore.dataflow.dataset import Dataset
    from mrcore.engine.expr.expressions import Expression
    from mrcore.plan.nodes import Node

    Keys = Sequence[Sequence[str]]


# ---- process()


def process(rows: Node, by: Sequence[str], function: Any, schema: Any, ttl: Any, name: Any) -> Node:
    """Validates the arguments of ``group_by().process()``, and returns the plan that runs ``function`` on each key."""
    from mrcore.dataflow.diagnostics.lost_results import warn_of_lost_result

    if isinstance(function, type) and issubclass(function, KeyedProcess):
        raise UsageError(f"process() needs an instance, got the class: write {function.__name__}()")
    if not isinstance(function, KeyedProcess):
        raise UsageError(f"process() needs an instance of a subclass of mr.KeyedProcess, got {function!r}")
    class_name = type(function).__name__
    if type(function).on_row is KeyedProcess.on_row:
        raise UsageError(f"{class_name} has no method on_row: define on_row(self, key, row, ctx)")
    for method in ("on_row", "on_timer"):
        warn_of_lost_result(f"{class_name}.{method}", getattr(function, method))
    input_schema = schema_of(rows) or NO_COLUMNS
    for column in by:
        if column in input_schema and input_schema[column].type == "json":
            raise UsageError(
                f"process() needs a key of one plain type, but {column!r} has mixed or nested values: cast() it"
            )
    lifetime = None if ttl is None else parse_duration(ttl, "ttl", least=1)
    create_step = functools.partial(Process, class_name, _declared_columns(schema), lifetime)
    return results_of(keyed_node("process", [(rows, by)], create_step, name=operator_name(name), code=function))


def _declared_columns(schema: Any) -> tuple[Column, ...]:
    """Parses the ``schema`` argument of ``process()`` into output columns. None gives no columns."""
    if schema is None:
        return ()
    from mrcore.dataflow.readers.reader_arguments import types_translated
    from mrcore.formats.schemas.schema import read_schema

    declaration = (
        schema if isinstance(schema, str | bytes) or hasattr(schema, "__fspath__") else types_translated(schema)
    )
    return tuple([Column(column.name, column.type) for column in read_schema(declaration, is_json=True)])


# ---- joins


def interval_join(join: nodes.Join, before: Any, after: Any, name: Any, *, keeps_keys: bool) -> Node:
    """Plans an interval join: an equi-join that pairs only rows whose event times are within the given bounds.

    Args:
        keeps_keys: the result has the key columns of both sides.
    """
    before_us = _signed_duration(before, "before")
    after_us = _signed_duration(after, "after")
    if before_us + after_us < 0:
        raise UsageError(f"join(before={before!r}, after={after!r}): the interval is empty: increase before= or after=")
    _check_same_kind("join", join.left, join.right)
    right_rows = join.right if join.how in ("semi", "anti") else needing_keys(join.right, only_whole=True)
    sides = _with_common_keys((needing_keys(join.left, only_whole=True), right_rows), (join.left_on, join.right_on))
    keyed = keyed_node(
        "join", sides, functools.partial(IntervalJoin, join.how, before_us, after_us), name=operator_name(name)
    )
    left, right = [columns_of(rows) or () for rows in join.inputs]
    if keeps_keys:
        join = nodes.Join(join.left, join.right, (), (), join.how, join.suffix)
    columns = joined_columns(join, left, right)
    values: dict[str, Expression] = {column.name: Col(column.name) for column in columns}
    if join.how not in ("semi", "anti"):
        right_outputs = right_output_names(join, [column.name for column in left], [column.name for column in right])
        values |= {new: Col(right_name(old)) for new, old in right_outputs}
    for left_key, right_key in zip(join.left_on, join.right_on, strict=True) if join.how in ("right", "outer") else ():
        values[left_key] = _coalesce_columns(keyed, left_key, right_name(right_key))
    return nodes.InnerSelect(keyed, tuple(values.items()))


def _coalesce_columns(rows: Node, first: str, second: str) -> Expression:
    """Returns the expression ``coalesce(first, second)`` over two columns of ``rows``."""
    from mrcore.dataflow.expr.expressions import Expr, coalesce
    from mrcore.plan.coercion import fit_expression

    return fit_expression(rows, coalesce(Expr(Col(first)), Expr(Col(second))).unresolved)


def _signed_duration(duration: Any, name: str) -> int:
    """Parses a duration that may be negative, and returns microseconds. None gives 0."""
    if duration is None:
        return 0
    if isinstance(duration, str) and duration.startswith("-"):
        return -parse_duration(duration[1:], name)
    if isinstance(duration, datetime.timedelta) and duration < datetime.timedelta():
        return -parse_duration(-duration, name)
    return parse_duration(duration, name)


def _check_same_kind(method: str, left: Node, right: Node) -> None:
    """Raises ``UsageError`` if one side of a join is a stream and the other side is bounded."""
    if left.is_bounded != right.is_bounded:
        remedy = "read both with follow=True, and call with_time(..., exclude_idle='1s') on a side that rarely grows"
        if method == "join":
            remedy += "; to join with a table, remove before= and after="
        raise UsageError(f"{method}() by time needs two streams, or two bounded datasets: {remedy}")


def _with_common_keys(sides: Sequence[Node], keys: Keys) -> list[tuple[Node, Sequence[str]]]:
    """Converts the join keys of both sides to the same types, so that equal values have equal bytes.

    Returns the plan and the key columns of each side.
    """
    schemas = [schema_of(rows) or NO_COLUMNS for rows in sides]
    names = [list(key) for key in keys]
    added: list[dict[str, Expression]] = [{} for _ in sides]
    for number, pair in enumerate(zip(*keys, strict=True)):
        types = [schema[name].type for schema, name in zip(schemas, pair, strict=True)]
        if "json" in types:
            operation = "dt.to_microseconds" if schemas[0].logical_type(pair[0]).unit == TIMEDELTA else "json_key"
        elif types[0] == types[1]:
            continue
        elif all(kind in NUMBERS for kind in types):
            operation = "to_float"
        else:
            sides_differ = f"{pair[0]!r} is {types[0]}, and {pair[1]!r} is {types[1]}"
            raise UsageError(f"join keys differ in type: {sides_differ}: convert one with cast()")
        for side, name in enumerate(pair):
            names[side][number] = key_name(number)
            added[side][key_name(number)] = Call(operation, (Col(name),))
    return [
        (nodes.Select(rows, tuple(columns.items()), keeps=True) if columns else rows, key)
        for rows, columns, key in zip(sides, added, names, strict=True)
    ]


def check_stream_join(left: Node, right: Node, how: str, *, is_refreshed: bool, name: Any) -> None:
    """Checks a stream join that has no time bounds. Only a stream on the left with a table on the right can run."""
    if is_refreshed and not right.is_bounded:
        raise UsageError(
            "join(refresh=) reloads a table, but the right side is a stream: remove follow=True from the right side"
        )
    if not left.is_bounded and not right.is_bounded:
        raise UsageError(
            "a join of two streams without a bound would keep all rows forever: pass before= and after=, as in "
            "join(other, on='id', before='0s', after='10m'), or use join_asof()"
        )
    if left.is_bounded:
        raise UsageError("cannot join a table with a stream: write stream.join(table), with the stream on the left")
    if how not in ("inner", "left", "semi", "anti"):
        raise UsageError(
            f"how={how!r} needs all rows of the stream, which is unbounded: join a table with 'inner', 'left', "
            "'semi' or 'anti'"
        )
    if name is not None:
        note(
            f"name={name!r} has no effect on a join with a table, because such a join has no state to restore after "
            "an upgrade: remove name="
        )


def is_by_event_time(sides: Sequence[Node], on: Sequence[str]) -> bool:
    """Whether an as-of join runs by event time: a side is a stream, or both ``on`` columns serve as event times."""
    if not all(rows.is_bounded for rows in sides):
        return True
    return all(
        is_event_time(rows, name) or (_is_timed_by_operators(rows) and not _is_number(rows, name))
        for rows, name in zip(sides, on, strict=True)
    )


def _is_timed_by_operators(rows: Node) -> bool:
    """Whether all event times of the rows come from stream operators, such as windows, and not ``with_time()``."""
    return all(map(is_operator, timed_origins(rows)))


def _is_number(rows: Node, column: str) -> bool:
    return (schema_of(rows) or NO_COLUMNS)[column].type in NUMBERS


def asof_join(
    inputs: Sequence[Dataset[Any]],
    on: Sequence[str],
    by: Keys,
    taken: Mapping[str, str],
    *,
    tolerance: Any,
    grace: int,
    allows_equal: bool,
    name: Any,
) -> Node:
    """Plans an as-of join by event time.

    Args:
        taken: maps each output name to the column of the right side that it comes from.
    """
    _check_same_kind("join_asof", inputs[0].plan, inputs[1].plan)
    timed = [_timed_by(rows, column) for rows, column in zip(inputs, on, strict=True)]
    create_step = functools.partial(
        AsofJoin, None if tolerance is None else parse_duration(tolerance, "tolerance"), grace
    )
    keyed = keyed_node(
        "join_asof", _with_common_keys(timed, by), create_step, name=operator_name(name), right_first=allows_equal
    )
    left_outputs = [(column.name, Col(column.name)) for column in columns_of(inputs[0].plan) or ()]
    return nodes.InnerSelect(keyed, (*left_outputs, *[(new, Col(right_name(old))) for new, old in taken.items()]))


def _timed_by(rows: Dataset[Any], column: str) -> Node:
    """Returns a plan whose event time is ``column``. Raises if ``with_time()`` has chosen a different time."""
    if is_event_time(rows.plan, column):
        return rows.plan
    for origin in timed_origins(rows.plan):
        if isinstance(origin, nodes.EventTime):
            raise UsageError(
                f"join_asof(on={column!r}) of a stream must search by the event time, but the event time was set by "
                f"with_time({origin.clock.time!r}): compute {column!r} first, and call with_time({column!r})"
            )
    if _is_number(rows.plan, column):
        raise UsageError(
            f"join_asof() of streams needs the unit of {column!r}: call with_time({column!r}, unit='ms') before it"
        )
    return rows.with_time(column).plan


# ---- late()


def late_rows(rows: Dataset[Any]) -> Dataset[Any]:
    """Implements :meth:`mrcore.Dataset.late`: returns the rows that arrive behind the watermark.

    After ``process()`` or a join by time, these are the late rows of that operator's inputs.
    """
    dataset_class = type(rows)
    origins = timed_origins(rows.plan)
    if len(origins) == 1 and isinstance(origins[0], nodes.Keyed):
        sides = [dataset_class(side) for side in late_sides(origins[0])]
        return sides[0] if len(sides) == 1 else concatenated(sides, "diagonal")
    return dataset_class(late_for(clocked(rows.plan, "late"), rows.plan))
