"""Decides how numeric text is compared, sorted, aggregated and joined, and coerces empty columns to any type.

A column of numbers with missing-value markers, such as ``9, NA, 100``, is read as text (*numeric text*), so copies,
string operations and user functions see exactly what the file contains. Aggregates, sorts, arithmetic, null tests and
comparisons with numbers parse it first and print a note. So do typed outputs (:mod:`mrcore.plan.typed_outputs`).
Likewise, a column of ``true`` and ``false`` is read as text, and is parsed where an expression needs booleans.
"""

from __future__ import annotations

import re

from msgspec.structs import replace

from mrcore.base.notes import note
from mrcore.base.shell import quote, quote_option
from mrcore.base.tuples import NamedTuple
from mrcore.engine.expr.expression_types import CONCAT, converted, scale_of, type_of_leaf, typed_call
from mrcore.engine.expr.expressions import IS_IN, OPERATIONS, PARSES, SORT_KEY_END, Call, Col, Lit, literals_of, set_of
from mrcore.engine.expr.json_values import key_of
from mrcore.errors import UsageError, type_error
from mrcore.formats.row_form import NUMBERS
from mrcore.kernels.formats.csv import is_missing
from mrcore.kernels.values.value import DECIMALS
from mrcore.plan.logical_types import apply, value_of
from mrcore.plan.nodes import Select, cached_in_nodes, first_source
from mrcore.plan.properties import columns_of, schema_of
from mrcore.plan.schemas import ELEMENTS, NO_COLUMNS
from mrcore.plan.sparse_columns import is_sparse, with_all_values, with_later_values

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from mrcore.engine.expr.expressions import Expression
    from mrcore.formats.row_form import Column
    from mrcore.plan.logical_types import Value
    from mrcore.plan.nodes import Node
    from mrcore.plan.text_types import TextType

NULL = value_of(NO_COLUMNS, Lit(None))
_NUMERIC = (*NUMBERS, *DECIMALS)
_TRUTHS = ("true", "false")
_EXTREMES = ("math.least", "math.greatest")


class NumericText(NamedTuple):
    """The numbers in a text value. The first four attributes are as in :class:`~mrcore.formats.row_form.Column`.

    Attributes:
        is_derived: a step has produced the text. It then stays text in steps that only pick among the values.
    """

    type: str
    markers: tuple[str, ...] = ()
    separators: str = ""
    output_type: str = ""
    is_derived: bool = False

    @property
    def keeps_text(self) -> bool:
        """Whether minima and maxima are text too, because the numbers of derived text such as 007 would lose digits."""
        return self.is_derived and self.output_type not in NUMBERS

    def describe(self, column: Column) -> Column:
        """Returns the column marked as holding these numbers."""
        return replace(column, numbers=self.type, markers=self.markers, separators=self.separators)


def column_value(rows: Node, name: str) -> Value:
    """Returns a column with its types."""
    return value_of(schema_of(rows) or NO_COLUMNS, Col(name))


def _column_of(rows: Node, value: Value) -> Column | None:
    """Returns the column that a value names, or None if it is a literal or a call."""
    return (schema_of(rows) or NO_COLUMNS).get(value.expression.name) if isinstance(value.expression, Col) else None


def name_of(value: Value) -> str:
    """Returns the name by which messages refer to text: that of its column, or else that of its first source."""
    if isinstance(value.expression, Col):
        return value.expression.name
    return next((column.name for _, column in (value.logical.text.sources if value.logical.text else ())), "")


def numbers_of(rows: Node, value: Value) -> NumericText | None:
    """Returns the numbers in a value, or None if it is not numeric text. It may read ahead in a sparse column."""
    return numbers_in(rows, {"": value}).get("")


def numbers_in(rows: Node, values: Mapping[str, Value], *, reads_all: bool = False) -> dict[str, NumericText]:
    """Returns the numbers in those values that are numeric text. It reads ahead in each file only once.

    Args:
        reads_all: infer the types from all rows of the files, instead of the sample.
    """
    texts = {name: text for name, value in values.items() if (text := _candidate_type(rows, value))}
    sources = [source for text in texts.values() for source in text.sources]
    columns = iter((with_all_values if reads_all else with_later_values)(sources))
    numbers = {
        name: _merged_numbers(rows, values[name], text, [next(columns) for _ in text.sources])
        for name, text in texts.items()
    }
    return {name: text for name, text in numbers.items() if text is not None}


def _candidate_type(rows: Node, value: Value) -> TextType | None:
    """Returns the type of a value if it may be numeric text, as far as that is known without reading ahead."""
    text = value.logical.text
    if text is None or ((column := _column_of(rows, value)) is not None and column.numbers):
        return text
    if value.type != "string" or text.list_depth or not text.literals <= {*NUMBERS}:
        return None
    if text.is_derived and (text.is_of_stream or not rows.is_bounded):  # a stream keeps the steps that it began with
        return None
    return text if all(column.numbers or is_sparse(column) for _, column in text.sources) else None


def _merged_numbers(rows: Node, value: Value, text: TextType, sources: Sequence[Column]) -> NumericText | None:
    """Returns the numbers in a value whose source columns are as given, or None if these have other text.

    A union has the numbers of its first branch even then: a job fails if it has to parse the other text.
    """
    column = _column_of(rows, value)
    first = column if column is not None and column.numbers else None
    numeric = [source for source in sources if source.numbers]
    has_other_text = not all(source.numbers or is_sparse(source) for source in sources)
    has_one_notation = len({source.separators for source in numeric}) < 2
    if first is None and (has_other_text or not numeric or not has_one_notation):
        return None
    if first is not None and not has_one_notation and "." in first.separators[1:]:  # 1.5 would become 15
        return None
    output_types = {source.output_type for source in numeric} | ({"string"} if text.literals else set())
    output_types |= {""} if has_other_text or not has_one_notation else set()
    output_type = next(kind for kind in ("", "string", "float", "int") if kind in output_types)
    if first is not None and (text.is_of_stream or not rows.is_bounded or not numeric):
        return NumericText(first.numbers, first.markers, first.separators, output_type)
    kind = "float" if "float" in {source.numbers for source in numeric} | text.literals else "int"
    markers = tuple(dict.fromkeys([marker for source in numeric for marker in source.markers]))
    return NumericText(kind, markers, numeric[0].separators, output_type, first is None and text.is_derived)


def as_number(rows: Node, value: Value, numbers: NumericText) -> Value:
    """Returns numeric text parsed as numbers, and prints a note about its missing-value markers."""
    if numbers.markers:
        marker = numbers.markers[0]
        others = f" (and {', '.join(map(repr, numbers.markers[1:4]))})" if len(numbers.markers) > 1 else ""
        note_once(
            rows,
            f"column {name_of(value)!r} is used as numbers, and {marker!r}{others} is treated as a missing value: "
            f"write --null={quote(marker)} (nulls=[{marker!r}]) to read that value as null in all steps",
        )
    return apply(f"parse_{numbers.type}", without_separators(value, numbers))


def without_separators(value: Value, numbers: NumericText) -> Value:
    """Returns numeric text with a decimal point and no thousands separators."""
    if numbers.separators:
        from mrcore.formats.csv.csv_sample import replacements

        for old, new in replacements(numbers.separators):
            value = apply("replace", value, old, new)
    return value


def without_markers(rows: Node, value: Value, numbers: NumericText) -> Value:
    """Returns numeric text with nulls in place of its missing-value markers."""
    text = apply("json_key", value) if value.type == "json" else value
    return apply("choose", apply("is_null", as_number(rows, value, numbers)), NULL, text)


def with_sort_key(text: Value, key: Value) -> Value:
    """Returns text prefixed with a key that sorts as the text should, so that min and max can return the text."""
    return apply(CONCAT, apply(CONCAT, key, SORT_KEY_END), text)


def original_text(sortable: Expression) -> Call:
    """Returns the expression that strips the key added by :func:`with_sort_key`."""
    return Call("split_part", (sortable, Lit(SORT_KEY_END), Lit(2)))


def sortable_numbers(rows: Node, value: Value, numbers: NumericText) -> Value:
    """Returns numeric text prefixed with a sort key. Missing values become null."""
    return with_sort_key(value, apply("float_sort_text", as_number(rows, value, numbers._replace(type="float"))))


def _may_be_numbers(column: Column) -> bool:
    """Whether a column is numeric text, or its sample has only empty fields and missing-value markers."""
    are_missing = column.type == "string" and column.markers and is_missing(column.markers[0].encode())
    return bool(column.numbers or column.unseen or are_missing)


def required_numbers(rows: Node, value: Value) -> NumericText | None:
    """Returns how to parse text where only numbers will do, or None if it is not numeric.

    A sparse column is then parsed as floats, without reading ahead.
    """
    column = _column_of(rows, value)
    if column is None or not _may_be_numbers(column):
        return numbers_of(rows, value)
    if column.numbers and value.logical.text is not None:
        return numbers_of(rows, value)
    return NumericText(column.numbers or "float", column.markers, column.separators)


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
        options = f"--null={quote(value)} {quote_option('--type', f'{column.name}=float')}"
        return (
            f"its sample has only missing-value markers such as {value!r}: write {options} if the other values are "
            "numbers"
        )
    if not any(character.isdigit() for character in value):
        return f"it has the value {value!r}: write --null={quote(value)} if that marks a missing value"
    if value.lstrip("+-").replace(".", "", 1).isdigit():
        return f"it has the value {value!r}: write {quote_option('--type', f'{column.name}=float')} to read numbers"
    return f"it has the value {value!r}: convert it with replace() and cast()"


def why_text_in(rows: Node, value: Value) -> str:
    """Explains which value made a numeric-looking column, or a source of it, text. Returns "" if none did."""
    if value.type != "string":
        return ""
    sources = [column for _, column in value.logical.text.sources] if value.logical.text else []
    return next(filter(None, map(why_text, filter(None, [_column_of(rows, value), *sources]))), "")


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
                    f"number are the same key: {quote_option('--type', f'{column.name}=string')} keeps them apart",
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


def fit_numbers(rows: Node, operation: str, operands: Sequence[Value], *, parses_choices: bool = True) -> Value:
    """Returns a call with its text operands parsed wherever it needs numbers or booleans.

    Args:
        parses_choices: ``when`` and ``coalesce`` of columns with markers such as ``NA`` give numbers.

    Raises:
        UsageError: an operand looks numeric but is text, or a choice has made it numbers where the call needs text.
    """
    arguments = _with_booleans(rows, operation, operands)
    # The + operator concatenates if an operand is ordinary text.
    may_be_concat = operation == "add" and all(argument.type in ("string", "null", "json") for argument in arguments)
    if may_be_concat and any(_is_text(rows, argument) for argument in arguments):
        operation = CONCAT
        may_be_concat = False
    arguments = _with_mixed_json_operands(rows, operation, arguments)
    numbers = numbers_of(rows, arguments[0]) if operation == "is_null" else None
    if numbers is not None and numbers.markers and numbers.output_type:
        # Parse as float, so that a fraction beyond the sample does not make the null test fail.
        arguments[0] = as_number(rows, arguments[0], numbers._replace(type="float"))
    numeric_indexes = _numeric_argument_indexes(rows, operation, arguments)
    if operation == "choose" and parses_choices and not numeric_indexes:
        numeric_indexes = _numeric_branches(rows, arguments)
    for index in numeric_indexes:
        text = arguments[index]
        if (numbers := required_numbers(rows, text)) is not None:
            arguments[index] = as_number(rows, text, numbers)
            if operation == "choose" and isinstance(text.expression, Col):  # as in coalesce()
                condition = _null_test_on_numbers(arguments[0].expression, text.expression, arguments[index].expression)
                arguments[0] = arguments[0]._replace(expression=condition)
        elif (column := _column_of(rows, text)) is not None and (reason := why_text(column)):
            concat_hint = "; to join texts, use mr.concat_str()" if may_be_concat else ""
            raise UsageError(f"column {column.name!r} is text, not numbers, because {reason}{concat_hint}")
    are_empty = [(column := _column_of(rows, argument)) is not None and column.is_empty for argument in arguments]
    remedy = next(filter(None, map(remedy_for_parsed, operands)), "")
    if (any(are_empty) or remedy) and all(argument.type for argument in arguments):
        call = Call(operation, tuple([argument.expression for argument in arguments]))
        try:
            typed_call(call, [(argument.expression, argument.type) for argument in arguments])
        except UsageError as error:
            if not any(are_empty):
                raise type_error("", f"{(error._mismatch or str(error)).partition(': ')[0]}: {remedy}") from None
            # An empty column has no real type, so null takes its place.
            arguments = [NULL if is_empty else value for value, is_empty in zip(arguments, are_empty, strict=True)]
    return apply(operation, *arguments)


def remedy_for_parsed(value: Value) -> str:
    """Returns advice on keeping the text if a step such as ``when`` has parsed a value as numbers, otherwise ""."""
    text = value.logical.text
    if value.type not in NUMBERS or text is None or not text.sources:
        return ""
    types = ", ".join(dict.fromkeys([f"{column.name!r}: str" for _, column in text.sources]))
    return f"column {text.sources[0][1].name!r} was used as numbers; to keep its text, read it with types={{{types}}}"


def _with_booleans(rows: Node, operation: str, operands: Sequence[Value]) -> list[Value]:
    """Returns the operands with text of true and false parsed where the operation takes booleans."""
    arguments = list(operands)
    is_cast = operation in ("to_int", "to_float")
    for index in [0] if is_cast else _boolean_argument_indexes(operation, arguments):
        value = arguments[index]
        if value.type != "string" or not (isinstance(value.expression, Col) or rows.is_bounded):
            continue
        from mrcore.plan.text_samples import first_text

        if first_text(value).lower() in _TRUTHS and is_cast:
            note_once(rows, f"column {name_of(value)!r} is text: to get 1 for true, write cast(bool) before this cast")
        elif first_text(value).lower() in _TRUTHS:
            arguments[index] = apply("str.to_bool", value)
    return arguments


def _with_mixed_json_operands(rows: Node, operation: str, arguments: list[Value]) -> list[Value]:
    """Returns a call's arguments with JSON columns of mixed types made usable.

    For equality and ``is_in``, all operands become JSON keys. Where the operation takes text, such columns become text.
    """
    columns = [_column_of(rows, value) if value.type == "json" else None for value in arguments]
    mixed = [
        column for column in columns if column is not None and (column.numbers or column.unseen) and not column.is_empty
    ]
    if not mixed:
        return arguments
    values = literals_of(arguments[1].expression) if operation == IS_IN else []
    kinds = {value.type for value in arguments[: 1 if operation == IS_IN else None]}
    kinds |= {"string" for literal in values if type(literal.value) in (str, bool)} | {
        literal.kind for literal in values if literal.kind
    }
    if operation in ("equal", IS_IN):
        are_numbers = mixed[0].markers and not kinds & {"string", "bool"}  # markers then count as null
        if are_numbers or not kinds <= {"json", "int", "float", "string", "bool"}:
            return arguments
        if operation == "equal":
            return [apply("json_key", value) for value in arguments]
        key_set = set_of([None if literal.value is None else key_of(literal.value) for literal in values])
        return [apply("json_key", arguments[0]), value_of(NO_COLUMNS, key_set)]
    text_parameters = (
        "string",
        "long",
        "time",
        "plain",
        *(["same"] if "string" in kinds or operation == "to_text" else []),
    )
    return [
        apply("json_text", argument) if column in mixed and parameter_type in text_parameters else argument
        for argument, column, parameter_type in zip(arguments, columns, OPERATIONS[operation].takes, strict=True)
    ]


def _boolean_argument_indexes(operation: str, arguments: Sequence[Value]) -> list[int]:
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


def _is_text(rows: Node, value: Value) -> bool:
    """Whether a value is ordinary text, which ``+`` concatenates, as opposed to a numeric-looking column."""
    column = _column_of(rows, value)
    if value.type != "string" or (column and (_may_be_numbers(column) or column.is_empty or why_text(column))):
        return False
    return (numbers := numbers_of(rows, value)) is None or numbers.keeps_text


def _null_test_on_numbers(condition: Expression, text: Col, numbers: Expression) -> Expression:
    """Returns a null test of a text column rewritten to test its parsed numbers. Other conditions are unchanged."""
    if isinstance(condition, Call) and condition.operation == "not":
        return Call("not", (_null_test_on_numbers(condition.arguments[0], text, numbers),))
    is_test = isinstance(condition, Call) and condition.operation == "is_null" and condition.arguments[0] == text
    return Call("is_null", (numbers,)) if is_test else condition


def _numbers_of_all(rows: Node, values: Sequence[Value]) -> list[NumericText]:
    """Returns the numbers of the values if all but nulls are numeric text, otherwise ``[]``."""
    texts = [value for value in values if value.type != "null"]
    if not all((text := _candidate_type(rows, value)) and text.sources for value in texts):  # avoids reading ahead
        return []
    numbers = list(filter(None, [numbers_of(rows, value) for value in texts]))
    return numbers if len(numbers) == len(texts) else []


def _numeric_branches(rows: Node, arguments: Sequence[Value]) -> list[int]:
    """Returns the indexes of the branches of a ``when`` if they are files' columns that lose nothing as numbers."""
    numbers = _numbers_of_all(rows, arguments[1:])
    columns = [_column_of(rows, value) for value in arguments[1:] if value.type != "null"]
    are_read = all(column is not None and _may_be_numbers(column) for column in columns)
    are_numbers = are_read and numbers and all(text.output_type in NUMBERS and not text.is_derived for text in numbers)
    return [1, 2] if are_numbers else []


def _numeric_argument_indexes(rows: Node, operation: str, arguments: Sequence[Value]) -> list[int]:
    """Returns the indices of the arguments that have to be numbers."""
    if operation == IS_IN:
        values = [literal for literal in literals_of(arguments[1].expression) if literal.value is not None]
        return [0] if values and all(type_of_leaf(literal, {}) in _NUMERIC for literal in values) else []
    if operation in ("to_int", "to_float"):
        text = _candidate_type(rows, arguments[0])
        return [0] if text is not None and any(column.separators for _, column in text.sources) else []
    if operation in (*PARSES, "math.to_bool"):
        return [] if operation in PARSES else [0]
    parameters = OPERATIONS[operation].takes
    same_type_indexes = [index for index, parameter in enumerate(parameters) if parameter == "same"]
    numbers = _numbers_of_all(rows, arguments) if operation in ("less", "equal", "math.clip", *_EXTREMES) else []
    if operation in ("less", "equal") and len(numbers) < len(arguments):
        numbers = []
    elif operation == "equal":  # codes such as 007 and 7 stay distinct
        are_codes = any(text.keeps_text or not (text.markers or text.output_type in NUMBERS) for text in numbers)
        numbers = [] if are_codes else numbers
    if not numbers and not any(arguments[index].type in _NUMERIC for index in same_type_indexes):
        same_type_indexes = []
    return [
        *same_type_indexes,
        *[index for index, parameter in enumerate(parameters) if parameter in ("number", "float", "int")],
    ]


def extreme_of_codes(rows: Node, operation: str, operands: Sequence[Value]) -> Value | None:
    """Returns the lesser or greater of two numeric texts as text, or None unless one of them keeps its text."""
    numbers = _numbers_of_all(rows, operands) if operation in _EXTREMES else []
    if len(numbers) < len(operands) or not any(text.keeps_text for text in numbers):
        return None
    keyed = [sortable_numbers(rows, value, text) for value, text in zip(operands, numbers, strict=True)]
    return apply("split_part", apply(operation, *keyed), SORT_KEY_END, 2)


def fit_columns(rows: Node, other_columns: Mapping[str, Column], *, is_join: bool = False) -> Node:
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
        elif other.type in _NUMERIC and (numbers := required_numbers(rows, value := column_value(rows, column.name))):
            is_float_code = bool(column.numbers) and numbers.type == "float" and not numbers.markers
            if not is_float_code and (is_join or not numbers.keeps_text):
                conversions[column.name] = as_number(rows, value, numbers).expression
    return Select(rows, tuple(conversions.items()), True) if conversions else rows


def fit_branches(branches: Sequence[Node]) -> list[Node]:
    """Returns the branches of a union, each converted by :func:`fit_columns` to match the other branches."""
    target_columns: dict[str, Column] = {}
    for branch in branches:
        for column in columns_of(branch) or ():
            target = target_columns.get(column.name)
            is_text = target is not None and (target.type == "string" or _may_be_numbers(target))
            if target is None or target.is_empty or (is_text and column.type in _NUMERIC and not column.is_empty):
                target_columns[column.name] = column
    return [fit_columns(branch, target_columns) for branch in branches]


def as_numeric_text(rows: Node, names: Sequence[str]) -> list[Expression] | None:
    """Returns the named columns as numeric text, or None unless they are a mix of numbers and numeric text."""
    values = [column_value(rows, name) for name in names]
    texts = [value for value in values if value.type not in NUMBERS]
    if any(value.type != "string" for value in texts) or not _numbers_of_all(rows, texts):
        return None
    return [(value if value.type == "string" else apply("number_text", value)).expression for value in values]
