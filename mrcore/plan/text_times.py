"""Coerces text columns to dates or timestamps where a step needs times, in the format detected from a sample.

:mod:`mrcore.plan.text_samples` reads the sample.

Even a column in ISO 8601 is parsed, because one differently spelled value beyond the sample would make text order
wrong. Only dates without a time of day are sorted as text, and only if the sample spells them all alike.
"""

from __future__ import annotations

import re

import msgspec

from mrcore.base.notes import note
from mrcore.engine.expr.expression_types import CONCAT
from mrcore.engine.expr.expressions import (
    IS_IN,
    SHOWN_WHOLE,
    TIME_PARTS,
    Call,
    Col,
    Lit,
    compact,
    fold,
    literal_of,
    literals_of,
    set_of,
    show,
)
from mrcore.errors import UsageError
from mrcore.formats.row_form import Csv, JsonLines
from mrcore.formats.schemas.time_formats import ORDERS, TIMES, orders_of, type_option
from mrcore.kernels.values.value import read_time
from mrcore.plan.logical_types import evaluate
from mrcore.plan.nodes import Table
from mrcore.plan.properties import schema_of
from mrcore.plan.schemas import NO_COLUMNS, SORT_KEY_END
from mrcore.plan.text_samples import (
    ColumnSample,
    are_uniform,
    first_text,
    first_text_in,
    is_time,
    offset_of,
    origins_of,
    sample_of,
    sorts_as_text,
    spelling_of,
    spellings_in,
    text_columns,
)

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Container, Mapping, Sequence

    from mrcore.engine.expr.expressions import Expression
    from mrcore.formats.row_form import Column
    from mrcore.plan.nodes import Node

_NANOSECONDS = r"[.,]\d{7}"
_FULL_DATE = r"\d{4}(?:[-/.]\d\d?[-/.]\d|\d{4}T\d)"
_ISO_DATE = r"\d{4}-\d\d-\d\d"
_YEAR_OF_NO_DATE = r"[12]\d{3}(?!-\d\d-(?!00)\d\d$)"  # 2026-02-30 is an invalid date, but 1994-00-00 is a partial one
_TAKES_TIME = ("to_date", "to_timestamp", *TIME_PARTS)
_RETURNS_TIME = (
    "dt.to_datetime", "dt.truncate", "dt.round", "dt.offset_by", "dt.month_start", "dt.month_end", "dt.from_epoch",
    "dt.in_zone",
)  # fmt: skip


def with_formats(table: Table, formats: Mapping[str, str], declared_columns: Sequence[Column] = ()) -> Table:
    """Returns the table with a format for its date and timestamp columns: as declared, or else as detected.

    Args:
        declared_columns: the columns of the user's schema, which may declare formats too.

    Raises:
        UsageError: the day/month order is ambiguous, or a format was declared for a partition column.
    """
    format_by_name = {**formats, **{column.name: column.format for column in declared_columns if column.format}}
    for column in (*table.columns, *table.inner):
        if column.in_path and column.name in format_by_name:
            raise UsageError(
                f"partition column {column.name!r} takes no format: remove the format, and parse the column with "
                "date(format=)"
            )
        if column.type in TIMES and column.name not in format_by_name:
            sample = sample_of(((table, column),))
            format_by_name[column.name] = _checked_date_order(
                column.name, sample, type_option(column.name, column.type, "ORDER")
            )
    assert isinstance(table.form, Csv | JsonLines)
    form = msgspec.structs.replace(table.form, formats=tuple([pair for pair in format_by_name.items() if pair[1]]))
    return msgspec.structs.replace(table, form=form)


def detected_format(rows: Node, name: str) -> str:
    """Returns the day/month order of a text column, or "" if its times need none or it cannot be determined.

    Raises:
        UsageError: the sampled values fit several orders.
    """
    return _checked_date_order(name, sample_of(origins_of(rows, name)), "format='ORDER'")


def time_of_text(value: Expression, kind: str, form: str) -> Call:
    """Returns the call that parses text as a ``date`` or ``timestamp``, with the format ``form`` unless it is empty."""
    return Call(f"parse_{kind}", (value, Lit(form))) if form else Call(f"to_{kind}", (value,))


def as_time(rows: Node, name: str) -> Call | None:
    """Returns the call that parses a text column of times for sorting, or None if the column is sorted as text.

    Times that would sort wrongly as text are still left unparsed, with a note, in three cases:

    - their day/month order is ambiguous;
    - they are not in ISO 8601, and the column also has values that are not times;
    - the input is a stream, which must keep the steps that it started with.
    """
    sample = _sample_of_times(rows, name)
    if sample is None:
        return None
    if sample.is_iso and are_uniform(spellings_in(rows, name) - {""}):
        return None
    if not _knows_date_order(sample, name):
        return None
    if (sample.others and not sample.is_iso) or not rows.is_bounded:
        remedy = f"{sample.option(sample.kind)} reads them as times"
        if sample.others:
            conversion = f"col({name!r}).{sample.kind}()"
            remedy = (
                f"the column also has {sample.other!r}: mark that value as missing with --null (nulls=), or write "
                f"{conversion}"
            )
        _note_once(sample, f"column {name!r} has times such as {sample.first!r}, which are compared as text: {remedy}")
        return None
    return _parse_column(sample, name)


def sort_key(rows: Node, name: str) -> Expression | None:
    """Returns the expression that sorts a text column chronologically, or None if it is sorted as text."""
    sample = _sample_of_times(rows, name) if rows.is_bounded else None
    if sample is None or not sample.is_iso:
        return as_time(rows, name)
    if not sample.has_clock and are_uniform(spellings_in(rows, name) - {""}):
        return None
    # Normalize all times to one spelling, and let other values sort among them as text. Parsing drops nanoseconds, so
    # in that case append the original text.
    has_nanoseconds = any(re.search(_NANOSECONDS, spelling) for spelling in sorted(spellings_in(rows, name)))
    key = sortable_text(rows, name) if has_nanoseconds else None
    if key is None:
        key = Call("to_text", (_parse_column(sample, name),))
    return Call("choose", (Call("is_null", (key,)), Col(name), key))


def sortable_text(rows: Node, name: str, *, in_any_spelling: bool = False) -> Expression | None:
    """Returns an expression that prefixes ISO 8601 strings with a chronological sort key; None for other columns.

    This lets min and max return the original string, however the times are spelled. A value that is not a time becomes
    null.

    Args:
        in_any_spelling: also accept times that are not in ISO 8601, if their day/month order is known.
    """
    sample = _sample_of_times(rows, name) if rows.is_bounded else None
    if sample is None or not (sample.is_iso or (in_any_spelling and _knows_date_order(sample, name))):
        return None
    if any(table.cut for table, _ in origins_of(rows, name)):  # a view merges these extremes with those of its stream
        return None
    if _may_be_codes(sample) and are_uniform(spellings_in(rows, name) - {""}):
        is_before_digits = Call("less", (Col(name), Lit("0")))
        begins_with_digit = Call("and", (Call("not", (is_before_digits,)), Call("less", (Col(name), Lit(":")))))
        key = Call("choose", (begins_with_digit, Col(name), Lit(None)))
    else:
        key = Call("to_text", (_parse_column(sample, name),))
    return _with_sort_key(Col(name), key)


def _with_sort_key(text: Expression, key: Expression) -> Call:
    """Returns the concatenation of ``key``, ``SORT_KEY_END`` and ``text``."""
    return Call(CONCAT, (Call(CONCAT, (key, Lit(SORT_KEY_END))), text))


def original_text(sortable: Expression) -> Call:
    """Returns the expression that strips the sort key added by :func:`sortable_text`."""
    return Call("split_part", (sortable, Lit(SORT_KEY_END), Lit(2)))


def _sample_of_times(rows: Node, name: str) -> ColumnSample | None:
    """Returns the sample of a column inferred as text if most of its values are times, otherwise None."""
    return _sample_of_origins(origins_of(rows, name))


def _sample_of_origins(origins: Sequence[tuple[Table, Column]]) -> ColumnSample | None:
    """Returns the sample of these source columns if they were inferred as text and mostly hold times, else None."""
    if not origins or not all(column.guessed for _, column in origins):
        return None
    first = first_text_in(*origins[0])
    if first is not None and not is_time(first):
        return None
    sample = sample_of(origins)
    if sample.common + sample.numeric <= sample.others:
        return None
    if sample.others and _may_be_codes(sample):
        return None
    # Bare years among dates, and versions such as 2024.01.15.1, sort correctly only as text.
    are_timestamps = sample.has_clock and re.match(_ISO_DATE, sample.first)
    return None if sample.is_iso and not are_timestamps and re.match(_YEAR_OF_NO_DATE, sample.other) else sample


def _may_be_codes(sample: ColumnSample) -> bool:
    """Whether the values may be codes that merely look like times: season 2011-12, week 2025-01, code 1234-056.

    A sampled value that is not a time proves that they are codes. If such a value (2025-52) occurs beyond the sample,
    it must still sort correctly.
    """
    return sample.is_iso and not re.match(_FULL_DATE, sample.first)


def _knows_date_order(sample: ColumnSample, name: str) -> bool:
    """Whether the day/month order is known or not needed. Prints a note if it is ambiguous."""
    if sample.numeric and not sample.order:
        _note_once(
            sample,
            f"times are compared as text: {sample.explain_unresolved_order(name, sample.option(sample.kind, 'ORDER'))}",
        )
        return False
    return True


def _parse_column(sample: ColumnSample, name: str) -> Call:
    """Returns the call that parses column ``name`` as times, and prints a note unless they are in ISO 8601."""
    if sample.is_iso:  # values beyond the sample may have a time of day
        return time_of_text(Col(name), "timestamp", "")
    order_hint = f", with the {ORDERS[sample.order]} first as in {sample.shown[-1]!r}" if sample.order else ""
    _note_once(
        sample, f"column {name!r} is compared as {sample.kind}s{order_hint}: {sample.option('string')} compares text"
    )
    return time_of_text(Col(name), sample.kind, sample.order)


def begins_with_time(rows: Node, name: str) -> bool:
    """Whether one of the first values of a column that was inferred as text is a date or a timestamp."""
    first = first_text(rows, name)
    return bool(first) and is_time(first)


def fit_times(rows: Node, expression: Expression, text_names: Container[str]) -> Expression:
    """Returns the expression with text columns parsed in their detected format where it converts or compares times.

    Args:
        text_names: the names of the text columns in the expression.

    Raises:
        UsageError: the day/month order of a column is ambiguous.
    """
    replacements: list[Call] = []

    def is_text(operand: Expression) -> bool:
        return isinstance(operand, Col) and operand.name in text_names

    def of_call(call: Call, arguments: list[Expression]) -> Expression:
        first = arguments[0]
        replacement = None
        if call.operation in _TAKES_TIME and isinstance(first, Col) and is_text(first):
            if form := detected_format(rows, first.name):
                replacement = time_of_text(first, "date" if call.operation == "to_date" else "timestamp", form)
                replacement = Call(call.operation, (replacement,)) if call.operation in TIME_PARTS else replacement
        elif call.operation.startswith("dt.") and isinstance(first, Col) and is_text(first):
            replacement = _with_order(rows, call.operation, first, arguments[1:])
        elif call.operation in ("less", "equal") and any(map(is_text, arguments)):
            replacement = _coerce_comparison(
                rows, call.operation, arguments, [is_text(operand) for operand in arguments]
            )
        elif call.operation in ("less", "equal") and rows.is_bounded:
            replacement = _coerce_choice_comparison(rows, call.operation, arguments)
        elif call.operation in ("math.least", "math.greatest") and rows.is_bounded:
            replacement = _extreme_of_two(rows, call.operation, *arguments)
        elif call.operation == IS_IN and isinstance(first, Col) and is_text(first):
            replacement = _coerce_is_in(rows, first, arguments[1])
        if replacement is not None:
            replacements.append(replacement)
        return replacement or Call(call.operation, tuple(arguments))

    coerced = fold(expression, lambda leaf: leaf, of_call)
    return compact(coerced) if replacements else expression


def _with_order(rows: Node, operation: str, text: Col, options: Sequence[Expression]) -> Call | None:
    """Returns a ``dt`` call that parses its text column in the detected day/month order, or None if none is needed."""
    parses = operation in ("dt.to_datetime", "dt.to_date")
    if operation in ("dt.from_epoch", "dt.of_digits") or (parses and options[0] != Lit("")):
        return None
    if not (form := detected_format(rows, text.name)):
        return None
    if parses:
        return Call(operation, (text, Lit(form), *options[1:]))
    return Call(operation, (time_of_text(text, "timestamp", form), *options))


def _coerce_comparison(
    rows: Node, operation: str, sides: Sequence[Expression], are_texts: Sequence[bool]
) -> Call | None:
    """Rewrites a comparison involving a text column to compare times. Returns None if it needs no change."""
    column, other = sides if are_texts[0] else sides[::-1]
    assert isinstance(column, Col)
    is_typed = _is_typed_time(rows, other)
    if isinstance(other, Lit) and not other.kind and isinstance(other.value, str):
        times = _times_for_literals(rows, column.name, [other.value], is_equality=operation == "equal")
        if times is None:
            return None
        other = _time_literal(other.value, column.name, times, is_stream=not rows.is_bounded)
    else:
        sample = _sample_of_times(rows, column.name) if is_typed or all(are_texts) else None
        if sample is None or (
            isinstance(other, Col) and not is_typed and _compares_as_text(rows, operation, column, other)
        ):
            return None
        if not _knows_date_order(sample, column.name):
            return None
        times = _parse_column(sample, column.name)
        if isinstance(other, Col) and not is_typed:
            return _compared_columns(rows, operation, column, times, other)
    comparison = Call(operation, (times, other) if are_texts[0] else (other, times))
    return Call("and", (comparison, _is_time_or_null(times))) if operation == "equal" and not is_typed else comparison


def _compared_columns(rows: Node, operation: str, left: Col, left_times: Call, right: Col) -> Call:
    """Returns a comparison of two text columns as times, falling back to their text where parsing cannot decide."""
    times = (left_times, time_of_text(right, "timestamp", detected_format(rows, right.name)))
    if operation == "equal":  # equal markers such as NA match each other, but no time
        return Call("choose", (Call("equal", times), Lit(True), Call("equal", (left, right))))
    if _have_nanoseconds(rows, left.name, right.name):
        return Call("choose", (Call("equal", times), Call("less", (left, right)), Call("less", times)))
    return Call("less", times)


def _have_nanoseconds(rows: Node, left: str, right: str) -> bool:
    """Whether two time columns have nanoseconds, which parsing drops, in spellings that can be compared as text."""
    left_time, right_time = [sample_of(origins_of(rows, name)).first for name in (left, right)]
    return re.search(_NANOSECONDS, left_time) is not None and _have_one_form(left_time, right_time)


def _coerce_choice_comparison(rows: Node, operation: str, sides: Sequence[Expression]) -> Call | None:
    """Rewrites a comparison of a time literal with a ``when`` or ``coalesce`` of text columns to compare times.

    Returns None if the comparison has another form.
    """
    is_first = not isinstance(sides[0], Lit)
    choice, literal = sides if is_first else sides[::-1]
    if not isinstance(choice, Call) or not isinstance(literal, Lit):
        return None
    is_time_in_text = isinstance(literal.value, str) and not literal.kind and is_time(literal.value)
    if not (is_time_in_text or literal.kind in TIMES) or (times := _times_of_texts(rows, choice)) is None:
        return None
    if is_time_in_text:
        literal = _read_literal(str(literal.value), show(choice), times)
    return Call(operation, (times, literal) if is_first else (literal, times))


def _extreme_of_two(rows: Node, operation: str, left: Expression, right: Expression) -> Call | None:
    """Returns an expression for the earlier or later of two time strings, or None if an operand is not a time."""
    # The left operand may be a nested minimum or maximum of many columns, so it is examined last and keeps its sort
    # key.
    right_key = _sortable_value(rows, right, other_operand=left)
    left_key = None if right_key is None else _sortable_value(rows, left, other_operand=right)
    if left_key is None or right_key is None:
        return None
    return original_text(Call(operation, (left_key, right_key)))


def _sortable_value(rows: Node, value: Expression, other_operand: Expression) -> Expression | None:
    """Returns a time string expression prefixed with a chronological sort key, or None for other values.

    A literal qualifies only if ``other_operand`` is a column of times.
    """
    if isinstance(value, Call) and value.operation == "split_part" and value.arguments[1] == Lit(SORT_KEY_END):
        return value.arguments[0]
    times = _times_of_texts(rows, value)
    is_time_in_text = isinstance(value, Lit) and not value.kind and is_time(str(value.value))
    if isinstance(value, Lit) and is_time_in_text and (other_times := _times_of_texts(rows, other_operand)) is not None:
        times = time_of_text(value, "timestamp", _order_of_literal(str(value.value), other_times))
    return None if times is None else _with_sort_key(value, Call("to_text", (times,)))


def _times_of_texts(rows: Node, texts: Expression) -> Call | None:
    """Returns the call that parses a text column of times, or a choice among such columns; None for other values."""
    value = evaluate(schema_of(rows) or NO_COLUMNS, texts)
    origins = text_columns(value.lineage.origins) if value.type == "string" else []
    sample = _sample_of_origins(origins)
    if sample is None or _may_be_codes(sample) or not _knows_date_order(sample, origins[0][1].name):
        return None
    return time_of_text(texts, "timestamp", sample.order)


def _coerce_is_in(rows: Node, column: Col, values: Expression) -> Call | None:
    """Rewrites ``is_in`` on a text column to compare times. Returns None if it needs no change."""
    if _sample_of_times(rows, column.name) is None and rows.is_bounded:  # avoids decoding a long list
        return None
    literals = literals_of(values)
    texts = [literal.value for literal in literals if isinstance(literal.value, str) and not literal.kind]
    are_times = all(literal.kind in TIMES or literal.value is None for literal in literals)
    if len(texts) < len(literals) and not are_times:
        return None
    times = _times_for_literals(rows, column.name, texts, is_equality=True)
    if times is None:
        return None
    if any(read_time("timestamp", text.encode(errors="replace"), b"") is None for text in texts):
        if not rows.is_bounded:  # see as_compared_before()
            return None
        literals = [_read_literal(text, column.name, times) for text in texts]
        values = set_of([[literal.value, literal.kind] for literal in literals])
    return Call("and", (Call(IS_IN, (times, values)), _is_time_or_null(times)))


def _is_typed_time(rows: Node, value: Expression) -> bool:
    """Whether an expression has the type date or timestamp, as opposed to holding times as text."""
    if isinstance(value, Call):
        return value.operation.partition("_")[2] in TIMES or value.operation in _RETURNS_TIME
    if isinstance(value, Lit):
        return value.kind in TIMES
    column = _column_of(rows, value.name)
    return column is not None and column.type in TIMES


def _compares_as_text(rows: Node, operation: str, times: Col, other: Col) -> bool:
    """Whether a text column of times is compared with another text column without parsing either."""
    sample = _sample_of_times(rows, other.name)
    if sample is None or (operation == "equal" and _have_nanoseconds(rows, times.name, other.name)):
        return True
    spellings = (spellings_in(rows, times.name) | spellings_in(rows, other.name)) - {""}
    return (operation == "equal" or _may_be_codes(sample)) and are_uniform(spellings)


def _times_for_literals(rows: Node, name: str, texts: Sequence[str], *, is_equality: bool) -> Call | None:
    """Returns the call that parses a text column for comparison with string literals, or None to compare as text."""
    if not all(map(is_time, texts)):
        return None
    sample = _sample_of_times(rows, name)
    origins = origins_of(rows, name)
    if sample is None:
        # A stream must have the same steps at every start, even if its input is empty then.
        is_inferred = bool(origins) and all(column.guessed for _, column in origins)
        are_iso = all(re.match(_FULL_DATE, text) for text in texts)
        if is_inferred and are_iso and not first_text(rows, name) and not sample_of(origins).others:
            return time_of_text(Col(name), "timestamp", "")
        if are_iso and re.match(_FULL_DATE, first := first_text(rows, name)):
            remedy = f"col({name!r}).timestamp(format=...) reads the values as times"
            other = sample_of(origins).other or first
            text = f"column {name!r} is compared as text, because {other!r} is not a time in a known spelling: {remedy}"
            _note_once(sample_of(origins), text)
        return None
    if sample.is_iso:
        if all(re.search(_NANOSECONDS, text) and _have_one_form(text, sample.first) for text in texts) and texts:
            return None  # parsing would drop the nanoseconds
        # All values of a partition column are known, and a text comparison lets an object store list fewer objects.
        is_known = all(column.in_path for _, column in origins) or _may_be_codes(sample)
        spellings = spellings_in(rows, name) if is_known else set()
        if spellings and are_uniform(spellings | set(map(spelling_of, texts))):
            return None
    elif is_equality and sample.numeric and not sample.order and not any(map(sorts_as_text, texts)):
        return None  # equal strings are equal times in any day/month order
    if not _knows_date_order(sample, name):
        return None
    if offset_of(sample.first).strip("+-0") and not all(map(offset_of, texts)):
        _note_once(
            sample,
            f"column {name!r} has times with an offset, such as {sample.first!r}, but is compared with a time that "
            "has no offset and counts as UTC: add an offset to that time, or compare text with "
            f"{sample.option('string')}",
        )
    return _parse_column(sample, name)


def _have_one_form(time: str, other: str) -> bool:
    """Whether two times are spelled alike up to their seconds, and have the same offset."""
    size = len("2026-01-31T12:30:00")
    return spelling_of(time[:size]) == spelling_of(other[:size]) and offset_of(time) == offset_of(other)


def _time_literal(text: str, name: str, times: Call, *, is_stream: bool) -> Expression:
    """Returns the expression for a string literal that is compared with the parsed column ``times``.

    A batch job parses the literal now. A stream keeps the original string in its step.
    """
    literal = _read_literal(text, name, times)
    if not is_stream:
        return literal
    if read_time("timestamp", text.encode(), b"") is not None:
        return Lit(text)  # converted later, when the expression is typed
    return time_of_text(Lit(text), literal.kind, _order_of_literal(text, times))


def _read_literal(text: str, name: str, times: Call) -> Lit:
    """Parses a string into a time literal, in the day/month order of the parsed column ``times``."""
    data = text.encode(errors="replace")
    order = _order_of_literal(text, times).encode()
    time = read_time("date", data, order) or read_time("timestamp", data, order)
    if time is None or (literal := literal_of(time)) is None:
        raise UsageError(f"cannot compare {text!r} with column {name!r}: use a time such as '2026-01-31'")
    return literal


def _order_of_literal(text: str, times: Call) -> str:
    """Returns the day/month order of the parsed column, or else the only order that fits ``text``, or ""."""
    for argument in times.arguments[1:]:
        if isinstance(argument, Lit):
            return str(argument.value)
    orders = orders_of(text)
    return orders[0] if len(orders) == 1 else ""


def _is_time_or_null(times: Call) -> Call:
    """Returns a guard that makes an equality false, instead of null, when the text does not parse as a time."""
    return Call("or", (Call("not", (Call("is_null", (times,)),)), Call("is_null", times.arguments[:1])))


def as_compared_before(expression: Expression, steps: str) -> Expression:
    """Returns the expression changed to compare times as text wherever the saved plan of a stream does so.

    Earlier releases did not parse these times. This lets a stream that such a release started resume unchanged.

    Args:
        steps: the text of the stream's saved plan.
    """

    def text_of(value: Expression) -> Expression:
        is_parsed = isinstance(value, Call) and value.operation.partition("_")[2] in TIMES
        return value.arguments[0] if isinstance(value, Call) and is_parsed else value

    def of_call(call: Call, arguments: list[Expression]) -> Expression:
        rebuilt = Call(call.operation, tuple(arguments))
        plain: Expression = rebuilt
        if call.operation in ("less", "equal", IS_IN):
            plain = Call(call.operation, tuple(map(text_of, arguments)))
        elif call.operation == "choose" and arguments[1:] == [Lit(True), arguments[0]]:  # see _compared_columns()
            plain = arguments[0]
        elif call.operation == "choose" and arguments[1] == arguments[2]:  # from _compared_columns(), with nanoseconds
            plain = arguments[1]
        elif call.operation == "and" and isinstance(test := call.arguments[0], Call):
            guards = [_is_time_or_null(side) for side in test.arguments if isinstance(side, Call)]
            if call.arguments[1] in guards:
                plain = arguments[0]
        if plain != rebuilt and show(rebuilt, SHOWN_WHOLE) not in steps and show(plain, SHOWN_WHOLE) in steps:
            return plain
        return rebuilt

    return compact(fold(expression, lambda leaf: leaf, of_call))


def _column_of(rows: Node, name: str) -> Column | None:
    schema = schema_of(rows)
    return None if schema is None else schema.get(name)


def _checked_date_order(name: str, sample: ColumnSample, option: str) -> str:
    """Returns the sample's day/month order and prints a note about it. Raises UsageError if it is ambiguous."""
    if sample.is_order_unresolved:
        raise UsageError(sample.explain_unresolved_order(name, option))
    if sample.order:
        text = f"column {name!r} is read with the {ORDERS[sample.order]} first ({sample.order})"
        _note_once(sample, f"{text}, as {sample.shown[-1]!r} shows")
    return sample.order


def _note_once(sample: ColumnSample, text: str) -> None:
    """Prints a note, unless it has already been printed for this sample."""
    if text not in sample.told:
        sample.told.append(text)
        note(text)
