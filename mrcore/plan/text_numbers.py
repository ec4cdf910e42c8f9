"""Coerces numeric text columns to numbers where a step needs numbers, and empty columns to any type.

A column of numbers with missing-value markers, such as ``9, NA, 100``, is read as text (*numeric text*), so copies,
string operations and user functions see exactly what the file contains. Aggregates, sorts, arithmetic, null tests and
comparisons with numbers parse it first and print a note. So do typed outputs (:mod:`mrcore.plan.typed_outputs`).
Likewise, a column of ``true`` and ``false`` is read as text, and is parsed where an expression needs booleans.
"""

from __future__ import annotations

import re

import msgspec

from mrcore.base.notes import note
from mrcore.base.tuples import NamedTuple
from mrcore.engine.column_names import HIDDEN
from mrcore.engine.expr.expression_types import CONCAT, converted, scale_of, type_of_leaf, typed_call
from mrcore.engine.expr.expressions import (
    IS_IN,
    OPERATIONS,
    PARSES,
    Call,
    Col,
    Lit,
    columns_in,
    compact,
    fold,
    literals_of,
    set_of,
)
from mrcore.engine.expr.json_values import key_of
from mrcore.engine.operators.row_spec import TypesOf
from mrcore.errors import UsageError
from mrcore.formats.discovery.paths import options_of
from mrcore.formats.row_form import NUMBERS, JsonLines
from mrcore.kernels.formats.csv import is_missing
from mrcore.kernels.values.value import DECIMALS
from mrcore.plan.logical_types import value_of
from mrcore.plan.nodes import Select, Table, cached_in_nodes, first_source
from mrcore.plan.properties import columns_of, schema_of
from mrcore.plan.schemas import ELEMENTS, NO_COLUMNS, TIMEDELTA
from mrcore.plan.sparse_columns import with_later_numbers

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from mrcore.engine.expr.expressions import Expression
    from mrcore.engine.operators.row_spec import RowAggregate
    from mrcore.formats.row_form import Column
    from mrcore.plan.logical_types import Value
    from mrcore.plan.nodes import GroupBy, Node
    from mrcore.plan.schemas import Schema

PARSED = f"{HIDDEN}parsed "
"""The name prefix of the parsed columns that aggregates read instead of text. Printed plans show the text column."""
_SORTABLE = f"{PARSED}sortable"
_NUMERIC = (*NUMBERS, *DECIMALS)
_TRUTHS = ("true", "false")
_NUMBER_PATTERN = r"-?(0|[1-9]\d{0,14})(\.\d+)?"


def as_number(rows: Node, column: Column) -> Expression:
    """Returns the expression that parses a text column as numbers, printing a note about missing-value markers."""
    if column.markers:
        marker = column.markers[0]
        others = f" (and {', '.join(map(repr, column.markers[1:4]))})" if len(column.markers) > 1 else ""
        note_once(
            rows,
            f"column {column.name!r} is used as numbers, and {marker!r}{others} is treated as a missing value: write "
            f"--null={_shell_word(marker)} (nulls=[{marker!r}]) to read that value as null in all steps",
        )
    return Call(f"parse_{column.numbers or 'float'}", (without_separators(column),))


def without_separators(column: Column) -> Expression:
    """Returns an expression that normalizes numeric text to a decimal point and no thousands separators."""
    value: Expression = Col(column.name)
    if column.separators:
        from mrcore.formats.csv.csv_sample import replacements

        for old, new in replacements(column.separators):
            value = Call("replace", (value, Lit(old), Lit(new)))
    return value


def _column_of(schema: Schema, name: str) -> Column | None:
    """Returns the named column, marked as numeric text if it has numbers beyond the sample, or None if it is absent."""
    return with_later_numbers(schema, [name]).get(name) or schema.get(name)


def output_type_of(schema: Schema, name: str) -> str:
    """Returns the type that a text column of numbers gets in typed outputs such as Parquet.

    Returns "" unless all of the column's sources hold compatible numbers.
    """
    if (sparse_column := with_later_numbers(schema, [name]).get(name)) is not None:
        return sparse_column.output_type
    if name not in schema or not schema[name].numbers or schema.field(name).lineage.is_computed:
        return ""
    sources = [origin.column for origin in schema.field(name).lineage.origins if not origin.column.is_empty]
    kinds = {column.output_type for column in sources}
    if "" in kinds or any(column.separators != schema[name].separators for column in sources):
        return ""
    return next((kind for kind in ("string", "float", "int") if kind in kinds), "")


def _shell_word(text: str) -> str:
    """Shell-quotes a value for a note. ``shlex`` is imported lazily because most jobs print no notes."""
    import shlex

    return shlex.quote(text)


def _may_be_numbers(column: Column) -> bool:
    """Whether a column is numeric text, or its sample has only empty fields and missing-value markers."""
    are_missing = column.type == "string" and column.markers and is_missing(column.markers[0].encode())
    return bool(column.numbers or column.unseen or are_missing)


def why_text(column: Column) -> str:
    """Explains which value made a numeric-looking column text, with a remedy. Returns "" for other columns."""
    if column.type != "string" or column.numbers or not column.markers:
        return ""
    from mrcore.formats.csv.csv_separators import number_option

    value = column.markers[0]
    if option := number_option(value):
        alternative = (
            ", or --decimal ',' if that is a fraction" if re.fullmatch(r"[-+]?\d+,\d{3}", value.strip()) else ""
        )
        return (
            f"it has the value {value!r}: write {option} to read such "
            f"numbers{alternative if 'thousands' in option else ''}"
        )
    if is_missing(value.encode()):
        options = f"--null={_shell_word(value)} --type {_shell_word(f'{column.name}=float')}"
        return (
            f"its sample has only missing-value markers such as {value!r}: write {options} if the other values are "
            "numbers"
        )
    if not any(character.isdigit() for character in value):
        return f"it has the value {value!r}: write --null={_shell_word(value)} if that marks a missing value"
    if value.lstrip("+-").replace(".", "", 1).isdigit():
        return f"it has the value {value!r}: write --type {_shell_word(f'{column.name}=float')} to read numbers"
    return f"it has the value {value!r}: convert it with replace() and cast()"


def why_text_in(rows: Node, name: str) -> str:
    """Explains which value made the numeric-looking column ``name``, or a source of it, text.

    Returns "" if none did.
    """
    schema = schema_of(rows) or NO_COLUMNS
    if name not in schema or schema[name].type != "string":
        return ""
    source_columns = [origin.column for origin in schema.field(name).lineage.origins]
    return next(filter(None, map(why_text, [schema[name], *source_columns])), "")


def _note_text_ordering(rows: Node, name: str, column: Column | None) -> None:
    """Prints a note if a column is, or may be, ordered as text although its file contains numbers.

    Raises:
        UsageError: the column was numeric in the sample, and only a later value turned it into text.
    """
    check_order(rows, value_of(schema_of(rows) or NO_COLUMNS, Col(name)))
    if column is not None and column.type != "string":
        return
    origins = [] if column is None else (schema_of(rows) or NO_COLUMNS).field(name).lineage.origins
    for origin in origins:
        if isinstance(origin.source, Table) and origin.column.name in options_of(origin.source.paths).former_numbers:
            raise UsageError(
                f"column {name!r} has text among its numbers: state its type, or mark that text as missing with --null"
            )
    from mrcore.plan.text_samples import first_text

    if column is not None and (reason := why_text(column)):
        note_once(rows, f"column {name!r} is compared as text, because {reason}")
    elif column is not None and re.fullmatch(_NUMBER_PATTERN, first_value := first_text(rows, name, JsonLines)):
        note_once(
            rows,
            f"column {name!r} has numbers in quotes, such as {first_value!r}, which are compared as text: --type "
            f"{_shell_word(f'{name}=float')} reads them as numbers; add --null for missing-value markers such as NA",
        )
    elif origins and all(origin.column.numbers for origin in origins):
        note_once(
            rows,
            f"column {name!r} has numbers, but is compared as text because it is the result of an earlier step: "
            "add cast(float)",
        )
    elif column is None or not column.guessed:
        source_column = (schema_of(first_source(rows)) or NO_COLUMNS).get(name)
        if source_column is not None and source_column.numbers and source_column.markers:
            note_once(
                rows,
                f"column {name!r} has {source_column.markers[0]!r} among its numbers, and is compared as text after "
                f"a conversion to text: --null={_shell_word(source_column.markers[0])} "
                f"(nulls={[source_column.markers[0]]}) reads the column as numbers",
            )


def check_order(rows: Node, values: Value) -> None:
    """Prints a note if the values being ordered are ordered categories (or lists of them), whose rank is ignored."""
    lineage = values.lineage.part(ELEMENTS) if values.type == "json" else values.lineage
    for origin in [origin for origin in lineage.origins if "ordered" in origin.stored_kinds][:1]:
        name = values.expression.name if isinstance(values.expression, Col) else ""
        if not name.isidentifier():  # a temporary column, whose name the user does not know
            name = ".".join(filter(None, [origin.column.name, *origin.path]))
        note_once(
            rows,
            f"column {name!r} has ordered categories, but is compared by value: to compare in category order, map "
            "each category to a rank, as in "
            f"mr.col({name!r}).cast(str).replace({{'small': '0', 'medium': '1', 'large': '2'}}).cast(int, "
            "strict=True); to keep comparing by value, cast() the column first",
        )


def note_float_keys(rows: Node, names: Sequence[str], *, meets_others: bool = False) -> None:
    """Prints a note if float keys may merge values that are spelled differently in the files, such as 1.1 and 1.10.

    The other spelling may occur beyond the sample or in the files of another dataset.

    Args:
        meets_others: the keys are matched with those of another dataset.
    """
    schema = schema_of(rows) or NO_COLUMNS
    for name in [name for name in names if name in schema and schema[name].type == "float"]:
        origins = schema.field(name).lineage.origins
        for column in [origin.column for origin in origins if origin.column.type == "float"]:
            if column.markers and (column.is_sampled or meets_others or len(origins) > 1):
                note_once(
                    rows,
                    f"keys of column {column.name!r} are numbers, so {column.markers[0]} and other spellings of that "
                    f"number are the same key: --type {_shell_word(f'{column.name}=string')} keeps them apart",
                )
                break


def note_once(rows: Node, text: str) -> None:
    """Prints a note, unless it has already been printed for the source of ``rows``."""
    printed = _notes_on(first_source(rows))
    if text not in printed:
        printed.add(text)
        note(text)


@cached_in_nodes(lambda node: ())
def _notes_on(source: Node) -> set[str]:
    """Returns the mutable set of notes already printed for a source node."""
    return set()


class _Typed(NamedTuple):
    """An expression and its physical type."""

    expression: Expression
    type: str


def fit_numbers(rows: Node, expression: Expression) -> Expression:
    """Returns the expression with text columns parsed wherever it needs numbers or booleans.

    Raises:
        UsageError: the expression uses such a column and has a type error; see
            :func:`mrcore.engine.expr.expression_types.type_of`.
    """
    schema = schema_of(rows)
    used_columns = [schema[name] for name in columns_in(expression) if name in schema] if schema is not None else []
    has_numbers = any(_may_be_numbers(column) or column.is_empty or why_text(column) for column in used_columns)
    if schema is None or not (
        has_numbers or any(column.guessed and column.type == "string" for column in used_columns)
    ):
        return expression
    from mrcore.plan.text_samples import first_text

    types = TypesOf(schema)
    boolean_columns = set[str]()

    def of_call(call: Call, arguments: list[_Typed]) -> _Typed:
        """Returns one call with its text arguments parsed as the operation requires."""
        # Parse text columns of true and false where the operation takes booleans.
        is_cast = call.operation in ("to_int", "to_float")
        for index in [0] if is_cast else _boolean_argument_indexes(call.operation, arguments):
            value, kind = arguments[index]
            if isinstance(value, Col) and kind == "string" and first_text(rows, value.name).lower() in _TRUTHS:
                if is_cast:
                    remedy = "to get 1 for true, write cast(bool) before this cast"
                    note_once(rows, f"column {value.name!r} is text: {remedy}")
                    continue
                arguments[index] = _Typed(Call("str.to_bool", (value,)), "bool")
                boolean_columns.add(value.name)
        # The + operator concatenates if an operand is ordinary text.
        may_be_concat = call.operation == "add" and all(
            argument.type in ("string", "null", "json") for argument in arguments
        )
        if may_be_concat and any(_is_text(argument, schema) for argument in arguments):
            call = Call(CONCAT, call.arguments)
            may_be_concat = False
        arguments = [_Typed(*argument) for argument in _coerce_mixed_json_operands(call.operation, arguments, schema)]
        columns = [
            schema[argument.expression.name] if isinstance(argument.expression, Col) else None for argument in arguments
        ]
        null_tested = _column_of(schema, columns[0].name) if call.operation == "is_null" and columns[0] else None
        if null_tested is not None and null_tested.markers and output_type_of(schema, null_tested.name):
            # Parse as float, so that a fraction beyond the sample does not make the null test fail.
            arguments[0] = _Typed(as_number(rows, msgspec.structs.replace(null_tested, numbers="float")), "float")
        # Parse numeric text where the operation takes numbers.
        numeric_indexes = _numeric_argument_indexes(call, arguments, columns)
        if call.operation == "choose" and not numeric_indexes:
            numeric_indexes = _numeric_branches(arguments, schema)
        for index in numeric_indexes:
            column = columns[index]
            if column is not None and _may_be_numbers(column):
                arguments[index] = _Typed(as_number(rows, column), column.numbers or "float")
                if call.operation == "choose":  # in coalesce(), the null test must use the parsed value too
                    arguments[0] = arguments[0]._replace(
                        expression=_null_test_on_numbers(arguments[0].expression, column, rows)
                    )
            elif column is not None and (reason := why_text(column)):
                concat_hint = "; to join texts, use mr.concat_str()" if may_be_concat else ""
                raise UsageError(f"column {column.name!r} is text, not numbers, because {reason}{concat_hint}")
        try:
            return _call(call.operation, arguments)
        except UsageError:
            if not any(column is not None and column.is_empty for column in columns):
                raise
        # The types do not match. An empty column has no real type, so retry with null in its place.
        nulls = [column is not None and column.is_empty for column in columns]
        return _call(
            call.operation, [_NULL if is_null else argument for argument, is_null in zip(arguments, nulls, strict=True)]
        )

    coerced = fold(expression, lambda leaf: _Typed(leaf, type_of_leaf(leaf, types)), of_call).expression
    return compact(coerced) if has_numbers or boolean_columns else expression


_NULL = _Typed(Lit(None), "null")


def _coerce_mixed_json_operands(
    operation: str, arguments: Sequence[tuple[Expression, str]], schema: Mapping[str, Column]
) -> list[tuple[Expression, str]]:
    """Returns a call's ``(argument, type)`` pairs with JSON columns of mixed types made usable.

    For equality and ``is_in``, all operands become JSON keys. Where the operation takes text, such columns become text.
    """
    columns = [schema[value.name] if isinstance(value, Col) and kind == "json" else None for value, kind in arguments]
    mixed = [
        column for column in columns if column is not None and (column.numbers or column.unseen) and not column.is_empty
    ]
    if not mixed:
        return list(arguments)
    values = literals_of(arguments[1][0]) if operation == IS_IN else []
    kinds = {kind for _, kind in arguments[: 1 if operation == IS_IN else None]}
    kinds |= {"string" for literal in values if type(literal.value) in (str, bool)} | {
        literal.kind for literal in values if literal.kind
    }
    if operation in ("equal", IS_IN):
        are_numbers = mixed[0].markers and not kinds & {"string", "bool"}  # markers then count as null
        if are_numbers or not kinds <= {"json", "int", "float", "string", "bool"}:
            return list(arguments)
        keys: list[tuple[Expression, str]] = [(Call("json_key", (value,)), "string") for value, _ in arguments]
        if operation == IS_IN:
            key_set = set_of([None if literal.value is None else key_of(literal.value) for literal in values])
            keys[1] = key_set, key_set.kind
        return keys
    text_parameters = (
        "string",
        "long",
        "time",
        "plain",
        *(["same"] if "string" in kinds or operation == "to_text" else []),
    )
    return [
        (Call("json_text", (argument[0],)), "string")
        if column in mixed and parameter_type in text_parameters
        else argument
        for argument, column, parameter_type in zip(arguments, columns, OPERATIONS[operation].takes, strict=True)
    ]


def _boolean_argument_indexes(operation: str, arguments: Sequence[_Typed]) -> list[int]:
    """Returns the indexes of the arguments that the operation requires or accepts as booleans."""
    if operation in ("math.to_bool", "math.addend"):
        return [0]
    parameters = () if operation in (IS_IN, *PARSES) else OPERATIONS[operation].takes
    has_bool_operand = any(
        parameter == "same" and argument.type == "bool"
        for parameter, argument in zip(parameters, arguments, strict=False)
    )
    return [
        index
        for index, parameter in enumerate(parameters)
        if parameter == "bool" or (parameter == "same" and has_bool_operand)
    ]


def _is_text(value: _Typed, schema: Mapping[str, Column]) -> bool:
    """Whether a value is ordinary text, which ``+`` concatenates, as opposed to a numeric-looking column."""
    column = schema[value.expression.name] if isinstance(value.expression, Col) else None
    return value.type == "string" and not (column and (_may_be_numbers(column) or column.is_empty or why_text(column)))


def _call(operation: str, arguments: Sequence[_Typed]) -> _Typed:
    """Builds a call and returns it with its type. Raises UsageError if the argument types are invalid."""
    call = Call(operation, tuple([argument.expression for argument in arguments]))
    return _Typed(call, typed_call(call, arguments)[1])


def _null_test_on_numbers(condition: Expression, column: Column, rows: Node) -> Expression:
    """Returns a null test of a text column rewritten to test its parsed numbers. Other conditions are unchanged."""
    if isinstance(condition, Call) and condition.operation == "not":
        return Call("not", (_null_test_on_numbers(condition.arguments[0], column, rows),))
    is_test = isinstance(condition, Call) and condition.operation == "is_null"
    is_test = is_test and isinstance(condition, Call) and condition.arguments[0] == Col(column.name)
    return Call("is_null", (as_number(rows, column),)) if is_test else condition


def _numeric_branches(arguments: Sequence[_Typed], schema: Schema) -> list[int]:
    """Returns the indexes of the non-null branches of a ``when`` if all are numeric text columns, otherwise ``[]``."""
    indexes = [index for index in (1, 2) if arguments[index] != _NULL]
    values = [arguments[index].expression for index in indexes]
    are_numbers = all(isinstance(value, Col) and output_type_of(schema, value.name) in NUMBERS for value in values)
    return indexes if are_numbers else []


def _numeric_argument_indexes(call: Call, arguments: Sequence[_Typed], columns: Sequence[Column | None]) -> list[int]:
    """Returns the indices of the arguments that have to be numbers."""
    if call.operation == IS_IN:
        values = [literal for literal in literals_of(arguments[1].expression) if literal.value is not None]
        return [0] if values and all(type_of_leaf(literal, {}) in _NUMERIC for literal in values) else []
    if call.operation in ("to_int", "to_float"):
        return [0] if columns[0] is not None and columns[0].separators else []
    if call.operation in (*PARSES, "math.to_bool"):
        return [] if call.operation in PARSES else [0]
    parameters = OPERATIONS[call.operation].takes
    same_type_indexes = [index for index, parameter in enumerate(parameters) if parameter == "same"]
    are_numbers = call.operation in ("less", "equal") and all(
        column is not None and column.numbers and (call.operation == "less" or column.markers) for column in columns
    )
    if call.operation in ("math.least", "math.greatest", "math.clip"):
        are_numbers = all(
            column and column.numbers for column, value in zip(columns, arguments, strict=True) if value != _NULL
        )
    if not are_numbers and not any(arguments[index].type in _NUMERIC for index in same_type_indexes):
        same_type_indexes = []
    return [
        *same_type_indexes,
        *[index for index, parameter in enumerate(parameters) if parameter in ("number", "float", "int")],
    ]


def fit_aggregates(rows: Node, aggregates: Sequence[RowAggregate]) -> tuple[Node, tuple[RowAggregate, ...]]:
    """Adds a parsed column for each text column that the aggregates use as numbers or times.

    Returns the new input plan, and the aggregates rewritten to read the parsed columns.
    """
    schema = schema_of(rows) or NO_COLUMNS
    parsed_columns = dict[str, "Expression"]()

    def column_for(aggregate: RowAggregate, name: str) -> str:
        """Returns the column that the aggregate should read for ``name``, registering a parsed one if needed."""
        column = _column_of(schema, name)
        definition = aggregate.definition
        compares = definition.takes == "ordered"
        if column is None:
            if compares:
                _note_text_ordering(rows, name, None)
            return name
        if compares and column.type == "string" and not column.numbers:
            from mrcore.plan.text_times import as_time, sortable_text

            if definition.returns == "value" and (texts := sortable_text(rows, name)) is not None:
                parsed_columns[parsed_name := f"{_SORTABLE}{HIDDEN}{name}"] = texts
                return parsed_name
            if (times := as_time(rows, name)) is not None:
                parsed_columns[parsed_name := f"{PARSED}time{HIDDEN}{name}"] = times
                return parsed_name
        needs_numbers = definition.takes == "numbers" and _may_be_numbers(column)
        if not needs_numbers and not (column.numbers and (compares or column.markers)):
            if compares:
                _note_text_ordering(rows, name, column)
            return name
        value = as_number(rows, column)
        parsed_name = f"{PARSED}number{HIDDEN}{name}"
        is_count = (definition.takes, definition.returns) == ("any", "int")
        # Different spellings of a number stay distinct.
        if is_count and (column.type, aggregate.function) != ("json", "count"):
            text = Call("json_key", (Col(name),)) if column.type == "json" else Col(name)
            value = Call("choose", (Call("is_null", (value,)), Lit(None), text))
            parsed_name = f"{PARSED}text{HIDDEN}{name}"
        parsed_columns[parsed_name] = value
        return parsed_name

    new_aggregates = [
        msgspec.structs.replace(
            aggregate,
            column=column_for(aggregate, aggregate.column),
            argument=column_for(aggregate, aggregate.argument)
            if aggregate.definition.takes_two_columns
            else aggregate.argument,
        )
        for aggregate in aggregates
    ]
    return Select(rows, tuple(parsed_columns.items()), True) if parsed_columns else rows, tuple(new_aggregates)


def with_original_texts(groups: GroupBy) -> Node:
    """Returns a plan that strips the sort keys, added by :func:`fit_aggregates`, from minimum and maximum times."""
    names = [aggregate.name for aggregate in groups.aggregates if aggregate.column.startswith(_SORTABLE)]
    if not names:
        return groups
    from mrcore.plan.text_times import original_text

    return Select(groups, tuple([(name, original_text(Col(name))) for name in names]), keeps=True)


def sort_key_of(rows: Node, name: str) -> Expression:
    """Returns the expression to sort a column by.

    Numbers and times in text are parsed, and timedeltas become microseconds. Other columns are sorted as they are.
    """
    schema = schema_of(rows) or NO_COLUMNS
    column = _column_of(schema, name)
    if column is not None and column.numbers:
        return as_number(rows, column)
    if schema.logical_type(name).unit == TIMEDELTA:
        return Call("dt.to_microseconds", (Col(name),))
    if column is not None and column.type == "string":
        from mrcore.plan.text_times import sort_key

        if (times := sort_key(rows, name)) is not None:
            return times
    _note_text_ordering(rows, name, column)
    return Col(name)


def fit_columns(rows: Node, other_columns: Mapping[str, Column]) -> Node:
    """Returns a plan whose columns are converted, where possible, to the types on the other side of a join or union.

    Args:
        other_columns: the matching column of the other side, by column name in ``rows``.
    """
    conversions = dict[str, "Expression"]()
    for column in columns_of(rows) or ():
        other = other_columns.get(column.name)
        if other is None or other.is_empty:
            continue
        if other.type in _NUMERIC and (reason := why_text(column)):
            note_once(
                rows,
                f"column {column.name!r} is text, unlike numeric column {other.name!r} of the other dataset, because "
                f"{reason}",
            )
        if column.is_empty:
            conversions[column.name] = Lit(None, other.type)
        elif column.type in DECIMALS and other.type in DECIMALS and scale_of(column.type) < scale_of(other.type):
            conversions[column.name] = converted(Col(column.name), column.type, other.type)
        elif column.type == "json" and not column.markers:  # 1 and "1" stay distinct
            continue
        elif other.type in _NUMERIC and (
            column.unseen or column.numbers == "int" or (column.numbers and column.markers)
        ):
            conversions[column.name] = as_number(rows, column)
    return Select(rows, tuple(conversions.items()), True) if conversions else rows


def fit_branches(branches: Sequence[Node]) -> list[Node]:
    """Returns the branches of a union, each converted by :func:`fit_columns` to match the other branches."""
    target_columns: dict[str, Column] = {}
    for branch in branches:
        for column in columns_of(branch) or ():
            target = target_columns.get(column.name)
            if (
                target is None
                or target.is_empty
                or (_may_be_numbers(target) and column.type in _NUMERIC and not column.is_empty)
            ):
                target_columns[column.name] = column
    return [fit_columns(branch, target_columns) for branch in branches]
