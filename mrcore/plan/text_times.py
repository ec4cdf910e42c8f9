"""Decides how times in text are compared, sorted and joined, in the format that a sample shows.

:mod:`mrcore.plan.text_samples` reads the sample.

Even a column in ISO 8601 is parsed, because one differently spelled value beyond the sample would make text order
wrong.
"""

from __future__ import annotations

import re

import msgspec

from mrcore.base.notes import note
from mrcore.engine.expr.expressions import (
    IS_IN,
    SHOWN_WHOLE,
    SORT_KEY_END,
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
from mrcore.plan.logical_types import apply, literal_in, value_of
from mrcore.plan.schemas import NO_COLUMNS
from mrcore.plan.text_numbers import NULL, column_value, name_of, with_sort_key
from mrcore.plan.text_samples import (
    ColumnSample,
    are_all_spellings_known,
    are_uniform,
    first_text,
    first_text_in,
    is_time,
    offset_of,
    sample_of,
    sorts_as_text,
    sources_of,
    spelling_of,
    spellings_in,
)

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from mrcore.engine.expr.expressions import Expression
    from mrcore.formats.row_form import Column
    from mrcore.plan.logical_types import Value
    from mrcore.plan.nodes import Node, Table

_NANOSECONDS = r"[.,]\d{7}"
_FULL_DATE = r"\d{4}(?:[-/.]\d\d?[-/.]\d|\d{4}T\d)"
_ISO_DATE = r"\d{4}-\d\d-\d\d"
_YEAR_OF_NO_DATE = r"[12]\d{3}(?!-\d\d-(?!00)\d\d$)"  # 2026-02-30 is an invalid date, but 1994-00-00 is a partial one
_TAKES_TIME = ("to_date", "to_timestamp", *TIME_PARTS)
_RETURNS_TIME = (
    "dt.to_datetime", "dt.truncate", "dt.round", "dt.offset_by", "dt.month_start", "dt.month_end", "dt.from_epoch",
    "dt.in_zone",
)  # fmt: skip
_LOCAL_TIME = r":\d\d[\d.,]* ?([-+]\d\d|[ECMP][SD]T)"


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
    return _checked_date_order(name, sample_of(sources_of(column_value(rows, name))), "format='ORDER'")


def time_of_text(value: Value, kind: str, form: str) -> Value:
    """Returns text parsed as a ``date`` or ``timestamp``, with the format ``form`` unless it is empty."""
    return apply(f"parse_{kind}", value, form) if form else apply(f"to_{kind}", value)


def _comparable(rows: Node, value: Value, kind: str, order: str) -> Value:
    """Returns text parsed for comparisons, in which ``infinity`` and times out of range are the ends of time.

    A stream keeps the steps that it began with, in which such values are null.
    """
    is_stream = not rows.is_bounded or (value.logical.text is not None and value.logical.text.is_of_stream)
    return time_of_text(value, kind, order) if is_stream else apply(f"clamped_{kind}", value, order)


def as_time(rows: Node, value: Value) -> Value | None:
    """Returns a text of times parsed for sorting, or None if it is sorted as text.

    Times that would sort wrongly as text are still left unparsed, with a note, in three cases:

    - their day/month order is ambiguous;
    - they are not in ISO 8601, and the column also has values that are not times;
    - the input is a stream, which must keep the steps that it started with.
    """
    sample = times_of(rows, value)
    if sample is None or (sample.is_iso and are_uniform(spellings_in(value) - {""})):
        return None
    name = name_of(value)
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
    return _parsed(rows, value, sample)


def sort_key(rows: Node, value: Value) -> Value | None:
    """Returns the key that sorts text chronologically, or None if it is sorted as text."""
    sample = times_of(rows, value) if rows.is_bounded else None
    if sample is None or not sample.is_iso:
        return as_time(rows, value)
    # Normalize all times to one spelling, and let other values sort among them as text.
    if not sample.has_clock and are_uniform(spellings_in(value) - {""}):
        if _may_be_codes(sample) or are_all_spellings_known(value):
            return None
        return apply("split_part", apply("add_time_key", value), SORT_KEY_END, 1)
    # Parsing drops nanoseconds, so in that case append the original text.
    has_nanoseconds = any(re.search(_NANOSECONDS, spelling) for spelling in sorted(spellings_in(value)))
    key = sortable_times(rows, value) if has_nanoseconds else None
    if key is None:
        # The ends of time sort correctly as text, so they need parsing only to keep a note from counting them.
        key = apply("to_text", _parsed(rows, value, sample) if sample.has_ends else apply("to_timestamp", value))
    return apply("choose", apply("is_null", key), value, key)


def order_of_elements(rows: Node, elements: Value) -> str | None:
    """Returns the day/month order with which to parse the elements of lists, or None if they are ordered as text."""
    sample = times_of(rows, elements)
    if sample is None or (sample.is_iso and are_uniform(spellings_in(elements))):
        return None
    return sample.order if _knows_date_order(sample, name_of(elements)) else None


def sortable_times(rows: Node, value: Value, *, in_any_spelling: bool = False) -> Value | None:
    """Returns ISO 8601 strings prefixed with a chronological sort key, or None for other text.

    This lets min and max return the original string, however the times are spelled. A value that is not a time becomes
    null.

    Args:
        in_any_spelling: also accept times that are not in ISO 8601, if their day/month order is known.
    """
    sample = times_of(rows, value) if rows.is_bounded else None
    if sample is None:
        return None
    keeps_text = in_any_spelling or (sample.has_ends and not sample.others)  # no date stands for infinity
    if not sample.is_iso and not (keeps_text and _knows_date_order(sample, name_of(value))):
        return None
    if any(table.cut for table, _ in sources_of(value)):  # a view merges these extremes with those of its stream
        return None
    if _may_be_codes(sample) and are_uniform(spellings_in(value) - {""}):
        begins_with_digit = apply("and", apply("not", apply("less", value, "0")), apply("less", value, ":"))
        return with_sort_key(value, apply("choose", begins_with_digit, value, NULL))
    return with_sort_key(value, apply("to_text", _parsed(rows, value, sample)))


def times_of(rows: Node, value: Value) -> ColumnSample | None:
    """Returns the sample of text whose type was inferred if most of its values are times, otherwise None."""
    sources = sources_of(value)
    is_column = isinstance(value.expression, Col)
    if not sources or not all(column.guessed for _, column in sources) or not (is_column or rows.is_bounded):
        return None
    first = first_text_in(*sources[0])
    if first is not None and not is_time(first):
        return None
    sample = sample_of(sources)
    if sample.common + sample.numeric <= sample.others:
        return None
    if (sample.others or not is_column) and _may_be_codes(sample):
        return None
    # Bare years among dates, and versions such as 2024.01.15.1, sort correctly only as text.
    are_timestamps = sample.has_clock and re.match(_ISO_DATE, sample.first)
    return None if sample.is_iso and not are_timestamps and re.match(_YEAR_OF_NO_DATE, sample.other) else sample


def are_clearly_times(rows: Node, value: Value) -> bool:
    """Whether text holds full dates or timestamps whose day/month order is known."""
    sample = times_of(rows, value)
    return sample is not None and not _may_be_codes(sample) and not sample.is_order_unresolved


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


def _parsed(rows: Node, value: Value, sample: ColumnSample) -> Value:
    """Returns text parsed for comparisons, and prints a note unless its times are in ISO 8601."""
    if sample.is_iso:  # values beyond the sample may have a time of day
        return _comparable(rows, value, "timestamp", "")
    order_hint = f", with the {ORDERS[sample.order]} first as in {sample.shown[-1]!r}" if sample.order else ""
    _note_once(
        sample,
        f"column {name_of(value)!r} is compared as {sample.kind}s{order_hint}: {sample.option('string')} compares text",
    )
    return _comparable(rows, value, sample.kind, sample.order)


def begins_with_time(rows: Node, name: str) -> bool:
    """Whether one of the first values of a column that was inferred as text is a date or a timestamp."""
    first = first_text(column_value(rows, name))
    return bool(first) and is_time(first)


def as_type_of(rows: Node, text: Value, other: Value) -> Value | None:
    """Returns times in text parsed to the type of ``other``, or None unless that is a type of times that fits them."""
    sample = times_of(rows, text) if other.type in TIMES else None
    if sample is None or (other.type == "date" and sample.has_clock) or not _knows_date_order(sample, name_of(text)):
        return None
    return _comparable(rows, text, other.type, sample.order)


def fit_times(rows: Node, operation: str, arguments: Sequence[Value]) -> Value | None:
    """Returns a call that converts or compares text as times in their detected format, or None if it needs no change.

    Raises:
        UsageError: the day/month order of a column is ambiguous.
    """
    first, *options = arguments
    if operation in ("less", "equal"):
        return _coerce_comparison(rows, operation, arguments)
    if operation in ("choose", "math.least", "math.greatest") and rows.is_bounded:
        *condition, left, right = arguments
        parsed = as_type_of(rows, left, right), as_type_of(rows, right, left)
        if any(parsed):  # as in a choice between a column and its maximum
            return apply(operation, *condition, parsed[0] or left, parsed[1] or right)
        return None if condition else _extreme_of_two(rows, operation, left, right)
    if not _is_text(rows, first):
        return None
    if operation == IS_IN:
        return _coerce_is_in(rows, first, options[0])
    parses = operation in ("dt.to_datetime", "dt.to_date")
    is_time_function = operation.startswith("dt.") and operation not in ("dt.from_epoch", "dt.of_digits")
    if not (is_time_function or operation in _TAKES_TIME) or (parses and literal_in(options[0]) != ""):
        return None
    if not (order := _order_of(rows, first)):
        return None
    if parses:
        return apply(operation, first, order, *options[1:])
    times = time_of_text(first, "date" if operation == "to_date" else "timestamp", order)
    return times if operation in ("to_date", "to_timestamp") else apply(operation, times, *options)


def _is_text(rows: Node, value: Value) -> bool:
    """Whether a value is text that may hold times. A stream looks for times only in columns."""
    is_column = isinstance(value.expression, Col)
    return value.type == "string" and (is_column or (rows.is_bounded and bool(sources_of(value))))


def _order_of(rows: Node, text: Value) -> str:
    """Returns the day/month order of text, or "". Only for a column is an ambiguous order an error."""
    if isinstance(text.expression, Col):
        return detected_format(rows, text.expression.name)
    sample = sample_of(sources_of(text))
    return _checked_date_order(name_of(text), sample, "") if sample.order else ""


def _coerce_comparison(rows: Node, operation: str, sides: Sequence[Value]) -> Value | None:
    """Rewrites a comparison involving text to compare times. Returns None if it needs no change."""
    is_first = _is_text(rows, sides[0])
    text, other = sides if is_first else sides[::-1]
    if not _is_text(rows, text):
        return None
    is_typed = _is_typed_time(rows, other)
    if other.type == "string" and isinstance(other.expression, Lit):
        literal = str(other.expression.value)
        times = _times_for_literals(rows, text, [literal], is_equality=operation == "equal")
        if times is None:
            return None
        other = _time_literal(literal, name_of(text), times, is_stream=not rows.is_bounded)
    else:
        sample = times_of(rows, text) if is_typed or _is_text(rows, other) else None
        if sample is None or (not is_typed and _compares_as_text(rows, operation, text, other)):
            return None
        if not _knows_date_order(sample, name_of(text)):
            return None
        times = _parsed(rows, text, sample)
        if not is_typed:
            return _compared_texts(rows, operation, text, times, other)
        if isinstance(other.expression, Lit):
            _note_offsets(text, sample)
    comparison = apply(operation, times, other) if is_first else apply(operation, other, times)
    is_guarded = operation == "equal" and not is_typed
    return apply("and", comparison, _is_time_or_null(times, text)) if is_guarded else comparison


def _is_typed_time(rows: Node, value: Value) -> bool:
    """Whether a value is a date or a timestamp. A stream considers only the calls that it has always considered."""
    if rows.is_bounded or not isinstance(call := value.expression, Call):
        return value.type in TIMES
    return call.operation.partition("_")[2] in TIMES or call.operation in _RETURNS_TIME


def _compared_texts(rows: Node, operation: str, left: Value, left_times: Value, right: Value) -> Value:
    """Returns a comparison of two texts as times, falling back to their text where parsing cannot decide."""
    times = (left_times, _comparable(rows, right, "timestamp", _order_of(rows, right)))
    if operation == "equal":  # equal markers such as NA match each other, but no time
        return apply("choose", apply("equal", *times), True, apply("equal", left, right))
    if _have_nanoseconds(left, right):
        return apply("choose", apply("equal", *times), apply("less", left, right), apply("less", *times))
    return apply("less", *times)


def _have_nanoseconds(left: Value, right: Value) -> bool:
    """Whether two texts of times have nanoseconds, which parsing drops, in spellings that can be compared as text."""
    left_time, right_time = [sample_of(sources_of(value)).first for value in (left, right)]
    return re.search(_NANOSECONDS, left_time) is not None and _have_one_form(left_time, right_time)


def _extreme_of_two(rows: Node, operation: str, left: Value, right: Value) -> Value | None:
    """Returns the earlier or later of two time strings, or None if an operand is not a time."""
    samples = [times_of(rows, value) for value in (left, right)]
    samples = [sample if sample is not None and not _may_be_codes(sample) else None for sample in samples]
    keyed = []
    for value, sample, other_sample in zip((left, right), samples, samples[::-1], strict=True):
        call = value.expression
        if sample is None and other_sample is not None and isinstance(call, Lit) and is_time(str(call.value)):
            order = other_sample.order or _only_order_of(str(call.value))
        elif sample is not None and _knows_date_order(sample, name_of(value)):
            order = sample.order
        else:
            return None
        if value.type != "string":
            return None
        if isinstance(call, Call) and call.operation == "split_part":  # the extreme of many columns keeps its sort key
            keyed.append(value._replace(expression=call.arguments[0]))
        else:
            keyed.append(with_sort_key(value, apply("to_text", _comparable(rows, value, "timestamp", order))))
    return apply("split_part", apply(operation, *keyed), SORT_KEY_END, 2)


def _coerce_is_in(rows: Node, text: Value, values: Value) -> Value | None:
    """Rewrites ``is_in`` on text to compare times. Returns None if it needs no change."""
    sample = times_of(rows, text)
    if sample is None and rows.is_bounded:  # avoids decoding a long list
        return None
    literals = literals_of(values.expression)
    texts = [literal.value for literal in literals if isinstance(literal.value, str) and not literal.kind]
    are_times = all(literal.kind in TIMES or literal.value is None for literal in literals)
    if len(texts) < len(literals) and not are_times:
        return None
    times = _times_for_literals(rows, text, texts, is_equality=True)
    if times is None:
        return None
    if any(read_time("timestamp", literal.encode(errors="replace"), b"") is None for literal in texts):
        if not rows.is_bounded:  # see as_compared_before()
            return None
        literals = [_read_literal(literal, name_of(text), times) for literal in texts]
        values = value_of(NO_COLUMNS, set_of([[literal.value, literal.kind] for literal in literals]))
    return apply("and", apply(IS_IN, times, values), _is_time_or_null(times, text))


def _compares_as_text(rows: Node, operation: str, times: Value, other: Value) -> bool:
    """Whether a text of times is compared with another text without parsing either."""
    other_sample = times_of(rows, other)
    if other_sample is None or (operation == "equal" and _have_nanoseconds(times, other)):
        return True
    spellings = (spellings_in(times) | spellings_in(other)) - {""}
    return (operation == "equal" or _may_be_codes(other_sample)) and are_uniform(spellings)


def _times_for_literals(rows: Node, value: Value, texts: Sequence[str], *, is_equality: bool) -> Value | None:
    """Returns text parsed for comparison with string literals, or None to compare it as text."""
    if not all(map(is_time, texts)):
        return None
    name = name_of(value)
    sample = times_of(rows, value)
    sources = sources_of(value)
    if sample is None:
        # A stream must have the same steps at every start, even if its input is empty then.
        is_inferred = bool(sources) and all(column.guessed for _, column in sources)
        are_iso = all(re.match(_FULL_DATE, text) for text in texts)
        if is_inferred and are_iso and not first_text(value) and not sample_of(sources).others:
            return _comparable(rows, value, "timestamp", "")
        if are_iso and re.match(_FULL_DATE, first := first_text(value)):
            remedy = f"col({name!r}).timestamp(format=...) reads the values as times"
            other = sample_of(sources).other or first
            text = f"column {name!r} is compared as text, because {other!r} is not a time in a known spelling: {remedy}"
            _note_once(sample_of(sources), text)
        return None
    if sample.is_iso:
        if all(re.search(_NANOSECONDS, text) and _have_one_form(text, sample.first) for text in texts) and texts:
            return None  # parsing would drop the nanoseconds
        # All values of a partition column are known, and a text comparison lets an object store list fewer objects.
        is_known = all(column.in_path for _, column in sources) or _may_be_codes(sample)
        spellings = spellings_in(value) if is_known else set()
        if spellings and are_uniform(spellings | set(map(spelling_of, texts))):
            return None
    elif is_equality and sample.numeric and not sample.order and not any(map(sorts_as_text, texts)):
        return None  # equal strings are equal times in any day/month order
    if not _knows_date_order(sample, name):
        return None
    if not texts or not all(map(offset_of, texts)):
        _note_offsets(value, sample)
    return _parsed(rows, value, sample)


def _note_offsets(value: Value, sample: ColumnSample) -> None:
    """Prints a note if times that are compared with a literal without an offset are local times."""
    if not sample.has_clock:
        return
    is_local = re.search(_LOCAL_TIME, sample.first) is not None
    if not is_local and not any(re.search(_LOCAL_TIME, spelling) for spelling in sorted(spellings_in(value))):
        return
    name = name_of(value)
    remedy = f"col({name!r}).timestamp().dt.convert_time_zone(ZONE).dt.date()"
    if sample.is_iso:
        remedy = f"the text with a string, after {sample.option('string')}"
    _note_once(
        sample,
        f"column {name!r} has times with an offset{f', such as {sample.first!r}' if is_local else ''}, but is compared "
        "with a time that has no offset and counts as UTC: add an offset to that time; to filter on the local day, "
        f"compare {remedy}",
    )


def _have_one_form(time: str, other: str) -> bool:
    """Whether two times are spelled alike up to their seconds, and have the same offset."""
    size = len("2026-01-31T12:30:00")
    return spelling_of(time[:size]) == spelling_of(other[:size]) and offset_of(time) == offset_of(other)


def _time_literal(text: str, name: str, times: Value, *, is_stream: bool) -> Value:
    """Returns a string literal as it is compared with the parsed text ``times``.

    A batch job parses the literal now. A stream keeps the original string in its step.
    """
    literal = _read_literal(text, name, times)
    if not is_stream:
        return value_of(NO_COLUMNS, literal)
    if read_time("timestamp", text.encode(), b"") is not None:
        return value_of(NO_COLUMNS, Lit(text))  # converted later, when the expression is typed
    return time_of_text(value_of(NO_COLUMNS, Lit(text)), literal.kind, _order_of_literal(text, times))


def _read_literal(text: str, name: str, times: Value) -> Lit:
    """Parses a string into a time literal, in the day/month order of the parsed text ``times``."""
    data = text.encode(errors="replace")
    order = _order_of_literal(text, times).encode()
    time = read_time("date", data, order) or read_time("timestamp", data, order)
    if time is None or (literal := literal_of(time)) is None:
        raise UsageError(f"cannot compare {text!r} with column {name!r}: use a time such as '2026-01-31'")
    return literal


def _order_of_literal(text: str, times: Value) -> str:
    """Returns the day/month order of the parsed text ``times``, or else the only order that fits ``text``, or ""."""
    assert isinstance(times.expression, Call)
    orders = [str(order.value) for order in times.expression.arguments[1:] if isinstance(order, Lit)]
    return "".join(orders) or _only_order_of(text)


def _only_order_of(text: str) -> str:
    """Returns the day/month order of a date if only one fits, otherwise ""."""
    orders = orders_of(text)
    return orders[0] if len(orders) == 1 else ""


def _is_time_or_null(times: Value, text: Value) -> Value:
    """Returns a guard that makes an equality false, instead of null, when the text does not parse as a time."""
    return apply("or", apply("not", apply("is_null", times)), apply("is_null", text))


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
        elif call.operation == "choose" and arguments[1:] == [Lit(True), arguments[0]]:  # see _compared_texts()
            plain = arguments[0]
        elif call.operation == "choose" and arguments[1] == arguments[2]:  # from _compared_texts(), with nanoseconds
            plain = arguments[1]
        elif call.operation == "and" and isinstance(test := call.arguments[0], Call):
            parses = [side for side in test.arguments if isinstance(side, Call)]
            operands = [[NULL._replace(expression=part) for part in (side, side.arguments[0])] for side in parses]
            guards = [_is_time_or_null(*pair).expression for pair in operands]
            if call.arguments[1] in guards:
                plain = arguments[0]
        if plain != rebuilt and show(rebuilt, SHOWN_WHOLE) not in steps and show(plain, SHOWN_WHOLE) in steps:
            return plain
        return rebuilt

    return compact(fold(expression, lambda leaf: leaf, of_call))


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
