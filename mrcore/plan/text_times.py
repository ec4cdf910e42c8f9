"""Lets a text column stand for its times where a step needs times, in the format that its first values show.

:mod:`mrcore.plan.text_samples` reads these values.

Even a column in ISO 8601 is parsed, because a single value with another spelling after the sample would make the order
of its texts wrong. Only dates without a time of day are sorted as text, if the sample has one spelling of them.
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
_YEAR_OF_NO_DATE = r"[12]\d{3}(?!-\d\d-(?!00)\d\d$)"  # 2026-02-30 is a wrong date, but 1994-00-00 a partial one
_OF_TIME = ("to_date", "to_timestamp", *TIME_PARTS)
_TO_TIME = (
    "dt.to_datetime", "dt.truncate", "dt.round", "dt.offset_by", "dt.month_start", "dt.month_end", "dt.from_epoch",
    "dt.in_zone",
)  # fmt: skip


def with_formats(table: Table, formats: Mapping[str, str], stated: Sequence[Column] = ()) -> Table:
    """Returns a table whose form has the formats of its dates and timestamps: the stated ones, else the detected ones.

    Args:
        stated: the columns of a schema, which may have formats, too.

    Raises:
        UsageError: the values leave the order of day and month open, or a folder has the column.
    """
    found = {**formats, **{column.name: column.format for column in stated if column.format}}
    for column in (*table.columns, *table.inner):
        if column.in_path and column.name in found:
            raise UsageError(f"partition column {column.name!r} takes no format: remove it, and use date(format=)")
        if column.type in TIMES and column.name not in found:
            sample = sample_of(((table, column),))
            found[column.name] = _order(column.name, sample, type_option(column.name, column.type, "ORDER"))
    assert isinstance(table.form, Csv | JsonLines)
    form = msgspec.structs.replace(table.form, formats=tuple([pair for pair in found.items() if pair[1]]))
    return msgspec.structs.replace(table, form=form)


def detected_format(rows: Node, name: str) -> str:
    """Returns the order of day and month in a text column; empty if its times need none, or nobody knows.

    Raises:
        UsageError: the values leave it open.
    """
    return _order(name, sample_of(origins_of(rows, name)), "format='ORDER'")


def time_of_text(value: Expression, kind: str, form: str) -> Call:
    """Returns the ``date`` or ``timestamp`` in a text of a format, which may be empty."""
    return Call(f"parse_{kind}", (value, Lit(form))) if form else Call(f"to_{kind}", (value,))


def as_time(rows: Node, name: str) -> Call | None:
    """Returns the times by which a text column is sorted, if it has only times and these do not sort as text.

    If they stay text all the same, a note says so. They do in a stream, which must keep the steps that it began with.
    """
    sample = _sample_of_times(rows, name)
    if sample is None:
        return None
    if sample.is_iso and are_uniform(spellings_in(rows, name) - {""}):
        return None
    if not _has_order(sample, name):
        return None
    if (sample.others and not sample.is_iso) or not rows.is_bounded:
        remedy = f"{sample.option(sample.kind)} reads them"
        if sample.others:
            conversion = f"col({name!r}).{sample.kind}()"
            remedy = f"it also has {sample.other!r}: name that with --null (nulls=), or write {conversion}"
        _tell(sample, f"column {name!r} has times such as {sample.first!r}, which are compared as text: {remedy}")
        return None
    return _parsed(sample, name)


def sort_key(rows: Node, name: str) -> Expression | None:
    """Returns the values by which a text column is sorted; None if these are its texts."""
    sample = _sample_of_times(rows, name) if rows.is_bounded else None
    if sample is None or not sample.is_iso:
        return as_time(rows, name)
    if not sample.has_clock and are_uniform(spellings_in(rows, name) - {""}):
        return None
    # One spelling for all times, among which other values keep their places. Parsing drops nanoseconds.
    has_nanoseconds = any(re.search(_NANOSECONDS, spelling) for spelling in sorted(spellings_in(rows, name)))
    key = sortable_text(rows, name) if has_nanoseconds else None
    if key is None:
        key = Call("to_text", (_parsed(sample, name),))
    return Call("choose", (Call("is_null", (key,)), Col(name), key))


def sortable_text(rows: Node, name: str, *, in_any_spelling: bool = False) -> Expression | None:
    """Returns texts that sort as the times of a column in ISO 8601 do, and end with its own; None for other columns.

    The extremes of such a column are texts, whatever its spellings are. A value that is no time gives null.

    Args:
        in_any_spelling: also take a column of other times, if the order of day and month is known.
    """
    sample = _sample_of_times(rows, name) if rows.is_bounded else None
    if sample is None or not (sample.is_iso or (in_any_spelling and _has_order(sample, name))):
        return None
    if any(table.cut for table, _ in origins_of(rows, name)):  # a view merges these extremes with those of its stream
        return None
    if _may_be_codes(sample) and are_uniform(spellings_in(rows, name) - {""}):
        is_before_digits = Call("less", (Col(name), Lit("0")))
        begins_with_digit = Call("and", (Call("not", (is_before_digits,)), Call("less", (Col(name), Lit(":")))))
        key = Call("choose", (begins_with_digit, Col(name), Lit(None)))
    else:
        key = Call("to_text", (_parsed(sample, name),))
    return _with_sort_key(Col(name), key)


def _with_sort_key(text: Expression, key: Expression) -> Call:
    return Call(CONCAT, (Call(CONCAT, (key, Lit(SORT_KEY_END))), text))


def original_text(sortable: Expression) -> Call:
    """Returns the texts of which :func:`sortable_text` has made some values."""
    return Call("split_part", (sortable, Lit(SORT_KEY_END), Lit(2)))


def _sample_of_times(rows: Node, name: str) -> ColumnSample | None:
    """Returns the sample of a text column whose type the user has not stated, if most of its values are times."""
    return _sample_of_origins(origins_of(rows, name))


def _sample_of_origins(origins: Sequence[tuple[Table, Column]]) -> ColumnSample | None:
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
    # Bare years among dates, and versions such as 2024.01.15.1, have their right places only in the order of text.
    are_timestamps = sample.has_clock and re.match(_ISO_DATE, sample.first)
    return None if sample.is_iso and not are_timestamps and re.match(_YEAR_OF_NO_DATE, sample.other) else sample


def _may_be_codes(sample: ColumnSample) -> bool:
    """Whether values may only happen to be times, as the season 2011-12, the week 2025-01 and the code 1234-056 do.

    Any other value in the sample shows that they are none. A later one, such as 2025-52, must keep its place.
    """
    return sample.is_iso and not re.match(_FULL_DATE, sample.first)


def _has_order(sample: ColumnSample, name: str) -> bool:
    """Whether the order of day and month is known, or not needed. If it is open, a note says so."""
    if sample.numeric and not sample.order:
        _tell(sample, f"times are compared as text: {sample.question(name, sample.option(sample.kind, 'ORDER'))}")
        return False
    return True


def _parsed(sample: ColumnSample, name: str) -> Call:
    """Returns the times of a column. A note tells of them, unless they are in ISO 8601."""
    if sample.is_iso:  # a time of day may follow after the sample
        return time_of_text(Col(name), "timestamp", "")
    how = f", with the {ORDERS[sample.order]} first as in {sample.shown[-1]!r}" if sample.order else ""
    _tell(sample, f"column {name!r} is compared as {sample.kind}s{how}: {sample.option('string')} compares text")
    return time_of_text(Col(name), sample.kind, sample.order)


def begins_with_time(rows: Node, name: str) -> bool:
    """Whether the :func:`first_text` of a column is a date or a timestamp."""
    first = first_text(rows, name)
    return bool(first) and is_time(first)


def fit_times(rows: Node, expression: Expression, strings: Container[str]) -> Expression:
    """Returns an expression in which text columns are read by their formats, where it converts or compares times.

    Args:
        strings: the names of its text columns.

    Raises:
        UsageError: as of :func:`detected_format`.
    """
    changed: list[Call] = []

    def is_text(one: Expression) -> bool:
        return isinstance(one, Col) and one.name in strings

    def of_call(call: Call, arguments: list[Expression]) -> Expression:
        first = arguments[0]
        replacement = None
        if call.operation in _OF_TIME and isinstance(first, Col) and is_text(first):
            if form := detected_format(rows, first.name):
                replacement = time_of_text(first, "date" if call.operation == "to_date" else "timestamp", form)
                replacement = Call(call.operation, (replacement,)) if call.operation in TIME_PARTS else replacement
        elif call.operation.startswith("dt.") and isinstance(first, Col) and is_text(first):
            replacement = _with_order(rows, call.operation, first, arguments[1:])
        elif call.operation in ("less", "equal") and any(map(is_text, arguments)):
            replacement = _compared(rows, call.operation, arguments, [is_text(one) for one in arguments])
        elif call.operation in ("less", "equal") and rows.is_bounded:
            replacement = _compared_choice(rows, call.operation, arguments)
        elif call.operation in ("math.least", "math.greatest") and rows.is_bounded:
            replacement = _extreme_of_two(rows, call.operation, *arguments)
        elif call.operation == IS_IN and isinstance(first, Col) and is_text(first):
            replacement = _looked_up(rows, first, arguments[1])
        if replacement is not None:
            changed.append(replacement)
        return replacement or Call(call.operation, tuple(arguments))

    fitted = fold(expression, lambda leaf: leaf, of_call)
    return compact(fitted) if changed else expression


def _with_order(rows: Node, operation: str, text: Col, options: Sequence[Expression]) -> Call | None:
    """Returns an operation of ``dt`` that reads a text column in its order of day and month; None if it needs none."""
    parses = operation in ("dt.to_datetime", "dt.to_date")
    if operation in ("dt.from_epoch", "dt.of_digits") or (parses and options[0] != Lit("")):
        return None
    if not (form := detected_format(rows, text.name)):
        return None
    if parses:
        return Call(operation, (text, Lit(form), *options[1:]))
    return Call(operation, (time_of_text(text, "timestamp", form), *options))


def _compared(rows: Node, operation: str, sides: Sequence[Expression], are_texts: Sequence[bool]) -> Call | None:
    """Returns a comparison of times in place of one with a text column; None if that is right as it is."""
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
        if sample is None or (isinstance(other, Col) and not is_typed and _are_alike(rows, operation, column, other)):
            return None
        if not _has_order(sample, column.name):
            return None
        times = _parsed(sample, column.name)
        if isinstance(other, Col) and not is_typed:
            return _compared_columns(rows, operation, column, times, other)
    compared = Call(operation, (times, other) if are_texts[0] else (other, times))
    return Call("and", (compared, _is_time_or_null(times))) if operation == "equal" and not is_typed else compared


def _compared_columns(rows: Node, operation: str, left: Col, left_times: Call, right: Col) -> Call:
    """Returns a comparison of two text columns of times. Their texts decide what parsing cannot."""
    times = (left_times, time_of_text(right, "timestamp", detected_format(rows, right.name)))
    if operation == "equal":  # so equal markers are equal, and differ from times
        return Call("choose", (Call("equal", times), Lit(True), Call("equal", (left, right))))
    if _have_nanoseconds(rows, left.name, right.name):
        return Call("choose", (Call("equal", times), Call("less", (left, right)), Call("less", times)))
    return Call("less", times)


def _have_nanoseconds(rows: Node, left: str, right: str) -> bool:
    """Whether two columns have digits that parsing drops, and are spelled so alike that their texts show these."""
    left_time, right_time = [sample_of(origins_of(rows, name)).first for name in (left, right)]
    return re.search(_NANOSECONDS, left_time) is not None and _have_one_form(left_time, right_time)


def _compared_choice(rows: Node, operation: str, sides: Sequence[Expression]) -> Call | None:
    """Does the same for a ``when`` or ``coalesce`` of such columns that is compared with a time."""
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
    """Returns the text of the earlier or the later of two times in text; None for other values."""
    # The left value may be the extreme of many columns, so it is looked at last, and keeps its sort key.
    right_key = _sortable_value(rows, right, beside=left)
    left_key = None if right_key is None else _sortable_value(rows, left, beside=right)
    if left_key is None or right_key is None:
        return None
    return original_text(Call(operation, (left_key, right_key)))


def _sortable_value(rows: Node, value: Expression, beside: Expression) -> Expression | None:
    """Does what :func:`sortable_text` does for an expression. A literal needs a column of times beside it."""
    if isinstance(value, Call) and value.operation == "split_part" and value.arguments[1] == Lit(SORT_KEY_END):
        return value.arguments[0]
    times = _times_of_texts(rows, value)
    is_time_in_text = isinstance(value, Lit) and not value.kind and is_time(str(value.value))
    if isinstance(value, Lit) and is_time_in_text and (other_times := _times_of_texts(rows, beside)) is not None:
        times = time_of_text(value, "timestamp", _order_of_literal(str(value.value), other_times))
    return None if times is None else _with_sort_key(value, Call("to_text", (times,)))


def _times_of_texts(rows: Node, texts: Expression) -> Call | None:
    """Returns the timestamps in a text column of times, or in a choice among such columns; None for other values."""
    value = evaluate(schema_of(rows) or NO_COLUMNS, texts)
    origins = text_columns(value.lineage.origins) if value.type == "string" else []
    sample = _sample_of_origins(origins)
    if sample is None or _may_be_codes(sample) or not _has_order(sample, origins[0][1].name):
        return None
    return time_of_text(texts, "timestamp", sample.order)


def _looked_up(rows: Node, column: Col, values: Expression) -> Call | None:
    """Does the same for ``is_in``."""
    if _sample_of_times(rows, column.name) is None and rows.is_bounded:  # so a long list need not be decoded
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
    if isinstance(value, Call):
        return value.operation.partition("_")[2] in TIMES or value.operation in _TO_TIME
    if isinstance(value, Lit):
        return value.kind in TIMES
    column = _column_of(rows, value.name)
    return column is not None and column.type in TIMES


def _are_alike(rows: Node, operation: str, times: Col, other: Col) -> bool:
    """Whether a text column of times and another text column are compared as they are."""
    sample = _sample_of_times(rows, other.name)
    if sample is None or (operation == "equal" and _have_nanoseconds(rows, times.name, other.name)):
        return True
    spellings = (spellings_in(rows, times.name) | spellings_in(rows, other.name)) - {""}
    return (operation == "equal" or _may_be_codes(sample)) and are_uniform(spellings)


def _times_for_literals(rows: Node, name: str, texts: Sequence[str], *, is_equality: bool) -> Call | None:
    """Returns the times of a text column that is compared with some texts; None if it is compared as text."""
    if not all(map(is_time, texts)):
        return None
    sample = _sample_of_times(rows, name)
    origins = origins_of(rows, name)
    if sample is None:
        # A stream must have the same steps at each start, also if its input is empty then.
        is_inferred = bool(origins) and all(column.guessed for _, column in origins)
        are_iso = all(re.match(_FULL_DATE, text) for text in texts)
        if is_inferred and are_iso and not first_text(rows, name) and not sample_of(origins).others:
            return time_of_text(Col(name), "timestamp", "")
        if are_iso and re.match(_FULL_DATE, first := first_text(rows, name)):
            remedy = f"col({name!r}).timestamp(format=...) reads them"
            other = sample_of(origins).other or first
            text = f"column {name!r} is compared as text, because {other!r} is no time in a known spelling: {remedy}"
            _tell(sample_of(origins), text)
        return None
    if sample.is_iso:
        if all(re.search(_NANOSECONDS, text) and _have_one_form(text, sample.first) for text in texts) and texts:
            return None  # parsing would drop the nanoseconds
        # All names of folders are known, and a store lists fewer objects for a comparison of texts.
        is_known = all(column.in_path for _, column in origins) or _may_be_codes(sample)
        spellings = spellings_in(rows, name) if is_known else set()
        if spellings and are_uniform(spellings | set(map(spelling_of, texts))):
            return None
    elif is_equality and sample.numeric and not sample.order and not any(map(sorts_as_text, texts)):
        return None  # equal texts are equal times in any order
    if not _has_order(sample, name):
        return None
    if offset_of(sample.first).strip("+-0") and not all(map(offset_of, texts)):
        _tell(
            sample,
            f"column {name!r} has times with an offset, such as {sample.first!r}, and a time without one counts as "
            f"UTC: add the offset to it, or compare text with {sample.option('string')}",
        )
    return _parsed(sample, name)


def _have_one_form(time: str, other: str) -> bool:
    """Whether two times are spelled alike up to their seconds, and have the same offset."""
    size = len("2026-01-31T12:30:00")
    return spelling_of(time[:size]) == spelling_of(other[:size]) and offset_of(time) == offset_of(other)


def _time_literal(text: str, name: str, times: Call, *, is_stream: bool) -> Expression:
    """Returns what a text becomes in a comparison with the times of a column. A stream's step keeps the text."""
    literal = _read_literal(text, name, times)
    if not is_stream:
        return literal
    if read_time("timestamp", text.encode(), b"") is not None:
        return Lit(text)  # which typing converts
    return time_of_text(Lit(text), literal.kind, _order_of_literal(text, times))


def _read_literal(text: str, name: str, times: Call) -> Lit:
    data = text.encode(errors="replace")
    order = _order_of_literal(text, times).encode()
    time = read_time("date", data, order) or read_time("timestamp", data, order)
    if time is None or (literal := literal_of(time)) is None:
        raise UsageError(f"cannot compare {text!r} with column {name!r}: use a time such as '2026-01-31'")
    return literal


def _order_of_literal(text: str, times: Call) -> str:
    """Returns the order of day and month that the column has, or else the only one that fits the text."""
    for argument in times.arguments[1:]:
        if isinstance(argument, Lit):
            return str(argument.value)
    orders = orders_of(text)
    return orders[0] if len(orders) == 1 else ""


def _is_time_or_null(times: Call) -> Call:
    """Returns a condition that makes an equality false, and not null, for a text that is no time."""
    return Call("or", (Call("not", (Call("is_null", (times,)),)), Call("is_null", times.arguments[:1])))


def as_compared_before(expression: Expression, steps: str) -> Expression:
    """Returns an expression that compares texts where the steps of a stream did, which an earlier release began."""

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
        elif call.operation == "choose" and arguments[1] == arguments[2]:  # the same, with nanoseconds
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


def _order(name: str, sample: ColumnSample, option: str) -> str:
    if sample.is_open:
        raise UsageError(sample.question(name, option))
    if sample.order:
        text = f"column {name!r} is read with the {ORDERS[sample.order]} first ({sample.order})"
        _tell(sample, f"{text}, as {sample.shown[-1]!r} shows")
    return sample.order


def _tell(sample: ColumnSample, text: str) -> None:
    if text not in sample.told:
        sample.told.append(text)
        note(text)
