"""Type coercion: adapts expressions, join keys and union branches to the schema of their input.

The API calls this module when it builds a step, so conversions are part of the plan and appear in ``explain()``, and
notes are printed at the call that causes them. Each kind of conversion has its own module:

===================================  ==========================================================
:mod:`mrcore.plan.lists`             the types of elements, and the fields of exploded objects
:mod:`mrcore.plan.durations`         operands with different units, and timedeltas
:mod:`mrcore.plan.time_zones`        local times, and zones that an expression ignores
:mod:`mrcore.plan.narrow_floats`     literals compared with float32 and float16
:mod:`mrcore.plan.truth_values`      text in which ``true`` has different spellings
:mod:`mrcore.plan.text_times`        text that represents times
:mod:`mrcore.plan.text_numbers`      text that represents numbers or booleans
===================================  ==========================================================
"""

from __future__ import annotations

from mrcore.engine.expr.expressions import IS_IN, SAME_WIDTH, Col, columns_in, compact
from mrcore.errors import UsageError
from mrcore.plan.lists import fit_lists
from mrcore.plan.logical_types import apply, evaluate, value_of
from mrcore.plan.narrow_floats import fit_comparison
from mrcore.plan.nodes import Select
from mrcore.plan.properties import schema_of
from mrcore.plan.schemas import NO_COLUMNS, TIMEDELTA
from mrcore.plan.text_numbers import check_order, fit_columns, fit_numbers, note_float_keys

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.engine.expr.expressions import Expression
    from mrcore.plan.logical_types import Value
    from mrcore.plan.nodes import Node

_ORDERING_OPERATIONS = ("less", "math.least", "math.greatest", "math.clip", "list.min", "list.max", "list.sort")


def fit_expression(rows: Node, expression: Expression) -> Expression:
    """Returns the expression with the conversions that the column types of ``rows`` require.

    Raises:
        UsageError: no conversion makes the operands compatible. Schema inference reports other type errors.
    """

    def fit_call(operation: str, *arguments: Value) -> Value:
        """Returns one call with its arguments coerced."""
        if operation == SAME_WIDTH and (arguments[1].type != "float" or arguments[1].logical.unit):
            return arguments[0]
        if (comparison := fit_comparison(operation, arguments)) is not None:
            return apply(operation, *arguments)._replace(expression=comparison)
        for argument in arguments if operation in _ORDERING_OPERATIONS else ():
            check_order(rows, argument)
        coerced_call = None
        has_duration = any(argument.logical.unit for argument in arguments)
        if operation in ("equal", "less") and any(argument.logical.is_zone_ignored for argument in arguments):
            from mrcore.plan.time_zones import check_compared_days

            check_compared_days(rows, arguments)
        elif operation in ("dt.in_zone", "dt.local_time") or (arguments[0].logical.zone and not has_duration):
            from mrcore.plan.time_zones import fit_zone

            coerced_call = fit_zone(rows, operation, arguments)
        elif has_duration:
            from mrcore.plan.durations import fit_durations

            coerced_call = fit_durations(operation, arguments)
        elif operation in ("equal", "less", IS_IN) and arguments[0].type == "string":
            from mrcore.plan.truth_values import check_comparison

            check_comparison(rows, arguments)
        return coerced_call or apply(operation, *arguments)

    expression = fit_lists(rows, expression)
    schema = schema_of(rows) or NO_COLUMNS
    expression = compact(evaluate(schema, expression, fit_call).expression)
    text_columns = {name for name in columns_in(expression) if name in schema and schema[name].type == "string"}
    if text_columns and not isinstance(expression, Col):
        from mrcore.plan.text_times import fit_times

        expression = fit_times(rows, expression, text_columns)
    return fit_numbers(rows, expression)


def fit_join_keys(sides: Sequence[Node], keys: Sequence[Sequence[str]]) -> list[Node]:
    """Returns the left and right inputs of a join, with keys converted to common units and types where possible.

    Raises:
        UsageError: a timedelta key is joined with a key that is not a duration.
    """
    pairs = list(zip(*keys, strict=True))
    sides = _coerce_matching_columns(sides, pairs, is_join=True)
    schemas = [schema_of(side) or NO_COLUMNS for side in sides]
    for pair in pairs:
        units = [schema.logical_type(name).unit for schema, name in zip(schemas, pair, strict=True)]
        if units.count(TIMEDELTA) == 1 and all(name in schema for schema, name in zip(schemas, pair, strict=True)):
            raise UsageError(
                f"join keys differ in type: of {pair[0]!r} and {pair[1]!r}, only one is a duration: convert it to a "
                "number first, as with dt.total_seconds()"
            )
    coerced_sides = []
    for rows, names, other_schema, other_keys in zip(sides, keys, schemas[::-1], keys[::-1], strict=True):
        note_float_keys(rows, names, meets_others=True)
        other_columns = {
            name: other_schema[other] for name, other in zip(names, other_keys, strict=True) if other in other_schema
        }
        coerced_sides.append(fit_columns(rows, other_columns))
    return coerced_sides


def fit_units(branches: Sequence[Node]) -> list[Node]:
    """Returns the branches of a union, with each duration column converted to a common unit."""
    columns = (schema_of(branches[0]) or NO_COLUMNS).columns
    return _coerce_matching_columns(branches, [[column.name] * len(branches) for column in columns], is_join=False)


def _coerce_matching_columns(
    inputs: Sequence[Node], column_groups: Sequence[Sequence[str]], *, is_join: bool
) -> list[Node]:
    """Returns the inputs of a join or union, with matching duration columns converted to a common unit.

    Matching text columns are checked for booleans that are spelled differently.

    Args:
        column_groups: each group names one column per input; these columns are joined or concatenated.
    """
    schemas = [schema_of(rows) or NO_COLUMNS for rows in inputs]
    conversions: list[dict[str, Expression]] = [{} for _ in inputs]
    for names in column_groups:
        values = [value_of(schema, Col(name)) for schema, name in zip(schemas, names, strict=True)]
        if any(value.logical.unit for value in values):
            from mrcore.plan.durations import in_common_unit

            for columns, name, value in zip(conversions, names, in_common_unit(values), strict=True):
                if value.expression != Col(name):
                    columns[name] = value.expression
        elif sum(value.type == "string" for value in values) > 1:
            from mrcore.plan.truth_values import check_columns

            check_columns(inputs[0], values, all_files=is_join)
    return [
        Select(rows, tuple(columns.items()), keeps=True) if columns else rows
        for rows, columns in zip(inputs, conversions, strict=True)
    ]
