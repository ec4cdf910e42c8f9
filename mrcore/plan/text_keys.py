"""Chooses what aggregates, sorts and list operations read in place of text that holds numbers or times."""

from __future__ import annotations

from msgspec.structs import replace

from mrcore.engine.column_names import HIDDEN
from mrcore.engine.expr.expressions import Call, Col, compact
from mrcore.plan.logical_types import apply
from mrcore.plan.nodes import Select
from mrcore.plan.schemas import TIMEDELTA
from mrcore.plan.text_numbers import (
    NULL,
    as_number,
    check_order,
    column_value,
    numbers_of,
    original_text,
    required_numbers,
    sortable_numbers,
    without_markers,
)
from mrcore.plan.text_types import derived

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.engine.expr.expressions import Expression
    from mrcore.engine.operators.row_spec import RowAggregate
    from mrcore.plan.logical_types import Value
    from mrcore.plan.nodes import GroupBy, Node

PARSED = f"{HIDDEN}parsed "
"""The name prefix of the parsed columns that aggregates read instead of text. Printed plans show the text column."""
_SORTABLE = f"{PARSED}sortable"


def fit_aggregates(rows: Node, aggregates: Sequence[RowAggregate]) -> tuple[Node, tuple[RowAggregate, ...]]:
    """Adds a parsed column for each text column that the aggregates use as numbers or times.

    Returns the new input plan, and the aggregates rewritten to read the parsed columns.
    """
    parsed_columns = dict[str, "Expression"]()

    def column_for(aggregate: RowAggregate, name: str) -> str:
        """Returns the column that the aggregate should read for ``name``, registering a parsed one if needed."""
        value = column_value(rows, name)
        definition = aggregate.definition
        compares = definition.takes == "ordered"
        numbers = numbers_of(rows, value) or (required_numbers(rows, value) if definition.takes == "numbers" else None)
        kind = "number"
        parsed = None
        if numbers is None and compares and value.type not in ("string", ""):
            check_order(rows, value)
        elif numbers is None and compares:
            from mrcore.plan.text_notes import note_text_order
            from mrcore.plan.text_times import as_time, sortable_times

            if definition.returns == "value" and (parsed := sortable_times(rows, value)) is not None:
                kind = "sortable"
            elif (parsed := as_time(rows, value)) is not None:
                kind = "time"
            else:
                note_text_order(rows, value)
        elif numbers is None:
            return name
        elif compares and definition.returns == "value" and numbers.keeps_text:
            kind = "sortable"
            parsed = sortable_numbers(rows, value, numbers)
        elif compares or definition.takes == "numbers":
            parsed = as_number(rows, value, numbers)
        elif numbers.markers:
            # In counts, different spellings of a number stay distinct.
            is_count = definition.returns == "int" and (value.type, aggregate.function) != ("json", "count")
            kind = "text" if is_count or numbers.is_derived else "number"
            parsed = (without_markers if kind == "text" else as_number)(rows, value, numbers)
        if parsed is None:
            return name
        parsed_columns[parsed_name := f"{PARSED}{kind}{HIDDEN}{name}"] = compact(parsed.expression)
        return parsed_name

    new_aggregates = [
        replace(
            aggregate,
            column=aggregate.column and column_for(aggregate, aggregate.column),
            argument=column_for(aggregate, aggregate.argument)
            if aggregate.definition.takes_two_columns
            else aggregate.argument,
        )
        for aggregate in aggregates
    ]
    return Select(rows, tuple(parsed_columns.items()), True) if parsed_columns else rows, tuple(new_aggregates)


def with_original_texts(groups: GroupBy) -> Node:
    """Returns a plan that strips the sort keys, added by :func:`fit_aggregates`, from minima and maxima."""
    names = [aggregate.name for aggregate in groups.aggregates if aggregate.column.startswith(_SORTABLE)]
    return Select(groups, tuple([(name, original_text(Col(name))) for name in names]), keeps=True) if names else groups


def sort_key_of(rows: Node, name: str) -> Expression:
    """Returns the expression to sort a column by.

    Numbers and times in text are parsed, and timedeltas become microseconds. Other columns are sorted as they are.
    """
    value = column_value(rows, name)
    if (numbers := numbers_of(rows, value)) is not None:
        return as_number(rows, value, numbers).expression
    if value.logical.unit == TIMEDELTA:
        return Call("dt.to_microseconds", (Col(name),))
    if value.type not in ("string", ""):
        check_order(rows, value)
        return Col(name)
    from mrcore.plan.text_notes import note_text_order
    from mrcore.plan.text_times import sort_key

    if (times := sort_key(rows, value)) is not None:
        return compact(times.expression)
    note_text_order(rows, value)
    return Col(name)


def fit_elements(rows: Node, operation: str, arguments: Sequence[Value]) -> Value | None:
    """Returns a call that orders or adds the elements of lists as numbers or times, or None if they are other text."""
    from mrcore.plan.text_times import order_of_elements

    lists, *options = arguments
    elements = NULL._replace(type="string", logical=lists.logical.with_text(derived(lists.logical.text, -1)))
    numbers = numbers_of(rows, elements)
    if operation in ("list.sum", "list.mean"):
        if numbers is None or numbers.separators:
            return None
        return apply(operation, apply("list.cast", lists, numbers.type), numbers.type)
    form = numbers.separators if numbers else order_of_elements(rows, elements)
    if form is None:
        return None
    parsed_type = "float" if numbers else "timestamp"
    if operation == "list.sort":
        return apply("list.sort_parsed", lists, parsed_type, form, *options[:2], True, "string")
    ordered = apply("list.sort_parsed", lists, parsed_type, form, operation == "list.max", True, False, "string")
    return apply("list.get", ordered, 0, True, "string")
