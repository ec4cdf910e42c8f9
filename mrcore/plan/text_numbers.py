"""Lets a text column stand for its numbers where a step needs numbers, and an empty column for any type.

A column of numbers with gaps, such as ``9, NA, 100``, is text: copies, text operations and functions see what the file
has. Aggregates, ordering, arithmetic, tests for null and comparisons with numbers parse it first, and a note says so.
So do typed outputs (:mod:`mrcore.plan.typed_outputs`). Likewise, a column of ``true`` and ``false`` is text, and is
parsed where an expression needs truth values.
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
from mrcore.plan.nodes import Select, SelectRemaining, Table, cached_in_nodes, first_source
from mrcore.plan.properties import columns_of, schema_of
from mrcore.plan.schemas import ELEMENTS, NO_COLUMNS, TIMEDELTA, unused_name
from mrcore.plan.sparse_columns import with_later_numbers

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from mrcore.engine.expr.expressions import Expression
    from mrcore.engine.operators.row_spec import RowAggregate
    from mrcore.formats.row_form import Column
    from mrcore.plan.logical_types import Value
    from mrcore.plan.nodes import GroupBy, Node
    from mrcore.plan.schemas import Schema

    Order = tuple[tuple[str, bool], ...]

PARSED = f"{HIDDEN}parsed "
"""Begins the names of the columns that aggregates read in place of text. A plan is shown as if they read the text."""
_SORTABLE = f"{PARSED}sortable"
_NUMERIC = (*NUMBERS, *DECIMALS)
_TRUTHS = ("true", "false")
_QUOTED = r"-?(0|[1-9]\d{0,14})(\.\d+)?"


def as_number(rows: Node, column: Column) -> Expression:
    """Returns the numbers of a text column, and tells the user of its markers."""
    if column.markers:
        marker = column.markers[0]
        others = f" (and {', '.join(map(repr, column.markers[1:4]))})" if len(column.markers) > 1 else ""
        note_once(
            rows,
            f"column {column.name!r} is used as numbers, and {marker!r}{others} as a missing value: "
            f"--null={_shell_word(marker)} (nulls=[{marker!r}]) makes that null in all steps",
        )
    return Call(f"parse_{column.numbers or 'float'}", (without_separators(column),))


def without_separators(column: Column) -> Expression:
    """Returns the texts of a column of numbers with a decimal point, and without separators of thousands."""
    value: Expression = Col(column.name)
    if column.separators:
        from mrcore.formats.csv.csv_sample import replacements

        for old, new in replacements(column.separators):
            value = Call("replace", (value, Lit(old), Lit(new)))
    return value


def _column_of(schema: Schema, name: str) -> Column | None:
    """Returns a column with its ``numbers``, even if these begin only after the sample."""
    return with_later_numbers(schema, [name]).get(name) or schema.get(name)


def output_type_of(schema: Schema, name: str) -> str:
    """Returns the ``output_type`` of a column; an empty text unless all files that it comes from have such numbers."""
    if (later := with_later_numbers(schema, [name]).get(name)) is not None:
        return later.output_type
    if name not in schema or not schema[name].numbers or schema.field(name).lineage.is_computed:
        return ""
    sources = [origin.column for origin in schema.field(name).lineage.origins if not origin.column.is_empty]
    kinds = {column.output_type for column in sources}
    if "" in kinds or any(column.separators != schema[name].separators for column in sources):
        return ""
    return next((kind for kind in ("string", "float", "int") if kind in kinds), "")


def _shell_word(text: str) -> str:
    """Quotes a part of an option in a note. Most jobs print none, so they need not load ``shlex``."""
    import shlex

    return shlex.quote(text)


def _may_be_numbers(column: Column) -> bool:
    """Whether a column has numbers as text, or no values so far but markers of missing ones."""
    are_missing = column.type == "string" and column.markers and is_missing(column.markers[0].encode())
    return bool(column.numbers or column.unseen or are_missing)


def why_text(column: Column) -> str:
    """Returns the value that makes text of a column that looks like numbers, and what to do; else an empty text."""
    if column.type != "string" or column.numbers or not column.markers:
        return ""
    from mrcore.formats.csv.csv_separators import number_option

    value = column.markers[0]
    if option := number_option(value):
        other = ", or --decimal ',' if that is a fraction" if re.fullmatch(r"[-+]?\d+,\d{3}", value.strip()) else ""
        return (
            f"it has the value {value!r}: write {option} to read such numbers{other if 'thousands' in option else ''}"
        )
    if is_missing(value.encode()):
        options = f"--null={_shell_word(value)} --type {_shell_word(f'{column.name}=float')}"
        return f"it has only markers such as {value!r} in the sample: write {options} if the others are numbers"
    if not any(character.isdigit() for character in value):
        return f"it has the value {value!r}: write --null={_shell_word(value)} if that marks a missing value"
    if value.lstrip("+-").replace(".", "", 1).isdigit():
        return f"it has the value {value!r}: write --type {_shell_word(f'{column.name}=float')} to read numbers"
    return f"it has the value {value!r}: convert it with replace() and cast()"


def why_text_in(rows: Node, name: str) -> str:
    """Does the same for a text column of rows, also behind steps that keep only its name and type."""
    schema = schema_of(rows) or NO_COLUMNS
    if name not in schema or schema[name].type != "string":
        return ""
    read = [origin.column for origin in schema.field(name).lineage.origins]
    return next(filter(None, map(why_text, [schema[name], *read])), "")


def _tell_of_text(rows: Node, name: str, column: Column | None) -> None:
    """Says so if a column that is ordered is text, or may be, although its file has numbers in it.

    Raises:
        UsageError: the user has asked for the order of numbers, and only a value after the sample has made them text.
    """
    check_order(rows, value_of(schema_of(rows) or NO_COLUMNS, Col(name)))
    if column is not None and column.type != "string":
        return
    origins = [] if column is None else (schema_of(rows) or NO_COLUMNS).field(name).lineage.origins
    for origin in origins:
        if isinstance(origin.source, Table) and origin.column.name in options_of(origin.source.paths).former_numbers:
            raise UsageError(f"column {name!r} has text among its numbers: state its type, or name that with --null")
    from mrcore.plan.text_samples import first_text

    if column is not None and (why := why_text(column)):
        note_once(rows, f"column {name!r} is compared as text, because {why}")
    elif column is not None and re.fullmatch(_QUOTED, first := first_text(rows, name, JsonLines)):
        note_once(
            rows,
            f"column {name!r} has numbers in quotes, such as {first!r}, which are compared as text: "
            f"--type {_shell_word(f'{name}=float')} reads them, with --null for texts such as NA",
        )
    elif origins and all(origin.column.numbers for origin in origins):
        note_once(
            rows, f"column {name!r} has numbers, but is compared as text because a step has made it: add cast(float)"
        )
    elif column is None or not column.guessed:
        read = (schema_of(first_source(rows)) or NO_COLUMNS).get(name)
        if read is not None and read.numbers and read.markers:
            note_once(
                rows,
                f"column {name!r} has {read.markers[0]!r} among its numbers, and is compared as text after a "
                f"conversion to text: --null={_shell_word(read.markers[0])} (nulls={[read.markers[0]]}) reads numbers",
            )


def check_order(rows: Node, values: Value) -> None:
    """Prints a note if values whose order matters are ordered categories, or lists of them."""
    lineage = values.lineage.part(ELEMENTS) if values.type == "json" else values.lineage
    for origin in [origin for origin in lineage.origins if "ordered" in origin.stored_kinds][:1]:
        name = values.expression.name if isinstance(values.expression, Col) else ""
        if not name.isidentifier():  # a temporary column, whose name the user does not know
            name = ".".join(filter(None, [origin.column.name, *origin.path]))
        note_once(
            rows,
            f"column {name!r} has ordered categories, but is compared by value: for their order, give each a rank, as "
            f"in mr.col({name!r}).cast(str).replace({{'small': '0', 'medium': '1', 'large': '2'}})"
            ".cast(int, strict=True); to keep the order of values, cast() them first",
        )


def tell_of_keys(rows: Node, names: Sequence[str], *, meets_others: bool = False) -> None:
    """Says so if keys of floats may be different texts: behind the sample, or in the files of another dataset."""
    schema = schema_of(rows) or NO_COLUMNS
    for name in [name for name in names if name in schema and schema[name].type == "float"]:
        origins = schema.field(name).lineage.origins
        for column in [origin.column for origin in origins if origin.column.type == "float"]:
            if column.markers and (column.is_sampled or meets_others or len(origins) > 1):
                note_once(
                    rows,
                    f"keys of column {column.name!r} are numbers, so {column.markers[0]} equals its other spellings: "
                    f"--type {_shell_word(f'{column.name}=string')} keeps them apart",
                )
                break


def note_once(rows: Node, text: str) -> None:
    """Prints a note on rows, unless another step on the same source has printed it."""
    printed = _notes_on(first_source(rows))
    if text not in printed:
        printed.add(text)
        note(text)


@cached_in_nodes(lambda node: ())
def _notes_on(source: Node) -> set[str]:
    return set()


class _Typed(NamedTuple):
    expression: Expression
    type: str


def fit_numbers(rows: Node, expression: Expression) -> Expression:
    """Returns an expression of rows in which columns are parsed where it needs numbers or truth values.

    Raises:
        UsageError: as of :func:`mrcore.engine.expr.expression_types.type_of`, if it has such a column.
    """
    schema = schema_of(rows)
    used = [schema[name] for name in columns_in(expression) if name in schema] if schema is not None else []
    has_numbers = any(_may_be_numbers(one) or one.is_empty or why_text(one) for one in used)
    if schema is None or not (has_numbers or any(one.guessed and one.type == "string" for one in used)):
        return expression
    from mrcore.plan.text_samples import first_text

    types = TypesOf(schema)
    truths = set[str]()

    def of_call(call: Call, arguments: list[_Typed]) -> _Typed:
        is_cast = call.operation in ("to_int", "to_float")
        for at in [0] if is_cast else _truth_places(call.operation, arguments):
            value, kind = arguments[at]
            if isinstance(value, Col) and kind == "string" and first_text(rows, value.name).lower() in _TRUTHS:
                if is_cast:
                    remedy = "to get 1 for true, write cast(bool) before this cast"
                    note_once(rows, f"column {value.name!r} is text: {remedy}")
                    continue
                arguments[at] = _Typed(Call("str.to_bool", (value,)), "bool")
                truths.add(value.name)
        may_join = call.operation == "add" and all(one.type in ("string", "null", "json") for one in arguments)
        if may_join and any(_is_text(one, schema) for one in arguments):
            call = Call(CONCAT, call.arguments)
            may_join = False
        arguments = [_Typed(*one) for one in _plain_operands(call.operation, arguments, schema)]
        columns = [schema[one.expression.name] if isinstance(one.expression, Col) else None for one in arguments]
        tested = _column_of(schema, columns[0].name) if call.operation == "is_null" and columns[0] else None
        if tested is not None and tested.markers and output_type_of(schema, tested.name):
            # Floats, because a fraction after the sample is no reason for this test to fail.
            arguments[0] = _Typed(as_number(rows, msgspec.structs.replace(tested, numbers="float")), "float")
        places = _numeric_places(call, arguments, columns)
        if call.operation == "choose" and not places:
            places = _numeric_branches(arguments, schema)
        for at in places:
            column = columns[at]
            if column is not None and _may_be_numbers(column):
                arguments[at] = _Typed(as_number(rows, column), column.numbers or "float")
                if call.operation == "choose":  # of coalesce()
                    arguments[0] = arguments[0]._replace(expression=_of_numbers(arguments[0].expression, column, rows))
            elif column is not None and (why := why_text(column)):
                other = "; to join texts, use mr.concat_str()" if may_join else ""
                raise UsageError(f"column {column.name!r} is text, not numbers, because {why}{other}")
        try:
            return _call(call.operation, arguments)
        except UsageError:
            if not any(column is not None and column.is_empty for column in columns):
                raise
        nulls = [column is not None and column.is_empty for column in columns]
        return _call(call.operation, [_NULL if is_null else one for one, is_null in zip(arguments, nulls, strict=True)])

    made = fold(expression, lambda leaf: _Typed(leaf, type_of_leaf(leaf, types)), of_call).expression
    return compact(made) if has_numbers or truths else expression


_NULL = _Typed(Lit(None), "null")


def _plain_operands(
    operation: str, arguments: Sequence[tuple[Expression, str]], schema: Mapping[str, Column]
) -> list[tuple[Expression, str]]:
    """Returns the arguments of a call with their types, in which values of several types are compared or are text."""
    columns = [schema[one.name] if isinstance(one, Col) and kind == "json" else None for one, kind in arguments]
    mixed = [one for one in columns if one is not None and (one.numbers or one.unseen) and not one.is_empty]
    if not mixed:
        return list(arguments)
    values = literals_of(arguments[1][0]) if operation == IS_IN else []
    kinds = {kind for _, kind in arguments[: 1 if operation == IS_IN else None]}
    kinds |= {"string" for one in values if type(one.value) in (str, bool)} | {one.kind for one in values if one.kind}
    if operation in ("equal", IS_IN):
        are_numbers = mixed[0].markers and not kinds & {"string", "bool"}  # then a marker is null
        if are_numbers or not kinds <= {"json", "int", "float", "string", "bool"}:
            return list(arguments)
        keys: list[tuple[Expression, str]] = [(Call("json_key", (one,)), "string") for one, _ in arguments]
        if operation == IS_IN:
            made = set_of([None if one.value is None else key_of(one.value) for one in values])
            keys[1] = made, made.kind
        return keys
    texts = ("string", "long", "time", "plain", *(["same"] if "string" in kinds or operation == "to_text" else []))
    return [
        (Call("json_text", (one[0],)), "string") if column in mixed and wanted in texts else one
        for one, column, wanted in zip(arguments, columns, OPERATIONS[operation].takes, strict=True)
    ]


def _truth_places(operation: str, arguments: Sequence[_Typed]) -> list[int]:
    """Returns the indices of the arguments that have to be truth values, or may be."""
    if operation in ("math.to_bool", "math.addend"):
        return [0]
    takes = () if operation in (IS_IN, *PARSES) else OPERATIONS[operation].takes
    is_beside = any(wanted == "same" and one.type == "bool" for wanted, one in zip(takes, arguments, strict=False))
    return [at for at, wanted in enumerate(takes) if wanted == "bool" or (wanted == "same" and is_beside)]


def _is_text(value: _Typed, schema: Mapping[str, Column]) -> bool:
    """Whether a value is a string, and not a column that looks like numbers: two of these are added, not joined."""
    column = schema[value.expression.name] if isinstance(value.expression, Col) else None
    return value.type == "string" and not (column and (_may_be_numbers(column) or column.is_empty or why_text(column)))


def _call(operation: str, arguments: Sequence[_Typed]) -> _Typed:
    call = Call(operation, tuple([one.expression for one in arguments]))
    return _Typed(call, typed_call(call, arguments)[1])


def _of_numbers(condition: Expression, column: Column, rows: Node) -> Expression:
    """Returns a test whether a column is null as one of its numbers; other conditions stay."""
    if isinstance(condition, Call) and condition.operation == "not":
        return Call("not", (_of_numbers(condition.arguments[0], column, rows),))
    is_test = isinstance(condition, Call) and condition.operation == "is_null"
    is_test = is_test and isinstance(condition, Call) and condition.arguments[0] == Col(column.name)
    return Call("is_null", (as_number(rows, column),)) if is_test else condition


def _numeric_branches(arguments: Sequence[_Typed], schema: Schema) -> list[int]:
    """Returns the indices of the values of a ``when`` if all are null, or columns that only markers make text."""
    places = [at for at in (1, 2) if arguments[at] != _NULL]
    values = [arguments[at].expression for at in places]
    are_numbers = all(isinstance(value, Col) and output_type_of(schema, value.name) in NUMBERS for value in values)
    return places if are_numbers else []


def _numeric_places(call: Call, arguments: Sequence[_Typed], columns: Sequence[Column | None]) -> list[int]:
    """Returns the indices of the arguments that have to be numbers."""
    if call.operation == IS_IN:
        values = [one for one in literals_of(arguments[1].expression) if one.value is not None]
        return [0] if values and all(type_of_leaf(one, {}) in _NUMERIC for one in values) else []
    if call.operation in ("to_int", "to_float"):
        return [0] if columns[0] is not None and columns[0].separators else []
    if call.operation in (*PARSES, "math.to_bool"):
        return [] if call.operation in PARSES else [0]
    takes = OPERATIONS[call.operation].takes
    alike = [at for at, wanted in enumerate(takes) if wanted == "same"]
    are_numbers = call.operation in ("less", "equal") and all(
        one is not None and one.numbers and (call.operation == "less" or one.markers) for one in columns
    )
    if call.operation in ("math.least", "math.greatest", "math.clip"):
        are_numbers = all(one and one.numbers for one, value in zip(columns, arguments, strict=True) if value != _NULL)
    if not are_numbers and not any(arguments[at].type in _NUMERIC for at in alike):
        alike = []
    return [*alike, *[at for at, wanted in enumerate(takes) if wanted in ("number", "float", "int")]]


def fit_aggregates(rows: Node, aggregates: Sequence[RowAggregate]) -> tuple[Node, tuple[RowAggregate, ...]]:
    """Returns rows with a parsed column for each text column that aggregates read as numbers, and these aggregates."""
    schema = schema_of(rows) or NO_COLUMNS
    made = dict[str, "Expression"]()

    def column_for(aggregate: RowAggregate, name: str) -> str:
        column = _column_of(schema, name)
        definition = aggregate.definition
        compares = definition.takes == "ordered"
        if column is None:
            if compares:
                _tell_of_text(rows, name, None)
            return name
        if compares and column.type == "string" and not column.numbers:
            from mrcore.plan.text_times import as_time, sortable_text

            if definition.returns == "value" and (texts := sortable_text(rows, name)) is not None:
                made[new := f"{_SORTABLE}{HIDDEN}{name}"] = texts
                return new
            if (times := as_time(rows, name)) is not None:
                made[new := f"{PARSED}time{HIDDEN}{name}"] = times
                return new
        needs_numbers = definition.takes == "numbers" and _may_be_numbers(column)
        if not needs_numbers and not (column.numbers and (compares or column.markers)):
            if compares:
                _tell_of_text(rows, name, column)
            return name
        value = as_number(rows, column)
        new = f"{PARSED}number{HIDDEN}{name}"
        is_count = (definition.takes, definition.returns) == ("any", "int")
        if is_count and (column.type, aggregate.function) != ("json", "count"):  # texts that differ stay apart
            text = Call("json_key", (Col(name),)) if column.type == "json" else Col(name)
            value = Call("choose", (Call("is_null", (value,)), Lit(None), text))
            new = f"{PARSED}text{HIDDEN}{name}"
        made[new] = value
        return new

    fitted = [
        msgspec.structs.replace(
            one,
            column=column_for(one, one.column),
            argument=column_for(one, one.argument) if one.definition.takes_two_columns else one.argument,
        )
        for one in aggregates
    ]
    return Select(rows, tuple(made.items()), True) if made else rows, tuple(fitted)


def with_original_texts(groups: GroupBy) -> Node:
    """Returns groups whose extremes of times have their text again, given aggregates of :func:`fit_aggregates`."""
    names = [aggregate.name for aggregate in groups.aggregates if aggregate.column.startswith(_SORTABLE)]
    if not names:
        return groups
    from mrcore.plan.text_times import original_text

    return Select(groups, tuple([(name, original_text(Col(name))) for name in names]), keeps=True)


def sort_key_of(rows: Node, name: str) -> Expression:
    """Returns the values by which a column is sorted: those that its texts or timedeltas stand for, else its own."""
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
    _tell_of_text(rows, name, column)
    return Col(name)


def fit_order(rows: Node, order: Order, make: Callable[[Node, Order], Node]) -> Node:
    """Returns the node that ``make`` builds on rows and an order, by the values that texts and timedeltas stand for."""
    schema = schema_of(rows) or NO_COLUMNS
    made: dict[str, Expression] = {}
    fitted = []
    for name, descends in order:
        key = sort_key_of(rows, name)
        if key != Col(name):
            is_time = schema[name].type == "string" and not schema[name].numbers
            name = unused_name(f"{name} as {'time' if is_time else 'number'}", schema)
            made[name] = key
        fitted.append((name, descends))
    if not made:
        return make(rows, order)
    from mrcore.plan.json_keys import without_others

    kept = tuple([(column.name, Col(column.name)) for column in columns_of(rows) or ()])
    rows = Select(rows, tuple(made.items()), True)
    return SelectRemaining(make(without_others(rows, columns_of(rows) or ()), tuple(fitted)), kept)


def fit_columns(rows: Node, beside: Mapping[str, Column]) -> Node:
    """Returns rows whose columns have the types of those that they meet in a join or union, where they can.

    Args:
        beside: by the name of a column of the rows, the one that it meets.
    """
    made = dict[str, "Expression"]()
    for column in columns_of(rows) or ():
        other = beside.get(column.name)
        if other is None or other.is_empty:
            continue
        if other.type in _NUMERIC and (why := why_text(column)):
            note_once(rows, f"column {column.name!r} is text, unlike the one that it meets, because {why}")
        if column.is_empty:
            made[column.name] = Lit(None, other.type)
        elif column.type in DECIMALS and other.type in DECIMALS and scale_of(column.type) < scale_of(other.type):
            made[column.name] = converted(Col(column.name), column.type, other.type)
        elif column.type == "json" and not column.markers:  # 1 and "1" stay apart
            continue
        elif other.type in _NUMERIC and (
            column.unseen or column.numbers == "int" or (column.numbers and column.markers)
        ):
            made[column.name] = as_number(rows, column)
    return Select(rows, tuple(made.items()), True) if made else rows


def fit_branches(branches: Sequence[Node]) -> list[Node]:
    """Returns the branches of a union, each as of :func:`fit_columns` beside all others."""
    beside: dict[str, Column] = {}
    for branch in branches:
        for column in columns_of(branch) or ():
            known = beside.get(column.name)
            if (
                known is None
                or known.is_empty
                or (_may_be_numbers(known) and column.type in _NUMERIC and not column.is_empty)
            ):
                beside[column.name] = column
    return [fit_columns(branch, beside) for branch in branches]
