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
:mod:`mrcore.plan.text_keys`         such text in aggregates and sorts
:mod:`mrcore.plan.text_notes`        notes where such text is left as it is
===================================  ==========================================================
"""

from __future__ import annotations

import contextlib
import functools

from mrcore.engine.expr.expressions import IS_IN, SAME_WIDTH, TIMES, Col, Lit, columns_in, compact
from mrcore.errors import UsageError
from mrcore.plan.lists import fit_lists
from mrcore.plan.logical_types import apply, evaluate, literal_in, value_of
from mrcore.plan.narrow_floats import fit_comparison
from mrcore.plan.nodes import Select
from mrcore.plan.properties import schema_of
from mrcore.plan.schemas import NO_COLUMNS, TIMEDELTA, unused_name
from mrcore.plan.text_numbers import (
    check_order,
    column_value,
    extreme_of_codes,
    fit_columns,
    fit_numbers,
    note_float_keys,
    remedy_for_parsed,
)

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.engine.expr.expressions import Expression
    from mrcore.plan.logical_types import Value
    from mrcore.plan.nodes import Node
    from mrcore.plan.schemas import Field

_ORDERING_OPERATIONS = ("less", "math.least", "math.greatest", "math.clip", "list.min", "list.max", "list.sort")
_READ_ELEMENTS = ("list.min", "list.max", "list.sort", "list.sum", "list.mean")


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
    fields = [schema.field(name) for name in columns_in(expression) if name in schema]
    if isinstance(expression, Col) or not any(map(_may_need_parsing, fields)):
        return expression
    try:
        return compact(evaluate(schema, expression, functools.partial(_fit_text, rows, True)).expression)
    except UsageError as error:
        # The result of when() or coalesce() stays text if the rest of the expression needs that.
        with contextlib.suppress(UsageError):
            if (value := evaluate(schema, expression, functools.partial(_fit_text, rows, False))).type:
                return compact(value.expression)
        raise error from None


def _may_need_parsing(field: Field) -> bool:
    """Whether a column's type was inferred in a way that leaves open how expressions must read it."""
    column = field.column
    return field.logical.text is not None or bool(column.numbers or column.markers) or column.unseen or column.is_empty


def _fit_text(rows: Node, parses_choices: bool, operation: str, *arguments: Value) -> Value:
    """Returns one call, with the numbers, times and booleans in its text arguments parsed as it requires."""
    if any(argument.type == "string" and not isinstance(argument.expression, Lit) for argument in arguments):
        from mrcore.plan.text_times import fit_times

        if (value := extreme_of_codes(rows, operation, arguments) or fit_times(rows, operation, arguments)) is not None:
            return value
    text = arguments[0].logical.text
    if operation in _READ_ELEMENTS and text is not None and literal_in(arguments[-1]) == "string":
        from mrcore.plan.text_keys import fit_elements

        if (value := fit_elements(rows, operation, arguments)) is not None:
            return value
    if operation in ("less", "math.least", "math.greatest") and all(value.type == "string" for value in arguments):
        from mrcore.plan.text_notes import note_times_of_day

        note_times_of_day(rows, arguments)
    return fit_numbers(rows, operation, arguments, parses_choices=parses_choices)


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
        coerced_sides.append(fit_columns(rows, other_columns, is_join=True))
    for pair in pairs:
        values = [column_value(rows, name) for rows, name in zip(coerced_sides, pair, strict=True)]
        texts = [value for value in values if value.type == "string"]
        if len(texts) == 1 and (remedy := "".join(map(remedy_for_parsed, values))):
            raise UsageError(f"join keys differ in type: of {pair[0]!r} and {pair[1]!r}, only one is text: {remedy}")
    return coerced_sides


def fit_time_keys(sides: Sequence[Node], keys: Sequence[Sequence[str]], how: str) -> tuple[list[Node], tuple[str, ...]]:
    """Parses the text keys of a join that meet dates or timestamps, and prints notes on text that meets text.

    Returns the inputs and the left keys. A left key is parsed into a temporary column, so that the result keeps its
    text, unless that key also receives the keys of unmatched right rows.
    """
    parsed_keys: list[dict[str, Expression]] = [{}, {}]
    left_keys = list(keys[0])
    for position, pair in enumerate(zip(*keys, strict=True)):
        values = [column_value(rows, name) for rows, name in zip(sides, pair, strict=True)]
        if all(value.type == "string" and value.logical.text for value in values):
            from mrcore.plan.text_notes import note_key_spellings

            note_key_spellings(sides[0], values)
        for side in [side for side in (0, 1) if values[side].type == "string" and values[1 - side].type in TIMES]:
            from mrcore.plan.text_times import as_type_of

            if (times := as_type_of(sides[side], values[side], values[1 - side])) is None:
                continue
            name = pair[side]
            if side == 0 and how not in ("right", "outer"):
                taken = {*left_keys, *(schema_of(sides[0]) or ()), *(schema_of(sides[1]) or ())}
                name = unused_name(f"{name} as time", taken)
                left_keys[position] = name
            parsed_keys[side][name] = times.expression
    fitted = [
        Select(rows, tuple(columns.items()), keeps=True) if columns else rows
        for rows, columns in zip(sides, parsed_keys, strict=True)
    ]
    return fitted, tuple(left_keys)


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
